//! Extracts a value from a backup, without a cluster.

use proto::v1::BackupRecord;
use rules::mtime;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::error::{Error, Kind};
use crate::meta::mtime_from_wire;
use crate::transfer::sink::Sink;
use crate::{CHUNK_BYTES, Progress};

/// A value in a backup, for [`Sink::write_saved`].
pub struct SavedValue<'a, R> {
    record: &'a BackupRecord,
    blob: Option<R>,
}

impl<'a, R> SavedValue<'a, R> {
    /// Describes a saved value. A small value is in `record` itself, and a large one is read from `blob`.
    pub fn new(record: &'a BackupRecord, blob: Option<R>) -> Self {
        SavedValue { record, blob }
    }
}

impl Sink<'_> {
    /// Writes a value from a backup to this sink. Fails with [`Kind::Verification`] if its blob is missing,
    /// unreadable or damaged. An existing target file then stays unchanged.
    #[doc(hidden)]
    pub async fn write_saved(
        &mut self,
        value: SavedValue<'_, impl AsyncRead + Unpin>,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        let SavedValue { record, blob } = value;
        let header = record.headers.iter().find(|header| header.name == mtime::HEADER);
        self.set_mtime(header.and_then(|header| mtime::parse_ns(&header.value)).map(mtime_from_wire));

        // A record without a hash contains its value.
        if record.hash.is_empty() {
            self.write(&record.value).await?;
            return self.commit().await;
        }

        let mut blob = blob.ok_or_else(|| damaged("is missing"))?;
        let mut hasher = blake3::Hasher::new();
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            let read = blob.read(&mut buffer).await;
            let chunk = &buffer[..read.map_err(|error| damaged(&format!("cannot be read: {error}")))?];
            if chunk.is_empty() {
                break;
            }
            hasher.update(chunk);
            self.write(chunk).await?;
            progress(hasher.count(), Some(record.size));
        }

        if hasher.finalize() != record.hash[..] {
            return Err(damaged("is damaged"));
        }
        self.commit().await
    }
}

fn damaged(what: &str) -> Error {
    Error::new(Kind::Verification, format!("its copy in the backup {what}"), "")
}
