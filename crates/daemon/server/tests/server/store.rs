//! What the crate `store` guarantees to every protocol, on a running cluster.

use store::{AccessRole, BucketRules, Condition, Error, Handle, Metadata, WhenFull, fixture::access_key};

use crate::cluster::{Cluster, NODES, key, retry, wait_for};

/// Starts a cluster with the bucket `cams` and `keys`, each with its name as its value. Also returns the
/// index of a follower.
async fn cluster_with(keys: &[&str]) -> (Cluster, usize) {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.roles().await;
    retry(async || cluster.admin(leader).create_bucket("cams").await).await.unwrap();
    for name in keys {
        cluster.write(leader, name, name.as_bytes()).await.unwrap();
    }
    (cluster, followers[0])
}

/// Returns a handle at node `at` that has the permissions of an access key.
fn with_key(cluster: &Cluster, at: usize, role: AccessRole, prefix: &str) -> Handle {
    cluster.store(at).local_keyring().handle(access_key(role, prefix))
}

#[track_caller]
fn assert_denied<T>(result: Result<T, Error>) {
    let error = result.err();
    assert!(matches!(error, Some(Error::Denied(_))), "{error:?}");
}

#[tokio::test]
async fn access_keys_are_limited_by_role_and_prefix() {
    let (cluster, at) = cluster_with(&["cams/front/a", "cams/back/a", "loose/a"]).await;
    let (own, other, new) = (key("cams/front/a"), key("cams/back/a"), key("cams/front/b"));
    let with_role = |role| with_key(&cluster, at, role, "cams/front/");

    let reader = with_role(AccessRole::Read);
    retry(async || reader.get(&own).await).await.unwrap();
    assert_denied(reader.get(&other).await);
    assert_denied(reader.upload(&new, None).await);
    assert_denied(reader.delete(own.clone(), Condition::Always).await);

    let camera = with_role(AccessRole::Add);
    assert_denied(camera.get(&own).await);
    assert_denied(camera.set(own.clone(), vec![1], Condition::Always).await);
    let replaced = retry(async || camera.set(own.clone(), vec![1], Condition::Absent).await).await;
    assert!(matches!(replaced, Err(Error::ConditionFalse(_))), "{replaced:?}");

    let writer = with_role(AccessRole::Write);
    assert_denied(writer.set(other.clone(), vec![1], Condition::Always).await);
    assert_denied(writer.copy_source(&other, &new).await);
    assert_denied(writer.copy_source(&own, &other).await);
    assert_denied(writer.delete_bucket("cams").await);
    assert_denied(writer.access_keys().await);

    let everywhere = with_key(&cluster, at, AccessRole::Write, "");
    let outside = retry(async || everywhere.get(&key("loose/a")).await).await;
    assert!(matches!(outside, Err(Error::NoBucket(_))), "access keys see only buckets: {outside:?}");
    for name in ["cams/front/a", "cams/back/a"] {
        assert_eq!(cluster.read(at, name).await.unwrap(), name.as_bytes());
    }
}

#[tokio::test]
async fn bucket_limit_applies_to_uploads_and_copies() {
    const MAX_BYTES: usize = 1 << 20;
    let (cluster, at) = cluster_with(&[]).await;
    let set_limit = async |when_full| {
        let rules = BucketRules { keep_s: None, max_bytes: Some(MAX_BYTES as u64), when_full };
        retry(async || cluster.admin(at).set_rules("cams", rules).await).await.unwrap();
        // After a read, this node has applied the rules.
        retry(async || cluster.admin(at).bucket("cams").await).await.unwrap();
    };

    set_limit(WhenFull::DeleteOldest).await;
    let huge = vec![1; 2 * MAX_BYTES];
    assert!(matches!(cluster.write(at, "cams/huge", &huge).await, Err(Error::TooLarge(_))));
    cluster.write(at, "loose", &huge).await.unwrap();
    assert!(matches!(copy(&cluster, at, "loose", "cams/huge").await, Err(Error::TooLarge(_))));

    set_limit(WhenFull::Refuse).await;
    assert!(matches!(cluster.write(at, "cams/huge", &huge).await, Err(Error::TooLarge(_))));
    assert!(matches!(copy(&cluster, at, "loose", "cams/huge").await, Err(Error::TooLarge(_))));
    let most = vec![2; MAX_BYTES * 2 / 3];
    cluster.write(at, "cams/first", &most).await.unwrap();
    assert!(matches!(cluster.write(at, "cams/second", &most).await, Err(Error::BucketFull)));
    assert!(matches!(copy(&cluster, at, "cams/first", "cams/second").await, Err(Error::BucketFull)));
    assert!(matches!(cluster.read(at, "cams/second").await, Err(Error::NotFound)));
}

