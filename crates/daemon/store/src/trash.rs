//! Lists, restores and purges the entries of the buckets' trashes.
//!
//! An *entry* is a value that was deleted, replaced or moved away from its key. A value that a key has now is
//! *live*.
//!
//! - Whoever may read a key sees its entries in listings.
//! - Whoever may change all keys gets the contents of all entries. From anybody else, the contents of other
//!   people's entries are *withheld*: a file may have been deleted or moved in order to hide it from them.
//! - Only an admin may purge entries, or shorten the time for which a trash keeps them.

use node::{access::auth::LOCAL_ID_MAX, data::media, space::retention::Admission};
use proto::v1::{Outcome, Reason};
use replica::{
    Actor, Condition, Key, Operation, Value, WallTime,
    state::{self, Bucket, BucketChange, BucketRules, PurgeCause, Transfer, Trash, TrashEntry, Whereabouts},
};
use rules::TRASH_DEFAULT_S;
use tokio::task::JoinSet;

use crate::{
    error::{Error, Result, stored_meta},
    gallery::FileType,
    handle::Handle,
    principal::Access,
    read::Object,
    view::View,
};

/// How often a restore tries to store a value. It chooses a name again whenever it loses the race for one.
const ATTEMPTS_MAX: usize = 4;
/// While the leader is still counting a bucket, a restore reads up to this many pages of its keys to learn
/// its size.
const SIZE_PAGES_MAX: usize = 16;
const SIZE_PAGE_KEYS: usize = 1_000;
const SIZE_PAGE_BYTES: usize = 1 << 20;

/// A trash entry as a principal sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashedFile {
    pub id: u64,
    pub key: Vec<u8>,
    pub size: u64,
    pub kind: FileType,
    /// The revision that the value had when it was live.
    pub revision: u64,
    pub deleted: WallTime,
    pub written: Option<WallTime>,
    /// Who deleted the value, as text for people. It contains names that users chose.
    pub by: String,
    /// Whether the same bytes are live in the bucket, at a key that the principal can read.
    pub is_hidden: bool,
    /// Whether the value was moved to another key of its bucket, rather than deleted or replaced.
    pub is_moved: bool,
    /// Whether the entry is not hidden, but a move has taken the same bytes to another bucket, where they are
    /// live at a key that the principal can read.
    pub is_moved_away: bool,
    pub is_restored: bool,
    /// Whether the principal can neither restore the value nor see its thumbnail.
    pub is_withheld: bool,
    /// If the versions just before this one were purged for space, the time when the last of them was
    /// replaced.
    pub gap_until: Option<WallTime>,
}

/// The result of restoring one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestoreOutcome {
    /// `key` has the bytes now. `is_new` is false if it had them already.
    At { key: Key, is_new: bool },
    /// The entry was not restored, for this human-readable reason. Other entries are not affected.
    Failed(&'static str),
}

impl RestoreOutcome {
    /// The node has refused a second copy of this value, and restored others of the same request.
    pub const NO_ROOM: RestoreOutcome =
        RestoreOutcome::Failed("the disks have no space for a second copy of it");
}

const GONE: RestoreOutcome = RestoreOutcome::Failed("it is no longer in the trash");
const DOES_NOT_FIT: RestoreOutcome =
    RestoreOutcome::Failed("the bucket would be larger than its rules allow");
const UNCOUNTED: RestoreOutcome =
    RestoreOutcome::Failed("it may not fit, and the bucket is still being counted; try again in a minute");

