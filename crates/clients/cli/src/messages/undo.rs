//! Tracks the keys that a command has replaced or deleted, and prints the `trash restore` command that undoes
//! it.
//!
//! That command covers every key that was counted. Its `--since` is a node's time from before the first of
//! these writes, so it does not depend on this machine's clock.

use std::{
    collections::BTreeSet,
    io::{IsTerminal as _, stderr, stdin},
};

use client::{Client, Error, WallTime};
use proto::v1::Bucket;

use crate::{
    cluster::folders::{bucket_of, buckets, buckets_for_hint},
    messages::disk_space,
    terminal::{
        console::Console,
        escape::escape,
        program::program,
        prompt::ask_yes_no,
        quote::quote,
        text::{counted, timestamp},
    },
};

const ONLY_BUCKETS: &str = "this cannot be undone, because only buckets have a trash";
/// The maximum number of keys that a message names.
const NAMED_MAX: usize = 3;
/// The maximum number of top-level folders that are remembered. Further ones get no advice of their own.
const FOLDERS_MAX: usize = 1_000;

/// A summary of the keys that were replaced or deleted. Its size is bounded, however many there are.
#[derive(Default)]
pub struct ChangedKeys {
    count: u64,
    /// Whether the count includes writes whose outcome is unknown.
    is_uncertain: bool,
    /// The first `NAMED_MAX` keys in byte order.
    first_keys: Vec<Vec<u8>>,
    common_prefix: Vec<u8>,
    /// The top-level folders of the keys; an empty name for keys outside of folders.
    folders: BTreeSet<Vec<u8>>,
    /// A node's time before the first write; `None` if no listing has reported one.
    since: Option<WallTime>,
    /// The source key or prefix, if a move has replaced the keys.
    moved_from: Option<Vec<u8>>,
}

impl ChangedKeys {
    /// Records the time of the listing in which a key was found, before that key is written. Only the first
    /// time is kept.
    pub fn listed_at(&mut self, now: Option<WallTime>) {
        self.since = self.since.or(now);
    }

    /// Marks the keys as replaced by a move from `source`. `None` means that it was no move.
    pub fn moved_from(self, source: Option<&[u8]>) -> ChangedKeys {
        ChangedKeys { moved_from: source.map(<[u8]>::to_vec), ..self }
    }

