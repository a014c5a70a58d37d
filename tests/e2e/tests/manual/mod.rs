//! Runs the commands of the pages on mirrors, backups, recovery, the trash and curl, taken from those pages. Each test
//! reads back what it has stored, and fails if its page has a command that it has neither run nor named as skipped.
//!
//! There is no systemd here: the tests start what a unit would start. The stages `board` and `package` run the units.

mod backup;
mod curl;
mod firewall;
mod mirror;
mod page;
mod pictures;
mod recovery;
mod remotes;
mod terminal;
mod trash;

use e2e::{Cluster, Discovery};

/// A closed cluster, as the guide makes one.
async fn cluster(test: &str, boards: usize) -> Cluster {
    let cluster =
        Cluster::new(test, boards, Discovery::Mdns).with_slow_timing().serving_http().closed().await;
    crate::keys::ready_client(&cluster).await;
    cluster
}
