//! `trash restore`: chooses one entry of each key, and asks the cluster to restore it.
//!
//! Promises:
//! - Memory does not grow with the number of entries, except up to a limit in a dry run.
//! - A second run, also after an interruption, restores nothing twice, and undoes nothing that the first has
//!   done.
//! - A file that was moved and then deleted comes back under its last name only.
//! - A file that was moved to another bucket, and is still there, comes back only if it is named, or if moves
//!   are being undone.

use std::collections::BTreeMap;

use proto::v1::{BucketRules, RestoredEntry, TrashEntry};
use rules::trash::{RestoreAction, RestorePass, restore_action};

use super::{
    args::RestoreTrash,
    choice::{VersionChoice, VersionSelector, state_of},
    dry_run::DryRun,
    entries::{TrashListing, bucket_name},
    json::RestoredFile,
    losses::{VersionGaps, created_warning, purged_warning},
};
use crate::{
    cluster::folders::{buckets, buckets_for_hint, trashes_for_hint},
    json_output,
    messages::disk_space,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        spinner::Spinner,
        text::{counted, timestamp},
    },
};
use client::{Client, Error, Kind};

const RAISE_MAX_HINT: &str = "raise its limit with `rusty-kv bucket set BUCKET --max SIZE`";

/// Sends the chosen entries to the cluster in batches, and reports the results.
struct TrashRestorer<'a> {
    client: &'a Client,
    args: &'a RestoreTrash,
    console: &'a Console,
    spinner: Spinner,
    /// Simulates the nodes' responses in a dry run; `None` in a real one.
    dry_run: Option<DryRun>,
    /// The buckets that a restore would create again, with their last rules if these are known.
    deleted_buckets: BTreeMap<String, Option<BucketRules>>,
    /// The entries for the next request, which all belong to one bucket.
    batch: Vec<TrashEntry>,
    tally: TrashRestoreTally,
}

#[derive(Default)]
struct TrashRestoreTally {
    restored: u64,
    /// How many of the restored files got a free name, because their key has other contents.
    renamed: u64,
    unchanged: u64,
    /// How many files were skipped, because they were moved to another bucket.
    moved_away: u64,
    failed: u64,
    /// How many of the failed files are withheld from this login.
    withheld: u64,
    gaps: VersionGaps,
}

pub async fn restore(client: &Client, args: RestoreTrash, console: &Console) -> Result<Exit, Error> {
    let entries = TrashListing::selected(client, args.prefix.0.clone(), args.is_prefix).await?;
    if let Some(hint) = entries.longer_keys_hint() {
        console.warn(&hint);
    }

    let scope = entries.restarted();
    let since_ms = args.since.map(|since| since.ms(entries.now_ms));
    let selector = match since_ms {
        None => VersionSelector::Last,
        Some(ms) if args.overwrite => VersionSelector::AsAt(ms),
        Some(ms) => VersionSelector::FirstSince(ms),
    };

    let mut restorer = TrashRestorer::new(client, &args, console).await?;
    let result = restorer.run(entries, selector).await;
    let TrashRestorer { spinner, tally, .. } = restorer;
    drop(spinner);

    // Fetch the trashes only now, because files may have been purged during the restore.
    let trashes = trashes_for_hint(client).await;
    let covered = trashes.iter().filter(|trash| scope.covers(&trash.bucket));
    let purged = covered.filter_map(|trash| purged_warning(trash, since_ms.unwrap_or(0), scope.now_ms));
    purged.chain(tally.gaps.warning()).for_each(|warning| console.warn(&warning));

    let pass_summary = match result {
        Ok(pass_summary) => pass_summary,
        Err(error) if args.dry_run => return Err(error),
        Err(error) => return Err(disk_space::stopped_halfway_error(error, &tally.summary("restored"))),
    };
    if tally.restored + tally.unchanged + tally.moved_away + tally.failed > 0 {
        return tally.report(args.dry_run, console);
    }
    if pass_summary.has_restored {
        console.message("nothing is left to restore; --since TIME chooses earlier versions");
        return Ok(Exit::Done);
    }
    Ok(console.no("absent", &scope.empty_message(args.since.is_some()).await))
}

