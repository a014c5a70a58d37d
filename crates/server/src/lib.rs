//! The program `rusty-kvd`: the command line, start and end of a [`node`], and its log output.

pub mod failover;
pub mod process;
pub mod wiring;

pub use process::args;