#[tokio::test]
async fn small_value_larger_than_its_bucket_is_rejected() {
    let (cluster, at) = cluster_with(&[]).await;
    let rules = BucketRules { keep_s: None, max_bytes: Some(1_000), when_full: WhenFull::DeleteOldest };
    retry(async || cluster.admin(at).set_rules("cams", rules).await).await.unwrap();
    // Apply checks the size from this level on. After a read, this node has applied the rules.
    retry(async || cluster.admin(at).bucket("cams").await).await.unwrap();

    let set = retry(async || cluster.admin(at).set(key("cams/a"), vec![1; 1_001], Condition::Always).await);
    assert!(matches!(set.await, Err(Error::TooLarge(_))));
    assert!(matches!(cluster.write(at, "cams/a", &[1; 1_001]).await, Err(Error::TooLarge(_))));

    let (leader, _) = cluster.roles().await;
    let put = |name| (key(name), store::TransactionWrite::Put { value: vec![1; 501], expires: None });
    let both =
        retry(async || cluster.admin(leader).transact(Vec::new(), vec![put("cams/a"), put("cams/b")]).await);
    assert!(matches!(both.await, Err(Error::TooLarge(_))));

    cluster.write(at, "cams/a", &[1; 1_000]).await.unwrap();
}

async fn copy(cluster: &Cluster, at: usize, from: &str, to: &str) -> Result<(), Error> {
    retry(async || {
        let handle = cluster.admin(at);
        let source = handle.copy_source(&key(from), &key(to)).await?;
        handle.copy(&source, key(to), Condition::Always, Metadata::default()).await.map(drop)
    })
    .await
}

#[tokio::test]
async fn copy_outlives_its_source() {
    let (cluster, at) = cluster_with(&[]).await;
    for value in [vec![1], vec![2; 300_000]] {
        for to in ["cams/copy", "loose/copy"] {
            cluster.write(at, "cams/source", &value).await.unwrap();
            copy(&cluster, at, "cams/source", to).await.unwrap();
            cluster.write(at, "cams/source", b"replaced").await.unwrap();
            assert!(cluster.read((at + 1) % NODES, to).await.unwrap() == value, "{to}");
        }
    }
    assert!(matches!(copy(&cluster, at, "cams/missing", "cams/copy").await, Err(Error::NotFound)));
}

#[tokio::test]
async fn move_needs_both_keys_and_its_retry_gets_the_first_outcome() {
    let (cluster, at) = cluster_with(&["cams/front/a"]).await;
    let (from, to, elsewhere) = (key("cams/front/a"), key("cams/back/a"), key("loose/a"));
    let source = retry(async || cluster.admin(at).get(&from).await).await.unwrap().record;
    let moved =
        async |handle: Handle, to| handle.move_in_bucket(&from, source.modified, to, Condition::Absent).await;

    for (role, prefix) in
        [(AccessRole::Add, "cams/"), (AccessRole::Write, "cams/front/"), (AccessRole::Write, "cams/back/")]
    {
        assert_denied(moved(with_key(&cluster, at, role, prefix), &to).await);
    }
    assert_eq!(moved(cluster.admin(at), &elsewhere).await.unwrap(), None);

    let stamp = replica::Stamp { session: 7, opened: source.modified, serial: 1 };
    let attempt = async || moved(cluster.admin(cluster.roles().await.0).at_leader(Some(stamp)), &to).await;
    let first = retry(attempt).await.unwrap().unwrap();
    assert_eq!(retry(attempt).await.unwrap(), Some(first));

    let found = retry(async || cluster.admin(at).get(&to).await).await.unwrap().record;
    assert!(
        found.modified > source.modified && (found.value, found.metadata) == (source.value, source.metadata)
    );
    assert!(matches!(cluster.read(at, "cams/front/a").await, Err(Error::NotFound)));
}

