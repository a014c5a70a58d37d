//! The state of one request that browses folders: its view, the viewer's time zone, and its budgets.

use std::cell::Cell;

use replica::{Value, state::HeadValue};

use crate::view::View;

/// Values whose first bytes are read for one request. Each takes a disk read.
const SNIFFS_MAX: usize = 500;
/// Enough to recognize a picture.
const SNIFFED_BYTES: usize = 12;

pub struct Browser<'a> {
    pub view: View<'a>,
    /// Of the viewer's time zone.
    pub(super) utc_offset_s: i64,
    sniffs: Cell<usize>,
    /// Scans made so far to sort folders.
    pub(super) reads: Cell<usize>,
}

impl<'a> Browser<'a> {
    /// `utc_offset_s`: how far the viewer's clock is ahead of UTC.
    pub fn new(view: View<'a>, utc_offset_s: i64) -> Browser<'a> {
        Browser { view, utc_offset_s, sniffs: Cell::new(SNIFFS_MAX), reads: Cell::new(0) }
    }

    /// Whether a value begins like a picture that can have a thumbnail. False if it is not on this disk.
    pub(super) fn is_picture(&self, key: &[u8], value: &HeadValue) -> bool {
        if let HeadValue::Whole(Value::Inline(bytes)) = value {
            return thumbnails::is_picture(bytes);
        }
        let Some(left) = self.sniffs.get().checked_sub(1) else { return false };
        self.sniffs.set(left);
        self.view.first_bytes(key, value, SNIFFED_BYTES).is_some_and(|bytes| thumbnails::is_picture(&bytes))
    }

    /// Runs `work` with a lower limit on sniffed values.
    pub(super) fn with_sniff_limit<T>(&self, most: usize, work: impl FnOnce() -> T) -> T {
        let left = self.sniffs.get();
        let most = most.min(left);
        self.sniffs.set(most);
        let done = work();
        self.sniffs.set(left - (most - self.sniffs.get()));
        done
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::Fixture;
    use replica::{Condition, Key, LEVEL, Operation, state::APART_MIN_BYTES};
    use storage::Blobs;

    use super::*;

    const JPEG: &[u8] = b"\xff\xd8\xff\xe0\0\x10JFIF\0\x01 and so on";

    #[test]
    fn pictures_are_sniffed_inline_and_in_blobs() {
        let dir = tempfile::tempdir().unwrap();
        let blobs = Blobs::open(dir.path()).unwrap();
        let stored = |bytes: &[u8]| {
            let mut writer = blobs.create().unwrap();
            writer.write(bytes).unwrap();
            let (hash, size) = writer.finish().unwrap();
            HeadValue::Whole(Value::Blob { hash: hash.0, size })
        };
        let (picture, text) = (stored(JPEG), stored(b"a text"));
        let fixture = Fixture::applying([]);
        let browser = Browser::new(View { blobs: Some(&blobs), ..fixture.view() }, 0);
        let is_picture = |value: &HeadValue| browser.is_picture(b"a", value);
        assert!(is_picture(&HeadValue::Whole(Value::Inline(JPEG.to_vec()))) && is_picture(&picture));
        assert!(!is_picture(&text));
        assert!(!is_picture(&HeadValue::Whole(Value::Blob { hash: [7; 32], size: 9 })));
        assert!(!Browser::new(fixture.view(), 0).is_picture(b"a", &picture));

        let found = browser.with_sniff_limit(2, || [&text, &text, &picture].map(is_picture));
        assert_eq!(found, [false; 3], "the third one is too much");
        assert!(is_picture(&picture));
        assert_eq!(browser.sniffs.get(), SNIFFS_MAX - 6);
    }

    #[test]
    fn a_value_that_a_listing_has_not_read_is_read_for_it() {
        let value = |beginning: &[u8]| {
            let mut value = beginning.to_vec();
            value.resize(APART_MIN_BYTES, 0);
            Value::Inline(value)
        };
        let put = |key: &str, beginning| {
            let (key, condition) = (Key::new(key).unwrap(), Condition::Always);
            Operation::Put { key, value: value(beginning), condition, expires: None }
        };
        let fixture = Fixture::applying([Operation::Level(LEVEL), put("a", JPEG), put("b", b"a text")]);
        let heads = fixture.view().list(b"", b"", 9, usize::MAX).unwrap();
        assert!(heads.iter().all(|(_, head)| matches!(head.value, HeadValue::Hash(_))));
        let dir = tempfile::tempdir().unwrap();
        let blobs = Blobs::open(dir.path()).unwrap();
        let browser = Browser::new(View { blobs: Some(&blobs), ..fixture.view() }, 0);
        let found: Vec<bool> = heads.iter().map(|(key, head)| browser.is_picture(key, &head.value)).collect();
        assert_eq!(found, [true, false]);
    }
}
