//! The HTTP listener, for cameras, browsers, backup programs and everything else that does not speak gRPC:
//! plain requests and the API of S3, over http and https on one port.
//!
//! - `listener`: connections and their limits;
//! - `visitor`: who asks, and what that access key may do;
//! - `failures`: what callers are told when a request was not carried out; `keys`: limits and order of keys;
//! - `plain`: requests with a user name and a password, and pictures that are posted;
//! - `page`: the page that people open in a browser; `folders`: what lies in a folder;
//! - `s3`: the calls of S3.
//!
//! Nobody is served without an access key.

mod failures;
mod folders;
mod keys;
mod listener;
mod page;
pub mod parse;
mod plain;
mod s3;
mod visitor;

pub use folders::Moment;
pub use listener::serve;
pub use visitor::{Access, Visitor};
