//! Administrative requests: members, buckets and access keys, scrubbing, tokens.

pub mod members;
pub mod objects;
pub mod scrub;
pub mod tokens;
