//! All tests of this crate that need its program or a whole node, linked as one test program.

mod access_keys;
mod albums;
mod alerts;
mod cameras;
mod cluster;
mod collection;
mod config;
mod dates;
mod failover;
mod free_names;
mod https;
mod in_memory;
mod lost_blobs;
mod metrics;
mod peer_ranges;
mod receivers;
mod sample;
mod shutdown;
mod store;
mod thumbnails;
mod trash;
mod truncation;
mod upload_progress;
mod uses;
