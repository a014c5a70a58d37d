//! Resolves arguments to keys, nodes and tokens.

pub mod access_key;
pub mod age;
pub mod escaped_key;
pub mod given_token;
pub mod local_path;
pub mod missing;
pub mod named;
pub mod target;
pub mod wildcard;
