//! The wire protocol: types generated from the definitions in the top-level `proto/`, the encoding of
//! error details, and the names of pictures.

pub mod details;
pub mod names;

/// Version 1 of the wire protocol. Generated: nothing is written by hand here.
#[allow(clippy::all)]
pub mod v1 {
    tonic::include_proto!("rustykv.v1");

    /// Encoded descriptors of every service, for gRPC reflection.
    pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("rustykv");
}
