//! The node that runs on this machine.

pub mod own_node;
pub mod reach;
pub mod socket;
pub mod space;