impl View<'_> {
    /// Returns the trashes that the principal may know of. A trash's sizes and losses are cleared unless the
    /// principal may read the whole bucket.
    pub fn trashes(self) -> Result<Vec<Trash>> {
        self.principal.check_any(Access::Read)?;
        let mut trashes = state::trashes(self.state)?;
        trashes.retain(|trash| self.principal.check_bucket(&trash.name).is_ok());

        for trash in &mut trashes {
            if !self.principal.may(Access::Read, format!("{}/", trash.name).as_bytes()) {
                trash.entries = 0;
                trash.files = 0;
                trash.bytes = 0;
                trash.purged = None;
                trash.evicted = None;
            }
        }
        Ok(trashes)
    }

    /// Returns one page of the entries whose keys begin with `prefix`. `after` is the key and the id of the
    /// previous page's last entry.
    pub fn trashed(
        self,
        prefix: &[u8],
        after: Option<(&[u8], u64)>,
        max_items: usize,
        max_bytes: usize,
    ) -> Result<Vec<TrashedFile>> {
        let page =
            state::trash_entries(self.state, self.principal.readable(prefix)?, after, max_items, max_bytes)?;
        page.into_iter().map(|entry| self.to_trashed_file(entry)).collect()
    }

    /// Returns the value of an entry, even if its bucket is gone. A withheld one is not found.
    pub fn trashed_object(self, bucket: &str, id: u64) -> Result<Object> {
        self.principal.check_any(Access::Read)?;
        self.principal.check_bucket(bucket)?;
        let entry = state::trash_entry(self.state, bucket, id)?.ok_or(Error::NotFound)?;
        self.principal.check(Access::Read, &entry.key)?;
        if self.is_withheld(&entry)? {
            return Err(Error::NotFound);
        }

        let record = state::trashed_record(self.state, &entry)?;
        let now = state::expiry_time(self.state)?;
        if record.expires.is_some_and(|at| at <= now) {
            return Err(Error::NotFound);
        }

        let key = Key::new(entry.key).map_err(|_| Error::NotFound)?;
        Ok(Object { key, record, rules: BucketRules::default() })
    }

    /// Returns whether the principal must not get the contents of an entry.
    ///
    /// That includes its own entry if somebody else has taken the file away since. Otherwise the entry of an
    /// earlier rename would give the file back.
    fn is_withheld(self, entry: &TrashEntry) -> Result<bool> {
        if self.principal.may(Access::Change, b"") {
            return Ok(false);
        }
        if !self.principal.is_actor(&entry.by) {
            return Ok(true);
        }

        // An S3 client renames by a copy and a deletion, which only the same blob connects.
        let newest = state::newest_entry_with_blob(self.state, entry)?;
        Ok(match state::whereabouts(self.state, newest.as_ref().unwrap_or(entry))? {
            Whereabouts::LiveAt(key) => !self.principal.may(Access::Read, &key),
            Whereabouts::DeletedBy(actor) => !self.principal.is_actor(&actor),
            Whereabouts::Unknown => true,
        })
    }

    /// Describes an entry for the principal. The caller must have checked that the principal may read its
    /// key.
    pub(crate) fn to_trashed_file(self, entry: TrashEntry) -> Result<TrashedFile> {
        let is_readable = |key: Vec<u8>| self.principal.may(Access::Read, &key);
        let is_hidden = state::live_copy(self.state, &entry)?.is_some_and(is_readable);
        let has_target = entry.departure.is_some() || entry.copied_to.is_some();
        let is_moved_away =
            has_target && !is_hidden && state::moved_copy(self.state, &entry)?.is_some_and(is_readable);

        let left_by_restore = entry.departure.as_ref().map(|departure| departure.is_restore);
        let metadata = entry.head.metadata.clone().unwrap_or_default();
        let kind = match media::decide(&entry.key, &metadata, &media::unread) {
            Some(media) if media.is_video => FileType::Video,
            Some(_) => FileType::Picture,
            None => FileType::Other,
        };

        Ok(TrashedFile {
            kind,
            is_withheld: self.is_withheld(&entry)?,
            id: entry.id,
            size: entry.head.meta.size,
            revision: entry.head.meta.modified,
            deleted: entry.at,
            written: entry.head.metadata.map(|metadata| metadata.written),
            by: self.actor_name(&entry.by)?,
            is_hidden,
            is_moved_away,
            is_moved: left_by_restore == Some(false),
            is_restored: left_by_restore == Some(true),
            gap_until: entry.gap_until,
            key: entry.key,
        })
    }

    /// Describes who made a change. Names are not unique, so an admin also gets the id, with which to revoke
    /// the credential.
    fn actor_name(self, actor: &Actor) -> Result<String> {
        let (kind, name, id) = match actor {
            Actor::Unknown => return Ok("unknown".into()),
            // Root reaches the leader with a short-lived login from its own board.
            Actor::Board | Actor::Login(..=LOCAL_ID_MAX) => return Ok("root on a board".into()),
            Actor::Rule => return Ok("the bucket's rules".into()),
            Actor::Backup => return Ok("restore of a backup".into()),
            Actor::Login(id) => {
                let name = state::login(self.state, *id)?.map(|login| login.name);
                ("login", name.unwrap_or_default(), format!("{id:016x}"))
            }
            Actor::AccessKey { id, name } => ("key", name.clone(), id.clone()),
        };

        let id = if self.principal.check_admin().is_ok() { format!("({id})") } else { String::new() };
        Ok([kind, &name, &id].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" "))
    }

    /// Returns an entry and its value, or as the inner error the reason why it cannot be restored.
    ///
    /// Reading the value also detects damage. Apply needs the value, so restoring one that no board has
    /// intact would block all boards.
    fn restorable(self, bucket: &str, id: u64) -> Result<Result<(TrashEntry, Value), RestoreOutcome>> {
        let Some(entry) = state::trash_entry(self.state, bucket, id)? else { return Ok(Err(GONE)) };
        self.principal.check(Access::Change, &entry.key)?;
        if self.is_withheld(&entry)? {
            return Ok(Err(RestoreOutcome::Failed(rules::trash::WITHHELD)));
        }

        let now = state::expiry_time(self.state)?;
        Ok(match state::trashed_record(self.state, &entry) {
            Err(error) if error.is_damaged_value() => {
                Err(RestoreOutcome::Failed("it is damaged, and no board has a copy"))
            }
            Ok(record) if record.expires.is_some_and(|at| at <= now) => {
                Err(RestoreOutcome::Failed("its time to live is over"))
            }
            result => result.map(|record| Ok((entry, record.value)))?,
        })
    }

    /// Returns whether apply could accept `added_bytes` although they exceed the bucket's limit. Just after a
    /// bucket gets its first rules, apply does not know the size of the older files, and `delete-oldest`
    /// would then evict them.
    fn may_overfill_unnoticed(self, bucket: &Bucket, added_bytes: u64) -> Result<bool> {
        let Some(max_bytes) = bucket.rules.max_bytes else { return Ok(false) };
        if !bucket.is_being_indexed {
            return Ok(false);
        }

        let prefix = format!("{}/", bucket.name);
        let mut after = Vec::new();
        let mut bytes = 0;
        for _ in 0..SIZE_PAGES_MAX {
            let mut page =
                state::list(self.state, prefix.as_bytes(), &after, SIZE_PAGE_KEYS, SIZE_PAGE_BYTES)?;
            bytes += page.iter().map(|(_, meta)| meta.size).sum::<u64>();
            let Some((last, _)) = page.pop() else {
                let has_uncounted = bytes > bucket.usage.unwrap_or_default().bytes;
                return Ok(has_uncounted && bytes + added_bytes > max_bytes);
            };
            after = last;
        }

        // The bucket has too many keys to add up here, so assume the worst.
        Ok(true)
    }
}

