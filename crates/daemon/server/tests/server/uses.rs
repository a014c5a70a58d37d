//! The last use of credentials on a running cluster.

use replica::{
    Operation, WallTime,
    state::{self, AccessChange, AccessKey, AccessRole, Credential},
};

use crate::cluster::{Cluster, NODES, wait_for};

const DAY_MS: u64 = 86_400_000;

#[tokio::test]
async fn only_the_first_use_of_a_day_is_written() {
    let cluster = Cluster::start().await;
    let later = |index: usize| format!("later{index}");
    for id in (0..NODES).map(later).chain(["busy".into()]) {
        let key = AccessKey {
            id,
            secret: "secret".into(),
            name: String::new(),
            role: AccessRole::Read,
            prefix: Vec::new(),
            allow_http: false,
            made: WallTime::default(),
        };
        node::data::objects::write(cluster.node(0), Operation::Access(AccessChange::Add(key)), None)
            .await
            .unwrap();
    }

    let last = |index: usize, id: &str| {
        state::last_use(&*cluster.node(index).state(), &Credential::AccessKey(id.into())).unwrap()
    };

    let follower = cluster.roles().await.1[0];
    node::engine::requests::read_barrier(cluster.node(follower)).await.unwrap();
    cluster.node(follower).uses().record_key("busy");
    let first = wait_for("a follower's use is written", async || last(0, "busy")).await;

    // A node writes its pending uses in the order of their ids. So once a `later` key is written, `busy` has
    // been handled.
    for index in 0..NODES {
        node::engine::requests::read_barrier(cluster.node(index)).await.unwrap();
        cluster.node(index).uses().record_key("busy");
        cluster.node(index).uses().record_key(&later(index));
    }
    for index in 0..NODES {
        wait_for("the later use is written", async || last(0, &later(index))).await;
    }

    let now = last(0, "busy").unwrap();
    assert!(now == first || now.ms / DAY_MS > first.ms / DAY_MS, "{first:?}, {now:?}");
}
