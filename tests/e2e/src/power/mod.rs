//! Clusters whose nodes lose power.
//!
//! A test that only kills processes would pass without a single sync, because the page cache survives. Here
//! each node's data is on its own [`Card`](crate::Card), and a power cut removes everything that the node has
//! not synced. After every cut, the same conditions must hold:
//! - Acknowledged writes are still there, and everything that clients saw is linearizable.
//! - No node takes back a term or vote that it has announced, and no term has two leaders.
//! - Every node starts again with the same identity.
//!
//! A violation is returned as an error and does not cause a panic, because it is the expected result for a
//! node with a planted fault.

mod cluster;
mod log_checker;
mod uploads;

pub use cluster::{Loss, PowerCluster};
pub use log_checker::LogChecker;
pub use uploads::{Upload, Uploads};
