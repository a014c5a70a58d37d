//! Starts a node.

pub mod forming;
pub mod member;
