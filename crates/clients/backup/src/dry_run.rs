//! `restore --dry-run`: compares the keys of a backup with the cluster's, and only reads.
//!
//! It does not foresee a bucket that becomes full, or a value whose copies are all damaged.

use proto::v1::{BackupRecord, RestoreResult};

use crate::{
    progress::{OutcomeSink, RestoreOutcome},
    record::{content_hash, hash_of},
    restore::Restorer,
};
use client::{Error, Kind};
use transfer::{
    escape::escape,
    remote_lookup::{RemoteLookup, has_hash},
};

impl Restorer<'_> {
    /// Reports the keys that would be written, and counts as [`Restorer::keys`] would.
    pub async fn preview(&self, report: &mut dyn OutcomeSink) -> Result<(), Error> {
        let order = self.order().await?;
        let mut lookup = RemoteLookup::new(self.client.clone(), self.prefix);

        for (number, file) in self.manifest.files.iter().enumerate() {
            let records =
                self.records(file).await.inspect_err(|error| report.add(RestoreOutcome::Failed(error)));
            for (at, record) in records.unwrap_or_default().iter().enumerate() {
                if order.round_of(number, at).is_none() {
                    report.add(RestoreOutcome::TooOld(record));
                    continue;
                }

                let result = match lookup.find(&record.key).await? {
                    None => self.preview_write(record, false, report)?,
                    Some(existing)
                        if has_hash(self.client, &existing, content_hash(record).into()).await? =>
                    {
                        Some(RestoreResult::Unchanged)
                    }
                    Some(_) if self.overwrite.covers(&record.key) => {
                        self.preview_write(record, true, report)?
                    }
                    Some(_) => Some(RestoreResult::Kept),
                };
                if let Some(result) = result {
                    self.record_result(record, result, report);
                }
            }
        }
        Ok(())
    }

    /// Reports that a key would be written. If the backup lacks the value, reports a failure instead and
    /// returns `None`.
    fn preview_write(
        &self,
        record: &BackupRecord,
        replaces: bool,
        report: &mut dyn OutcomeSink,
    ) -> Result<Option<RestoreResult>, Error> {
        if hash_of(record).is_some_and(|hash| !self.repository.has_blob(&hash, record.size)) {
            let message = format!("{} cannot be restored: the backup lacks its value", escape(&record.key));
            report.add(RestoreOutcome::Failed(&Error::new(Kind::Verification, message, "")));
            return Ok(None);
        }

        report.would_write(&record.key, replaces)?;
        Ok(Some(RestoreResult::Done))
    }
}
