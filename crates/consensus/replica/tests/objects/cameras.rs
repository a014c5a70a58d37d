//! Cameras, with their bucket and their access keys.

use replica::{
    Command, Condition, LEVEL, Operation, WallTime,
    state::{
        self, ACCESS_KEYS_MAX, AccessChange, AccessKey, AccessRole, BUCKETS_MAX, CAMERAS_MAX, Camera,
        CameraChange,
        ObjectOutcome::{self, Changed, TooMany, Unchanged},
        Outcome, WhenFull,
    },
};
use storage::MemState;

use super::fixture::{self, audit, delete, inline, make, metadata, pairs, put, run};

fn empty() -> MemState {
    let store = MemState::new();
    run(&store, Operation::Level(LEVEL));
    store
}

fn camera(name: &str, key_id: &str) -> Camera {
    let added = WallTime::default();
    Camera { name: name.into(), key_id: key_id.into(), silent_after_s: None, added, request: None }
}

fn key(id: &str) -> AccessKey {
    AccessKey {
        id: id.into(),
        secret: "hush".into(),
        name: "camera".into(),
        role: AccessRole::Add,
        prefix: b"cams/".to_vec(),
        allow_http: true,
        made: WallTime::default(),
    }
}

fn outcome(store: &MemState, operation: Operation) -> ObjectOutcome {
    match run(store, operation) {
        Outcome::Object(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn add(store: &MemState, camera: Camera) -> ObjectOutcome {
    outcome(store, Operation::Camera(CameraChange::Add { key: key(&camera.key_id), camera }))
}

fn remove(store: &MemState, name: &str) -> ObjectOutcome {
    outcome(store, Operation::Camera(CameraChange::Remove { name: name.into() }))
}

fn restore(store: &MemState, camera: Camera) -> ObjectOutcome {
    outcome(store, Operation::Camera(CameraChange::Restore(camera)))
}

fn add_key(store: &MemState, id: &str) -> ObjectOutcome {
    outcome(store, Operation::Access(AccessChange::Add(key(id))))
}

fn key_ids(store: &MemState) -> Vec<String> {
    state::access_keys(store).unwrap().into_iter().map(|key| key.id).collect()
}

#[test]
fn encoding_is_stable() {
    let saved = Camera { silent_after_s: Some(60), request: Some(7), ..camera("n", "i") };
    let command: Command =
        Command { session: None, operation: Operation::Camera(CameraChange::Restore(saved)), origin: None };
    assert_eq!(command.encode(), [1, 0, 17, 2, 1, b'n', 1, b'i', 1, 60, 0, 0, 1, 7]);
}

#[test]
fn only_a_new_empty_bucket_deletes_oldest() {
    for (before, when_full) in [
        (put("cams2/a", inline("elsewhere")), WhenFull::DeleteOldest),
        (put("cams/other/a", inline("precious")), WhenFull::Refuse),
        (make("cams"), WhenFull::Refuse),
    ] {
        let store = empty();
        run(&store, before);
        assert_eq!(add(&store, camera("front", "1")), Changed);
        run(&store, put("cams/front/1.jpg", inline("picture")));
        let bucket = state::bucket(&store, "cams").unwrap().unwrap();
        assert_eq!((bucket.rules.when_full, bucket.is_being_indexed), (when_full, false));
        audit(&store);
    }
}

#[test]
fn taken_name_gets_a_new_key_only_after_a_revocation() {
    let store = empty();
    let first = Camera { silent_after_s: Some(60), request: Some(7), ..camera("front", "1") };
    assert_eq!(add(&store, first), Changed);
    assert_eq!(add(&store, camera("front", "2")), Unchanged);
    assert_eq!(key_ids(&store), ["1"]);

    run(&store, Operation::Access(AccessChange::Revoke { id: "1".into() }));
    assert_eq!(add(&store, Camera { request: Some(7), ..camera("front", "3") }), Unchanged, "a late retry");
    assert_eq!(add(&store, camera("front", "4")), Changed);
    assert_eq!(key_ids(&store), ["4"]);
    assert_eq!(
        state::cameras(&store).unwrap(),
        [Camera { silent_after_s: Some(60), ..camera("front", "4") }]
    );
}

#[test]
fn remove_revokes_the_key_and_keeps_the_pictures() {
    let store = empty();
    add(&store, camera("front", "1"));
    add(&store, camera("yard", "2"));
    run(&store, put("cams/front/1.jpg", inline("picture")));
    assert_eq!([remove(&store, "front"), remove(&store, "front")], [Changed, Unchanged]);
    assert_eq!(key_ids(&store), ["2"]);
    assert!(state::head(&store, b"cams/front/1.jpg").unwrap().is_some());
    assert_eq!([restore(&store, camera("front", "1")), add_key(&store, "1")], [Unchanged, Unchanged]);
}

#[test]
fn key_that_was_never_restored_is_revoked_too() {
    let store = empty();
    for (name, id) in [("removed", "1"), ("replaced", "2"), ("kept", "3")] {
        assert_eq!(restore(&store, camera(name, id)), Changed);
    }
    remove(&store, "removed");
    add(&store, camera("replaced", "4"));
    assert_eq!(["1", "2", "3"].map(|id| add_key(&store, id)), [Unchanged, Unchanged, Changed]);
    assert_eq!(restore(&store, camera("kept", "5")), Unchanged);
}

#[test]
fn add_beyond_a_limit_writes_nothing() {
    type Fill = fn(&MemState, &str) -> ObjectOutcome;
    let limits: [(usize, Fill); 3] = [
        (ACCESS_KEYS_MAX, add_key),
        (BUCKETS_MAX, |store, name| outcome(store, make(name))),
        (CAMERAS_MAX, |store, name| restore(store, camera(name, name))),
    ];

    for (most, fill) in limits {
        let store = empty();
        (0..most).for_each(|number| assert_eq!(fill(&store, &number.to_string()), Changed));
        let records = || pairs(&store).into_iter().filter(|(key, _)| key != b"mtally").collect::<Vec<_>>();
        let before = records();
        assert_eq!(add(&store, camera("front", "new")), TooMany);
        assert!(records() == before);
    }
}

/// Stores a picture under the key `name`, with the write time `ms`.
fn send(store: &MemState, name: &str, ms: u64) {
    let key = fixture::key(name);
    let value = inline("picture");
    let condition = Condition::Always;
    run(store, Operation::Store { key, value, condition, metadata: metadata(ms), in_bucket: true });
}

/// Returns when the last picture of the camera `yi` arrived.
fn last_arrival_ms(store: &MemState) -> Option<u64> {
    let watch = state::camera_watch(store, &camera("yi", "1")).unwrap();
    watch.last_writes.iter().map(|written| written.ms).max()
}

#[test]
fn last_arrival_depends_on_neither_folders_nor_files() {
    let store = empty();
    add(&store, camera("yi", "1"));
    let names: Vec<String> = (1..=1_010).map(|hour| format!("cams/yi/hour{hour:04}/1.jpg")).collect();
    names.iter().zip(1..).for_each(|(name, ms)| send(&store, name, ms));
    send(&store, "cams/yi2/1.jpg", 5_000);
    assert_eq!(last_arrival_ms(&store), Some(1_010));

    let from = fixture::key(&names[0]);
    let revision = state::get(&store, &from).unwrap().unwrap().modified;
    let (key, condition) = (fixture::key("cams/yi/moved.jpg"), Condition::Always);
    let moved = run(&store, Operation::Move { from, revision, key, condition, metadata: metadata(1) });
    assert!(matches!(moved, Outcome::Done(_)), "{moved:?}");
    names.iter().for_each(|name| _ = run(&store, delete(name)));
    let (key, value, condition) = (fixture::key("cams/yi/old.jpg"), inline("picture"), Condition::Always);
    run(&store, Operation::Restore { key, value, condition, metadata: metadata(7), expires: None });
    assert_eq!(last_arrival_ms(&store), Some(1_010));

    remove(&store, "yi");
    assert!(pairs(&store).iter().all(|(key, _)| !key.starts_with(b"aarrivals")));
}

#[test]
fn arrivals_wait_for_their_level() {
    let store = MemState::new();
    run(&store, Operation::Level(7));
    add(&store, camera("yi", "1"));
    send(&store, "cams/yi/1.jpg", 9);
    assert!(pairs(&store).iter().all(|(key, _)| !key.starts_with(b"aarrivals")));
    assert_eq!(last_arrival_ms(&store), Some(9), "the index of pictures answers");
}
