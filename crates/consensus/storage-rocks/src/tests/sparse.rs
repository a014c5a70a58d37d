//! Deleting frees space and damages nothing, whichever values stay between the deleted ones.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use storage::{Fallback, FallbackResult};

use super::*;

/// A disk that is about to refuse data. Its free space is only a fraction of what the tests store.
const NEARLY_FULL: SpaceReport = SpaceReport {
    free_bytes: 1_400 << 10,
    used_bytes: 0,
    low_mark_bytes: 1 << 20,
    floor_bytes: 256 << 10,
    state: SpaceState::Enough,
};
/// The space, in pictures, that may stay in use for tables, tolerated garbage, and files that are not sparse
/// enough to be emptied.
const SLACK_PICTURES: u64 = 25;

/// Reclaims space until the state finds no more that is worth it.
fn reclaim(pictures: &Pictures, space: &SpaceReport) {
    for _ in 0..50 {
        if !pictures.state.has_reclaimable_space(space) {
            return;
        }
        pictures.state.reclaim_space(space).unwrap();
    }
    panic!("there is no end to it");
}

fn value_files(pictures: &Pictures) -> Vec<String> {
    pictures.files().0.into_iter().filter(|name| name.ends_with(".blob")).collect()
}

#[test]
fn deleting_helps_on_a_nearly_full_disk() {
    for seed in 0..6_u64 {
        let pictures = Pictures::new();
        // The oldest files have no garbage at all, and of the others a few or most values stay.
        let (draws, percent) = (noise(seed, 400), [5, 30, 70][seed as usize % 3]);
        let stays = |number: u64| number < 130 || u32::from(draws[number as usize]) * 100 < percent * 256;
        pictures.put(0..400);
        pictures.state.flush().unwrap();
        let oldest = value_files(&pictures)[..10].to_vec();

        pictures.delete((0..400).filter(|number| !stays(*number)));
        reclaim(&pictures, &NEARLY_FULL);
        pictures.wait_until_below((0..400).filter(|number| stays(*number)).count() as u64 + SLACK_PICTURES);
        assert!(value_files(&pictures).starts_with(&oldest), "seed {seed}: a full file was written again");
        pictures.assert_values(0..400, stays);
    }
}

#[test]
fn deleting_helps_below_the_floor() {
    let pictures = Pictures::new();
    pictures.put(0..100);
    pictures.delete((0..100).filter(|number| number % 10 > 0));
    pictures.state.flush().unwrap();
    let (low_mark_bytes, floor_bytes) = (16 << 20, 4 << 20);
    reclaim(&pictures, &SpaceReport { low_mark_bytes, floor_bytes, state: SpaceState::Floor, ..NEARLY_FULL });
    pictures.wait_until_below(10 + SLACK_PICTURES);
}

#[test]
fn moving_never_undoes_a_concurrent_write() {
    let pictures = Pictures::new();
    let state = &pictures.state;
    let mut expected = BTreeMap::new();

    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for (index, draw) in (1..).zip(noise(7, 4_000)) {
                let (key, value) = (key(u64::from(draw)), noise(index, 5_000));
                assert!(state.get(&key).unwrap() == expected.remove(&key), "before write {index}");
                let write = if index % 3 == 0 { Write::Delete(key) } else { Write::Put(key, value) };
                if let Write::Put(key, value) = &write {
                    expected.insert(key.clone(), value.clone());
                }
                state.write(&[write], raft::LogId::new(raft::Term(1), index)).unwrap();
            }
        });
        while !writer.is_finished() {
            state.reclaim_space(&NEARLY_FULL).unwrap();
        }
    });

    let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    assert!(state.scan(&all).unwrap() == Vec::from_iter(expected));
}

/// A fallback that has no copies, and records the keys that it was asked for.
#[derive(Default)]
struct EmptyFallback(Mutex<Vec<Vec<u8>>>);

impl Fallback for EmptyFallback {
    fn fetch(&self, key: &[u8], _applied: raft::Index) -> FallbackResult {
        self.0.lock().unwrap().push(key.to_vec());
        FallbackResult::NoCopy
    }
}

#[test]
fn a_damaged_value_keeps_only_its_own_file() {
    const DAMAGED: u64 = 3;
    let stays = |number: u64| number.is_multiple_of(3);
    // In the value, and in both lengths of its header.
    let header = -32 - (1 + key(DAMAGED).len() as isize);
    for offset in [100, header, header + 8, header + 9] {
        let pictures = Pictures::new();
        let fallback = Arc::new(EmptyFallback::default());
        assert!(pictures.state.fallback.set(fallback.clone()).is_ok());
        pictures.put(0..200);
        pictures.state.flush().unwrap();

        let path = pictures.dir.join(&value_files(&pictures)[0]);
        let (mut bytes, value) = (fs::read(&path).unwrap(), noise(DAMAGED, 32));
        let at = bytes.windows(32).position(|bytes| bytes == value).unwrap().saturating_add_signed(offset);
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();

        pictures.delete((0..200).filter(|number| !stays(*number)));
        reclaim(&pictures, &NEARLY_FULL);
        pictures.wait_until_below(67 + 10 + SLACK_PICTURES);
        assert!(
            offset < 0 || fallback.0.lock().unwrap().contains(&key(DAMAGED)),
            "it is reported for repair"
        );
        assert!(matches!(pictures.state.get(&key(DAMAGED)), Err(Error::DamagedValue { .. })));
        pictures.state.check().unwrap();

        // Its neighbours have left the file.
        fs::write(&path, "").unwrap();
        pictures.assert_values(0..DAMAGED, stays);
        pictures.assert_values(DAMAGED + 1..200, stays);
    }
}

/// Not every large record can be repaired on its own. Its damage is an error only once a caller reads it.
#[test]
fn an_irreparable_record_does_not_stop_reclaiming() {
    let pictures = Pictures::new();
    pictures.put(0..200);
    pictures.state.flush().unwrap();

    let path = pictures.dir.join(&value_files(&pictures)[0]);
    let mut bytes = fs::read(&path).unwrap();
    bytes[1_000] ^= 1;
    fs::write(path, bytes).unwrap();

    pictures.delete((0..200).filter(|number| number % 3 > 0));
    reclaim(&pictures, &NEARLY_FULL);
    pictures.wait_until_below(67 + 10 + SLACK_PICTURES);
    assert!(matches!(pictures.state.get(&key(0)), Err(Error::DamagedTables { .. })));
}
