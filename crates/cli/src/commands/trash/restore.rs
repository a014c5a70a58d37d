//! `trash restore`: chooses one entry of each key, and has it restored.
//!
//! - Memory does not grow with the number of entries.
//! - A second run, also after an interruption, restores nothing twice, and undoes nothing that the first has done.
//! - What was moved and then deleted comes back under its last name only.

use proto::v1::{RestoredEntry, TrashEntry};

use super::entries::{Entries, bucket_name, deleted_ms};
use crate::{
    args::RestoreTrash,
    exit::Exit,
    json_output::{self, RestoredFile},
    terminal::{console::Console, escape::escape, spinner::Spinner, text::counted},
};
use client::{Client, Error, Kind};

/// A time on the command line may have whole seconds, and then stands for all of that second.
const SECOND_MS: u64 = 1_000;

/// Which contents a key gets back.
#[derive(Clone, Copy, Debug)]
enum Wanted {
    Last,
    FirstSince(u64),
    /// As `FirstSince`, even if they are live under another name.
    AsAt(u64),
}

/// The choice among the entries of one key so far.
#[derive(Debug, Default)]
struct Choice {
    entry: Option<TrashEntry>,
    is_final: bool,
}

impl Choice {
    /// Entries come oldest first.
    fn consider(&mut self, entry: TrashEntry, wanted: Wanted) {
        let is_back = entry.hidden && entry.restored;
        match wanted {
            _ if self.is_final => {}
            Wanted::Last if is_back => self.entry = None,
            Wanted::Last if !entry.hidden => self.entry = Some(entry),
            Wanted::Last => {}
            Wanted::FirstSince(ms) | Wanted::AsAt(ms) if deleted_ms(&entry) < ms => {}
            Wanted::FirstSince(_) if entry.hidden => self.is_final = is_back,
            // Such as an upload under a temporary name. The key had nothing then.
            Wanted::AsAt(ms) if entry.hidden && entry.moved && written_ms(&entry) >= ms + SECOND_MS => {}
            Wanted::FirstSince(_) | Wanted::AsAt(_) => (self.entry, self.is_final) = (Some(entry), true),
        }
    }
}

fn written_ms(entry: &TrashEntry) -> u64 {
    entry.written.unwrap_or_default().ms
}

struct Restorer<'a> {
    client: &'a Client,
    args: &'a RestoreTrash,
    console: &'a Console,
    spinner: Spinner,
    /// All in one bucket.
    batch: Vec<TrashEntry>,
    restored: u64,
    renamed: u64,
    unchanged: u64,
    failed: u64,
}

pub async fn restore(client: &Client, args: RestoreTrash, console: &Console) -> Result<Exit, Error> {
    let entries = Entries::named(client, args.prefix.0.clone()).await?;
    let wanted = match args.since.map(|since| since.ms(entries.now_ms)) {
        None => Wanted::Last,
        Some(ms) if args.overwrite => Wanted::AsAt(ms),
        Some(ms) => Wanted::FirstSince(ms),
    };
    let (spinner, batch, second) = (Spinner::new(console), Vec::new(), entries.again());
    let mut restorer = Restorer {
        client,
        args: &args,
        console,
        spinner,
        batch,
        restored: 0,
        renamed: 0,
        unchanged: 0,
        failed: 0,
    };
    // Restoring a file under its last name hides the entries of its moves, and replacing it there shows them.
    let seen = restorer.pass(entries, wanted, false).await?;
    if seen.has_moved {
        restorer.pass(second.again(), wanted, true).await?;
    }
    let Restorer { spinner, restored, renamed, unchanged, failed, .. } = restorer;
    drop(spinner);
    if restored + unchanged + failed == 0 {
        if seen.has_restored {
            console.message("nothing is left to restore; --since TIME chooses earlier versions");
            return Ok(Exit::Done);
        }
        return Ok(console.no("absent", &second.nothing(args.since.is_some()).await));
    }
    let mut summary =
        format!("{} {}", if args.dry_run { "would restore" } else { "restored" }, counted(restored, "file"));
    if renamed > 0 {
        summary += &format!(", {renamed} of them under a free name");
    }
    if unchanged > 0 {
        summary += &format!("; {unchanged} had these contents already");
    }
    console.message(&summary);
    match failed {
        0 => Ok(Exit::Done),
        _ => {
            let next = "if the bucket is full, raise its limit with `rusty-kv bucket set BUCKET --max SIZE`, and run this again";
            Err(Error::new(
                Kind::Rejected,
                format!("{} could not be restored", counted(failed, "file")),
                next,
            ))
        }
    }
}

#[derive(Default)]
struct Seen {
    has_moved: bool,
    has_restored: bool,
}

