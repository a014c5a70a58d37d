//! Clients of the HTTP listener: the programs that people use, and a small client of our own, whose requests
//! can be wrong in any way.

mod access;
mod program;
mod request;
mod response;
mod signature;
mod utc;

pub use access::{AccessKey, Endpoint};
pub use program::{Finished, Program, Running};
pub use request::Request;
pub use response::Response;
pub use utc::utc;
