//! Receivers of notifications.

use replica::{
    LEVEL, Operation, WallTime,
    state::{
        self, NotifyChange,
        ObjectOutcome::{self, Changed, SourceChanged, TooMany, Unchanged},
        Outcome, Progress, RECEIVERS_MAX, ReceiverFormat, ReceiverSettings,
    },
};
use storage::MemState;

use super::fixture::run;

fn empty_state() -> MemState {
    let store = MemState::new();
    run(&store, Operation::Level(LEVEL));
    store
}

fn change(store: &MemState, change: NotifyChange) -> ObjectOutcome {
    match run(store, Operation::Notify(change)) {
        Outcome::Object(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn add(store: &MemState, url: &str, after_s: u64) -> ObjectOutcome {
    let settings = ReceiverSettings { url: url.into(), format: ReceiverFormat::Json, after_s };
    change(store, NotifyChange::Add { settings, at: WallTime::default() })
}

#[test]
fn ids_are_not_reused_and_receivers_are_bounded() {
    let store = empty_state();
    for n in 0..RECEIVERS_MAX {
        assert_eq!(add(&store, &format!("http://host/{n}"), 1), Changed);
    }
    assert_eq!(add(&store, "http://host/more", 1), TooMany);
    assert_eq!(add(&store, "http://host/0", 1), Unchanged);

    let last = RECEIVERS_MAX as u64;
    assert_eq!(change(&store, NotifyChange::Remove { id: last }), Changed);
    assert_eq!(change(&store, NotifyChange::Remove { id: last }), Unchanged);
    assert_eq!(add(&store, "http://host/more", 1), Changed);
    assert_eq!(state::receivers(&store).unwrap().last().unwrap().id, last + 1);
}

#[test]
fn progress_needs_the_current_version_and_outlives_new_settings() {
    let store = empty_state();
    add(&store, "http://host/hush", 1);
    let version = state::receiver(&store, 1).unwrap().unwrap().version;
    let advance = |enqueued| {
        let progress = Progress { enqueued, ..Progress::default() };
        change(&store, NotifyChange::Advance { id: 1, version, progress })
    };
    assert_eq!((advance(1), advance(2)), (Changed, SourceChanged));

    assert_eq!(add(&store, "http://host/hush", 5), Changed);
    let receiver = state::receiver(&store, 1).unwrap().unwrap();
    assert_eq!((receiver.settings.after_s, receiver.progress.enqueued), (5, 1));
    assert!(!format!("{receiver:?}").contains("hush"));
}