impl Handle {
    /// Sets how long a bucket's trash keeps its entries; 0 turns it off. With `at_least`, a longer time stays
    /// as it is. Returns false if nothing has changed.
    pub async fn set_trash(&self, name: &str, keep_s: u64, at_least: bool) -> Result<bool> {
        self.check_bucket_owner(name)?;

        let admin_check = self.principal().check_admin();
        let name = name.to_owned();
        let may_shorten = !at_least && admin_check.is_ok();
        if !at_least && let Err(denied) = admin_check {
            let name = name.clone();
            let current = self.view(move |view| Ok(state::trash(view.state, &name)?)).await?;
            if current.is_some_and(|trash| trash.keep_s > keep_s) {
                return Err(Error::Denied(format!(
                    "only an admin may shorten a trash or turn it off; {denied}"
                )));
            }
        }

        self.change_bucket(BucketChange::SetTrash { name, keep_s, may_shorten }).await
    }

    /// Creates a bucket with the default trash, as all buckets get unless their creator declines it.
    /// Returns false if the bucket exists already.
    pub async fn create_bucket_with_trash(&self, name: &str) -> Result<bool> {
        let is_new = self.create_bucket(name).await?;
        if is_new {
            self.enable_default_trash(name).await;
        }
        Ok(is_new)
    }

    /// Turns on a new bucket's trash. A failure is only logged: the bucket
    /// works without a trash, and `doctor` then suggests one.
    pub(crate) async fn enable_default_trash(&self, name: &str) {
        if let Err(error) = self.set_trash(name, TRASH_DEFAULT_S, true).await {
            log::warn!(bucket = name, error:%; "a new bucket got no trash");
        }
    }

