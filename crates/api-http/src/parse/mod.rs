//! What HTTP clients send, as far as the node reads it itself. `hyper` reads the heads of requests, and `s3s`
//! the calls of S3.
//!
//! - [`form`]: the parts of posted forms; [`chunks`]: bodies that come in chunks with a length each;
//! - [`auth_header`]: who a request says that it is from; [`signature`]: what its signature covers;
//! - [`policy`]: the signature and the conditions of a presigned form;
//! - [`percent`]: text in URLs; [`media_type`]: the extension of a file;
//! - [`headers`]: the headers that are kept with a file;
//! - [`host`], [`query`], [`lifecycle`]: what `s3s` would misread in an S3 request.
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
