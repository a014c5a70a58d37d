//! The conditions that need the owner's attention, and notifications about them.
//!
//! `rules::health` declares the [`Condition`]s, and this crate evaluates them. The command line, the page, the metrics
//! and the notifications all show the [`Report`] of a [`Monitor`].
//!
//! - `facts`: what a node knows; `history`, `trends`: what it has seen change, or stay wrong;
//! - `state_facts`: what it reads from the state; `failover_facts`: what is wrong with the shared settings now;
//! - `evaluate`: a pure function from facts to a report; `board`: what that says about each board;
//! - `recorder`: the log entries with which the leader records incidents;
//! - `outage_file`: their substitute without a quorum;
//! - [`notify`]: sends the alerts to the owner's URLs.
//!
//! Every node can evaluate them, also without a quorum. An alert whose facts are missing neither begins nor ends.

mod advice;
mod board;
mod evaluate;
mod facts;
mod failover_facts;
mod history;
mod monitor;
pub mod notify;
mod outage_file;
mod recorder;
mod report;
mod state_facts;
mod trends;

pub use board::{Board, BoardReadings, BoardRole, BoardState};
pub use monitor::Monitor;
pub use report::{Alert, Report};
pub use rules::health::{Condition, Severity};
