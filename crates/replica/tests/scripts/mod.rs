//! Scripted tests of one member with its state, input by input: what its peers, its threads and its disks do.
//!
//! [`stage::Stage`] runs the member under test. `sessions` does not need it, because the state alone decides
//! what a retried write means.

mod collect;
mod members;
mod sessions;
mod snapshots;
mod stage;
