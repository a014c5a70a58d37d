//! Reading and replacing the authority for https, on a running cluster.

use std::sync::Arc;

use node::access::web::authority::HttpsCertificate;
use store::{AccessRole, Error, Store, fixture::access_key};

use crate::cluster::{Cluster, NODES, retry, wait_for};

/// Returns the root certificate of node `at`, once a quorum has confirmed it.
async fn confirmed_root(cluster: &Cluster, at: usize) -> Vec<u8> {
    let root = async || cluster.admin(at).https_root().await.ok().filter(|(_, is_confirmed)| *is_confirmed);
    wait_for("a quorum confirms the root", root).await.0
}

#[tokio::test]
async fn root_is_known_without_a_quorum() {
    let mut cluster = Cluster::start().await;
    let root = confirmed_root(&cluster, 0).await;
    for other in 1..NODES {
        cluster.stop(other).await;
    }
    assert_eq!(cluster.admin(0).https_root().await.unwrap(), (root, false));
}

#[tokio::test]
async fn rotation_reaches_every_node_and_keeps_upload_ids() {
    let cluster = Cluster::start().await;
    let root = async |at| confirmed_root(&cluster, at).await;
    // A new store has nothing cached, as after a restart.
    let upload_id = async |at| {
        let key = access_key(AccessRole::Write, "");
        let handle = Store::new(cluster.node(at).clone()).local_keyring().handle(key);
        handle.upload_ids().await.unwrap().id(7)
    };

    let old = root(1).await;
    let (id, https) = (upload_id(1).await, HttpsCertificate::default());
    let config = async || https.config(cluster.node(1)).await.unwrap();
    let old_config = config().await;

    let writer = cluster.store(0).local_keyring().handle(access_key(AccessRole::Write, ""));
    assert!(matches!(writer.rotate_https(&old).await, Err(Error::Denied(_))));
    assert!(Arc::ptr_eq(&config().await, &old_config));

    let rotate = async || retry(async || cluster.admin(0).rotate_https(&old).await).await.unwrap();
    rotate().await;
    let new = root(0).await;
    assert_ne!(new, old);
    assert!(!rotate().await, "a repeated request changes nothing");

    for at in 0..NODES {
        assert_eq!((root(at).await, upload_id(at).await), (new.clone(), id.clone()));
    }
    assert!(!Arc::ptr_eq(&config().await, &old_config));
}
