//! A garbage collection makes no upload fail.

use node::{
    data::objects::{IncomingValue, Proposal, write_here},
    space::retention::Admission,
};
use replica::{Command, Condition, Metadata, Operation};

use crate::cluster::{Cluster, key, wait_for};

#[tokio::test]
async fn direct_upload_outlasts_a_collection_after_its_last_byte() {
    let cluster = Cluster::start().await;
    let picture = vec![7; 100_000];
    let proposal = |operation| Proposal::new(Command { session: None, operation, origin: None });

    // An election may spoil a round, but every round has the collection.
    wait_for("the upload succeeds", async || {
        let leader = cluster.node(cluster.roles().await.0);
        let admission = Admission::of(leader, b"picture", None).await.ok()?;
        let mut incoming = IncomingValue::at_leader(leader, None, admission).ok()?;
        incoming.write(picture.clone().into()).await.ok()?;
        let mut received = incoming.finish_with(Some(blake3::hash(&picture).into())).await.ok()?;

        write_here(leader, proposal(Operation::Collect), None).await.ok()?;

        let store = Operation::Store {
            key: key("picture"),
            value: received.value,
            condition: Condition::Always,
            metadata: Metadata::default(),
            in_bucket: false,
        };
        write_here(leader, proposal(store), received.blob.as_mut()).await.ok()
    })
    .await;

    assert!(cluster.read(0, "picture").await.unwrap() == picture);
}
