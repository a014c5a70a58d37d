//! The certificates and tokens that clients need to use a node over HTTP, and can ask for over gRPC.
//!
//! - [`authority`]: certificates for https;
//! - [`session_token`]: browser authentication;
//! - [`links`]: login links.

pub mod authority;
pub mod links;
pub mod session_token;
