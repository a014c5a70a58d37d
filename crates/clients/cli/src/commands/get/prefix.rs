//! `get --prefix`: prints the keys as they were at one revision, or warns that it could not.
//!
//! A watch delivers the keys, and then the changes made while they were listed. The keys wait for those
//! changes in a buffer. The command warns that the values may be from different moments if a large value was
//! replaced or deleted meanwhile, if a key changes after it has left the full buffer, or if it must fall back
//! to a plain listing, for example because the login may read only a part of the prefix.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::{
    Client, Error, Kind, Reason, Value,
    watch::{KeyChanged, Watched, What},
};

use super::{Get, write_pair};
use crate::{
    process::exit::Exit,
    terminal::{console::Console, escape::escape},
};

/// The capacity of the buffer. Beyond it, keys are printed early. If one of those changes before the end, the
/// command warns.
const BUFFER_MAX_BYTES: usize = 32 << 20;

pub async fn print(client: &Client, args: &Get, console: &Console) -> Result<Exit, Error> {
    let mut printer = Printer {
        client,
        args,
        console,
        buffer: ChangeBuffer::default(),
        has_printed: false,
        inconsistency: None,
    };
    if let Some(obstacle) = printer.print_from_watch().await? {
        printer.inconsistency = Some(obstacle);
        printer.print_one_by_one().await?;
    }

    if !printer.has_printed {
        return Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(&args.key.0))));
    }
    if let Some(why) = printer.inconsistency {
        console.warn(&format!("rusty-kv: warning: these values may be from different moments: {why}"));
    }
    Ok(Exit::Done)
}

/// The newest change of each key that is not printed yet.
#[derive(Default)]
struct ChangeBuffer {
    changes: BTreeMap<Bytes, KeyChanged>,
    /// The estimated memory that `changes` uses.
    bytes: usize,
    /// The last key that has left the buffer; empty if none has. Keys leave in ascending order.
    last_popped: Bytes,
}

impl ChangeBuffer {
    /// Buffers a change, unless a newer one of that key is known. Returns false if the change comes too late,
    /// because the output has already passed its key.
    fn add(&mut self, change: KeyChanged) -> bool {
        if change.key <= self.last_popped {
            return false;
        }
        if self.changes.get(&change.key).is_none_or(|known| known.revision < change.revision) {
            self.bytes += memory_of(&change);
            self.bytes -= self.changes.insert(change.key.clone(), change).as_ref().map_or(0, memory_of);
        }
        true
    }

    /// Removes and returns the change of the smallest key, if the buffer holds more than `max_bytes`.
    fn pop_beyond(&mut self, max_bytes: usize) -> Option<KeyChanged> {
        if self.bytes <= max_bytes {
            return None;
        }
        let (key, change) = self.changes.pop_first()?;
        self.bytes -= memory_of(&change);
        self.last_popped = key;
        Some(change)
    }
}

/// Estimates the bytes that a change occupies in the buffer.
fn memory_of(change: &KeyChanged) -> usize {
    let value = if let What::Put { value: Some(value), .. } = &change.what { value.len() } else { 0 };
    size_of::<(Bytes, KeyChanged)>() + change.key.len() + value
}

struct Printer<'a> {
    client: &'a Client,
    args: &'a Get,
    console: &'a Console,
    buffer: ChangeBuffer,
    has_printed: bool,
    /// Why the output may mix several revisions; `None` while it is consistent.
    inconsistency: Option<String>,
}