impl Restorer<'_> {
    /// Restores the chosen entries that moves have made, or all others.
    async fn pass(
        &mut self,
        mut entries: Entries<'_>,
        wanted: Wanted,
        takes_moved: bool,
    ) -> Result<Seen, Error> {
        let (mut seen, mut key, mut choice) = (Seen::default(), None, Choice::default());
        loop {
            let entry = entries.next().await?;
            if entry.as_ref().map(|entry| &entry.key) != key.as_ref()
                && let Some(chosen) = std::mem::take(&mut choice).entry
                && chosen.moved == takes_moved
            {
                self.push(chosen).await?;
            }
            let Some(entry) = entry else { break };
            seen.has_moved |= entry.moved;
            seen.has_restored |= entry.hidden && entry.restored;
            key = Some(entry.key.clone());
            choice.consider(entry, wanted);
        }
        self.flush().await.map(|()| seen)
    }

    async fn push(&mut self, entry: TrashEntry) -> Result<(), Error> {
        let is_other_bucket =
            self.batch.first().is_some_and(|first| bucket_name(first) != bucket_name(&entry));
        if is_other_bucket || self.batch.len() == rules::TRASH_RESTORED_MAX {
            self.flush().await?;
        }
        self.batch.push(entry);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Error> {
        let batch = std::mem::take(&mut self.batch);
        let Some(first) = batch.first() else { return Ok(()) };
        let results = if self.args.dry_run {
            let planned = |entry: &TrashEntry| RestoredEntry {
                key: entry.key.clone(),
                changed: true,
                failure: String::new(),
            };
            batch.iter().map(planned).collect()
        } else {
            let ids = batch.iter().map(|entry| entry.id).collect();
            self.client.restore_trash_entries(&bucket_name(first), ids, self.args.overwrite).await?
        };
        batch.iter().zip(results).try_for_each(|(entry, result)| self.report(entry, result))?;
        self.spinner.say(&format!("restored {}", counted(self.restored, "file")));
        Ok(())
    }

    fn report(&mut self, entry: &TrashEntry, done: RestoredEntry) -> Result<(), Error> {
        let (console, key) = (self.console, escape(&entry.key));
        let is_renamed = done.failure.is_empty() && done.key != entry.key;
        let result = if !done.failure.is_empty() {
            self.failed += 1;
            self.spinner
                .beside(|| console.warn(&format!("rusty-kv: cannot restore {key}: {}", done.failure)));
            "failed"
        } else if !done.changed {
            self.unchanged += 1;
            "unchanged"
        } else if self.args.dry_run {
            self.restored += 1;
            console.would("restore", &entry.key)?;
            "dry_run"
        } else {
            self.restored += 1;
            if is_renamed {
                self.renamed += 1;
                self.spinner.beside(|| console.message(&format!("{key} is back as {}", escape(&done.key))));
            }
            "restored"
        };
        let name = if is_renamed { json_output::bytes("as", &done.key) } else { Default::default() };
        let key = json_output::bytes("key", &entry.key);
        console.json(&RestoredFile { result, key, size: entry.size, name, error: done.failure })
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::WallTime;

    use super::*;

    /// Entry `n` was written at second `2n - 1` and deleted at second `2n`. `h`: hidden, `m`: moved, `r`: restored.
    fn chosen(entries: &[&str], wanted: Wanted) -> Option<u64> {
        let mut choice = Choice::default();
        for (id, flags) in (1..).zip(entries) {
            let at = |seconds: u64| Some(WallTime { ms: seconds * 1_000, certain: true });
            let [hidden, moved, restored] = ['h', 'm', 'r'].map(|flag| flags.contains(flag));
            let (written, deleted) = (at(2 * id - 1), at(2 * id));
            choice.consider(
                TrashEntry { id, written, deleted, hidden, moved, restored, ..Default::default() },
                wanted,
            );
        }
        choice.entry.map(|entry| entry.id)
    }

    #[test]
    fn last_lost_contents_come_back_once() {
        assert_eq!(chosen(&["", "", "hm"], Wanted::Last), Some(2));
        assert_eq!(chosen(&["", "hr"], Wanted::Last), None);
        assert_eq!(chosen(&["hr", ""], Wanted::Last), Some(2));
    }

    #[test]
    fn since_chooses_the_first_contents_that_were_lost() {
        assert_eq!(chosen(&["", "h", "", ""], Wanted::FirstSince(3_000)), Some(3));
        assert_eq!(chosen(&["", "hr", ""], Wanted::FirstSince(3_000)), None);
        assert_eq!(chosen(&["", ""], Wanted::FirstSince(4_001)), None);
    }

    #[test]
    fn overwrite_undoes_moves_but_not_itself() {
        assert_eq!(chosen(&["", "hm", ""], Wanted::AsAt(3_000)), Some(2));
        assert_eq!(
            chosen(&["hr", ""], Wanted::AsAt(1_500)),
            Some(1),
            "the second one is what the restore replaced"
        );
        assert_eq!(chosen(&["hm", "hm"], Wanted::AsAt(0)), None, "temporary names");
    }
}
