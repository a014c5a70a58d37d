//! Clusters on slow and failing cards: who leads, and how long clients wait.
//!
//! The main simulation ([`crate::run`]) checks whether a cluster recovers at all. These tests check how soon,
//! with the timing of real boards. A [`World`] has fewer faults and no state machine, so that each measured
//! delay has a single cause. Each [`Scenario`] has a limit that a user would notice. [`table`]
//! shows the effect of a changed rule in the core.
//!
//! A *card* is a board's SD card, of which only the duration of its syncs is modelled.

mod scenario;
mod table;
mod world;

pub use scenario::Scenario;
pub use table::table;
pub use world::{Pauses, Speed, Timing, World};