    /// Restores these entries concurrently, and returns their outcomes in the order of `ids`. Creates their
    /// bucket again if it is gone.
    ///
    /// If a key has other contents, `overwrite` sends those to the trash; otherwise the value gets a free
    /// name beside them.
    pub async fn restore_trashed(
        &self,
        bucket: &str,
        ids: &[u64],
        overwrite: bool,
    ) -> Result<Vec<RestoreOutcome>> {
        self.principal().check_any(Access::Change)?;
        self.principal().check_bucket(bucket)?;

        let name = bucket.to_owned();
        let ids = ids.to_vec();
        let (entries, existing) = self
            .view(move |view| {
                let entries: Result<Vec<_>> = ids.iter().map(|id| view.restorable(&name, *id)).collect();
                Ok((entries?, state::bucket(view.state, &name)?))
            })
            .await?;

        if existing.is_none() && entries.iter().any(Result::is_ok) {
            self.restore_bucket(bucket).await?;
            self.barrier().await?;
        }

        let bytes: u64 = entries.iter().flatten().map(|(_, value)| value.size()).sum();
        if let Some(existing) = existing.clone()
            && self.view(move |view| view.may_overfill_unnoticed(&existing, bytes)).await?
        {
            return Ok(entries.into_iter().map(|entry| entry.err().unwrap_or(UNCOUNTED)).collect());
        }
        let may_overfill = existing.is_some_and(|existing| {
            existing.rules.max_bytes.is_some_and(|max| existing.usage.unwrap_or_default().bytes + bytes > max)
        });

        let mut results = Vec::new();
        let mut tasks = JoinSet::new();
        for (position, entry) in entries.into_iter().enumerate() {
            let handle = self.clone();
            tasks.spawn(node::access::security::current_login::inherit(async move {
                match entry {
                    Ok((entry, value)) => (position, handle.restore_entry(entry, value, overwrite).await),
                    Err(failure) => (position, Ok(failure)),
                }
            }));
            // If only some entries fit, restore one at a time, so that the first ones succeed, as a dry run
            // predicts.
            if may_overfill {
                results.extend(node::tasks::join_all(std::mem::take(&mut tasks)).await);
            }
        }
        results.extend(node::tasks::join_all(tasks).await);

        results.sort_by_key(|(position, _)| *position);
        combine_outcomes(results.into_iter().map(|(_, result)| result).collect())
    }

    /// Restores one entry to its key, or to a free name if the key has other contents and `overwrite` is
    /// false.
    async fn restore_entry(
        &self,
        entry: TrashEntry,
        value: Value,
        overwrite: bool,
    ) -> Result<RestoreOutcome> {
        let original_key =
            Key::new(entry.key.clone()).map_err(|_| node::error::rejected(Reason::Malformed, "not a key"))?;
        let hash = entry.head.hash();

        for _ in 0..ATTEMPTS_MAX {
            let (key, condition) = match (self.existing(&original_key).await?, str::from_utf8(&entry.key)) {
                (None, _) => (original_key.clone(), Condition::Absent),
                (Some(head), _) if head.hash() == hash => {
                    return Ok(RestoreOutcome::At { key: original_key, is_new: false });
                }
                (Some(_), _) if overwrite => (original_key.clone(), Condition::Always),
                (Some(_), Ok(name)) => match self.free_name(name, hash).await {
                    Ok((key, Some(_))) => return Ok(RestoreOutcome::At { key, is_new: false }),
                    Ok((key, None)) => (key, Condition::Absent),
                    Err(Error::ConditionFalse(_)) => break,
                    Err(error) => return Err(error),
                },
                (Some(_), Err(_)) => break,
            };

            let source = entry.clone();
            let copied_bytes =
                self.view(move |view| Ok(state::second_copy_bytes(view.state, Transfer::Restore(&source))?));
            Admission::check_second_copy(self.node(), copied_bytes.await?)?;

            let undelete = Operation::Undelete { id: entry.id, key: key.clone(), condition };
            let metadata = entry.head.metadata.clone().unwrap_or_default();
            let (_, media) = self.classify_media(None, &key, metadata, value.clone()).await?;
            match stored_meta(self.commit_with_media(undelete, media, None).await?) {
                Ok(_) => return Ok(RestoreOutcome::At { key, is_new: true }),
                // Another write has taken the key meanwhile, so choose again.
                Err(Error::ConditionFalse(_)) => {}
                Err(Error::SourceChanged) => return Ok(GONE),
                Err(Error::BucketFull) => return Ok(DOES_NOT_FIT),
                Err(error) => return Err(error),
            }
        }

        Ok(RestoreOutcome::Failed("its key has other contents, and there is no free name beside it"))
    }

