//! All tests of this crate that need its program or a whole node, linked as one test program.

mod config;
mod metrics;
mod sample;
mod thumbnails;
