//! Folder listings. A folder is a common prefix of keys, up to a delimiter. It is listed once and its keys
//! are skipped, so a folder of 100,000 pictures costs one scan.

use std::vec;

use replica::state::{self, Head};

use crate::{
    error::Result,
    keys::{common_prefix, prefix_end, successor},
    view::View,
};

/// The default number of keys that one scan reads.
const SCAN_ITEMS: usize = 256;
/// Small values are read with their keys, so a scan also ends after this many bytes per item.
const SCAN_BYTES_PER_ITEM: usize = 1 << 10;

/// A file, or a subfolder together with the first of its keys that the listing met.
#[derive(Debug)]
pub struct FolderEntry {
    pub key: Vec<u8>,
    pub head: Head,
    /// The length of the prefix of `key` that names the subfolder; `None` for a file.
    folder_length: Option<usize>,
}

impl FolderEntry {
    /// The subfolder, including its delimiter; `None` for a file.
    pub fn folder(&self) -> Option<&[u8]> {
        self.folder_length.map(|length| &self.key[..length])
    }
}

/// An iterator over the entries of a folder, in byte order.
pub struct FolderIter<'a> {
    view: View<'a>,
    prefix: &'a [u8],
    /// The prefix that is scanned: `prefix`, narrowed to the keys that the principal may read.
    readable: &'a [u8],
    delimiter: &'a [u8],
    /// The inclusive start of the range that is left to list.
    start: Vec<u8>,
    /// The exclusive end of that range; `None` if it is unbounded.
    end: Option<Vec<u8>>,
    is_reversed: bool,
    scan_items: usize,
    /// The keys of the last scan that have not been consumed yet.
    buffer: vec::IntoIter<(Vec<u8>, Head)>,
    scans: usize,
}

impl<'a> View<'a> {
    /// Lists the readable keys with a prefix. With an empty delimiter there are no subfolders.
    pub fn list_dir(self, prefix: &'a [u8], delimiter: &'a [u8]) -> Result<FolderIter<'a>> {
        Ok(FolderIter {
            view: self,
            prefix,
            readable: self.readable(prefix)?,
            delimiter,
            start: Vec::new(),
            end: None,
            is_reversed: false,
            scan_items: SCAN_ITEMS,
            buffer: vec::IntoIter::default(),
            scans: 0,
        })
    }
}

impl<'a> FolderIter<'a> {
    /// Leaves out the keys before `start`.
    pub fn starting_at(self, start: &[u8]) -> FolderIter<'a> {
        FolderIter { start: start.max(&self.start).to_vec(), ..self }
    }

    /// Leaves out the keys from `end` on.
    pub fn before(self, end: &[u8]) -> FolderIter<'a> {
        FolderIter { end: Some(self.end.as_deref().map_or(end, |old_end| old_end.min(end)).to_vec()), ..self }
    }

    pub fn reversed(self) -> FolderIter<'a> {
        FolderIter { is_reversed: true, ..self }
    }

    /// Sets how many keys are read at a time.
    pub fn scanning(self, scan_items: usize) -> FolderIter<'a> {
        FolderIter { scan_items, ..self }
    }

    /// Returns the bound at which another listing can continue this one. Pass it to `starting_at`, or to
    /// `before` if the listing is reversed.
    pub fn position(&self) -> &[u8] {
        if self.is_reversed { self.end.as_deref().unwrap_or_default() } else { &self.start }
    }

    /// The number of scans so far.
    pub fn scans(&self) -> usize {
        self.scans
    }

    fn next_entry(&mut self) -> Result<Option<FolderEntry>> {
        while let Some((key, head)) = self.next_key()? {
            let is_below = key < self.start;
            let is_above = self.end.as_ref().is_some_and(|end| key >= *end);
            let is_past_end = if self.is_reversed { is_below } else { is_above };
            if is_past_end {
                break;
            }
            if is_below || is_above {
                continue;
            }

            // Move the bound past this entry, and so past all keys of a subfolder.
            let folder = common_prefix(&key, self.prefix, self.delimiter);
            if self.is_reversed {
                self.end = Some(folder.unwrap_or(&key).to_vec());
            } else {
                self.start = folder.map_or_else(|| successor(&key), prefix_end);
            }

            let folder_length = folder.map(<[u8]>::len);
            return Ok(Some(FolderEntry { key, head, folder_length }));
        }
        Ok(None)
    }

    /// Returns the next key from the buffer, which a scan from the current bound refills when it is empty.
    fn next_key(&mut self) -> Result<Option<(Vec<u8>, Head)>> {
        if self.buffer.len() == 0 {
            let store = self.view.state;
            let items = self.scan_items;
            let bytes = self.scan_items * SCAN_BYTES_PER_ITEM;
            let page = if self.is_reversed {
                state::heads_reverse(store, self.readable, self.end.as_deref(), items, bytes)?
            } else {
                state::heads(store, self.readable, &self.start, items, bytes)?
            };
            self.buffer = page.into_iter();
            self.scans += 1;
        }

        Ok(self.buffer.next())
    }
}

