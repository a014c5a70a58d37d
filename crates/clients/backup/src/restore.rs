//! Restores a backup into a cluster, new or running.
//!
//! - Buckets come first, with their rules. The age of restored files therefore counts from now. A rule that
//!   would delete existing files is not set. An empty bucket that never had rules gets them too, because an
//!   interrupted restore leaves such a bucket.
//! - Small values follow in the order of their keys, and then blobs, the oldest first. Buckets that delete
//!   their oldest files get all of them by age, and none that would evict newer ones (`restore_order`).
//! - A key that has other bytes by now stays, unless the user wants to replace it.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message as _;
use proto::v1::{
    BackupRecord, Bucket, BucketRules, RestoreKeysRequest, RestoreResult, restore_value_request::Header,
};
use rules::TRASH_DEFAULT_S;
use tokio::{
    sync::Semaphore,
    task::{JoinSet, spawn_blocking},
};

use crate::{
    manifest::{self, Manifest},
    overwrite::Overwrite,
    progress::{OutcomeSink, Progress, RestoreOutcome},
    record::{content_hash, hash_of, records_of},
    repository::{FileKind, Repository},
    restore_order::{ROUNDS, RestoreOrder},
};
use client::{Client, Error, Kind, Reason};
use transfer::{
    bucket_rules::{loss_by, retention_of},
    escape::escape,
    failure::is_fatal,
    pacer::Pacer,
    remote_lookup::{RemoteLookup, has_hash},
    room_wait::RoomWait,
    text::counted,
    wait_notice,
};

/// Limit on the records in one request.
const BATCH_RECORDS: usize = 64;
/// Limit on the size of one request, as `request_bytes` estimates it.
const BATCH_BYTES: usize = 256 << 10;
/// Limit on the batches in flight.
const BATCHES_MAX: usize = 4;
/// Limit on concurrent blob uploads.
const BLOBS_MAX: usize = 4;
/// Limit on the blobs that are being sent, or wait for space that other uploads hold.
const BLOBS_STARTED_MAX: usize = 128;
/// Once this many blobs are pending, they are sorted by age and sent. Each takes about 200 bytes of memory.
const ORDERED_MAX: usize = 200_000;

/// Restores the buckets and keys of one backup. Call `buckets` first, and then `keys` or `preview`.
pub struct Restorer<'a> {
    pub client: &'a Client,
    pub repository: Arc<Repository>,
    pub manifest: &'a Manifest,
    /// Only keys that begin with this are restored.
    pub prefix: &'a [u8],
    pub overwrite: Overwrite<'a>,
    /// Whether to restore old files even if a full bucket then deletes newer ones.
    pub evicts_newer: bool,
    /// Makes `buckets` only report what it would do. `keys` ignores this: a dry run calls `preview` instead.
    pub dry_run: bool,
    /// How long to wait for space that other uploads hold, once no blob advances.
    pub room_timeout: Duration,
    pub progress: Arc<dyn Progress>,
}

type Batch = Vec<BackupRecord>;

/// A request and its result.
type BatchResult = (Batch, Result<Vec<RestoreResult>, Error>);

/// The record of a blob that is still to be sent. It is encoded, which takes a fraction of the memory.
struct PendingBlob {
    written_ms: u64,
    record: Box<[u8]>,
}

impl PendingBlob {
    fn new(record: &BackupRecord) -> PendingBlob {
        PendingBlob {
            written_ms: record.written.map_or(0, |written| written.ms),
            record: record.encode_to_vec().into(),
        }
    }

    fn into_record(self) -> BackupRecord {
        BackupRecord::decode(&self.record[..]).expect("it was encoded here")
    }
}

fn describe_rules(rules: BucketRules) -> String {
    let options = retention_of(rules).options();
    if options.is_empty() { "none".into() } else { options }
}

