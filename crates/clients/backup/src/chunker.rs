//! Splits the keys of a backup into files, so that a new key changes one file and not all that follow.
//!
//! This is content-defined chunking: a key's hash decides whether a file ends after it, whatever its
//! neighbours are.

/// A key ends a file if the first byte of its hash is a multiple of this. That holds for 0 and 255, and so
/// for one key in 128.
const BOUNDARY_DIVISOR: u8 = 255;
/// A file ends in any case once it has this size; long values could fill the memory otherwise.
const FILE_MAX_BYTES: usize = 8 << 20;

#[derive(Default)]
pub struct Chunker {
    lines: Vec<u8>,
}

impl Chunker {
    /// Appends the line of the next key. Returns the contents of the file if this key completes it.
    pub fn add(&mut self, key: &[u8], line: &[u8]) -> Option<Vec<u8>> {
        self.lines.extend_from_slice(line);
        let ends_file = blake3::hash(key).as_bytes()[0].is_multiple_of(BOUNDARY_DIVISOR)
            || self.lines.len() >= FILE_MAX_BYTES;
        ends_file.then(|| std::mem::take(&mut self.lines))
    }

    /// Returns the contents of the last file; `None` if no lines are left.
    pub fn finish(self) -> Option<Vec<u8>> {
        (!self.lines.is_empty()).then_some(self.lines)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn files(keys: impl Iterator<Item = u32>) -> BTreeSet<Vec<u8>> {
        let mut chunker = Chunker::default();
        let mut files = BTreeSet::new();
        for key in keys {
            let key = format!("cams/front/{key:06}");
            files.extend(chunker.add(key.as_bytes(), format!("{key}\n").as_bytes()));
        }
        files.extend(chunker.finish());
        files
    }

    #[test]
    fn a_new_key_changes_one_file_wherever_it_is() {
        let before = files((0..40_000).map(|key| 2 * key));
        assert!((80..400).contains(&before.len()), "{}", before.len());
        for new in [1, 40_001, 79_999] {
            let keys: BTreeSet<u32> = (0..40_000).map(|key| 2 * key).chain([new]).collect();
            let after = files(keys.into_iter());
            assert!(after.difference(&before).count() <= 2, "{new}");
        }
    }

    #[test]
    fn long_lines_make_short_files() {
        let mut chunker = Chunker::default();
        let line = vec![b'v'; 90_000];
        let largest =
            (0..2_000_u32).filter_map(|key| chunker.add(&key.to_be_bytes(), &line)).map(|file| file.len());
        assert!(largest.max().unwrap() < FILE_MAX_BYTES + line.len());
    }
}
