//! What the words on a command line mean: keys, nodes, tokens.

pub mod access_key;
pub mod age;
pub mod given_token;
pub mod local_path;
pub mod look;
pub mod missing;
pub mod named;
pub mod saved_text;
pub mod shown;
pub mod wildcard;
