//! Files that are added under their senders' names, on a running cluster.

use std::collections::BTreeSet;

use store::{AccessRole, AddedFile, Error, Handle, Metadata, fixture::access_key, now};

use crate::cluster::{Cluster, key, retry};

const NAME: &str = "photos/rome/image.jpg";

/// Returns a handle at node `at` that has the permissions of an access key.
fn with_key(cluster: &Cluster, at: usize, role: AccessRole, prefix: &str) -> Handle {
    cluster.store(at).local_keyring().handle(access_key(role, prefix))
}

/// Adds a file through node `at`, asking for the name `NAME`.
async fn add(cluster: &Cluster, at: usize, bytes: &[u8]) -> AddedFile {
    let add = async || {
        let store = with_key(cluster, at, AccessRole::Write, "");
        store.prepare_add(&key(NAME), bytes.len() as u64).await?;
        let mut upload = store.upload(&key(NAME), None).await?;
        upload.write(bytes.to_vec().into()).await?;
        store.add(NAME, &mut upload.finish(None).await?, Metadata::written(now())).await
    };
    retry(add).await.unwrap()
}

#[tokio::test]
async fn same_name_replaces_nothing_and_same_file_is_stored_once() {
    let cluster = Cluster::start().await;
    // One size for each way to store a value: in the key's record, beside the record, and as a blob.
    let files = [vec![1; 10], vec![2; 10_000], vec![3; 100_000]];
    let (a, b, c) =
        tokio::join!(add(&cluster, 0, &files[0]), add(&cluster, 1, &files[1]), add(&cluster, 2, &files[2]));

    let keys = [a.key, b.key, c.key];
    assert_eq!(BTreeSet::from_iter(&keys).len(), 3);
    assert!(keys.iter().any(|key| key == NAME) && keys.iter().all(|key| key.ends_with(".jpg")));

    for (key, bytes) in keys.into_iter().zip(&files) {
        assert_eq!(&cluster.read(0, &key).await.unwrap(), bytes);
        let again = add(&cluster, 1, bytes).await;
        assert_eq!((again.key, again.is_new), (key, false));
    }
}

#[tokio::test]
async fn upload_opens_no_hidden_keys_and_needs_the_right() {
    let cluster = Cluster::start().await;
    cluster.write(0, "secrets/gate", b"4711").await.unwrap();
    let prepare = async |role, prefix, name| {
        retry(async || with_key(&cluster, 1, role, prefix).prepare_add(&key(name), 1).await).await
    };

    assert!(matches!(prepare(AccessRole::Write, "", "secrets/a.jpg").await, Err(Error::NoBucket(_))));
    assert!(matches!(prepare(AccessRole::Write, "photos/rome/", NAME).await, Err(Error::NoBucket(_))));
    assert!(matches!(prepare(AccessRole::Write, "cams/", NAME).await, Err(Error::Denied(_))));
    assert!(matches!(prepare(AccessRole::Read, "", NAME).await, Err(Error::Denied(_))));
    assert!(retry(async || cluster.admin(0).buckets().await).await.unwrap().is_empty());
}
