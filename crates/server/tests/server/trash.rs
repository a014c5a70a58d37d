//! The trash on a running cluster: who may do what, and what a stolen key cannot get around.

use store::{
    AccessRole, BucketRules, Condition, Error, Handle, RestoreOutcome, TrashedFile, WhenFull,
    fixture::access_key,
};

use crate::cluster::{Cluster, key, retry, wait_for};

const DAY_S: u64 = 24 * 3_600;

/// Starts a cluster whose bucket `photos` has a trash, and stores `keys` as blobs. Also returns the index of
/// a follower.
async fn cluster_with(keys: &[&str]) -> (Cluster, usize) {
    let cluster = Cluster::start().await;
    let at = cluster.roles().await.1[0];
    retry(async || cluster.admin(at).create_bucket("photos").await).await.unwrap();
    retry(async || cluster.admin(at).set_trash("photos", DAY_S, false).await).await.unwrap();
    for name in keys {
        cluster.write(at, name, &contents(name)).await.unwrap();
    }
    (cluster, at)
}

/// Returns the value for the key `name`, which is large enough to be a blob.
fn contents(name: &str) -> Vec<u8> {
    name.repeat(20_000).into()
}

fn with_key(cluster: &Cluster, at: usize, role: AccessRole, prefix: &str) -> Handle {
    cluster.store(at).local_keyring().handle(access_key(role, prefix))
}

/// Lists the trash. `store` makes a new handle for each attempt.
async fn entries(store: impl Fn() -> Handle) -> Result<Vec<TrashedFile>, Error> {
    retry(async || store().view(|view| view.trashed(b"", None, 100, usize::MAX)).await).await
}

async fn restore(store: impl Fn() -> Handle, entry: &TrashedFile) -> Result<RestoreOutcome, Error> {
    retry(async || store().restore_trashed("photos", &[entry.id], false).await)
        .await
        .map(|mut all| all.remove(0))
}

#[tokio::test]
async fn entries_have_the_permissions_of_their_keys() {
    let (cluster, at) = cluster_with(&["photos/anna/a.jpg", "photos/ben/a.jpg"]).await;
    for name in ["photos/anna/a.jpg", "photos/ben/a.jpg"] {
        cluster.write(at, name, b"noise").await.unwrap();
    }

    let anna = |role| with_key(&cluster, at, role, "photos/anna/");
    let all = entries(|| cluster.admin(at)).await.unwrap();
    assert_eq!(entries(|| anna(AccessRole::Read)).await.unwrap(), all[..1]);
    assert!(matches!(entries(|| anna(AccessRole::Add)).await, Err(Error::Denied(_))));

    for (role, entry) in
        [(AccessRole::Read, &all[0]), (AccessRole::Add, &all[0]), (AccessRole::Write, &all[1])]
    {
        assert!(matches!(restore(|| anna(role), entry).await, Err(Error::Denied(_))), "{role:?}");
    }

    let Ok(RestoreOutcome::At { key: beside, .. }) = restore(|| anna(AccessRole::Write), &all[0]).await
    else {
        panic!()
    };
    let name = str::from_utf8(beside.as_bytes()).unwrap();
    assert_eq!(cluster.read(at, name).await.unwrap(), contents("photos/anna/a.jpg"));
    assert_eq!(cluster.read(at, "photos/anna/a.jpg").await.unwrap(), b"noise");

    let again = restore(|| anna(AccessRole::Write), &all[0]).await.unwrap();
    assert_eq!(again, RestoreOutcome::At { key: beside, is_new: false });
}

#[tokio::test]
async fn write_key_cannot_get_around_the_trash() {
    let (cluster, at) = cluster_with(&["photos/a"]).await;
    let thief = || with_key(&cluster, at, AccessRole::Write, "");

    retry(async || thief().set_retention("photos", Some(1)).await).await.unwrap();
    let _gone_after_a_retry = retry(async || thief().delete(key("photos/a"), Condition::Always).await).await;
    let _gone_after_a_retry = retry(async || thief().delete_bucket("photos").await).await;
    let entry = entries(|| cluster.admin(at)).await.unwrap().remove(0);
    assert!(entry.by.starts_with("key "), "{entry:?}");

    assert!(matches!(
        retry(async || thief().set_trash("photos", 1, false).await).await,
        Err(Error::Denied(_))
    ));
    assert!(!retry(async || thief().set_trash("photos", 0, true).await).await.unwrap());
    assert!(matches!(thief().purge_trashed("photos", &[entry.id]).await, Err(Error::Denied(_))));

    restore(|| cluster.admin(at), &entry).await.unwrap();
    assert_eq!(cluster.read(at, "photos/a").await.unwrap(), contents("photos/a"));
    retry(async || cluster.admin(at).bucket("photos").await).await.unwrap();
}

#[tokio::test]
async fn leader_purges_a_trash_that_is_turned_off() {
    let (cluster, at) = cluster_with(&["photos/a"]).await;
    cluster.write(at, "photos/a", b"other").await.unwrap();
    assert_eq!(entries(|| cluster.admin(at)).await.unwrap().len(), 1);
    retry(async || cluster.admin(at).set_trash("photos", 0, false).await).await.unwrap();
    let is_gone = async || cluster.admin(at).view(|view| view.trashes()).await.ok().filter(Vec::is_empty);
    wait_for("the trash is gone", is_gone).await;
}

#[tokio::test]
async fn restore_respects_a_limit_that_was_just_set() {
    let (cluster, at) = cluster_with(&["photos/a", "photos/b"]).await;
    cluster.write(at, "photos/a", b"other").await.unwrap();
    let entry = entries(|| cluster.admin(at)).await.unwrap().remove(0);
    let rules =
        BucketRules { keep_s: None, max_bytes: Some(entry.size * 3 / 2), when_full: WhenFull::DeleteOldest };
    retry(async || cluster.admin(at).set_rules("photos", rules).await).await.unwrap();
    let restored = restore(|| cluster.admin(at), &entry).await.unwrap();
    assert!(matches!(restored, RestoreOutcome::Failed(_)), "{restored:?}");
}