    pub fn add(&mut self, key: &[u8]) {
        if self.count == 0 {
            self.common_prefix = key.to_vec();
        }
        self.common_prefix.truncate(self.common_prefix.iter().zip(key).take_while(|(a, b)| a == b).count());
        self.count += 1;

        if self.folders.len() < FOLDERS_MAX {
            let folder_end = key.iter().position(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
            self.folders.insert(key[..folder_end].to_vec());
        }

        self.first_keys.insert(self.first_keys.partition_point(|other| other[..] < *key), key.to_vec());
        self.first_keys.truncate(NAMED_MAX);
    }

    /// Adds a key whose write may or may not have been executed. Undoing it does no harm in either case.
    pub fn add_uncertain(&mut self, key: &[u8]) {
        self.is_uncertain = true;
        self.add(key);
    }

    /// Asks the user whether these keys may be replaced for good. Returns true without asking if there are
    /// none.
    pub async fn confirm(&self) -> Result<bool, Error> {
        if self.count == 0 {
            return Ok(true);
        }

        let question = format!(
            "this replaces {}\n  there is no trash, so it cannot be undone; --no-clobber keeps existing files\ncontinue?",
            self.summary()
        );
        ask_yes_no(&question).await
    }

    /// Prints which keys were replaced, if any, and how to get their old contents back.
    pub async fn report_replaced(&self, client: &Client, console: &Console) {
        if self.count > 0 && console.shows_messages() {
            console.message(&self.replacement_message(buckets_for_hint(client).await.as_deref()));
        }
    }

    /// Like `report_replaced`, but without asking the cluster whether there is a trash.
    pub fn report_replaced_at_once(&self, console: &Console) {
        console.message(&self.replacement_message(None));
    }

    /// Prints how to get the deleted keys back, if there are any.
    pub async fn report_deleted(&self, client: &Client, console: &Console) {
        if self.count > 0 && console.shows_messages() {
            let buckets = buckets_for_hint(client).await.unwrap_or_default();
            self.deletion_advice(&buckets).iter().for_each(|line| console.message(line));
            self.report_space(client, &buckets, console).await;
        }
    }

    /// On a nearly full disk, says what becomes of the deleted files in each trash.
    async fn report_space(&self, client: &Client, buckets: &[Bucket], console: &Console) {
        let with_trash = self
            .folders
            .iter()
            .filter_map(|folder| bucket_of(buckets, folder))
            .filter(|bucket| bucket.trash_s > 0);
        let trashed: Vec<_> =
            with_trash.filter_map(|bucket| Some((bucket, self.prefix_in(bucket)?))).collect();
        if trashed.is_empty() {
            return;
        }

        let Some(free_bytes) = disk_space::free_bytes_if_nearly_full(client).await else { return };
        for (bucket, prefix) in trashed {
            console.message(&disk_space::trash_remark(bucket, buckets, &prefix, free_bytes));
        }
    }

    /// Names the replaced keys, and says how to undo that. `buckets` is `None` if the cluster did not answer.
    fn replacement_message(&self, buckets: Option<&[Bucket]>) -> String {
        let restore = self.restore_command(&self.prefix());
        let advice = match (buckets.map(|buckets| bucket_of(buckets, &self.common_prefix)), restore) {
            // The buckets are unknown.
            (None, Some(restore)) if self.moved_from.is_some() => {
                format!("to get them back, if there is a trash: {restore}")
            }
            (None, Some(restore)) => format!("to undo, if there is a trash: {restore} --overwrite"),
            // All keys are in one bucket.
            (Some(Some(bucket)), Some(restore)) if bucket.trash_s > 0 => {
                match self.move_back(buckets.unwrap_or_default()) {
                    Some(back) => format!(
                        "to undo: {restore} --overwrite{back}\n  or, to keep the new files too: {restore}"
                    ),
                    None => format!("to get them back beside the new files: {restore}"),
                }
            }
            (Some(Some(bucket)), _) => no_trash_advice(bucket),
            // The keys are in several buckets, or outside of them.
            (Some(None), Some(_)) => self.undo_in_each(buckets.unwrap_or_default()),
            _ => ONLY_BUCKETS.into(),
        };

        let verb = if self.is_uncertain { "may have replaced" } else { "replaced" };
        format!("{verb} {}\n  {advice}", self.summary())
    }

    /// Returns the advice for keys that are not all in one bucket: a command for each bucket that has a
    /// trash.
    fn undo_in_each(&self, buckets: &[Bucket]) -> String {
        let with_trash = self
            .folders
            .iter()
            .filter(|folder| bucket_of(buckets, folder).is_some_and(|bucket| bucket.trash_s > 0));
        let overwrite = if self.moved_from.is_some() { "" } else { " --overwrite" };
        let mut lines: Vec<String> = with_trash
            .filter_map(|folder| Some(format!("to undo: {}{overwrite}", self.restore_command(folder)?)))
            .collect();

        if lines.is_empty() {
            lines.push(ONLY_BUCKETS.into());
        } else if lines.len() < self.folders.len() {
            lines.push("the other keys have no trash".into());
        }
        lines.join("\n  ")
    }

    /// Returns the end of the undo command that restores the source of a move, without which the moved files
    /// would be left in the trash. It is empty if there was no move, and `None` if no such command can be
    /// given.
    fn move_back(&self, buckets: &[Bucket]) -> Option<String> {
        let Some(source) = &self.moved_from else { return Some(String::new()) };
        let bucket = bucket_of(buckets, source)?;
        if bucket.trash_s == 0 || escape(source).as_bytes() != source {
            return None;
        }
        Some(format!(" && {} --overwrite", self.restore_command(source)?))
    }

    /// Returns one line of advice for each bucket that the deleted keys may be in.
    fn deletion_advice(&self, buckets: &[Bucket]) -> Vec<String> {
        let line = |bucket: &Bucket| {
            let prefix = self.prefix_in(bucket)?;
            Some(match self.restore_command(&prefix) {
                Some(restore) if bucket.trash_s > 0 => format!("to undo: {restore}"),
                _ => no_trash_advice(bucket),
            })
        };
        buckets.iter().filter_map(line).collect()
    }

    /// The prefix that covers the keys in this bucket. `None` if none of them can be in it.
    fn prefix_in(&self, bucket: &Bucket) -> Option<Vec<u8>> {
        let folder = format!("{}/", bucket.name).into_bytes();
        if self.common_prefix.starts_with(&folder) {
            return Some(self.prefix());
        }
        (self.count > 1 && folder.starts_with(&self.common_prefix)).then_some(folder)
    }

    /// Counts the keys and names the first ones, as in `2 files with different contents: a, b`.
    fn summary(&self) -> String {
        let mut names: Vec<String> = self.first_keys.iter().map(|key| escape(key)).collect();
        let others = self.count - names.len() as u64;
        if others > 0 {
            names.push(format!("and {others} more"));
        }
        format!("{} with different contents: {}", counted(self.count, "file"), names.join(", "))
    }

    /// Returns the narrowest prefix that covers all keys and needs no escaping: the only key, a folder, or
    /// else the empty prefix.
    fn prefix(&self) -> Vec<u8> {
        let is_whole =
            |prefix: &&[u8]| prefix.ends_with(b"/") || self.count == 1 && **prefix == self.common_prefix;
        let mut prefixes =
            (1..=self.common_prefix.len()).rev().map(|end| &self.common_prefix[..end]).filter(is_whole);
        prefixes.find(|prefix| escape(prefix).as_bytes() == *prefix).unwrap_or_default().to_vec()
    }

    /// Returns the `trash restore` command for `prefix`; `None` if no listing has reported the time.
    fn restore_command(&self, prefix: &[u8]) -> Option<String> {
        // Include the milliseconds, because a script may have written the same key earlier in that second.
        let ms = self.since?.ms;
        let since = timestamp(ms).replace('Z', &format!(".{:03}Z", ms % 1_000));
        Some(format!("{} trash restore {} --since {since}", program(), quote(&escape(prefix))))
    }
}

/// Returns whether to ask before replacing keys at `target`: a user is at the terminal, and there is no
/// trash.
pub async fn must_ask(client: &Client, target: &[u8]) -> Result<bool, Error> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(false);
    }
    Ok(bucket_of(&buckets(client).await?, target).is_none_or(|bucket| bucket.trash_s == 0))
}

