//! The wire protocol: types generated from the definitions in the top-level `proto/`, the encoding of
//! error details, and the conclusions that nodes and clients both draw from messages.

pub mod details;
pub mod failover;
#[doc(hidden)]
pub mod old_copies;
#[doc(hidden)]
pub mod pinned_messages;
pub mod settings;

/// Version 1 of the wire protocol. Generated: nothing is written by hand here.
#[allow(clippy::all)]
pub mod v1 {
    tonic::include_proto!("rustykv.v1");

    /// Encoded descriptors of every service, for gRPC reflection.
    pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("rustykv");
}

impl v1::StatusResponse {
    /// Returns how much the node can store before it refuses new data: its free space above the low mark.
    /// Every command and the web page show this figure as "available".
    pub fn available_bytes(&self) -> u64 {
        self.free_bytes.saturating_sub(self.low_mark_bytes)
    }
}

impl v1::ClaimSpaceResponse {
    /// The response that grants a claim `granted_bytes` in all.
    pub fn granted(granted_bytes: u64) -> v1::ClaimSpaceResponse {
        v1::ClaimSpaceResponse { verdict: v1::ClaimVerdict::Granted.into(), granted_bytes }
    }
}

/// The metadata in which a client gives its upload an id; see `uploads.proto`.
pub const UPLOAD_ID_METADATA: &str = "rusty-kv-upload-id";
