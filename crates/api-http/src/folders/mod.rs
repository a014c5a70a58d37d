//! What lies in a folder, found with a bounded number of reads.
//!
//! Folders are only beginnings of keys that end with a slash. A camera may have 200,000 pictures in one, so
//! only small folders are read whole. Everything else jumps over keys.
//!
//! - `sorting`: how the files of a folder are put in the order of time; `timeline`: those of a small one;
//!   `days`: the days of a large one;
//! - `newest`: the newest picture; `cameras`: all folders with pictures;
//! - `listing`: a page of a folder by name, in either direction; `last`: the last key before another one;
//! - `file`: what is shown of a file; `stamp`, `moment`: times in names; `view`: what all this is read with.

mod cameras;
mod days;
mod file;
mod last;
mod listing;
mod moment;
mod newest;
mod sorting;
mod stamp;
mod timeline;
mod view;

pub use cameras::{Camera, cameras};
pub use days::{Day, Days, beside, days, span};
pub use file::{File, Kind, MODIFIED};
pub use last::last_before;
pub use listing::{Entry, Page, backwards, forwards};
pub use moment::{Moment, Seen, Time};
pub use newest::{last_by_name, newest};
pub use sorting::{Sorting, sorting};
pub use stamp::{Stamp, is_of_a_time};
pub use timeline::{Span, Timeline};
pub use view::View;

use replica::state;
use storage::StateStore;

/// Small values are read with their keys, so this limits what is read at a time.
const SCAN_BYTES: usize = 256 << 10;

/// The keys that begin with a name.
#[derive(Clone, Copy, Debug)]
pub struct Folder<'a> {
    /// With the slash at its end.
    pub name: &'a [u8],
    /// Beginning of the keys that the caller may read. It goes on from `name`.
    pub readable: &'a [u8],
    /// The files of all folders below count as files of this one. So it is with cameras that begin a new
    /// folder each day.
    pub is_deep: bool,
}

impl<'a> Folder<'a> {
    pub fn new(name: &'a [u8], readable: &'a [u8]) -> Folder<'a> {
        Folder { name, readable, is_deep: false }
    }

    /// The same folder as that of a camera, which is deep if the camera begins folders by the time.
    pub fn of_camera(self, store: &dyn StateStore) -> Result<Folder<'a>, replica::Error> {
        let first = state::heads(store, self.readable, &self.first_of_a_time(), 1, SCAN_BYTES)?;
        let below = first.first().and_then(|(key, _)| self.below(key));
        let is_deep = below.is_some_and(|below| is_of_a_time(&below[self.name.len()..below.len() - 1]));
        Ok(Folder { is_deep, ..self })
    }

    /// The folder below this one that a key lies in, with the slash at its end.
    pub fn below<'k>(&self, key: &'k [u8]) -> Option<&'k [u8]> {
        if self.is_deep {
            return None;
        }
        let slash = key[self.name.len()..].iter().position(|byte| *byte == b'/')?;
        Some(&key[..=self.name.len() + slash])
    }

    /// No folder or file that is named by a time comes before.
    fn first_of_a_time(&self) -> Vec<u8> {
        [self.name, b"20"].concat()
    }
}

/// The folder that a key lies in directly, with the slash at its end; empty if there is none.
pub fn parent(key: &[u8]) -> &[u8] {
    &key[..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1)]
}

/// The folder of the camera that a folder belongs to: the one in which a folder for each year or day begins,
/// or else the folder itself.
pub fn camera_of(folder: &[u8]) -> &[u8] {
    let mut begin = 0;
    for part in folder.split_inclusive(|byte| *byte == b'/') {
        if begin > 0 && part.strip_suffix(b"/").is_some_and(is_of_a_time) {
            return &folder[..begin];
        }
        begin += part.len();
    }
    folder
}

#[cfg(test)]
mod samples {
    use raft::{Entry, LogId, Payload, Term};
    use replica::{About, Command, Condition, Key, Operation, Value, WallTime};
    use storage::MemState;

    use super::*;

    /// A state with these keys, each written at its time in milliseconds.
    pub fn store<K: Into<Vec<u8>>>(keys: impl IntoIterator<Item = (K, u64)>) -> MemState {
        let store = MemState::new();
        let store_at = |(key, ms): (K, u64)| Operation::Store {
            key: Key::new(key.into()).unwrap(),
            value: Value::Inline(Vec::new()),
            condition: Condition::Always,
            about: About::written(WallTime { ms, is_certain: true }),
            in_bucket: false,
        };
        let entry = |(index, operation)| Entry {
            id: LogId::new(Term(1), index),
            payload: Payload::Command(Command { session: None, operation }.encode().into()),
        };
        let entries: Vec<Entry> = (1..).zip(keys.into_iter().map(store_at)).map(entry).collect();
        state::apply(&store, &entries).unwrap();
        store
    }

    pub fn named<K: Into<Vec<u8>>>(keys: impl IntoIterator<Item = K>) -> MemState {
        store(keys.into_iter().map(|key| (key, 1)))
    }

    /// A picture for each minute of these days in December.
    pub fn minutes(folder: &str, days: std::ops::RangeInclusive<u32>) -> Vec<String> {
        let minutes = days.flat_map(|day| (0..24 * 60).map(move |minute| (day, minute)));
        let name = |(day, minute)| {
            format!("{folder}2026-12-{day:02}T{:02}-{:02}-00.000Z.jpg", minute / 60, minute % 60)
        };
        minutes.map(name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_that_a_camera_begins_each_day_belong_to_it() {
        let camera = |folder: &'static str| str::from_utf8(camera_of(folder.as_bytes())).unwrap();
        assert_eq!(camera("cams/back/2026/12/20/"), "cams/back/");
        assert_eq!(camera("cams/2026-12-20/"), "cams/");
        assert_eq!(camera("cams/front/"), "cams/front/");
        assert_eq!(camera("2026/front/"), "2026/front/", "a bucket may have such a name");
    }

    #[test]
    fn a_folder_is_deep_if_it_has_folders_for_each_day() {
        let is_deep = |keys: &[&str]| {
            let store = samples::named(keys.iter().copied());
            Folder::new(b"cams/", b"cams/").of_camera(&store).unwrap().is_deep
        };
        assert!(is_deep(&["cams/2026/12/20/1.jpg"]));
        assert!(is_deep(&["cams/1/1.jpg", "cams/2026-12-20/1.jpg", "cams/thumbs/1.jpg"]));
        assert!(!is_deep(&["cams/2026-12-20.jpg"]));
        assert!(!is_deep(&["cams/20th/1.jpg"]) && !is_deep(&["cams/front/2026/1.jpg"]) && !is_deep(&[]));
    }
}