impl TrashRestoreTally {
    fn summary(&self, verb: &str) -> String {
        let mut summary = format!("{verb} {}", counted(self.restored, "file"));
        if self.renamed > 0 {
            summary += &format!(", {} of them under a free name", self.renamed);
        }
        if self.unchanged > 0 {
            summary += &format!("; {} had these contents already", self.unchanged);
        }
        if self.moved_away > 0 {
            summary +=
                &format!("; skipped {} that moved to another bucket", counted(self.moved_away, "file"));
        }
        summary
    }

    /// Prints the summary. Files that could not be restored are an error, but only a warning in a dry run.
    fn report(&self, is_dry_run: bool, console: &Console) -> Result<Exit, Error> {
        console.message(&self.summary(if is_dry_run { "would restore" } else { "restored" }));
        if self.failed == 0 {
            return Ok(Exit::Done);
        }

        let files = counted(self.failed, "file");
        let remedy = if self.withheld == self.failed {
            "use a login without a prefix".into()
        } else {
            format!("if the bucket is full, {RAISE_MAX_HINT}")
        };
        if is_dry_run {
            console.warn(&format!("rusty-kv: warning: {files} would not be restored\n  {remedy}"));
            return Ok(Exit::Done);
        }
        let next = format!("each one's reason is above; {remedy}, and run this again");
        Err(Error::new(Kind::Rejected, format!("{files} could not be restored"), next))
    }
}

/// The kinds of entries that a pass has seen, whether or not it chose them.
#[derive(Default)]
struct PassSummary {
    /// Whether a move created any entry, so that a second pass is needed.
    has_moved: bool,
    /// Whether any entry had been restored before, and its contents are still live.
    has_restored: bool,
}

impl<'a> TrashRestorer<'a> {
    async fn new(client: &'a Client, args: &'a RestoreTrash, console: &'a Console) -> Result<Self, Error> {
        let buckets = buckets(client).await?;
        let mut trashes = client.list_trashes().await?;
        trashes.retain(|trash| buckets.iter().all(|bucket| bucket.name != trash.bucket));

        Ok(TrashRestorer {
            client,
            args,
            console,
            spinner: Spinner::new(console),
            dry_run: if args.dry_run {
                Some(DryRun::new(client, &buckets, args.overwrite).await)
            } else {
                None
            },
            deleted_buckets: trashes.into_iter().map(|trash| (trash.bucket, trash.last_rules)).collect(),
            batch: Vec::new(),
            tally: TrashRestoreTally::default(),
        })
    }

    /// Restores the selected entries, and returns the summary of the first pass.
    async fn run(
        &mut self,
        entries: TrashListing<'_>,
        selector: VersionSelector,
    ) -> Result<PassSummary, Error> {
        let second_listing = entries.restarted();
        let pass_summary = self.pass(entries, selector, RestorePass::First).await?;
        if pass_summary.has_moved {
            self.pass(second_listing, selector, RestorePass::Second).await?;
        }
        Ok(pass_summary)
    }

    /// Chooses one entry per key, and restores the chosen entries that belong to this pass.
    async fn pass(
        &mut self,
        mut entries: TrashListing<'_>,
        selector: VersionSelector,
        pass: RestorePass,
    ) -> Result<PassSummary, Error> {
        let skips_moved_away = !entries.is_key() && !matches!(selector, VersionSelector::AsAt(_));
        let mut pass_summary = PassSummary::default();
        let mut key = None;
        let mut choice = VersionChoice::default();

        loop {
            let entry = entries.next().await?;
            // The choice for a key is complete when the next key begins, or the listing ends.
            if entry.as_ref().map(|entry| &entry.key) != key.as_ref()
                && let Some(chosen) = std::mem::take(&mut choice).chosen()
            {
                let mut state = state_of(&chosen);
                state.is_moved_away &= skips_moved_away;
                match restore_action(state, pass) {
                    RestoreAction::Nothing => {}
                    RestoreAction::Restore => self.push(chosen).await?,
                    RestoreAction::CountAsMovedAway => self.tally.moved_away += 1,
                }
            }

            let Some(mut entry) = entry else { break };
            entry.hidden |= self.dry_run.as_ref().is_some_and(|dry_run| dry_run.hides(&entry));
            pass_summary.has_moved |= entry.moved;
            pass_summary.has_restored |= entry.hidden && entry.restored;
            key = Some(entry.key.clone());
            choice.consider(entry, selector);
        }
        self.flush().await.map(|()| pass_summary)
    }

