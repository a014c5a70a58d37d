//! Deterministic simulations that run the shipped code: the same seed always produces the same history.
//!
//! The code under test has no clock, threads, disk or randomness of its own, so a simulated world provides
//! them: virtual time; a network that loses, delays, duplicates and reorders messages; disks that finish late
//! or lose data; and members that crash between requesting a write and completing it. During a run, each step
//! is checked against properties, whose own records survive every crash.
//!
//! The simulated clients read, write, copy, upload in parts, run transactions, restore from a trash, compete
//! for a lock and watch keys, while buckets and keys expire.
//!
//! - [`formation`]: blank boards that are to form a cluster, in every constellation;
//! - [`cards`]: clusters on slow and failing cards, and how long their clients wait;
//! - [`returns`]: boards that return on an old image, or after a recovery;
//! - [`run`]: a cluster from its formation on, with its clients and operators;
//! - [`properties`]: the properties that must always hold;
//! - [`seeds`]: runs a property with many seeds and prints how to replay a failure.
//!
//! Real sockets, real disks and real time are not simulated.

pub mod cards;
pub mod formation;
pub mod log_model;
#[cfg(feature = "planted")]
pub mod mutants;
pub mod properties;
pub mod returns;
mod rng;
pub mod run;
pub mod runner;
pub mod seeds;
pub mod shrink;
pub mod summary;

pub use rng::Rng;
