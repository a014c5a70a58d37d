//! What both ways to drive rclone share: facts about the destination, and the meaning of rclone's messages.

pub mod config;
pub mod disk;
pub mod rclone_log;
