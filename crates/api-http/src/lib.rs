//! The HTTP listener, for cameras, browsers, backup tools and everything else that does not speak gRPC: plain
//! requests and the S3 API, over http and https on one port. It parses requests, calls the [`store`], and maps its
//! errors.
//!
//! - `listener`: connections, their limits, and authentication; `body`, `form_reader`: request bodies;
//!   [`parse`]: pure parsers;
//! - `plain`: requests with a user name and a password, and posted pictures;
//! - `page`: the web page; [`thumbnails`]: its small pictures;
//! - `s3`: the S3 calls; `cors`: requests from other origins; `errors`: how failures are reported.
//!
//! Nobody is served without an access key.

mod body;
mod cors;
mod errors;
mod form_reader;
mod rate_timeout;
mod responses;

mod camera_refusals;
mod listener;
mod page;
pub mod parse;
mod plain;
mod s3;
pub mod thumbnails;

pub use listener::{CONNECTIONS_MAX, serve};
