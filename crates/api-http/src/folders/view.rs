//! What a look at folders is made with: the state, the first bytes of values that the state only names, and
//! the viewer's clock.

use std::cell::Cell;

use replica::{
    Key, Value,
    state::{self, HeadValue},
};
use storage::{BlobHash, Blobs, StateStore};

/// Values that are looked into for one answer. Each takes a read of the disk.
const LOOKS_MAX: usize = 500;
/// So many bytes tell whether a value is a picture.
const BEGINNING_BYTES: usize = 12;

pub struct View<'a> {
    pub state: &'a dyn StateStore,
    blobs: Option<&'a Blobs>,
    /// By how much the viewer's clock is ahead of UTC.
    pub ahead_s: i64,
    looks: Cell<usize>,
    /// How often folders were read on in order to sort them.
    pub reads: Cell<usize>,
}

impl<'a> View<'a> {
    /// `blobs`: where large values are. Without them, only names and types tell what is a picture.
    pub fn new(state: &'a dyn StateStore, blobs: Option<&'a Blobs>, ahead_s: i64) -> View<'a> {
        View { state, blobs, ahead_s, looks: Cell::new(LOOKS_MAX), reads: Cell::new(0) }
    }

    /// Whether a value begins as pictures do of which there are thumbnails. A value that is not on this disk
    /// does not.
    pub fn is_picture(&self, key: &[u8], value: &HeadValue) -> bool {
        if let HeadValue::Whole(Value::Inline(bytes)) = value {
            return thumbnails::is_picture(bytes);
        }
        self.beginning(key, value).is_some_and(|beginning| thumbnails::is_picture(&beginning))
    }

    fn beginning(&self, key: &[u8], value: &HeadValue) -> Option<Vec<u8>> {
        let blobs = self.blobs?;
        self.looks.set(self.looks.get().checked_sub(1)?);
        let read;
        let value = match value {
            HeadValue::Whole(value) => value,
            HeadValue::Hash(_) => {
                read = state::get(self.state, &Key::new(key).ok()?).ok()??.value;
                &read
            }
        };
        let hash = match value {
            Value::Inline(bytes) => return Some(bytes.clone()),
            Value::Blob { hash, .. } => *hash,
            Value::Parts { list, .. } => state::parts(self.state, *list, 0, 1).ok()?.first()?.hash,
        };
        let mut beginning = vec![0; BEGINNING_BYTES];
        let read = blobs.open_blob(&BlobHash(hash)).ok()??.read_at(0, &mut beginning).ok()?;
        beginning.truncate(read);
        Some(beginning)
    }

    /// Does some work during which at most so many values are looked into.
    pub fn looking_into<T>(&self, most: usize, work: impl FnOnce() -> T) -> T {
        let left = self.looks.get();
        let most = most.min(left);
        self.looks.set(most);
        let done = work();
        self.looks.set(left - (most - self.looks.get()));
        done
    }
}

#[cfg(test)]
mod tests {
    use raft::{Entry, LogId, Payload, Term};
    use replica::{Command, Condition, LEVEL, Operation, state::APART_MIN_BYTES};
    use storage::MemState;

    use super::*;

    const JPEG: &[u8] = b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01 and so on";

    #[test]
    fn the_first_bytes_tell_a_picture_wherever_its_value_is() {
        let dir = std::env::temp_dir().join(format!("rusty-kv-view-{}", std::process::id()));
        let blobs = Blobs::open(&dir).unwrap();
        let stored = |bytes: &[u8]| {
            let mut writer = blobs.create().unwrap();
            writer.write(bytes).unwrap();
            let (hash, size) = writer.finish().unwrap();
            HeadValue::Whole(Value::Blob { hash: hash.0, size })
        };
        let (picture, text) = (stored(JPEG), stored(b"a text"));
        let state = MemState::new();
        let view = View::new(&state, Some(&blobs), 0);
        let is_picture = |value: &HeadValue| view.is_picture(b"a", value);
        assert!(is_picture(&HeadValue::Whole(Value::Inline(JPEG.to_vec()))) && is_picture(&picture));
        assert!(!is_picture(&text));
        assert!(!is_picture(&HeadValue::Whole(Value::Blob { hash: [7; 32], size: 9 })));
        assert!(!View::new(&state, None, 0).is_picture(b"a", &picture));

        let found = view.looking_into(2, || [&text, &text, &picture].map(is_picture));
        assert_eq!(found, [false; 3], "the third one is too much");
        assert!(is_picture(&picture));
        assert_eq!(view.looks.get(), LOOKS_MAX - 6);
        std::fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_value_that_a_listing_has_not_read_is_read_for_it() {
        let state = MemState::new();
        let value = |beginning: &[u8]| {
            let mut value = beginning.to_vec();
            value.resize(APART_MIN_BYTES, 0);
            Value::Inline(value)
        };
        let put = |key: &str, beginning| {
            let (key, condition) = (Key::new(key).unwrap(), Condition::Always);
            Operation::Put { key, value: value(beginning), condition, expires: None }
        };
        let operations = [Operation::Level(LEVEL), put("a", JPEG), put("b", b"a text")];
        let entry = |(index, operation)| Entry {
            id: LogId::new(Term(1), index),
            payload: Payload::Command(Command { session: None, operation }.encode().into()),
        };
        state::apply(&state, &(1..).zip(operations).map(entry).collect::<Vec<_>>()).unwrap();
        let heads = state::heads(&state, b"", b"", 9, usize::MAX).unwrap();
        assert!(heads.iter().all(|(_, head)| matches!(head.value, HeadValue::Hash(_))));
        let dir = std::env::temp_dir().join(format!("rusty-kv-view-apart-{}", std::process::id()));
        let blobs = Blobs::open(&dir).unwrap();
        let view = View::new(&state, Some(&blobs), 0);
        let found: Vec<bool> = heads.iter().map(|(key, head)| view.is_picture(key, &head.value)).collect();
        assert_eq!(found, [true, false]);
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