    /// Adds an entry to the batch, which is flushed first if it is full or belongs to another bucket.
    async fn push(&mut self, entry: TrashEntry) -> Result<(), Error> {
        let is_other_bucket =
            self.batch.first().is_some_and(|first| bucket_name(first) != bucket_name(&entry));
        if is_other_bucket || self.batch.len() == rules::TRASH_RESTORED_MAX {
            self.flush().await?;
        }
        self.batch.push(entry);
        Ok(())
    }

    /// Sends the batch, and reports its results. Entries that found no space are sent again: the node then
    /// restores more of them, or says why it cannot.
    async fn flush(&mut self) -> Result<(), Error> {
        while let Some(bucket) = self.batch.first().map(bucket_name) {
            let batch = std::mem::take(&mut self.batch);
            let results = self.send(&bucket, &batch).await;
            self.report_created(&bucket, results.as_deref().unwrap_or_default()).await;
            let results = results?;

            let has_progress = results.iter().take(batch.len()).any(|result| !result.no_room);
            for (entry, result) in batch.into_iter().zip(results) {
                if result.no_room && has_progress {
                    self.batch.push(entry);
                } else {
                    self.report(&entry, result)?;
                }
            }
            self.spinner.set_message(&format!("restored {}", counted(self.tally.restored, "file")));
        }
        Ok(())
    }

    async fn send(&mut self, bucket: &str, batch: &[TrashEntry]) -> Result<Vec<RestoredEntry>, Error> {
        if let Some(dry_run) = &mut self.dry_run {
            return dry_run.restore(self.client, batch).await;
        }
        let ids = batch.iter().map(|entry| entry.id).collect();
        self.client.restore_trash_entries(bucket, ids, self.args.overwrite).await
    }

    /// Warns if the restore has recreated a deleted bucket. It warns at once, even after a failed request,
    /// because the next run would find that the bucket exists, and would not warn.
    async fn report_created(&mut self, name: &str, results: &[RestoredEntry]) {
        let Some(&last_rules) = self.deleted_buckets.get(name) else { return };
        let buckets = buckets_for_hint(self.client).await.unwrap_or_default();
        let created = buckets.iter().find(|bucket| bucket.name == name);
        if created.is_some() || results.iter().any(|result| result.changed) {
            self.deleted_buckets.remove(name);
            let rules = created.and_then(|bucket| bucket.rules);
            let warning = created_warning(name, last_rules, rules, self.args.dry_run);
            self.spinner.print_above(|| self.console.warn(&warning));
        }
    }

    /// Counts and prints the outcome for one entry.
    fn report(&mut self, entry: &TrashEntry, outcome: RestoredEntry) -> Result<(), Error> {
        let console = self.console;
        let key = escape(&entry.key);
        let is_renamed = outcome.failure.is_empty() && outcome.key != entry.key;

        let result = if !outcome.failure.is_empty() {
            self.tally.failed += 1;
            self.tally.withheld += u64::from(entry.withheld);
            self.spinner.print_above(|| {
                console.warn(&format!("rusty-kv: cannot restore {key}: {}", outcome.failure))
            });
            "failed"
        } else if !outcome.changed {
            self.tally.unchanged += 1;
            "unchanged"
        } else if self.args.dry_run {
            self.tally.restored += 1;
            console.would("restore", &entry.key)?;
            "dry_run"
        } else {
            self.tally.restored += 1;
            if is_renamed {
                self.tally.renamed += 1;
                self.spinner
                    .print_above(|| console.message(&format!("{key} is back as {}", escape(&outcome.key))));
            }
            "restored"
        };

        let gap_until_ms = entry.gap_until.map(|until| until.ms);
        if let Some(until_ms) = gap_until_ms {
            self.tally.gaps.add(&entry.key, until_ms);
        }

        let gap_until = gap_until_ms.map(timestamp);
        let name = if is_renamed { json_output::bytes("as", &outcome.key) } else { Default::default() };
        let key = json_output::bytes("key", &entry.key);
        console.json(&RestoredFile { result, key, size: entry.size, name, error: outcome.failure, gap_until })
    }
}