/// The command that gives a bucket the default trash.
pub fn trash_command(bucket: &str) -> String {
    format!("{} bucket set {} --trash 7d", program(), quote(bucket))
}

fn no_trash_advice(bucket: &Bucket) -> String {
    format!("this cannot be undone; for the next time: {}", trash_command(&bucket.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(keys: &[&[u8]]) -> ChangedKeys {
        let mut changes = ChangedKeys::default();
        for (ms, key) in (1_999..).step_by(1_000).zip(keys) {
            changes.listed_at(Some(WallTime { ms, is_certain: false }));
            changes.add(key);
        }
        changes
    }

    fn bucket(name: &str, trash_s: u64) -> Bucket {
        Bucket { name: name.into(), trash_s, ..Default::default() }
    }

    #[test]
    fn the_prefix_is_the_narrowest_that_covers_all_keys() {
        for (keys, prefix) in [
            (&[&b"b/a/1.jpg"[..]][..], "b/a/1.jpg"),
            (&[b"b/a/11", b"b/a/12"], "b/a/"),
            (&[b"b/a/1", b"b/ab/1"], "b/"),
            (&[b"b/a", b"b/a/1"], "b/"),
            (&[b"b/a/\xff/1"], "b/a/"),
            (&[b"b/a\n/1", b"b/a\n/2"], "b/"),
        ] {
            assert_eq!(changes(keys).prefix(), prefix.as_bytes());
        }
    }

    #[test]
    fn names_the_first_keys_and_the_earliest_time() {
        let changes = changes(&[b"b/it's/4", b"b/it's/2", b"b/it's/5", b"b/it's/1", b"b/it's/3"]);
        let text = changes.replacement_message(Some(&[bucket("b", 60)]));
        let listed = "replaced 5 files with different contents: b/it's/1, b/it's/2, b/it's/3, and 2 more\n";
        let line = r"rusty-kv trash restore 'b/it'\''s/' --since 1970-01-01T00:00:01.999Z --overwrite";
        assert!(text.starts_with(listed) && text.contains(line), "{text}");
        assert!(changes.replacement_message(None).contains(line));
    }

    #[test]
    fn moved_files_are_never_left_in_the_trash() {
        let buckets = [bucket("b", 60), bucket("c", 0)];
        let advice = |source: &[u8]| {
            changes(&[b"b/anna/1"]).moved_from(Some(source)).replacement_message(Some(&buckets))
        };
        assert!(
            advice(b"b/ben/").contains(&format!("--overwrite && {} trash restore b/ben/ --since", program()))
        );
        assert!(advice(b"c/ben/").contains("restore b/anna/1") && !advice(b"c/ben/").contains("--overwrite"));
    }

    #[test]
    fn replacement_across_buckets_gets_a_line_for_each_trash() {
        let buckets = [bucket("b", 60), bucket("c", 60), bucket("untouched", 60)];
        let text = changes(&[b"b/1", b"c/1", b"plain"]).replacement_message(Some(&buckets));
        assert!(
            text.contains("restore b/ ") && text.contains("restore c/ ") && text.contains("other keys"),
            "{text}"
        );
        assert!(!text.contains("untouched") && !text.contains(ONLY_BUCKETS), "{text}");

        let mut many = ChangedKeys::default();
        (0..=FOLDERS_MAX).for_each(|number| many.add(format!("{number}/a").as_bytes()));
        assert_eq!(many.folders.len(), FOLDERS_MAX);
    }

    #[test]
    fn a_deletion_across_buckets_gets_a_line_for_each() {
        let buckets = [bucket("cams", 0), bucket("cars", 60), bucket("photos", 60)];
        let lines = changes(&[b"cams/1", b"cars/1"]).deletion_advice(&buckets);
        assert!(
            lines.len() == 2 && lines[0].contains("set cams --trash") && lines[1].contains("restore cars/ ")
        );
        assert!(changes(&[b"car"]).deletion_advice(&buckets).is_empty());
    }
}
