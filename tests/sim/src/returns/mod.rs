//! Boards that return from the past: on a restored image, or after another board was recovered (safety rule 9).
//!
//! In the main simulation ([`crate::run`]), messages need no stream, and disks never go back in time. This world
//! has streams that are opened and refused, with the shipped Raft core and [`storage::Witness`]. In exchange, its
//! syncs take no time, and it has no state machine.

mod copies;
mod scenarios;
mod world;

pub use scenarios::run;
