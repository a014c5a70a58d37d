//! `mirror check`: reads back all files that count as sent, one batch at a time. With `--send`, it also sends
//! the missing ones. See `copy` for the terms *position*, *proof* and *marker*.
//!
//! The check never changes the position, and leaves unsent files to the mirror's worker, so both can run at
//! once.

use proto::v1::{Mirror, Revisions, WrittenFile};
use serde::Serialize;
use serde_json::json;

use super::{
    adopt::{check_new_copy, needs_marker},
    args::MirrorCheck,
    copy::{
        audit::Audit,
        batch::BatchSender,
        compare::{Comparison, find},
        names::is_folder,
        position::covers,
        proof::{CopyIdentity, is_recent_file},
        record,
        worker::first_batch,
    },
    machine::{STAGED_MAX_BYTES, now_ms, sync_disks},
    remote::remote_error,
};
use crate::{
    json_output,
    process::exit::Exit,
    terminal::{console::Console, spinner::Spinner, text::counted},
};
use client::{Error, Kind};

/// The number of files with each result, as `-o json` prints it.
#[derive(Default, Serialize)]
struct CheckTally {
    intact: u64,
    /// Sent by this check.
    sent: u64,
    /// Absent or damaged at the remote, and not repaired.
    missing: u64,
    unreadable: u64,
    /// Not checked, because the worker has yet to send them.
    waiting: u64,
}

/// The state of one run of `mirror check`.
struct CopyCheck<'a> {
    audit: Audit<'a>,
    console: &'a Console,
    /// Sends the missing files; `None` without `--send`.
    sender: Option<BatchSender<'a>>,
    tally: CheckTally,
    /// Whether a file was damaged, or was missing although it is too recent to have expired.
    has_loss: bool,
}

pub async fn run(
    args: &MirrorCheck,
    audit: Audit<'_>,
    stored: Mirror,
    console: &Console,
) -> Result<Exit, Error> {
    if args.send {
        audit.remote.check_key()?;
    }
    if !audit.remote.can_read() && !args.send {
        return Err(Error::new(
            Kind::NotExecuted,
            "the remote's credential may not read, so no file was compared",
            "set RCLONE_CONFIG to a file with one that may, or offer all files again with --send",
        ));
    }

    let identity = audit.identify(&stored).await?;
    if identity == CopyIdentity::Other && !args.send {
        let error = audit.other_copy();
        return Ok(console.no("absent", &format!("{}; {}", error.message, error.next)));
    }
    if args.send && needs_marker(audit, identity) {
        check_new_copy(audit, identity, console).await?;
        adopt(audit, &stored).await?;
        console.warn("the mirror's marker is not at this remote, which becomes the mirror's copy now");
    }

    let sender = args.send.then(|| BatchSender::new(audit.client, audit.remote, &audit.settings.prefix));
    let mut check = CopyCheck { audit, console, sender, tally: CheckTally::default(), has_loss: false };
    let stored = audit.stored().await?;
    check.compare_all(&stored).await?;
    check.conclude(&stored).await
}

/// Makes this machine's remote the mirror's copy, by writing a new marker. The copy is recorded as
/// incomplete, so the alert lasts until a check has filled it.
async fn adopt(audit: Audit<'_>, stored: &Mirror) -> Result<(), Error> {
    let marker = audit.write_marker(0).await?;
    record::update(audit.client, stored, None, |proof| {
        (proof.copy_id, proof.marked_ms) = marker;
        proof.read_back_ms = 0;
        proof.is_incomplete = true;
    })
    .await
}

