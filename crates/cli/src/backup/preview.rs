//! `restore --dry-run`: compares the keys of a backup with the cluster's, and only reads.
//!
//! It does not foresee a bucket that becomes full, or a value whose copies are all damaged.

use proto::v1::{BackupRecord, RestoreResult};

use super::{
    record::{content_hash, hash_of},
    restore::Restorer,
};
use crate::{
    files::{
        present::{Present, has_hash},
        report::Report,
    },
    json_output,
    terminal::escape::escape,
};
use client::{Error, Kind};

impl Restorer<'_> {
    /// Prints the keys that would be written, and counts as [`Restorer::keys`] would.
    pub async fn preview(&self, report: &mut Report) -> Result<(), Error> {
        let order = self.order().await?;
        let mut present = Present::new(self.client.clone(), self.prefix);
        for (number, file) in self.manifest.files.iter().enumerate() {
            let records = self.records(file).await.inspect_err(|error| self.fail(error, report));
            for (at, record) in records.unwrap_or_default().iter().enumerate() {
                if order.round_of(number, at).is_none() {
                    report.skip_old(&record.key);
                    continue;
                }
                let result = match present.find(&record.key).await? {
                    None => self.preview_write(record, false, report)?,
                    Some(there) if has_hash(self.client, &there, content_hash(record).into()).await? => {
                        Some(RestoreResult::Unchanged)
                    }
                    Some(_) if self.overwrite => self.preview_write(record, true, report)?,
                    Some(_) => Some(RestoreResult::Kept),
                };
                if let Some(result) = result {
                    self.record_result(record, result, report);
                }
            }
        }
        if report.too_old > 0 {
            report.warn_of_old(self.console);
        }
        Ok(())
    }

    /// `None` if it would fail.
    fn preview_write(
        &self,
        record: &BackupRecord,
        replaced: bool,
        report: &mut Report,
    ) -> Result<Option<RestoreResult>, Error> {
        if hash_of(record).is_some_and(|hash| !self.store.has_blob(&hash, record.size)) {
            let message = format!("{} cannot be restored: the backup lacks its value", escape(&record.key));
            self.fail(&Error::new(Kind::Verification, message, ""), report);
            return Ok(None);
        }
        self.console.would(if replaced { "replace" } else { "restore" }, &record.key)?;
        let write = json_output::write(&record.key, "done", None);
        self.console.json(&json_output::Write { replaced, dry_run: true, ..write })?;
        Ok(Some(RestoreResult::Done))
    }
}
