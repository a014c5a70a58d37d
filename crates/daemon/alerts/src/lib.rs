//! Detects the conditions that need the owner's attention, and sends notifications about them.
//!
//! `rules::health` declares the [`Condition`]s. An *alert* is a condition that holds for one *subject*, such
//! as a board or a camera. An *incident* is an alert's record in the replicated state. The command line, the
//! web page, the metrics and the notifications all show the [`Report`] of a [`Monitor`].
//!
//! Every node can evaluate the conditions, even without a quorum. An alert whose facts are missing neither
//! begins nor ends.
//!
//! The modules, in the order in which data flows:
//!
//! - `monitor` drives the gathering, evaluating and recording.
//! - `state_facts` reads the replicated state, and `failover_facts` compares the boards' shared settings.
//! - `history` times the changes that this node sees, and `trends` the problems that persist.
//! - `facts` holds all inputs of an evaluation.
//! - `evaluate` is a pure function from the facts to a report.
//! - `report`, `board` and `advice` define the report's contents.
//! - `recorder` chooses the log entries with which the leader records incidents.
//! - `outage_file` keeps the start times of outages on the local disk, which needs no quorum.
//! - [`notify`] sends the alerts to the owner's URLs.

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
