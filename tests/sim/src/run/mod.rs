//! A cluster with its boards, clients and operators, and everything that can happen to them. Each run has one
//! seed.
//!
//! A [`World`] runs each member's replica as a server would. Syncs, apply jobs, log reads, flushes,
//! checkpoints and fetches end later, in virtual time. A network carries the messages, and boards crash, lose
//! data or stop answering. All properties are checked. First comes the safety phase, in which every fault
//! that the [`Plan`] has enabled may occur. In the liveness phase the faults end: the cluster must elect a
//! leader, commit and serve requests within a time limit, and all members must agree in the end.
//!
//! The [`Card`] of a board contains what remains after a power cut. The properties check the cards and do not
//! rely on the nodes' reports.
//!
//! A *board* is one simulated computer, named by its index, and its *card* is its disk. A *boot* numbers the
//! starts of a board's process, so that events for an earlier process can be ignored. A *planted bug* is a
//! deliberate defect that is switched on to show that the properties detect it.

mod admin;
mod blobs;
mod board;
mod calls;
mod card;
mod client_history;
mod clients;
mod commits;
mod effects;
pub mod fault;
mod forming;
mod inject_faults;
mod jobs;
mod messages;
mod network;
mod phases;
mod plan;
mod queue;
mod recount;
mod relay;
mod report;
mod samples;
mod starting;
mod syncs;
mod transactions;
mod trash;
mod watchers;
mod world;

pub use card::Card;
pub use fault::{Fault, FaultCounts, Faults};
pub use plan::{Plan, TICK};
pub use report::Report;
pub use world::World;