    /// Deletes entries permanently. Only an admin may do so.
    pub async fn purge_trashed(&self, bucket: &str, ids: &[u64]) -> Result<()> {
        self.principal().check_admin()?;

        let mut remaining = ids.to_vec();
        // One log entry may not suffice for values of many parts, so repeat until all entries are gone.
        loop {
            let name = bucket.to_owned();
            let cause = PurgeCause::Asked;
            self.change_bucket(BucketChange::Purge { name: name.clone(), ids: remaining.clone(), cause })
                .await?;

            let find_remaining = move |view: View<'_>| {
                let lookups = remaining
                    .iter()
                    .map(|id| Ok(state::trash_entry(view.state, &name, *id)?.map(|entry| entry.id)));
                lookups.filter_map(Result::transpose).collect::<Result<Vec<u64>>>()
            };
            remaining = self.view(find_remaining).await?;
            if remaining.is_empty() {
                return Ok(());
            }
        }
    }
}

/// Combines the results of a request's entries, and fails with the first error. A refusal for lack of space
/// fails the request only if nothing was restored, so that the client can tell how far it got.
fn combine_outcomes(results: Vec<Result<RestoreOutcome>>) -> Result<Vec<RestoreOutcome>> {
    let has_restored =
        results.iter().any(|result| matches!(result, Ok(RestoreOutcome::At { is_new: true, .. })));
    let results = results.into_iter().map(|result| match result {
        Err(Error::Node(error)) if has_restored && is_refused_for_space(&error) => {
            Ok(RestoreOutcome::NO_ROOM)
        }
        other => other,
    });
    results.collect()
}

fn is_refused_for_space(error: &node::Error) -> bool {
    error.outcome() == Outcome::Rejected && error.reason() == Reason::NoRoom
}

#[cfg(test)]
mod tests {
    use node::error::{not_executed, rejected};

    use super::*;
    use crate::fixture::Fixture;

    /// Returns a bucket with `values` values of 5 bytes, which has just got its first size limit.
    fn with_first_limit(values: usize, max_bytes: u64) -> Fixture {
        let fixture = Fixture::named((0..values).map(|number| format!("cams/{number}")));
        let rules = BucketRules { max_bytes: Some(max_bytes), ..BucketRules::default() };
        let change = BucketChange::SetRules { name: "cams".into(), rules, now: WallTime::default() };
        fixture.apply([Operation::Bucket(change)]);
        fixture
    }

    fn is_put_off(fixture: &Fixture, bytes: u64) -> bool {
        let view = fixture.view();
        view.may_overfill_unnoticed(&view.bucket("cams").unwrap(), bytes).unwrap()
    }

    #[test]
    fn restore_is_put_off_only_while_apply_could_miss_the_limit() {
        let fixture = with_first_limit(2, 15);
        assert!(!is_put_off(&fixture, 5));
        assert!(is_put_off(&fixture, 6));
        fixture.apply([Operation::Bucket(BucketChange::ListOlder { name: "cams".into() })]);
        assert!(!is_put_off(&fixture, 6), "apply refuses it now");

        let too_large_to_read = with_first_limit(SIZE_PAGES_MAX * SIZE_PAGE_KEYS, u64::MAX);
        assert!(is_put_off(&too_large_to_read, 1));
    }

    #[test]
    fn a_login_from_the_local_socket_is_called_root() {
        let fixture = Fixture::named(["cams/1".to_owned()]);
        let name = |id| fixture.view().actor_name(&Actor::Login(id)).unwrap();
        assert_eq!(name(LOCAL_ID_MAX), "root on a board");
        assert!(name(LOCAL_ID_MAX + 1).starts_with("login"));
    }

    #[test]
    fn refusal_for_space_does_not_hide_what_was_restored() {
        let at = |is_new| RestoreOutcome::At { key: Key::new("cams/1").unwrap(), is_new };
        let refused = || Err(rejected(Reason::NoRoom, "no second copy").into());
        assert_eq!(
            combine_outcomes(vec![refused(), Ok(at(true))]).unwrap(),
            [RestoreOutcome::NO_ROOM, at(true)]
        );
        assert!(combine_outcomes(vec![refused(), Ok(at(false))]).is_err());
        let passing = Err(not_executed(Reason::NoRoom, "full for now").into());
        assert!(combine_outcomes(vec![passing, Ok(at(true))]).is_err(), "the client sends this again");
    }
}
