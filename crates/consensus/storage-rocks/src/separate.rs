//! Keeps larger values apart from the tables, in *value files*. RocksDB calls them blob files; they are
//! unrelated to rusty-kv's blobs.
//!
//! A table has only the key and the position of such a value. So compacting tables is cheap however large the
//! pictures are, needs hardly any free space, and never reads a value file.
//!
//! RocksDB deletes a value file once no table refers to it. A camera's pictures are written and deleted in
//! the same order, so that happens soon after they are deleted. `sparse_files` handles the files that a few
//! values would keep for ever.
//!
//! Tables written by older versions contain all their values. RocksDB still reads those, and moves the larger
//! values out of a table when it compacts it.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::PathBuf,
};

use rocksdb::{DBCompressionType, Options, properties::SSTABLES};
use storage::Error;

use crate::Database;

/// Smaller values stay in the tables: each value outside needs a second read.
pub(super) const SEPARATE_MIN_BYTES: u64 = 4 << 10;

/// RocksDB's properties for the total size of the value files, and of the garbage in them.
pub(super) const FILE_BYTES: &str = "rocksdb.live-blob-file-size";
pub(super) const GARBAGE_BYTES: &str = "rocksdb.live-blob-file-garbage-size";

/// The file format, from RocksDB's `blob_log_format.h`. A record's header begins with the lengths of its key
/// and its value and an expiry time, which is always 0 here. The key and the value follow the header.
const FILE_HEADER_BYTES: usize = 30;
const FILE_FOOTER_BYTES: usize = 32;
const RECORD_HEADER_BYTES: usize = 32;

/// Enables value files, each about as large as a write buffer.
pub(super) fn configure(options: &mut Options, write_buffer_bytes: u64) {
    options.set_enable_blob_files(true);
    options.set_min_blob_size(SEPARATE_MIN_BYTES);
    options.set_blob_file_size(write_buffer_bytes);
    options.set_blob_compression_type(DBCompressionType::Lz4);
    // RocksDB's own collector picks files by age instead of garbage, and fails the database at one damaged
    // value.
    options.set_enable_blob_gc(false);
}

/// A value file that the tables refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ValueFile {
    pub number: u64,
    /// Total size of the file's records.
    pub bytes: u64,
    /// Size of the records that compactions have found deleted or replaced.
    pub garbage_bytes: u64,
}

impl ValueFile {
    pub fn live_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.garbage_bytes)
    }

    /// Parses a line of the `SSTABLES` property. Returns `None` if the line does not describe a value file.
    fn parse(line: &str) -> Option<ValueFile> {
        let field = |name: &str| line.split_once(name)?.1.split_whitespace().next()?.parse().ok();
        Some(ValueFile {
            number: field("blob_file_number:")?,
            bytes: field("total_blob_bytes:")?,
            garbage_bytes: field("garbage_blob_bytes:")?,
        })
    }
}

impl Database {
    /// Lists the value files in use. The binding offers this list only as text.
    pub(super) fn value_files(&self) -> Vec<ValueFile> {
        let text = self.db.property_value(SSTABLES).ok().flatten().unwrap_or_default();
        text.lines().filter_map(ValueFile::parse).collect()
    }

    fn path_of(&self, file: &ValueFile) -> PathBuf {
        self.db.path().join(format!("{:06}.blob", file.number))
    }

    /// Reads the keys that were written to a file, each with the size of its record. Damage may hide or
    /// change some.
    pub(super) fn keys_in(&self, file: &ValueFile) -> io::Result<BTreeMap<Vec<u8>, u64>> {
        Ok(parse_keys(&fs::read(self.path_of(file))?))
    }

    /// Returns the value files that are missing or truncated.
    pub(super) fn lost_value_files(&self) -> Vec<ValueFile> {
        let is_lost = |file: &ValueFile| match fs::metadata(self.path_of(file)) {
            Ok(meta) => meta.len() < file.bytes + (FILE_HEADER_BYTES + FILE_FOOTER_BYTES) as u64,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        let mut lost = self.value_files();
        lost.retain(is_lost);

        if !lost.is_empty() {
            // A compaction may have removed some in the meantime.
            let current = self.value_files();
            lost.retain(|file| current.iter().any(|other| other.number == file.number));
        }
        lost
    }

    /// Creates an empty file for each missing value file, because a checkpoint must link to all of them.
    /// Their values stay damaged.
    pub(super) fn fill_in_missing_files(&self) -> Result<(), Error> {
        for path in self.lost_value_files().iter().map(|file| self.path_of(file)) {
            File::options()
                .append(true)
                .create(true)
                .open(&path)
                .map_err(Error::io("cannot create", &path))?;
        }
        Ok(())
    }
}

/// Extracts the key and the size of each record from the contents of a value file, skipping over damage.
fn parse_keys(file: &[u8]) -> BTreeMap<Vec<u8>, u64> {
    let mut keys = BTreeMap::new();
    let mut rest =
        file.get(FILE_HEADER_BYTES..file.len().saturating_sub(FILE_FOOTER_BYTES)).unwrap_or_default();

    while !rest.is_empty() {
        // After a damaged header, the search for the next one advances byte by byte.
        let mut step = 1;
        if let Some((key, bytes)) = record_at(rest) {
            keys.insert(key.to_vec(), bytes as u64);
            // The length may be damaged, so trust it only if it leads to another record or to the end.
            if bytes == rest.len() || record_at(&rest[bytes..]).is_some() {
                step = bytes;
            }
        }
        rest = &rest[step..];
    }
    keys
}

/// Returns the key and the size of the record at the start of `bytes`, or `None` if no plausible record
/// starts there. Checksums are not verified.
fn record_at(bytes: &[u8]) -> Option<(&[u8], usize)> {
    let (header, body) = bytes.split_first_chunk::<RECORD_HEADER_BYTES>()?;
    let field = |number: usize| usize::try_from(u64::from_le_bytes(header.as_chunks().0[number])).ok();
    let (key_bytes, value_bytes, expiry) = (field(0)?, field(1)?, field(2)?);
    let (key, after_key) = body.split_at_checked(key_bytes)?;

    let is_plausible = expiry == 0
        && key.len() <= crate::KEY_MAX_BYTES
        && key.first() == Some(&crate::DATA_PREFIX)
        && (1..=after_key.len()).contains(&value_bytes);
    is_plausible.then(|| (key, RECORD_HEADER_BYTES + key_bytes + value_bytes))
}
