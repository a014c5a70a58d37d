//! The HTTP listener, for cameras, browsers, backup tools and everything else that does not speak gRPC: plain
//! requests and the S3 API, over http and https on one port. It parses requests, calls the [`store`], and
//! maps its errors.
//!
//! - `listener` accepts and limits connections, and authenticates and routes their requests.
//! - `plain` serves requests with a user name and a password, including posted pictures.
//! - `s3` serves the S3 calls, and `cors` opens them to other origins.
//! - `page` serves the web page, and [`thumbnails`] scales its pictures.
//! - `body` and `form_reader` read request bodies, and [`parse`] has the pure parsers.
//! - `errors` maps the store's errors to those of S3, and `responses` builds and hardens responses.
//! - `camera_refusals` records refused uploads for an alert.
//!
//! All access to stored data needs an access key, or a link that was signed with one.

mod body;
mod cors;
mod errors;
mod form_reader;
mod responses;

mod camera_refusals;
mod listener;
mod page;
pub mod parse;
mod plain;
mod s3;
pub mod thumbnails;

pub use listener::{CONNECTIONS_MAX, serve};
