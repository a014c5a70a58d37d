//! Clients of the HTTP listener: external programs, and a small client of our own that can send invalid
//! requests.

mod access;
mod connection;
mod paused;
mod program;
mod request;
mod response;
mod signature;
mod utc;

pub use access::Endpoint;
pub use connection::Connection;
pub use paused::PausedUpload;
pub use program::{Finished, Program, Running};
pub use request::Request;
pub use response::Response;
pub use signature::AccessKey;
pub use utc::utc;
