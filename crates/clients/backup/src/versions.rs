//! Looks one key up in a backup, reading only a few of its files.

use proto::v1::BackupRecord;

use crate::{manifest::Manifest, record::hash_of, repository::Repository};

/// What one backup has for a key.
#[derive(Debug, PartialEq)]
pub enum KeyVersion {
    Absent,
    Saved(BackupRecord),
    /// The backup is incomplete, and has the key without its value.
    Unsaved(BackupRecord),
    /// The value's blob is missing or has the wrong size, or a key file that may have the key is damaged.
    Damaged,
}

/// Looks `key` up in a backup, and checks that its blob, if any, exists with the right size.
pub fn version_of(repository: &Repository, manifest: &Manifest, key: &[u8]) -> KeyVersion {
    let version = search(repository, &manifest.files, key);
    let KeyVersion::Saved(record) = version else { return version };
    match hash_of(&record) {
        Some(hash) if manifest.lacks(&hash) => KeyVersion::Unsaved(record),
        Some(hash) if !repository.has_blob(&hash, record.size) => KeyVersion::Damaged,
        _ => KeyVersion::Saved(record),
    }
}

/// Finds `key` by a binary search over the key files. At a damaged file, it searches both sides.
fn search(repository: &Repository, files: &[String], key: &[u8]) -> KeyVersion {
    let (before, rest) = files.split_at(files.len() / 2);
    let Some((middle, after)) = rest.split_first() else { return KeyVersion::Absent };
    let Some(mut records) = repository.records(middle) else {
        let mut sides = [before, after].into_iter().map(|side| search(repository, side, key));
        return sides.find(|version| matches!(version, KeyVersion::Saved(_))).unwrap_or(KeyVersion::Damaged);
    };

    match records.binary_search_by(|record| record.key[..].cmp(key)) {
        Ok(at) => KeyVersion::Saved(records.swap_remove(at)),
        Err(0) => search(repository, before, key),
        Err(at) if at == records.len() => search(repository, after, key),
        Err(_) => KeyVersion::Absent,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{record::line_of, repository::OpenMode};

    #[test]
    fn finds_every_key_beside_a_damaged_file() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
        let record = |key: u8| BackupRecord { key: vec![key].into(), ..Default::default() };
        // The even keys, two in each file.
        let file = |at: u8| [line_of(&record(4 * at)), line_of(&record(4 * at + 2))].concat();
        let intact: Vec<_> =
            (0..6).map(|at| repository.add_key_file(&file(at)).unwrap().to_hex().to_string()).collect();
        repository.flush().unwrap();

        for key in 0..24_u8 {
            let expected =
                if key.is_multiple_of(2) { KeyVersion::Saved(record(key)) } else { KeyVersion::Absent };
            assert_eq!(search(&repository, &intact, &[key]), expected);
        }

        for (damaged, key) in (0..6).flat_map(|damaged| (0..24).step_by(2).map(move |key| (damaged, key))) {
            let mut files = intact.clone();
            files[usize::from(damaged)] = blake3::hash(b"missing").to_hex().to_string();
            let expected =
                if key / 4 == damaged { KeyVersion::Damaged } else { KeyVersion::Saved(record(key)) };
            assert_eq!(search(&repository, &files, &[key]), expected);
        }
    }
}
