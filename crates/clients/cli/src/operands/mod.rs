//! Resolves arguments to keys, nodes and tokens.

pub mod access_key;
pub mod age;
pub mod did_you_mean;
pub mod escaped_key;
pub mod given_token;
pub mod local_path;
pub mod node_name;
pub mod target;
pub mod wildcard;
