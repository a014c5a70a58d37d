//! Pure parsers for the parts of a request that the node reads itself. `hyper` parses the heads of requests,
//! and `s3s` the S3 calls.
//!
//! - [`form`]: posted forms; [`chunks`]: `aws-chunked` bodies;
//! - [`auth_header`]: the claimed credentials and origin; [`signature`]: the parts that a signature covers;
//! - [`policy`]: the signature and the conditions of a presigned form;
//! - [`percent`]: percent-encoding in URLs; [`media_type`]: the extension of a file;
//! - [`headers`]: the headers that are stored with a file;
//! - [`host`], [`query`], [`lifecycle`]: checks for S3 requests that `s3s` would misread.
//!
//! Everybody in the network can send these bytes, so the following holds for all modules:
//! - no input causes a panic;
//! - memory has a limit that does not depend on the length of the input;
//! - the result is the same wherever the network has cut the input.

pub mod auth_header;
pub mod form;
pub mod headers;
pub mod host;
pub mod percent;
pub use store::media_type;
pub mod chunks;
pub mod lifecycle;
pub mod policy;
pub mod query;
pub mod signature;