impl Restorer<'_> {
    /// Creates the buckets that are missing, and restores the rules of new and blank ones. Any other bucket
    /// gets its saved rules only if all of it is overwritten.
    pub async fn buckets(&self, report: &mut dyn OutcomeSink) -> Result<(), Error> {
        let wait = |text: &str| self.progress.message(text);
        let buckets = wait_notice::with_notice(self.client.list_buckets(), wait).await?;

        for bucket in self.manifest.buckets.iter().filter(|bucket| bucket.overlaps(self.prefix)) {
            let existing = buckets.iter().find(|existing| existing.name == bucket.name);
            if let Some(existing) = existing
                && self.is_blank(existing).await?
            {
                self.finish_bucket(existing, bucket).await?;
                continue;
            }

            let current_rules = existing.map(|existing| existing.rules.unwrap_or_default());
            let wanted = bucket.rules();
            if current_rules.is_none() && self.dry_run {
                self.progress.message(&format!("would create the bucket {}", bucket.name));
            } else if current_rules.is_none() {
                self.client.create_bucket_with(&bucket.name, bucket.trash_s > 0).await?;
                if bucket.trash_s > 0 {
                    self.client.set_trash(&bucket.name, bucket.trash_s, false).await?;
                }
            }

            match current_rules {
                Some(current_rules) if current_rules == wanted => {}
                // The rules would also apply to the files outside the prefix.
                Some(_) if !bucket.is_within(self.prefix) => {
                    self.progress.message(&format!(
                        "the bucket {} has different rules now, and keeps them, because only a part of it is restored",
                        bucket.name
                    ));
                }
                Some(_) if !self.overwrite.covers_bucket(&bucket.name) => {
                    self.progress.warn(&format!(
                        "the bucket {} has different rules now; {}",
                        bucket.name,
                        self.overwrite.advice()
                    ));
                }
                _ => match loss_by(self.client, &buckets, &bucket.name, &wanted).await?.objects {
                    0 => self.set_rules(bucket, current_rules).await?,
                    files => {
                        report.add(RestoreOutcome::RulesSkipped);
                        self.progress.warn(&format!(
                            "the bucket {0} does not get the rules of the backup ({1}), which could delete {2} \
                             in it; `rusty-kv bucket set --help` shows how to set them yourself",
                            bucket.name,
                            describe_rules(wanted),
                            counted(files, "file")
                        ));
                    }
                },
            }
        }
        Ok(())
    }

    /// Gives a bucket its saved rules. A warning names the replaced rules, because nothing else remembers
    /// them. `current_rules` is `None` for a new bucket.
    async fn set_rules(
        &self,
        saved: &manifest::Bucket,
        current_rules: Option<BucketRules>,
    ) -> Result<(), Error> {
        if let Some(current_rules) = current_rules {
            let verb = if self.dry_run { "would replace" } else { "replacing" };
            self.progress.warn(&format!(
                "{verb} the rules of the bucket {} ({}) with those of the backup ({})",
                saved.name,
                describe_rules(current_rules),
                describe_rules(saved.rules())
            ));
        }

        if !self.dry_run {
            self.client.set_bucket(&saved.name, saved.rules()).await?;
        }
        Ok(())
    }

    /// Returns whether the bucket is empty and never had rules. One whose rules were removed is recognized
    /// because it still reports its usage.
    async fn is_blank(&self, bucket: &Bucket) -> Result<bool, Error> {
        if bucket.usage.is_some() || bucket.rules.unwrap_or_default() != BucketRules::default() {
            return Ok(false);
        }
        let mut listing = self.client.list(format!("{}/", bucket.name).as_bytes(), b"", Some(1));
        Ok(listing.next_page().await?.is_none_or(|page| page.is_empty()))
    }

    /// Gives a blank bucket, as an interrupted restore leaves it, its saved rules and trash time. The user
    /// may have made this bucket instead, so the rules are announced first, and its trash is never shortened.
    async fn finish_bucket(&self, blank: &Bucket, saved: &manifest::Bucket) -> Result<(), Error> {
        let name = &saved.name;
        let has_rules = saved.rules() != BucketRules::default();
        if has_rules {
            let verb = if self.dry_run { "would get" } else { "gets" };
            self.progress.warn(&format!(
                "the bucket {name} is empty and has no rules, so it {verb} those of the backup: {}\n  they apply to \
                 restored and later files; `rusty-kv bucket set {name}` changes them",
                retention_of(saved.rules()).options()
            ));
        }
        if self.dry_run {
            return Ok(());
        }

        if blank.trash_s == TRASH_DEFAULT_S && saved.trash_s > blank.trash_s {
            self.client.set_trash(name, saved.trash_s, true).await?;
        }
        if has_rules {
            self.client.set_bucket(name, saved.rules()).await?;
        }
        Ok(())
    }

    /// Plans in which round each key is restored, and which keys are skipped.
    pub(crate) async fn order(&self) -> Result<RestoreOrder, Error> {
        let files = &self.manifest.files;
        // The first round reports a damaged file.
        let records_of = async |file: usize| self.records(&files[file]).await.unwrap_or_default();
        RestoreOrder::plan(
            self.client,
            self.prefix,
            files.len(),
            records_of,
            self.overwrite,
            self.evicts_newer,
        )
        .await
    }

    /// Restores the keys with their values, and reports the outcome of each.
    pub async fn keys(&self, report: &mut dyn OutcomeSink) -> Result<(), Error> {
        let order = self.order().await?;
        for round in 0..ROUNDS {
            self.restore_round(&order, round, report).await?;
        }
        Ok(())
    }

    /// Restores the keys that are due in one round. Their records are sent in batches, and the responses say
    /// which blobs the node needs.
    async fn restore_round(
        &self,
        order: &RestoreOrder,
        round: u8,
        report: &mut dyn OutcomeSink,
    ) -> Result<(), Error> {
        let mut blobs = Vec::new();
        let mut tasks: JoinSet<BatchResult> = JoinSet::new();
        let pacer = Arc::new(Pacer::new(BATCHES_MAX));
        let mut batch = Batch::new();
        let mut bytes = 0;
        let mut lookup = RemoteLookup::new(self.client.clone(), self.prefix);

        for (number, file) in
            self.manifest.files.iter().enumerate().filter(|(number, _)| order.reads(*number, round))
        {
            let records = match self.records(file).await {
                Ok(records) => records,
                // The keys in the other files still come back.
                Err(error) => {
                    report.add(RestoreOutcome::Failed(&error));
                    continue;
                }
            };

            for (at, record) in records.into_iter().enumerate() {
                let due_round = order.round_of(number, at);
                if due_round.is_none() && round == 0 {
                    report.add(RestoreOutcome::TooOld(&record));
                }
                if due_round != Some(round) {
                    continue;
                }

                let overwrite = self.overwrite.covers(&record.key);
                if overwrite
                    && let Some(existing) = lookup.find(&record.key).await?
                    && !has_hash(self.client, &existing, content_hash(&record).into()).await?
                {
                    report.add(RestoreOutcome::Replacing(&record, lookup.now()));
                }

                bytes += request_bytes(&record);
                // A request replaces all of its keys, or none.
                if let Some(first) = batch.first()
                    && (batch.len() == BATCH_RECORDS
                        || bytes > BATCH_BYTES
                        || self.overwrite.covers(&first.key) != overwrite)
                {
                    bytes = request_bytes(&record);
                    self.send_batch(std::mem::take(&mut batch), &pacer, &mut tasks, &mut blobs, report)
                        .await?;
                }
                batch.push(record);
            }

            if blobs.len() >= ORDERED_MAX {
                self.send_blobs(std::mem::take(&mut blobs), report).await?;
            }
        }

        self.send_batch(batch, &pacer, &mut tasks, &mut blobs, report).await?;
        while let Some(task_result) = tasks.join_next().await {
            self.record_batch(task_result.expect("a request does not panic"), &mut blobs, report)?;
        }
        self.send_blobs(blobs, report).await
    }

    pub(crate) async fn records(&self, file: &str) -> Result<Batch, Error> {
        wanted_records(&self.repository, file, self.prefix).await
    }

    /// Sends a batch in a new task. If `BATCHES_MAX` are in flight, first waits for one and records its
    /// results.
    async fn send_batch(
        &self,
        batch: Batch,
        pacer: &Arc<Pacer>,
        tasks: &mut JoinSet<BatchResult>,
        blobs: &mut Vec<PendingBlob>,
        report: &mut dyn OutcomeSink,
    ) -> Result<(), Error> {
        let Some(first) = batch.first() else { return Ok(()) };
        let overwrite = self.overwrite.covers(&first.key);

        while tasks.len() >= BATCHES_MAX {
            if let Some(task_result) = tasks.join_next().await {
                self.record_batch(task_result.expect("a request does not panic"), blobs, report)?;
            }
        }

        let client = self.client.clone();
        let expiry_time = self.manifest.expiry_time;
        let pacer = pacer.clone();
        tasks.spawn(async move {
            let request = RestoreKeysRequest { records: batch.clone(), expiry_time, overwrite };
            (batch, pacer.run(request.encoded_len() as u64, client.restore_keys(request)).await)
        });
        Ok(())
    }

    /// Reports the results of a batch. Records whose bytes the node asks for are added to `blobs` instead.
    fn record_batch(
        &self,
        (batch, results): BatchResult,
        blobs: &mut Vec<PendingBlob>,
        report: &mut dyn OutcomeSink,
    ) -> Result<(), Error> {
        for (record, result) in batch.into_iter().zip(results?) {
            match result {
                RestoreResult::BytesWanted => blobs.push(PendingBlob::new(&record)),
                result => self.record_result(&record, result, report),
            }
        }
        Ok(())
    }

    /// Sends blobs, the oldest first.
    async fn send_blobs(
        &self,
        mut blobs: Vec<PendingBlob>,
        report: &mut dyn OutcomeSink,
    ) -> Result<(), Error> {
        blobs.sort_by_key(|blob| blob.written_ms);
        let mut tasks: JoinSet<(BackupRecord, Result<RestoreResult, Error>)> = JoinSet::new();
        let pacer = Arc::new(Pacer::new(BLOBS_MAX));
        let room = Arc::new(RoomWait::new(self.room_timeout));
        // A blob holds a permit during its first attempt only, so that none waits behind one that lacks room.
        let permits = Arc::new(Semaphore::new(BLOBS_MAX));
        let mut blobs = blobs.into_iter().map(PendingBlob::into_record);
        let mut no_room = None;

        loop {
            while no_room.is_none()
                && tasks.len() < BLOBS_STARTED_MAX
                && let Ok(permit) = permits.clone().try_acquire_owned()
                && let Some(record) = blobs.next()
            {
                let room = room.clone();
                let client = self.client.clone();
                let progress = self.progress.clone();
                let repository = self.repository.clone();
                let pacer = pacer.clone();
                let hash = hash_of(&record);
                let header = Header {
                    record: Some(record.clone()),
                    expiry_time: self.manifest.expiry_time,
                    overwrite: self.overwrite.covers(&record.key),
                };

                tasks.spawn(async move {
                    let mut file_progress = progress.begin(record.size);
                    let hash = hash.expect("only large values are blobs");
                    let path = repository.path_of(FileKind::Blob, &hash);
                    let mut on_progress = |moved, _| file_progress.moved(moved);
                    let attempt = room.track(client.restore_value(header.clone(), &path, &mut on_progress));
                    let mut result = pacer.run(record.size, attempt).await;
                    drop(permit);

                    while let Err(error) = &result
                        && let Ok(_turn) = room.next_turn(error.clone()).await
                    {
                        result =
                            room.track(client.restore_value(header.clone(), &path, &mut on_progress)).await;
                    }
                    if result.is_ok() {
                        file_progress.end();
                    } else {
                        file_progress.moved(0);
                    }
                    match result {
                        Err(error) if !is_fatal(&error) => {
                            (record, Err(explain_rejection(error, repository, hash).await))
                        }
                        result => (record, result),
                    }
                });
            }

            let may_start_more = no_room.is_none() && blobs.len() > 0 && tasks.len() < BLOBS_STARTED_MAX;
            let joined = tokio::select! {
                biased;
                joined = tasks.join_next() => joined,
                _ = permits.acquire(), if may_start_more => continue,
            };
            let Some(task_result) = joined else { return no_room.map_or(Ok(()), Err) };
            match task_result.expect("a request does not panic") {
                (record, Ok(result)) => self.record_result(&record, result, report),
                // The running uploads are finished, because they hold the space, and may have evicted for it.
                (_, Err(error)) if (error.kind, error.reason) == (Kind::NotExecuted, Reason::NoRoom) => {
                    no_room.get_or_insert(error);
                }
                (_, Err(error)) if is_fatal(&error) => return Err(error),
                (record, Err(_)) if hash_of(&record).is_some_and(|hash| self.manifest.lacks(&hash)) => {
                    let message =
                        format!("{} was not restored: the backup could not save it", escape(&record.key));
                    report.add(RestoreOutcome::Failed(&Error::new(Kind::Verification, message, "")));
                }
                (record, Err(error)) => {
                    let message = format!("{} was not restored: {}", escape(&record.key), error.message);
                    report.add(RestoreOutcome::Failed(&Error { kind: Kind::Verification, message, ..error }));
                }
            }
        }
    }

    /// Reports the node's final result for a key as an outcome.
    pub(crate) fn record_result(
        &self,
        record: &BackupRecord,
        result: RestoreResult,
        report: &mut dyn OutcomeSink,
    ) {
        let key: &Bytes = &record.key;
        match result {
            RestoreResult::Done => report.add(RestoreOutcome::Written(record)),
            RestoreResult::Unchanged => report.add(RestoreOutcome::Unchanged(record)),
            RestoreResult::Kept => report.add(RestoreOutcome::Kept(record)),
            RestoreResult::BucketFull => {
                let message = format!("{} was not restored: its bucket is full", escape(key));
                let bucket = key.split(|byte| *byte == b'/').next().unwrap_or_default();
                let next = format!("`rusty-kv bucket set {} --max SIZE` raises its limit", escape(bucket));
                report.add(RestoreOutcome::Failed(&Error::new(Kind::NotExecuted, message, next)));
            }
            RestoreResult::Unspecified | RestoreResult::BytesWanted => {
                let message = format!("{} was not restored: unexpected response", escape(key));
                report.add(RestoreOutcome::Failed(&Error::new(
                    Kind::Unknown,
                    message,
                    "update rusty-kv-cli",
                )));
            }
        }
    }
}

