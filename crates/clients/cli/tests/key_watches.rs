//! A watch of keys is "too old" only if no member that is up has the missing changes.

use std::iter::repeat_with;
use std::time::Duration;

use client::watch::Watched;
use client::{Client, Options, Targets};
use proto::v1::Reason;

use crate::common::fake::{Fake, not_executed};

/// Starts a node that has lost the changes, as after a restart.
fn restarted_node() -> Fake {
    let node = Fake::start();
    node.order(repeat_with(|| not_executed(Reason::TooOld)).take(1_000));
    node
}

/// Resumes a watch at these nodes, and returns its first event.
async fn resume_at(nodes: [&Fake; 2]) -> Watched {
    let peers = nodes.iter().map(|node| node.addr.parse().unwrap()).collect();
    let options = Options { timeout: Duration::from_secs(60), ..Options::default() };
    let client = Client::connect(Targets::Given(peers), options).await.unwrap();
    client.watch(b"", Some(5)).next().await.unwrap()
}

#[tokio::test]
async fn a_member_that_has_come_back_is_asked_again() {
    let returning = Fake::start();
    returning.order([not_executed(Reason::Unformed)]);

    assert_eq!(resume_at([&returning, &restarted_node()]).await, Watched::Changes(Vec::new()));
}

#[tokio::test]
async fn a_watch_is_too_old_if_all_members_say_so() {
    let event = resume_at([&restarted_node(), &restarted_node()]).await;
    assert_eq!(event, Watched::TooOld { begin_after: 0 });
}
