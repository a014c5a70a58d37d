//! The trash on a running cluster: who may do what, and what a stolen key cannot get around.

use std::time::Duration;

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

async fn delete(store: impl Fn() -> Handle, name: &str) {
    let _gone_after_a_retry = retry(async || store().delete(key(name), Condition::Always).await).await;
}

#[tokio::test]
async fn entries_have_the_permissions_of_their_keys() {
    let (cluster, at) = cluster_with(&["photos/anna/a.jpg", "photos/ben/a.jpg"]).await;
    let anna = |role| with_key(&cluster, at, role, "photos/anna/");
    delete(|| anna(AccessRole::Write), "photos/anna/a.jpg").await;
    for name in ["photos/anna/a.jpg", "photos/ben/a.jpg"] {
        cluster.write(at, name, b"noise").await.unwrap();
    }

    let all = entries(|| cluster.admin(at)).await.unwrap();
    let listed = entries(|| anna(AccessRole::Read)).await.unwrap();
    assert_eq!(listed.iter().map(|entry| entry.id).collect::<Vec<_>>(), [all[0].id]);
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
    delete(thief, "photos/a").await;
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
async fn restricted_key_gets_only_what_it_has_deleted_itself() {
    const OWN: &str = "photos/family/1.jpg";
    const HIDDEN: &str = "photos/family/2.jpg";
    let (cluster, at) = cluster_with(&[OWN, HIDDEN]).await;
    let family = || with_key(&cluster, at, AccessRole::Write, "photos/family/");
    let owner = || cluster.admin(at);
    delete(family, OWN).await;
    delete(owner, HIDDEN).await;

    let has_contents = async |store: &dyn Fn() -> Handle, id| {
        retry(async || store().view(move |view| view.trashed_object("photos", id)).await).await.is_ok()
    };
    let [own, hidden] = &entries(family).await.unwrap()[..] else { panic!() };
    assert!(!own.is_withheld && has_contents(&family, own.id).await);
    assert!(hidden.is_withheld && !has_contents(&family, hidden.id).await);
    assert!(!has_contents(&|| with_key(&cluster, at, AccessRole::Read, ""), hidden.id).await);
    assert!(has_contents(&|| with_key(&cluster, at, AccessRole::Write, ""), hidden.id).await);
    assert!(matches!(restore(family, hidden).await, Ok(RestoreOutcome::Failed(_))));
    assert!(matches!(restore(family, own).await, Ok(RestoreOutcome::At { .. })));

    // The family's own entry stays in the trash, and must not undo what the owner does next.
    delete(owner, OWN).await;
    assert!(!has_contents(&family, own.id).await);
    assert!(matches!(restore(family, own).await, Ok(RestoreOutcome::Failed(_))));
}

#[tokio::test]
async fn rename_by_copy_and_deletion_does_not_undo_hiding() {
    const OLD: &str = "photos/family/1.jpg";
    const NEW: &str = "photos/family/2.jpg";
    let (cluster, at) = cluster_with(&[OLD]).await;
    let family = || with_key(&cluster, at, AccessRole::Write, "photos/family/");
    cluster.write(at, NEW, &contents(OLD)).await.unwrap();
    delete(family, OLD).await;
    assert!(!entries(family).await.unwrap()[0].is_withheld);

    delete(|| cluster.admin(at), NEW).await;
    assert!(entries(family).await.unwrap()[0].is_withheld);
}

#[tokio::test]
async fn deleted_bucket_gets_back_the_rules_that_spare_its_files() {
    let (cluster, at) = cluster_with(&["photos/a"]).await;
    let admin = || cluster.admin(at);
    let phone = || with_key(&cluster, at, AccessRole::Write, "");
    let size = contents("photos/a").len() as u64;
    let rules = |keep_s, max_bytes| BucketRules { keep_s, max_bytes, when_full: WhenFull::DeleteOldest };

    // Deletes the file and the bucket, which has `last` by then, and restores the file's newest entry.
    let round = async |setter: &dyn Fn() -> Handle, last: BucketRules, restorer: &dyn Fn() -> Handle| {
        delete(admin, "photos/a").await;
        retry(async || setter().set_rules("photos", last).await).await.unwrap();
        let _gone_after_a_retry = retry(async || admin().delete_bucket("photos").await).await;
        let entry = entries(admin).await.unwrap().pop().unwrap();
        assert!(matches!(restore(restorer, &entry).await, Ok(RestoreOutcome::At { .. })));

        let bucket = retry(async || admin().bucket("photos").await).await.unwrap();
        (bucket.rules, bucket.trash.unwrap().takes_retired(bucket.rules))
    };

    // An age limit skips the trash only if it did before, whoever restores the bucket.
    let keep = |days| BucketRules { keep_s: Some(days * DAY_S), ..BucketRules::default() };
    assert_eq!(round(&phone, keep(2), &admin).await, (keep(2), true));
    assert_eq!(round(&admin, keep(3), &phone).await, (keep(3), false));

    let fitting = rules(Some(DAY_S), Some(size));
    assert_eq!(round(&admin, fitting, &admin).await, (fitting, false));
    assert_eq!(round(&admin, rules(Some(DAY_S), Some(size - 1)), &admin).await.0, rules(Some(DAY_S), None));

    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(round(&phone, rules(Some(1), None), &admin).await.0, rules(None, None));
}

#[tokio::test]
async fn deleted_bucket_gets_no_rules_for_keys_that_were_added_since() {
    let (cluster, at) = cluster_with(&["photos/a"]).await;
    let admin = || cluster.admin(at);
    let rules = BucketRules { when_full: WhenFull::DeleteOldest, ..BucketRules::default() };
    retry(async || admin().set_rules("photos", rules).await).await.unwrap();
    delete(admin, "photos/a").await;
    let _gone_after_a_retry = retry(async || admin().delete_bucket("photos").await).await;
    cluster.write(at, "photos/b", b"new").await.unwrap();

    restore(admin, &entries(admin).await.unwrap()[0]).await.unwrap();
    assert_eq!(retry(async || admin().bucket("photos").await).await.unwrap().rules, BucketRules::default());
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
