//! The node as a process: its command line, its start and end, its log output, and what it reports to
//! programs on its board.

pub mod args;
pub mod descriptors;
pub mod exit;
pub mod logging;
pub mod offline;
pub mod owner;
pub mod reload;
pub mod run;

mod allocator;
mod describe_config;
mod describe_data;
mod manual;
