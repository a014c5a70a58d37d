//! Administrative requests: alerts, members, buckets and access keys, cameras, scrubbing, tokens.

pub mod alerts;
pub mod cameras;
pub mod members;
pub mod notifications;
pub mod objects;
pub mod scrub;
pub mod tokens;
