//! Creates a deleted bucket again, for a restore from its trash.
//!
//! The bucket gets its rules back, because its cameras need `delete-oldest` on full disks. A rule that would
//! delete or refuse one of its files stays off: it may be the reason why the files are in the trash.

use node::clock::now;
use replica::{
    Operation, WallTime,
    state::{self, BucketChange, BucketRules, Trash, TrashEntry, TrashList},
};

use crate::{
    error::{Result, has_changed},
    handle::Handle,
    view::View,
};

impl View<'_> {
    /// Returns the rules that the deleted bucket of this trash would get back at the time `now`.
    pub fn returning_rules(self, trash: &Trash, now: WallTime) -> Result<BucketRules> {
        let last_rules = trash.last_rules.unwrap_or_default();

        // Clients of gRPC need no bucket, and the rules were never meant for keys that they have added since.
        let prefix = format!("{}/", trash.name);
        if !state::list(self.state, prefix.as_bytes(), b"", 1, usize::MAX)?.is_empty() {
            return Ok(BucketRules::default());
        }

        let mut oldest_s = 0;
        if let Some(entry) = state::next_trash_entry(self.state, &trash.name, TrashList::ByAge, (0, 0))? {
            oldest_s = age_s(&entry, state::expiry_time(self.state)?, now).unwrap_or(u64::MAX);
        }
        Ok(BucketRules {
            keep_s: last_rules.keep_s.filter(|keep_s| oldest_s < *keep_s),
            max_bytes: last_rules.max_bytes.filter(|max_bytes| trash.bytes <= *max_bytes),
            when_full: last_rules.when_full,
        })
    }
}

/// Returns the age of an entry's value by the expiry clock or by the boards' clocks, whichever is higher.
/// `None` if neither knows it.
fn age_s(entry: &TrashEntry, expiry_time: u64, now: WallTime) -> Option<u64> {
    let by_expiry_clock = entry.written_at().map(|at| expiry_time.saturating_add_signed(at.saturating_neg()));
    let written = entry.head.metadata.as_ref().map(|metadata| metadata.written);
    let by_boards = written.filter(|at| at.ms > 0).map(|at| now.ms.saturating_sub(at.ms) / 1_000);
    by_expiry_clock.max(by_boards)
}

impl Handle {
    /// Creates a deleted bucket with its [returning rules](View::returning_rules). Does nothing if it exists.
    pub(crate) async fn restore_bucket(&self, name: &str) -> Result<()> {
        let bucket = name.to_owned();
        let read_rules = move |view: View<'_>| {
            let trash = state::trash(view.state, &bucket)?.unwrap_or_default();
            Ok((view.returning_rules(&trash, now())?, trash.age_max_s(None)))
        };
        let (rules, admin_keep_s) = self.view(read_rules).await?;
        if !self.create_bucket(name).await? {
            return Ok(());
        }

        // What an admin's rules delete skips the trash. So the age limit is an admin's only if it was before,
        // whoever restores the bucket. The trash does not record who had set the other rules.
        if rules.keep_s.is_some() {
            let rules = BucketRules { keep_s: rules.keep_s, ..BucketRules::default() };
            let change = Operation::Bucket(BucketChange::SetRules { name: name.into(), rules, now: now() });
            has_changed(self.commit_as(rules.keep_s == admin_keep_s, change, None, None).await?)?;
        }
        if rules != BucketRules::default() {
            self.set_rules(name, rules).await?;
        }
        Ok(())
    }
}
