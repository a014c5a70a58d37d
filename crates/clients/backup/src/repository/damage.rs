//! The file `damaged`, in which `--verify` tells later backups what it has found.
//!
//! Its first line is the number of damaged files, and the others are the hashes of the blobs among them. It
//! is only a suspicion, because a bad cable looks the same: nothing is deleted for it. The next `--verify`
//! replaces or removes it.

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader, ErrorKind},
    os::unix::fs::MetadataExt as _,
    path::Path,
};

use atomic_file::{FileSync, MODE_PRIVATE, Options, Owner, replace_file};

use crate::{blob_filter::BlobFilter, disk::sync_folder};

const FILE: &str = "damaged";
const TEMPORARY: &str = ".damaged.new";

pub struct DamageRecord {
    /// The number of damaged files, apart from the [faults](crate::faults) that a backup finds by itself.
    pub files: u64,
    /// The suspect blobs. `None` makes every blob suspect: the record itself is damaged, or a file that lists
    /// blobs may be.
    blobs: Option<BlobFilter>,
}

impl DamageRecord {
    /// Reads the record; `None` if there is none. An unreadable record counts as one damaged file.
    pub fn read(dir: &Path) -> Option<DamageRecord> {
        match File::open(dir.join(FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            file => Some(
                file.ok().and_then(DamageRecord::parse).unwrap_or(DamageRecord { files: 1, blobs: None }),
            ),
        }
    }

    fn parse(file: File) -> Option<DamageRecord> {
        let mut lines = BufReader::new(file).lines();
        // A record of no files is never written.
        let files = lines.next()?.ok()?.parse().ok().filter(|files| *files > 0)?;
        let mut blobs = BlobFilter::default();
        let mut blob_files = 0;
        for line in lines {
            blob_files += 1;
            blobs.insert(&line.ok()?.parse().ok()?);
        }
        Some(DamageRecord { files, blobs: (blob_files == files).then_some(blobs) })
    }

    pub fn suspects(&self, hash: &blake3::Hash) -> bool {
        self.blobs.as_ref().is_none_or(|blobs| blobs.may_contain(hash))
    }
}

/// Records that `files` files are damaged, among them these blobs. Removes the record if `files` is 0.
pub fn write(dir: &Path, files: u64, blobs: &[blake3::Hash]) -> io::Result<()> {
    let path = dir.join(FILE);
    if files == 0 {
        return if path.exists() { fs::remove_file(path) } else { Ok(()) };
    }

    let mut text = format!("{files}\n");
    for hash in blobs {
        text.push_str(&hash.to_hex());
        text.push('\n');
    }

    // Root may verify the backups of a user, who must be able to read the record.
    let folder = fs::metadata(dir)?;
    let is_for_user = rustix::process::geteuid().is_root() && folder.uid() != 0;
    let options = Options {
        temporary: &dir.join(TEMPORARY),
        mode: MODE_PRIVATE,
        owner: is_for_user.then(|| Owner { uid: folder.uid(), gid: folder.gid() }),
        sync_file: FileSync::All,
        sync_directory: false,
    };

    match replace_file(&path, text.as_bytes(), options).map_err(io::Error::from) {
        // An empty record needs no block, and makes every blob suspect.
        Err(error) if error.kind() == ErrorKind::StorageFull => drop(File::create(&path)?),
        written => written?,
    }
    sync_folder(dir)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_note_suspects_every_blob() {
        let dir = tempfile::tempdir().unwrap();
        let hashes = [b"a", b"b"].map(|bytes| blake3::hash(bytes));
        let suspects =
            || DamageRecord::read(dir.path()).map(|damage| hashes.map(|hash| damage.suspects(&hash)));

        write(dir.path(), 1, &hashes[..1]).unwrap();
        assert_eq!(suspects(), Some([true, false]));

        fs::write(dir.path().join(FILE), [0; 9]).unwrap();
        assert_eq!(suspects(), Some([true, true]));

        write(dir.path(), 0, &[]).unwrap();
        assert_eq!(suspects(), None);
    }
}