impl CopyCheck<'_> {
    /// Compares all sent files with the remote, newest first, and repairs or reports the missing ones.
    async fn compare_all(&mut self, stored: &Mirror) -> Result<(), Error> {
        let position = stored.position.clone().unwrap_or_default();
        let mut through = u64::MAX;
        while through > 0 {
            let page = self.audit.written_files(Revisions { after: 0, through }).await?;
            let (range, files) = first_batch(page, STAGED_MAX_BYTES, |file| file.size).ok_or_else(|| {
                Error::new(
                    Kind::NotExecuted,
                    "the cluster is still listing the bucket",
                    "try again in a minute",
                )
            })?;
            through = range.after;

            let (sent, waiting): (Vec<_>, Vec<_>) = files
                .into_iter()
                .filter(|file| !is_folder(file))
                .partition(|file| covers(&position, file.revision));
            self.tally.waiting += waiting.len() as u64;
            let missing = self.compare(sent).await?;
            self.repair(&missing).await?;
        }
        Ok(())
    }

    /// Returns the files of which the remote has no intact copy, and tallies the others. If the credential
    /// may not read, returns all files.
    async fn compare(&mut self, files: Vec<WrittenFile>) -> Result<Vec<WrittenFile>, Error> {
        if !self.audit.remote.can_read() {
            return Ok(files);
        }

        let spinner = Spinner::new(self.console);
        spinner.set_message(&format!(
            "reading the copy back: {} so far",
            counted(self.tally.intact + self.tally.sent, "file")
        ));
        let results = find(self.audit.remote, &self.audit.settings.prefix, &files).await?;
        drop(spinner);

        let mut missing = Vec::new();
        for (file, comparison) in files.into_iter().zip(results) {
            match comparison {
                Comparison::Same => self.tally.intact += 1,
                Comparison::Nothing | Comparison::Other => {
                    self.has_loss |= comparison == Comparison::Other || is_recent_file(&file, now_ms());
                    missing.push(file);
                }
                Comparison::SameSize => self.record_unreadable(&file, "the remote does not hand it out")?,
                Comparison::Failed(why) => self.record_unreadable(&file, &why)?,
            }
        }
        Ok(missing)
    }

    /// Sends the missing files if `--send` is given, and prints those that remain missing.
    async fn repair(&mut self, missing: &[WrittenFile]) -> Result<(), Error> {
        let mut failures = Vec::new();
        if let Some(sender) = &self.sender {
            failures = sender.send(missing).await?;
            let receipts = sender.take_receipts();
            if self.audit.remote.can_read() && !self.audit.remote.has_all(&receipts).await? {
                return Err(remote_error("it lacks files that it has just accepted"));
            }
        } else {
            failures.extend(missing.iter().map(|file| (file, "the remote has no intact copy".into())));
        }

        self.tally.sent += (missing.len() - failures.len()) as u64;
        self.tally.missing += failures.len() as u64;
        failures.iter().try_for_each(|(file, why)| self.print("missing", file, why))
    }

    fn record_unreadable(&mut self, file: &WrittenFile, why: &str) -> Result<(), Error> {
        self.tally.unreadable += 1;
        self.print("unreadable", file, why)
    }

    fn print(&self, result: &str, file: &WrittenFile, why: &str) -> Result<(), Error> {
        if self.console.is_json() {
            return self.console.json(&json_output::with(
                "key",
                &file.key,
                json!({"result": result, "why": why}),
            ));
        }
        self.console.data(format!("{result} {}: {why}\n", self.console.key(&file.key)).as_bytes())
    }

    /// Records the result and prints the summary. `before` is the mirror's record from the start of the
    /// comparison.
    async fn conclude(&self, before: &Mirror) -> Result<Exit, Error> {
        let CheckTally { intact, sent, missing, unreadable, waiting } = self.tally;
        self.record(before).await?;

        self.console.json(&self.tally)?;
        let summary = format!(
            "{} read back, {sent} sent, {missing} missing, {unreadable} unreadable, {waiting} waiting for the mirror",
            counted(intact, "file")
        );
        if missing + unreadable == 0 {
            self.console.message(&summary);
            return Ok(Exit::Done);
        }
        Ok(self
            .console
            .no("absent", &format!("{summary}\n  to send what is missing: {}", self.audit.repair_command())))
    }

    /// Stores the findings in the mirror's proof. Fails if the copy is no longer the one that was compared.
    async fn record(&self, before: &Mirror) -> Result<(), Error> {
        sync_disks().await;
        let stored = self.audit.stored().await?;
        if record::copy_id(&stored) != record::copy_id(before) {
            return Err(Error::new(
                Kind::NotExecuted,
                "the mirror got a new marker meanwhile",
                "run the check again",
            ));
        }
        if self.audit.identify(&stored).await? == CopyIdentity::Other {
            return Err(self.audit.other_copy());
        }

        let CheckTally { intact, missing, unreadable, .. } = self.tally;
        record::update(self.audit.client, &stored, None, |proof| {
            if missing > 0 {
                proof.is_incomplete |= self.has_loss;
                return;
            }

            proof.is_incomplete = false;
            proof.is_uncertain = unreadable > 0 || !self.audit.remote.can_read();
            // This forgets stray boards that no longer exist. The others will report themselves again.
            // A weak key is no better for having read the copy, so its alert stays.
            if self.audit.remote.check_key().is_ok() {
                proof.stray_boards.clear();
            }
            if intact > 0 {
                proof.read_back_ms = now_ms();
            }
        })
        .await
    }
}
