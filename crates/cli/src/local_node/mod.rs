//! The node that runs on this machine.

pub mod advice;
pub mod own_node;
pub mod socket;
