//! Scripted tests of one member with its state. Each test plays the member's peers, threads and disks, input
//! by input.
//!
//! [`stage::Stage`] runs the member under test. `sessions` does not need it, because the state alone decides
//! what a retried write means.

mod collect;
mod floor;
mod members;
mod sessions;
mod snapshots;
mod stage;
