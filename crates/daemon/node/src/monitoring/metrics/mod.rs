//! Monitoring of a node: metrics for Prometheus, and checks whether the node is alive and ready.
//!
//! - All values are read when they are requested. Between requests a metric costs an addition whenever
//!   something is counted: no task wakes up and no file is touched.
//! - The names never change, because alerts, dashboards and people's own queries rely on them. [`FAMILIES`]
//!   defines them, and its help texts are their only documentation.
//! - Callers are not authenticated. So the node listens only where the configuration says, and reveals no key
//!   and no value.
//!
//! The text format is implemented here, without a library. It has only three kinds of lines, and libraries
//! bring their own counters, which would mostly duplicate these values.

mod families;
mod health;
mod serve;
mod text;
mod written;

pub use families::{FAMILIES, Family, Kind};
pub use health::ready;
pub use serve::serve;