/// Reads one key file, and returns the records whose keys begin with `prefix`.
pub(crate) async fn wanted_records(
    repository: &Arc<Repository>,
    file: &str,
    prefix: &[u8],
) -> Result<Batch, Error> {
    let hash = blake3::Hash::from_hex(file).map_err(|_| {
        let message = format!("the backup refers to an invalid file name: {}", escape(file.as_bytes()));
        Error::new(Kind::Verification, message, "choose another backup with `--number`")
    })?;

    let task_repository = repository.clone();
    let prefix = prefix.to_vec();
    let read = spawn_blocking(move || {
        let records = records_of(&task_repository.keys(&hash)?).collect::<Option<Batch>>()?;
        Some(records.into_iter().filter(|record| record.key.starts_with(&prefix)).collect())
    });
    read.await.expect("reading a file does not panic").ok_or_else(|| {
        let error = repository.damaged(FileKind::Keys, &hash);
        Error { message: format!("a few hundred keys were not restored: {}", error.message), ..error }
    })
}

/// Returns why a blob was not accepted: that its file is damaged or missing, if so, and else `error`. To the
/// node, a damaged file looks like a fault of the transfer.
async fn explain_rejection(error: Error, repository: Arc<Repository>, hash: blake3::Hash) -> Error {
    let read = spawn_blocking(move || {
        if repository.is_blob_intact(&hash) { error } else { repository.damaged(FileKind::Blob, &hash) }
    });
    read.await.expect("reading a file does not panic")
}

/// Estimates the size of a record in a request.
fn request_bytes(record: &BackupRecord) -> usize {
    const OVERHEAD_BYTES: usize = 128;
    let headers =
        record.headers.iter().map(|header| header.name.len() + header.value.len() + 8).sum::<usize>();
    record.key.len() + record.value.len() + headers + OVERHEAD_BYTES
}