impl Printer<'_> {
    /// Prints the keys that a watch delivers. Returns `None` when it is done, or the reason why the watch
    /// cannot deliver the remaining keys.
    async fn print_from_watch(&mut self) -> Result<Option<String>, Error> {
        let mut watch = self.client.watch(&self.args.key.0, Some(0));
        let mut is_current = false;
        while self.console.is_read() {
            match watch.next().await {
                // The changes during the listing follow at once.
                Ok(Watched::Current) => is_current = true,
                Ok(Watched::Changes(changes)) => {
                    self.add(changes);
                    if is_current {
                        break;
                    }
                    self.print_beyond(BUFFER_MAX_BYTES).await?;
                }
                Ok(Watched::TooOld { .. }) => return Ok(Some("too much has changed meanwhile".into())),
                Err(error) if can_fall_back_to_listing(&error) => return Ok(Some(error.message)),
                Err(error) => return Err(error),
            }
        }

        drop(watch);
        self.print_beyond(0).await.map(|()| None)
    }

    fn add(&mut self, changes: Vec<KeyChanged>) {
        for change in changes {
            let key = change.key.clone();
            if !self.buffer.add(change) {
                self.record_late_change(&key);
            }
        }
    }

    /// Prints buffered keys in order, until the buffer holds at most `max_bytes`.
    async fn print_beyond(&mut self, max_bytes: usize) -> Result<(), Error> {
        while self.console.is_read()
            && let Some(KeyChanged { key, what, .. }) = self.buffer.pop_beyond(max_bytes)
        {
            match what {
                What::Put { meta, value: Some(value), .. } => {
                    self.print(&key, Value::Inline(meta, value)).await?
                }
                // The cluster has only the current revision of a large value.
                What::Put { meta, value: None, .. } => {
                    self.print_current(&key).await?;
                    if !matches!(self.client.get(&key).await?, Some(Value::Large(now)) if now == meta) {
                        self.record_late_change(&key);
                    }
                }
                What::Deleted(_) => {}
            }
        }
        Ok(())
    }

    /// The fallback without a watch: lists the keys that are not printed yet, and reads each separately.
    async fn print_one_by_one(&mut self) -> Result<(), Error> {
        let mut listing = self.client.list(&self.args.key.0, &self.buffer.last_popped, None);
        while let Some(page) = listing.next_page().await? {
            for item in page {
                if !self.console.is_read() {
                    return Ok(());
                }
                self.print_current(&item.key).await?;
            }
        }
        Ok(())
    }

    /// Reads and prints the current value of a key. Prints nothing if the key has been deleted.
    async fn print_current(&mut self, key: &[u8]) -> Result<(), Error> {
        let Some(value) = self.client.get(key).await? else { return Ok(()) };
        self.print(key, value).await
    }

    async fn print(&mut self, key: &[u8], value: Value) -> Result<(), Error> {
        self.has_printed |= write_pair(self.client, key, value, self.args.force, self.console).await?;
        Ok(())
    }

    fn record_late_change(&mut self, key: &[u8]) {
        self.inconsistency.get_or_insert_with(|| format!("{} has changed meanwhile", escape(key)));
    }
}

/// Returns whether a listing may succeed after a watch has failed with this error. Unlike watches, listings
/// work with a login for a part of the prefix, when there are too many watches, and despite damaged data.
fn can_fall_back_to_listing(error: &Error) -> bool {
    error.kind != Kind::NotExecuted || matches!(error.reason, Reason::Overloaded | Reason::Unreadable)
}

#[cfg(test)]
mod tests {
    use client::watch::Cause;

    use super::*;

    #[test]
    fn a_change_counts_until_its_key_has_left_the_buffer() {
        let change = |key: &'static str, revision| KeyChanged {
            key: key.into(),
            revision,
            what: What::Deleted(Cause::Request),
        };
        let mut buffer = ChangeBuffer::default();
        for (key, revision) in [("b", 2), ("c", 1), ("b", 5), ("b", 3)] {
            assert!(buffer.add(change(key, revision)));
        }

        let one = memory_of(&change("c", 1));
        assert_eq!([buffer.pop_beyond(one), buffer.pop_beyond(one)], [Some(change("b", 5)), None]);
        assert_eq!(["a", "b", "c"].map(|key| buffer.add(change(key, 6))), [false, false, true]);
        assert_eq!(buffer.pop_beyond(0), Some(change("c", 6)));
    }
}
