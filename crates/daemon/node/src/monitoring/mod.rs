//! What the node tells its owner, Prometheus and systemd about itself. None of it needs a quorum.
//!
//! - [`counters`] and `hardware` measure, and [`alerts`] holds the verdicts of the crate `alerts`;
//! - [`status`], [`metrics`] and [`systemd`] report these;
//! - [`events`] numbers the log lines that the journal can explain.

pub mod alerts;
pub mod counters;
pub mod events;
pub(crate) mod hardware;
pub mod metrics;
pub mod status;
pub mod systemd;
