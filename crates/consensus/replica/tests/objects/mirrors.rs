//! Mirrors, which copy the files below a prefix to a remote: the files to send, the count of missed files,
//! and the saved *position*, which records how far a mirror has got.

use std::collections::BTreeSet;

use replica::{
    Condition, LEVEL, Operation, WallTime,
    state::{
        self, BucketChange, MIRRORS_MAX, MirrorChange, MirrorPosition, MirrorProof, MirrorSettings,
        ObjectOutcome, Outcome, TRANSACTION_KEYS_MAX,
    },
};
use samples::Draw;
use storage::{MemState, StateStore};

use super::fixture::{delete, fixture, inline, key, metadata, run, sets, store as put, transact};

const PREFIX: &[u8] = b"cams/a/";

/// Starts or restarts a mirror of `PREFIX`. A new `fingerprint` resets its position.
fn start(store: &MemState, name: &str, fingerprint: u64) -> Outcome {
    let settings = MirrorSettings {
        name: name.into(),
        prefix: PREFIX.into(),
        remote: String::new(),
        fingerprint,
        alert_after_s: 90,
    };
    run(store, Operation::Mirror(MirrorChange::Start { settings, at: WallTime::default() }))
}

/// Adds the older values of `cams` to its age index, until the index is complete.
fn finish_age_index(store: &MemState) {
    while state::bucket(store, "cams").unwrap().unwrap().is_being_indexed {
        run(store, Operation::Bucket(BucketChange::ListOlder { name: "cams".into() }));
    }
}

fn revision_of(store: &MemState, name: &str) -> Option<u64> {
    state::head(store, name.as_bytes()).unwrap().map(|head| head.meta.modified)
}

#[test]
fn pages_name_each_file_once_and_the_newest_first() {
    for seed in 0..6 {
        let (store, mut draw, mut names) = (fixture(), Draw::new(seed), BTreeSet::new());
        run(&store, Operation::Level(LEVEL));

        for step in 0..1_500 {
            if step == 300 * seed.min(4) {
                start(&store, "m", 1);
            }
            let [name, other] =
                [(); 2].map(|()| format!("cams/{}/{}", draw.pick(&["a", "a", "b"]), draw.below(900)));
            let operation = match (draw.below(200), revision_of(&store, &other)) {
                (0, _) => {
                    let many: Vec<_> =
                        (0..TRANSACTION_KEYS_MAX).map(|number| format!("{name}-{number}")).collect();
                    names.extend(many.clone());
                    transact(&[], &many.iter().map(|name| (&name[..], sets("t"))).collect::<Vec<_>>())
                }
                (1..10, _) => delete(&name),
                (10..150, Some(revision)) => Operation::Move {
                    from: key(&other),
                    revision,
                    key: key(&name),
                    condition: Condition::Always,
                    metadata: metadata(1),
                },
                _ => put(&name, inline("v")),
            };
            names.insert(name);
            run(&store, operation);
        }
        finish_age_index(&store);

        let after = draw.below(500) as u64;
        let (mut through, mut listed, mut pages) = (u64::MAX, Vec::new(), 0);
        while through > after {
            let page = state::written_files(&store, PREFIX, (after, through)).unwrap();
            listed.extend(
                page.files
                    .into_iter()
                    .map(|(key, head)| (head.meta.modified, String::from_utf8(key).unwrap())),
            );
            (through, pages) = (page.revisions.0, pages + 1);
        }

        let live = names.into_iter().filter_map(|name| Some((revision_of(&store, &name)?, name)));
        let wanted: BTreeSet<_> = live
            .filter(|(revision, name)| *revision > after && name.as_bytes().starts_with(PREFIX))
            .collect();
        assert!(pages > 1 && listed.into_iter().eq(wanted.into_iter().rev()), "seed {seed}");
    }
}

#[test]
fn only_unsent_files_of_its_folder_count_as_missed() {
    let store = fixture();
    start(&store, "m", 1);
    finish_age_index(&store);
    let status = || state::mirrors(&store).unwrap().remove(0);
    assert_eq!(status().waiting_since, None);

    let revisions = ["a/sent", "a/gap", "b/other", "a/head", "a/new"].map(|name| {
        run(&store, put(&format!("cams/{name}"), inline("v")));
        store.applied().unwrap().index
    });
    let position = MirrorPosition { head: revisions[3], gaps: vec![(revisions[0], revisions[2])] };
    let save = |fingerprint| {
        run(
            &store,
            Operation::Mirror(MirrorChange::Save {
                name: "m".into(),
                fingerprint,
                position: position.clone(),
                at: WallTime::default(),
            }),
        )
    };

    assert_eq!(save(0), Outcome::Object(ObjectOutcome::SourceChanged));
    save(1);
    assert!(status().waiting_since.is_some());

    run(&store, Operation::Bucket(BucketChange::Retire { name: "cams".into(), revisions: revisions.into() }));
    start(&store, "m", 1);
    assert_eq!((status().mirror.missed, status().mirror.position), (2, position));

    start(&store, "m", 2);
    assert_eq!((status().mirror.missed, status().mirror.position), (0, MirrorPosition::default()));
}

#[test]
fn position_is_saved_only_for_the_expected_copy() {
    let store = fixture();
    start(&store, "m", 1);
    run(&store, Operation::Level(LEVEL));
    let at = WallTime::default();
    let prove = |expected, copy_id, head| {
        let change = MirrorChange::Prove {
            name: "m".into(),
            fingerprint: 1,
            expected: Box::new(MirrorProof { copy_id: expected, ..Default::default() }),
            proof: Box::new(MirrorProof { copy_id, ..Default::default() }),
            position: Some(MirrorPosition { head, gaps: Vec::new() }),
            at,
        };
        run(&store, Operation::Mirror(change)) == Outcome::Object(ObjectOutcome::Changed)
    };
    let stored = || state::mirrors(&store).unwrap().remove(0).mirror;

    assert_eq!([prove(0, 7, 1), prove(0, 7, 1), prove(7, 8, 2), prove(7, 7, 3)], [true, true, true, false]);
    assert_eq!((stored().proof.copy_id, stored().position.head), (8, 2));

    let unchecked = MirrorChange::Save { name: "m".into(), fingerprint: 1, position: stored().position, at };
    run(&store, Operation::Mirror(unchecked));
    assert!(stored().proof.is_uncertain);
}

#[test]
fn mirrors_are_limited() {
    let store = fixture();
    for number in 0..=MIRRORS_MAX {
        let expected = if number < MIRRORS_MAX { ObjectOutcome::Changed } else { ObjectOutcome::TooMany };
        assert_eq!(start(&store, &number.to_string(), 1), Outcome::Object(expected));
    }
}
