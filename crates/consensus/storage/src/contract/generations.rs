//! Contract tests that every `StateGenerations` must pass. A generation is a numbered state database; a
//! snapshot is *staged* in a new one before it replaces the active one.

use raft::{Index, LogId, Term};

use super::GenerationsDisk;
use crate::{Error, Scan, StateGenerations as _, StateStore, Write};

/// Generates the tests of this suite for a [`GenerationsDisk`].
#[macro_export]
macro_rules! generations_contract {
    ($disk:ty) => {
        $crate::contract_tests! { generations, $disk:
            the_first_generation_is_made_and_a_later_one_is_not
            opening_twice_returns_one_state
            a_checkpoint_stays_as_it_was_while_the_original_goes_on
            a_checkpoint_outlives_later_ones_and_the_generation_itself
            a_checkpoint_is_never_written
            a_fork_and_its_original_are_independent
            a_staged_state_that_was_flushed_is_there_after_a_crash
            a_staged_state_that_was_never_flushed_does_not_count
            staging_again_begins_empty
            a_removed_generation_is_gone
            a_generation_that_is_open_is_not_removed
            a_start_keeps_the_one_generation_that_counts
            keep_only_refuses_a_missing_generation
        }
    };
}

fn at(index: Index) -> LogId {
    LogId::new(Term(1), index)
}

/// Sets `k`, the only key in these tests, as the entry at `index` would.
fn put(state: &dyn StateStore, value: &[u8], index: Index) {
    state.write(&[Write::Put(b"k".to_vec(), value.to_vec())], at(index)).unwrap();
}

/// Returns the value of `k` and the applied index, after checking that a scan and a lookup agree.
fn contents(state: &dyn StateStore) -> (Option<Vec<u8>>, Index) {
    let everything = Scan { start: vec![], end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    let pairs = state.scan(&everything).unwrap();
    assert_eq!(pairs.first().map(|(_, value)| value.clone()), state.get(b"k").unwrap());
    (state.get(b"k").unwrap(), state.applied().unwrap().index)
}

/// Returns the expected `contents` of a state after `put` with these arguments.
fn holds(value: &[u8], index: Index) -> (Option<Vec<u8>>, Index) {
    (Some(value.to_vec()), index)
}

fn assert_missing<D: GenerationsDisk>(disk: &D, generation: u64) {
    let error = disk.generations().open(generation).map(|_| ()).unwrap_err();
    assert!(matches!(&error, Error::Corrupt { detail, .. } if detail.contains("is missing")), "{error}");
}

pub fn the_first_generation_is_made_and_a_later_one_is_not<D: GenerationsDisk>() {
    let disk = D::create();
    assert_eq!(contents(&*disk.generations().open(0).unwrap()), (None, 0));
    assert_missing(&disk, 1);
    assert_missing(&disk, 1);
}

pub fn opening_twice_returns_one_state<D: GenerationsDisk>() {
    let disk = D::create();
    let (one, other) = (disk.generations().open(0).unwrap(), disk.generations().open(0).unwrap());
    put(&*one, b"x", 1);
    assert_eq!(contents(&*other), holds(b"x", 1));
    drop((one, other));
    assert_eq!(
        contents(&*disk.generations().open(0).unwrap()),
        holds(b"x", 1),
        "given back, it is there again"
    );
}

pub fn a_checkpoint_stays_as_it_was_while_the_original_goes_on<D: GenerationsDisk>() {
    let disk = D::create();
    let state = disk.generations().open(0).unwrap();
    put(&*state, b"flushed", 1);
    state.flush().unwrap();
    put(&*state, b"old", 2);

    let frozen = disk.generations().checkpoint(0).unwrap();
    put(&*state, b"new", 3);
    state.flush().unwrap();
    assert_eq!((contents(&*frozen), contents(&*state)), (holds(b"old", 2), holds(b"new", 3)));
    frozen.check().unwrap();
}

pub fn a_checkpoint_outlives_later_ones_and_the_generation_itself<D: GenerationsDisk>() {
    let disk = D::create();
    let state = disk.generations().stage(1).unwrap();
    put(&*state, b"old", 1);
    let first = disk.generations().checkpoint(1).unwrap();
    put(&*state, b"new", 2);
    let second = disk.generations().checkpoint(1).unwrap();

    drop(state);
    disk.generations().remove(1).unwrap();
    assert_eq!((contents(&*first), contents(&*second)), (holds(b"old", 1), holds(b"new", 2)));
}

pub fn a_checkpoint_is_never_written<D: GenerationsDisk>() {
    let disk = D::create();
    put(&*disk.generations().open(0).unwrap(), b"x", 1);
    let frozen = disk.generations().checkpoint(0).unwrap();
    let write = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| drop(frozen.write(&[], at(2)))));
    assert!(write.is_err());
    assert_eq!(contents(&*disk.generations().checkpoint(0).unwrap()), holds(b"x", 1));
}