#[tokio::test]
async fn large_download_holds_a_permit() {
    let (cluster, _) = cluster_with(&["cams/small"]).await;
    cluster.write(0, "cams/large", &[1; 300_000]).await.unwrap();
    // A handle from `at_leader` fails instead of waiting for a permit.
    let handle = cluster.admin(0).at_leader(None);
    let large = retry(async || handle.get(&key("cams/large")).await).await.unwrap();
    let small = handle.get(&key("cams/small")).await.unwrap();

    let mut downloads = Vec::new();
    while let Ok(download) = handle.download(&large, 0, 1).await {
        downloads.push(download);
        assert!(downloads.len() <= 24, "downloads are not limited");
    }

    handle.download(&small, 0, 1).await.expect("a small value needs no permit");
    downloads.pop().expect("one download was possible");
    handle.download(&large, 0, 1).await.expect("the permit is free again");
}

#[tokio::test]
async fn list_dir_groups_folders_in_both_directions() {
    let (cluster, at) =
        cluster_with(&["cams/a", "cams/back/1", "cams/front/1", "cams/front/2", "cams/z", "camsx"]).await;
    let list = async |handle: Handle, reversed: bool| {
        let names = move |view: store::View<'_>| -> Result<Vec<String>, Error> {
            let dir = view.list_dir(b"cams/", b"/")?;
            let name = |entry: store::FolderEntry| {
                String::from_utf8_lossy(entry.folder().unwrap_or(&entry.key)).into_owned()
            };
            (if reversed { dir.reversed() } else { dir }).map(|entry| entry.map(name)).collect()
        };
        retry(async || handle.view(names).await).await.unwrap()
    };

    assert_eq!(list(cluster.admin(at), false).await, ["cams/a", "cams/back/", "cams/front/", "cams/z"]);
    assert_eq!(list(cluster.admin(at), true).await, ["cams/z", "cams/front/", "cams/back/", "cams/a"]);
    for reversed in [false, true] {
        assert_eq!(
            list(with_key(&cluster, at, AccessRole::Read, "cams/front/"), reversed).await,
            ["cams/front/"]
        );
    }
}

#[tokio::test]
async fn newest_is_the_latest_readable_picture() {
    let [front, back] = ["cams/front-20261220-100000.jpg", "cams/back-20261221-100000.jpg"];
    let (cluster, at) = cluster_with(&[back, front, "cams/notes-20261222-100000.txt"]).await;
    let newest = async |handle: Handle| retry(async || handle.newest("cams/".into()).await).await;
    assert_eq!(newest(cluster.admin(at)).await.unwrap().unwrap().key, back);
    assert_eq!(
        newest(with_key(&cluster, at, AccessRole::Read, "cams/front")).await.unwrap().unwrap().key,
        front
    );
    assert_denied(newest(with_key(&cluster, at, AccessRole::Add, "cams/")).await);
}

#[tokio::test]
async fn latest_without_a_picture_counts_as_a_read() {
    let (cluster, at) = cluster_with(&["cams/front/1.jpg"]).await;
    // If a picture is found, only its later download counts as a read.
    for (folder, reads) in [("cams/front/", 0), ("cams/back/", 1)] {
        let before = cluster.node(at).counts().reads.totals().count;
        retry(async || cluster.admin(at).latest(folder.into()).await).await.unwrap();
        assert_eq!(cluster.node(at).counts().reads.totals().count - before, reads, "{folder}");
    }
}

#[tokio::test]
async fn relayed_requests_are_counted_once() {
    let (cluster, at) = cluster_with(&[]).await;
    let observe = || {
        let counts = (0..NODES).map(|index| cluster.node(index).counts());
        counts.fold([0; 3], |[reads, writes, uploads], counts| {
            [
                reads + counts.reads.totals().count,
                writes + counts.writes.totals().count,
                uploads + counts.uploads.totals().count,
            ]
        })
    };

    // Retries and the leader's own writes add to some rounds. Counting twice would add to all of them.
    wait_for("one read, two writes and one upload are counted", async || {
        let before = observe();
        cluster.write(at, "cams/a", &[1; 300_000]).await.unwrap();
        cluster.read(at, "cams/a").await.unwrap();
        copy(&cluster, at, "cams/a", "cams/b").await.unwrap();
        let after = observe();
        let added = [0, 1, 2].map(|at| after[at] - before[at]);
        println!("reads, writes, uploads: {added:?}");
        (added == [1, 2, 1]).then_some(())
    })
    .await;
}
