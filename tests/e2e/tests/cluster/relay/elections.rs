//! A plain write waits out an election, also at the node that wins it.

use std::future::pending;
use std::time::Duration;

use e2e::{Cluster, Discovery, Failure, Kv, SlowSync};
use proto::v1::condition::When;
use proto::v1::{self, WriteResult};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{make_leader, transact};

const TRANSFERS: usize = 3;
/// A new leader refuses writes until the others have synced its first entry. Several writes must arrive meanwhile.
const SYNC_MS: u64 = 100;
const WRITE_PERIOD: Duration = Duration::from_millis(20);
/// The most writes that each node gets during one transfer. It is below the limit on relayed writes.
const WRITES_MAX: usize = 200;

async fn create(kv: Kv, key: String) -> Result<(), Failure> {
    let condition = Some(v1::Condition { when: Some(When::Absent(true)) });
    let request = v1::SetRequest { key: key.into(), condition, ..Default::default() };
    let response = kv.service().set(request).await?.into_inner();
    assert_eq!(response.result(), WriteResult::Done, "the write was executed twice");
    Ok(())
}

/// Creates keys at every node until `end` completes, and returns the failures. No write waits for the one
/// before it, so that new ones arrive at every step of an election.
async fn write_until(nodes: &[Kv], prefix: usize, end: impl Future<Output = ()>) -> Vec<Failure> {
    let mut writes = JoinSet::new();
    let write_steadily = async {
        for number in 0..WRITES_MAX {
            for (index, kv) in nodes.iter().enumerate() {
                writes.spawn(create(kv.clone(), format!("{prefix}/{index}/{number}")));
            }
            sleep(WRITE_PERIOD).await;
        }
        pending().await
    };

    tokio::select! {
        () = write_steadily => {}
        () = end => {}
    }
    writes.join_all().await.into_iter().filter_map(Result::err).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn plain_writes_get_no_error_across_transfers() {
    let mut cluster = Cluster::new("relay-transfers", 3, Discovery::Mdns).with_slow_timing();
    let slow = SlowSync::new(cluster.path(), SYNC_MS);
    cluster.nodes.iter_mut().for_each(|node| node.env.extend(slow.env()));
    let cluster = cluster.closed().await;

    slow.begin();
    let nodes = [0, 1, 2].map(|index| cluster.kv(index));
    for transfer in 0..TRANSFERS {
        let heir = (cluster.settled().await + 1) % nodes.len();
        let election = async {
            make_leader(&nodes, heir).await;
            create(nodes[heir].clone(), transfer.to_string()).await.unwrap();
        };
        let failures = write_until(&nodes, transfer, election).await;
        assert!(failures.is_empty(), "transfer {transfer}: {failures:?}");
    }

    // Writes with a time to live also wait until the new leader has started its expiry clock.
    let heir = (cluster.settled().await + 1) % nodes.len();
    let expiring = nodes.clone().map(async |kv| transact(&kv, "expiring", 600).await);
    let ((), results) = tokio::join!(make_leader(&nodes, heir), JoinSet::from_iter(expiring).join_all());
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    cluster.converged().await;
    cluster.assert_no_panics();
}