pub fn a_fork_and_its_original_are_independent<D: GenerationsDisk>() {
    let mut disk = D::create();
    let state = disk.generations().open(0).unwrap();
    put(&*state, b"old", 1);

    let fork = state.fork().unwrap();
    put(&*state, b"new", 2);
    state.flush().unwrap();
    assert_eq!(contents(&*fork), holds(b"old", 1));

    put(&*fork, b"forked", 3);
    assert_eq!((contents(&*fork), contents(&*state)), (holds(b"forked", 3), holds(b"new", 2)));

    drop((fork, state));
    disk.crash();
    assert_eq!(contents(&*disk.generations().open(0).unwrap()), holds(b"new", 2));
}

pub fn a_staged_state_that_was_flushed_is_there_after_a_crash<D: GenerationsDisk>() {
    let mut disk = D::create();
    put(&*disk.generations().open(0).unwrap(), b"old", 1);

    let staged = disk.generations().stage(1).unwrap();
    put(&*staged, b"half", 5);
    put(&*staged, b"whole", 9);
    staged.flush().unwrap();
    assert_eq!(staged.applied_durable().unwrap(), at(9));
    assert_eq!(
        contents(&*disk.generations().open(1).unwrap()),
        holds(b"whole", 9),
        "whoever stages it need not close it first"
    );

    disk.crash();
    disk.generations().keep_only(1).unwrap();
    let state = disk.generations().open(1).unwrap();
    assert_eq!(contents(&*state), holds(b"whole", 9));

    put(&*state, b"next", 10);
    state.flush().unwrap();
    drop(state);
    disk.crash();
    assert_eq!(contents(&*disk.generations().open(1).unwrap()), holds(b"next", 10));
}

pub fn a_staged_state_that_was_never_flushed_does_not_count<D: GenerationsDisk>() {
    let mut disk = D::create();
    let state = disk.generations().open(0).unwrap();
    put(&*state, b"old", 1);
    state.flush().unwrap();
    put(&*disk.generations().stage(1).unwrap(), b"half", 9);
    drop(state);

    disk.crash();
    disk.generations().keep_only(0).unwrap();
    assert_missing(&disk, 1);
    assert_eq!(contents(&*disk.generations().open(0).unwrap()), holds(b"old", 1));
}

pub fn staging_again_begins_empty<D: GenerationsDisk>() {
    let mut disk = D::create();
    for _ in 0..2 {
        let staged = disk.generations().stage(1).unwrap();
        assert_eq!(contents(&*staged), (None, 0));
        put(&*staged, b"x", 9);
        staged.flush().unwrap();
        drop(staged);
    }

    disk.crash();
    assert_eq!(contents(&*disk.generations().stage(1).unwrap()), (None, 0));
}

pub fn a_removed_generation_is_gone<D: GenerationsDisk>() {
    let mut disk = D::create();
    let staged = disk.generations().stage(1).unwrap();
    staged.flush().unwrap();
    drop(staged);

    disk.generations().remove(1).unwrap();
    assert_missing(&disk, 1);

    disk.crash();
    assert_missing(&disk, 1);
    disk.generations().remove(1).unwrap();
}

pub fn a_generation_that_is_open_is_not_removed<D: GenerationsDisk>() {
    let disk = D::create();
    let _state = disk.generations().stage(1).unwrap();
    for act in [|disk: &D| disk.generations().remove(1), |disk: &D| disk.generations().stage(1).map(|_| ())] {
        assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| drop(act(&disk)))).is_err());
    }
}

pub fn a_start_keeps_the_one_generation_that_counts<D: GenerationsDisk>() {
    let mut disk = D::create();
    for generation in [1, 2, 3] {
        let staged = disk.generations().stage(generation).unwrap();
        put(&*staged, b"x", generation);
        staged.flush().unwrap();
    }
    let checkpoint = disk.generations().checkpoint(2).unwrap();

    disk.crash();
    disk.generations().keep_only(2).unwrap();
    for generation in [1, 3] {
        assert_missing(&disk, generation);
    }
    assert_eq!(contents(&*disk.generations().open(2).unwrap()), holds(b"x", 2));
    assert_eq!(contents(&*checkpoint), holds(b"x", 2), "that of the dead process");
}

pub fn keep_only_refuses_a_missing_generation<D: GenerationsDisk>() {
    let disk = D::create();
    let staged = disk.generations().stage(1).unwrap();
    put(&*staged, b"x", 1);
    staged.flush().unwrap();
    drop(staged);

    assert!(matches!(disk.generations().keep_only(2), Err(Error::Corrupt { .. })));
    assert_eq!(contents(&*disk.generations().open(1).unwrap()), holds(b"x", 1));
}