impl Iterator for FolderIter<'_> {
    type Item = Result<FolderEntry>;

    fn next(&mut self) -> Option<Result<FolderEntry>> {
        self.next_entry().transpose()
    }
}

#[cfg(test)]
mod tests {
    use replica::{Key, state::AccessRole};

    use super::*;
    use crate::{error::Error, fixture::Fixture};

    fn names(dir: &mut FolderIter<'_>) -> Vec<String> {
        let name =
            |entry: FolderEntry| String::from_utf8_lossy(entry.folder().unwrap_or(&entry.key)).into_owned();
        dir.map(|entry| name(entry.unwrap())).collect()
    }

    #[test]
    fn large_folder_costs_one_scan() {
        let pictures = (0..5_000).map(|number| format!("cams/front/{number:05}"));
        let fixture = Fixture::named(pictures.chain(["cams/z".into()]));
        let mut dir = fixture.view().list_dir(b"cams/", b"/").unwrap();
        assert_eq!(names(&mut dir), ["cams/front/", "cams/z"]);
        assert_eq!(dir.scans(), 3, "the folder, the file, and the end");

        let mut dir = fixture.view().list_dir(b"cams/", b"/").unwrap().reversed();
        assert_eq!(names(&mut dir), ["cams/z", "cams/front/"]);
        assert_eq!(dir.scans(), 2);
    }

    #[test]
    fn access_key_sees_only_its_prefix_in_buckets() {
        let keys = ["cams/back/1", "cams/front/1", "cams2/1"];
        let fixture = Fixture::named(keys).with_access_key(AccessRole::Read, "cams/f");
        let view = fixture.view();
        assert_eq!(names(&mut view.list_dir(b"cams/", b"/").unwrap()), ["cams/front/"]);
        assert!(view.last_before(b"cams/", b"cams/c").unwrap().is_none());
        assert!(matches!(view.get(&Key::new(keys[0]).unwrap()), Err(Error::Denied(_))));

        let fixture = Fixture::named(keys).with_access_key(AccessRole::Write, "");
        assert!(matches!(fixture.view().first(b"cams2/"), Err(Error::NoBucket(_))));
        assert!(matches!(fixture.view().head(&Key::new(keys[2]).unwrap()), Err(Error::NoBucket(_))));
    }

    #[test]
    fn last_key_is_found_among_any_bytes() {
        let key = |number: u32| {
            [b"a/", &blake3::hash(&number.to_be_bytes()).as_bytes()[..number as usize % 20]].concat()
        };
        let keys: Vec<Vec<u8>> = (0..400).map(key).collect();
        let fixture = Fixture::named(keys.iter().cloned());

        for end in &keys {
            let expected = keys.iter().filter(|key| *key < end).max();
            let found = fixture.view().last_before(b"a/", end).unwrap().map(|(key, _)| key);
            assert_eq!(found.as_ref(), expected, "{end:?}");
        }
    }
}
