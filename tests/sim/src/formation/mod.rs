//! Blank boards on one LAN that are to form a cluster.
//!
//! A [`World`] runs the formation code of each board as a server would: it asks others who they are, passes
//! on their latest answers, writes what the code asks for, and announces nothing before it is written. A
//! [`Ledger`] remembers every promise and start that was ever durable, including those of boards that were
//! wiped since.
//!
//! A world models lost, delayed, reordered and duplicated identity answers and Raft hellos; links that are
//! cut in one direction; crashes that keep or lose a write in progress; wiped boards; more boards than
//! wanted; boards with another cluster name; and operators who change a plan.
//!
//! A node *promises* to form a cluster with one list of nodes, and *starts* that cluster once all of them
//! have promised the same list. A *sighting* is a node's answer to the question who it is.

mod board;
mod ledger;
mod scenario;
mod world;

pub use board::Board;
pub use ledger::Ledger;
pub use scenario::{FaultRates, Flaw, Scenario, Setup};
pub use world::{World, is_noticed};
