//! Whichever file of the database is changed or lost, the error is one that the node can repair.

use std::sync::Arc;

use storage::{Fallback, FallbackResult};

use super::*;

const VALUES: u64 = 4;
const VALUE_BYTES: usize = 5_000;

/// A fallback that has a copy of every value.
struct Peer;

impl Fallback for Peer {
    fn fetch(&self, wanted: &[u8], _applied: raft::Index) -> FallbackResult {
        FallbackResult::Copy(value((0..VALUES).find(|number| key(*number) == wanted).unwrap()))
    }
}

fn value(number: u64) -> Vec<u8> {
    noise(number, VALUE_BYTES)
}

/// Creates a data directory whose generation 1 holds `VALUES` flushed values.
fn intact_database() -> Scratch {
    let scratch = Scratch::create();
    let state = RocksGenerations::new(&scratch, tuning()).stage(1).unwrap();
    let puts = (0..VALUES).map(|number| Write::Put(key(number), value(number)));
    state.write(&puts.collect::<Vec<_>>(), raft::LogId::new(raft::Term(1), 1)).unwrap();
    state.flush().unwrap();
    scratch
}

/// Reads a copy of the database, and a checkpoint of that, after `damage` has changed the file `name`.
/// Returns the number of lost value files.
fn read_with(intact: &Path, name: &str, damage: impl Fn(&Path)) -> Result<usize, Error> {
    let scratch = Scratch::create();
    let dir = scratch.join("state.1");
    fs::create_dir(&dir).unwrap();
    for name in file_names(&intact.join("state.1")) {
        fs::copy(intact.join("state.1").join(&name), dir.join(&name)).unwrap();
    }
    damage(&dir.join(name));

    let generations = RocksGenerations::new(&scratch, tuning());
    generations.set_fallback(Arc::new(Peer));
    let state = generations.open(1)?;

    // Damage at the end of the manifest looks like a crash before the flush, which the log makes up for.
    let count = if state.applied()?.index == 0 && name.starts_with("MANIFEST") { 0 } else { VALUES };
    let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    for store in [state.clone(), state.freeze()?] {
        assert!(
            store.scan(&all)?.into_iter().eq((0..count).map(|number| (key(number), value(number)))),
            "{name}"
        );
    }
    Ok(state.lost_files().len())
}

/// Returns a function that flips one bit of a file. Both `at` and `bit` wrap around.
fn flip(at: usize, bit: u8) -> impl Fn(&Path) {
    move |path| {
        let mut bytes = fs::read(path).unwrap();
        let at = at % bytes.len();
        bytes[at] ^= 1 << (bit % 8);
        fs::write(path, bytes).unwrap();
    }
}

#[test]
fn damage_in_a_value_file_affects_only_values() {
    let intact = intact_database();
    let name = file_names(&intact.join("state.1")).into_iter().find(|name| name.ends_with(".blob")).unwrap();

    // The file's header, and that of its first record.
    for (at, bit) in (0..64).zip(noise(1, 64)).chain((0..8).map(|bit| (13, bit))) {
        let read = read_with(&intact, &name, flip(at, bit));
        assert!(matches!(read, Ok(0)), "byte {at}, bit {}: {read:?}", bit % 8);
    }

    assert_eq!(read_with(&intact, &name, |path| fs::remove_file(path).unwrap()).unwrap(), 1);
    assert_eq!(read_with(&intact, &name, |path| fs::write(path, [0; 100]).unwrap()).unwrap(), 1);
}

#[test]
fn damage_in_any_file_is_harmless_or_recognized() {
    let intact = intact_database();
    let dir = intact.join("state.1");
    let is_handled = |read: &Result<usize, Error>| read.as_ref().err().is_none_or(Error::is_amnesia);

    for (seed, name) in (0..).zip(file_names(&dir)) {
        let read = read_with(&intact, &name, |path| fs::remove_file(path).unwrap());
        assert!(is_handled(&read), "without {name}: {read:?}");
        if fs::metadata(dir.join(&name)).unwrap().len() == 0 {
            continue;
        }

        for &[high, low, bit] in noise(seed, 3 * 12).as_chunks().0 {
            let at = usize::from(u16::from_be_bytes([high, low]));
            let read = read_with(&intact, &name, flip(at, bit));
            assert!(is_handled(&read), "{name}, byte {at}, bit {}: {read:?}", bit % 8);
        }
    }
}
