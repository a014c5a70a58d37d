//! The fixture of the object tests: a state with two buckets, shorthands for operations, and `audit`, which
//! checks that the state's records agree with each other.
//!
//! A helper that returns an `Operation` only builds it; `run` applies it. Key prefixes such as `b'r'` are
//! those of `src/state/layout.rs`.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Entry, LogId, Payload, Term};
use replica::{
    Command, Condition, Etag, Key, Metadata, Operation, Stamp, Value, WallTime,
    state::{
        self, Applied, BlobRef, BucketChange, Change, Check, Content, HeadValue, Holder, MOVED_ORDINAL, Meta,
        ObjectOutcome, Outcome, PartSet, PurgeCause, Record, Transaction, TransactionWrite, TrashEntry,
        TrashList, UploadChange,
    },
};
use storage::{MemState, Pair, Scan, StateStore};

/// The hash and the size that [`complete`] gives a value.
pub const WHOLE: BlobRef = BlobRef { hash: [0xee; 32], size: 5 << 20 };

/// A state at feature level 0 with the buckets `cams` and `docs`. Its next entry gets index 3.
pub fn fixture() -> MemState {
    let store = MemState::new();
    for name in ["cams", "docs"] {
        assert_eq!(run(&store, make(name)), Outcome::Object(ObjectOutcome::Changed));
    }
    store
}

/// Applies one operation.
pub fn run(store: &MemState, operation: Operation) -> Outcome {
    run_as(store, None, operation)
}

/// Like `run`, with an optional session stamp.
pub fn run_as(store: &MemState, session: Option<Stamp>, operation: Operation) -> Outcome {
    apply_as(store, session, operation).outcomes[0].1.unwrap()
}

/// Like `run_as`, but returns the full report of apply instead of only the outcome.
pub fn apply_as(store: &MemState, session: Option<Stamp>, operation: Operation) -> Applied {
    state::apply(store, &entries(store, [Command { session, operation, origin: None }])).unwrap()
}

/// Applies one operation, and returns the changes of keys that apply reports.
pub fn changes(store: &MemState, operation: Operation) -> Vec<Change> {
    apply_as(store, None, operation).changes.keys
}

/// Wraps the commands in entries of term 1 that follow the applied index.
pub fn entries(store: &MemState, commands: impl IntoIterator<Item = Command>) -> Vec<Entry> {
    let next = store.applied().unwrap().index + 1;
    let entry = |(command, index): (Command, u64)| Entry {
        id: LogId::new(Term(1), index),
        payload: Payload::Command(command.encode().into()),
    };
    commands.into_iter().zip(next..).map(entry).collect()
}

pub fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

/// The hash and size of a made-up blob. Blobs sort by `name`, which fills the hash.
pub fn blob_of(name: u8) -> BlobRef {
    BlobRef { hash: [name; 32], size: 1_000 + u64::from(name) }
}

pub fn blob(name: u8) -> Value {
    let BlobRef { hash, size } = blob_of(name);
    Value::Blob { hash, size }
}

pub fn inline(text: &str) -> Value {
    Value::Inline(text.as_bytes().to_vec())
}

/// The metadata of a JPEG written at `ms`. The time is certain if `ms` is even.
pub fn metadata(ms: u64) -> Metadata {
    let headers =
        vec![("content-type".into(), "image/jpeg".into()), ("x-amz-meta-ms".into(), ms.to_string())];
    Metadata {
        written: WallTime { ms, is_certain: ms.is_multiple_of(2) },
        etag: Etag::Md5([ms as u8; 16]),
        headers,
    }
}

/// Creates a bucket.
pub fn make(name: &str) -> Operation {
    Operation::Bucket(BucketChange::Make { name: name.into(), at: WallTime::default() })
}

/// Removes a bucket.
pub fn remove(name: &str) -> Operation {
    Operation::Bucket(BucketChange::Remove { name: name.into() })
}

/// Writes a value without metadata. The key need not be in a bucket.
pub fn put(name: &str, value: Value) -> Operation {
    Operation::Put { key: key(name), value, condition: Condition::Always, expires: None }
}

/// As [`put`], with the expiry time at which the key is deleted.
pub fn put_until(name: &str, value: Value, expires: u64) -> Operation {
    Operation::Put { key: key(name), value, condition: Condition::Always, expires: Some(expires) }
}

/// A transaction whose values get `metadata(8)`.
pub fn transact(conditions: &[(&str, Check)], writes: &[(&str, TransactionWrite)]) -> Operation {
    let conditions = conditions.iter().map(|(name, check)| (key(name), check.clone())).collect();
    let writes = writes.iter().map(|(name, write)| (key(name), write.clone())).collect();
    Operation::Transact(Transaction::new(conditions, writes, metadata(8)).unwrap())
}

/// Writes a text in a transaction.
pub fn sets(text: &str) -> TransactionWrite {
    TransactionWrite::Put { value: text.into(), expires: None }
}

/// Like `store`, with a condition.
pub fn store_if(name: &str, value: Value, condition: Condition) -> Operation {
    Operation::Store { key: key(name), value, condition, metadata: metadata(1), in_bucket: true }
}

/// Writes a value with `metadata(1)`. The key's bucket must exist.
pub fn store(name: &str, value: Value) -> Operation {
    store_if(name, value, Condition::Always)
}

pub fn delete(name: &str) -> Operation {
    Operation::Delete { key: key(name), condition: Condition::Always }
}

/// Copies the current revision of `from` to `name`, with `metadata(2)`.
pub fn copy(store: &MemState, from: &str, name: &str) -> Operation {
    let revision = state::get(store, &key(from)).unwrap().unwrap().modified;
    Operation::Copy {
        from: key(from),
        revision,
        key: key(name),
        condition: Condition::Always,
        metadata: metadata(2),
    }
}

/// Purges all entries of a trash that the cause allows.
pub fn purge(store: &MemState, name: &str, cause: PurgeCause) -> Operation {
    let ids = state::trash_ids_after(store, name, TrashList::All, Default::default(), usize::MAX).unwrap();
    Operation::Bucket(BucketChange::Purge { name: name.into(), ids, cause })
}

/// Begins an upload with `metadata(3)`, and returns its id.
pub fn begin(store: &MemState, name: &str) -> u64 {
    match run(store, Operation::Upload(UploadChange::Begin { key: key(name), metadata: metadata(3) })) {
        Outcome::Object(ObjectOutcome::Begun { upload }) => upload,
        other => panic!("{other:?}"),
    }
}

/// Stores the blob `name` as part `number` of an upload.
pub fn part(upload: u64, number: u16, name: u8) -> Operation {
    let BlobRef { hash, size } = blob_of(name);
    let at = WallTime { ms: number.into(), is_certain: true };
    Operation::Upload(UploadChange::Part { upload, number, hash, size, md5: [name; 16], at })
}

pub fn abort(upload: u64) -> Operation {
    Operation::Upload(UploadChange::Abort { upload })
}

/// Completes an upload with the parts `numbers`, provided that its last change was at index `changed`.
pub fn complete_at(upload: u64, changed: u64, numbers: &[u16], condition: Condition) -> Operation {
    let mut chosen = PartSet::default();
    numbers.iter().for_each(|number| chosen.add(*number));
    let BlobRef { hash, size } = WHOLE;
    let etag = Etag::Parts { md5: [7; 16], count: numbers.len() as u16 };
    let at = WallTime { ms: 99, is_certain: false };
    Operation::Upload(UploadChange::Complete { upload, changed, chosen, hash, size, etag, at, condition })
}

/// Completes an upload with the parts `numbers`, provided that it does not change after this call.
pub fn complete(store: &MemState, upload: u64, numbers: &[u16]) -> Operation {
    let changed = state::upload(store, upload).unwrap().unwrap().changed;
    complete_at(upload, changed, numbers, Condition::Always)
}

/// Runs a whole upload to the key `name`, with these blobs as its parts 1, 2 and so on.
pub fn upload(store: &MemState, name: &str, blobs: &[u8]) -> Meta {
    let upload = begin(store, name);
    let numbers: Vec<u16> = (1..).take(blobs.len()).collect();
    for (number, blob) in numbers.iter().zip(blobs) {
        run(store, part(upload, *number, *blob));
    }
    match run(store, complete(store, upload, &numbers)) {
        Outcome::Done(Some(meta)) => meta,
        other => panic!("{other:?}"),
    }
}

/// Returns the blobs of a key's multipart value, in the order of the parts.
pub fn parts_of(store: &MemState, name: &str) -> Vec<BlobRef> {
    match state::get(store, &key(name)).unwrap().unwrap().value {
        Value::Parts { list, .. } => parts_in(store, list),
        other => panic!("{other:?}"),
    }
}

fn parts_in(store: &MemState, list: u64) -> Vec<BlobRef> {
    let parts = state::parts(store, list, 0, usize::MAX).unwrap();
    parts.iter().map(|part| BlobRef { hash: part.hash, size: part.size }).collect()
}

/// Returns every raw record of the state store, including the internal ones.
pub fn pairs(store: &MemState) -> Vec<Pair> {
    let whole = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    store.scan(&whole).unwrap()
}

/// The entries of all trashes, by key and then by id.
pub fn trashed(store: &MemState) -> Vec<TrashEntry> {
    state::trash_entries(store, b"", None, usize::MAX, usize::MAX).unwrap()
}

/// The records of all keys, and of all entries of the trashes.
fn all_records(store: &MemState) -> Vec<Record> {
    let live = state::records(store, b"", b"", usize::MAX, usize::MAX).unwrap().into_iter();
    let trashed = trashed(store).into_iter().map(|entry| state::trashed_record(store, &entry).unwrap());
    live.map(|(_, record)| record).chain(trashed).collect()
}

/// Checks that the state has exactly one reference for each use of a blob by a value, a trash entry or an
/// open upload, and no orphaned parts or part lists. Also audits the separate values, the age index, the
/// expiry index and the trashes.
pub fn audit(store: &MemState) {
    let mut live = Vec::new();
    let mut lists = 0;
    let mut parts = 0;
    let mut visit_list = |list| {
        let blobs = parts_in(store, list);
        lists += 1;
        parts += blobs.len();
        blobs
    };

    for record in all_records(store) {
        match record.value {
            Value::Inline(_) => {}
            Value::Blob { hash, size } => live.push(BlobRef { hash, size }),
            Value::Parts { list, .. } => live.extend(visit_list(list)),
        }
    }
    let uploads = state::uploads(store).unwrap();
    uploads.iter().for_each(|upload| live.extend(visit_list(upload.id)));

    let mut kinds: BTreeMap<u8, usize> = BTreeMap::new();
    pairs(store).iter().for_each(|(key, _)| *kinds.entry(key[0]).or_default() += 1);
    let count = |kind: u8| kinds.get(&kind).copied().unwrap_or(0);
    assert_eq!(count(b'r') + count(b'q') + count(b'w'), live.len(), "references");
    assert_eq!(count(b'p'), lists + parts, "lists and their parts");
    assert_eq!(count(b'u'), uploads.len(), "uploads");
    audit_separate_values(store);

    // The queries must find each blob once, however many references it has.
    live.sort();
    live.dedup();
    assert_eq!(state::blobs(store, None, usize::MAX).unwrap(), live);
    for folder in live.chunk_by(|one, other| one.hash[0] == other.hash[0]) {
        assert_eq!(state::blobs_in(store, folder[0].hash[0]).unwrap(), folder);
    }
    for (index, blob) in live.iter().enumerate() {
        assert!(state::refers_to(store, &blob.hash).unwrap());
        assert_eq!(
            state::blobs(store, Some(blob.hash), 2).unwrap(),
            live[index + 1..].iter().copied().take(2).collect::<Vec<_>>()
        );
    }

    audit_ages(store);
    audit_expiries(store);
    audit_trashes(store);
}

/// Checks that the counters and lists of each trash cover exactly its entries.
fn audit_trashes(store: &MemState) {
    let all = trashed(store);
    let mut entry_count = 0;
    let mut list_item_count = 0;
    for trash in state::trashes(store).unwrap() {
        let name = &trash.name;
        let entries: Vec<_> =
            all.iter().filter(|entry| state::bucket_of(&entry.key) == Some(name.as_bytes())).collect();
        assert!(trash.keep_s > 0 || !entries.is_empty(), "{name} needs no record");

        let files = entries.iter().filter(|entry| entry.departure.is_none()).count();
        let bytes = entries.iter().map(|entry| entry.own_bytes()).sum();
        assert_eq!((trash.entries, trash.files, trash.bytes), (entries.len() as u64, files as u64, bytes));

        // The tuples give each list's order: by arrival, or 0 where that does not count, and then by id.
        let later = entries.windows(2).filter(|pair| pair[0].key == pair[1].key).map(|pair| (0, pair[1].id));
        let lists: [(TrashList, BTreeSet<(u64, u64)>); 3] = [
            (TrashList::All, entries.iter().map(|entry| (0, entry.id)).collect()),
            (TrashList::ByAge, entries.iter().map(|entry| (entry.arrival(), entry.id)).collect()),
            (TrashList::Later, later.collect()),
        ];
        for (list, expected) in lists {
            let expected: Vec<u64> = expected.into_iter().map(|(_, id)| id).collect();
            assert_eq!(
                state::trash_ids_after(store, name, list, Default::default(), usize::MAX).unwrap(),
                expected,
                "{list:?}"
            );
            list_item_count += expected.len();
        }

        for entry in &entries {
            let by_id = state::trash_entry(store, name, entry.id).unwrap().unwrap();
            assert_eq!((&by_id.key, &by_id.head), (&entry.key, &entry.head));
        }
        entry_count += entries.len();
    }

    assert_eq!(entry_count, all.len(), "entries without a trash");
    assert_eq!(pairs(store).iter().filter(|(key, _)| key.starts_with(b"gl")).count(), list_item_count);
}

/// Checks that each separate value belongs to one record, or is shared by exactly the records that its list
/// names.
fn audit_separate_values(store: &MemState) {
    let mut records = Vec::new();
    for (key, head) in state::heads(store, b"", b"", usize::MAX, usize::MAX).unwrap() {
        records.push((head, state::contents_of_key(store, &key).unwrap(), Holder::Key(key)));
    }
    for entry in trashed(store) {
        records.push((entry.head.clone(), state::contents_of_entry(store, &entry).unwrap(), entry.into()));
    }

    let mut own_values = 0;
    let mut shared: BTreeMap<Content, usize> = BTreeMap::new();
    for (head, contents, holder) in records {
        for content in &contents {
            assert!(state::holders(store, *content, usize::MAX).unwrap().contains(&holder), "{holder:?}");
        }
        match (head.value, contents.first()) {
            (HeadValue::Hash(_), Some(content)) => *shared.entry(*content).or_default() += 1,
            (HeadValue::Hash(_), None) => own_values += 1,
            (HeadValue::Whole(_), _) => {}
        }
    }

    for (content, records) in &shared {
        assert_eq!(state::holders(store, *content, usize::MAX).unwrap().len(), *records);
    }

    let pairs = pairs(store);
    let count = |kind: u8| pairs.iter().filter(|(key, _)| key[0] == kind).count();
    assert_eq!(count(b'v'), own_values + shared.len(), "values");
    assert_eq!(count(b'y'), shared.len(), "lists of the records that share them");
}

/// Checks that the expiry index lists exactly the keys with a time to live, or none below feature level 3.
fn audit_expiries(store: &MemState) {
    if state::level(store).unwrap() < 3 {
        return assert_eq!(state::next_expiry(store).unwrap(), None);
    }

    let records = state::records(store, b"", b"", usize::MAX, usize::MAX).unwrap();
    let expiries = records.iter().filter_map(|(key, record)| Some((record.expires?, key)));
    let mut expected: Vec<_> =
        expiries.map(|(at, key)| [b"e", &at.to_be_bytes()[..], key].concat()).collect();
    expected.sort();
    let actual = pairs(store).into_iter().map(|(key, _)| key).filter(|key| key[0] == b'e');
    assert_eq!(actual.collect::<Vec<_>>(), expected);

    let next = records.iter().filter_map(|(_, record)| record.expires).min();
    assert_eq!(state::next_expiry(store).unwrap(), next);
}

/// Checks that the age index of a bucket with rules lists each value once, in order of arrival, and that the
/// bucket's usage matches the index.
fn audit_ages(store: &MemState) {
    let records = state::records(store, b"", b"", usize::MAX, usize::MAX).unwrap();
    let move_count = records.iter().filter(|(_, record)| record.ordinal == MOVED_ORDINAL).count();
    assert_eq!(pairs(store).iter().filter(|(key, _)| key[0] == b'n').count(), move_count, "moves");

    // A moved value keeps the revision and ordinal with which it first arrived.
    let arrival = |bucket: &str, record: &Record| -> (u64, u16) {
        if record.ordinal != MOVED_ORDINAL {
            return (record.modified, record.ordinal);
        }
        let key = [b"n", bucket.as_bytes(), b"/", &record.modified.to_be_bytes()].concat();
        postcard::from_bytes(&store.get(&key).unwrap().unwrap()[1..]).unwrap()
    };

    for bucket in state::buckets(store).unwrap() {
        let listed: Vec<_> = state::age_entries(store, &bucket.name, 0, usize::MAX).unwrap();
        let mut expected = Vec::new();
        if bucket.usage.is_some() {
            let prefix = format!("{}/", bucket.name);
            expected = state::records(store, prefix.as_bytes(), b"", usize::MAX, usize::MAX).unwrap();
            expected.sort_by_key(|(_, record)| arrival(&bucket.name, record));
        }
        if !bucket.is_being_indexed {
            let actual = listed.iter().map(|entry| (&entry.key, entry.revision, entry.size));
            let expected: Vec<_> = expected
                .iter()
                .map(|(key, record)| (key, arrival(&bucket.name, record).0, record.value.size()))
                .collect();
            assert_eq!(actual.collect::<Vec<_>>(), expected);
        }

        let usage = bucket.usage.unwrap_or_default();
        assert_eq!(usage.values, listed.len() as u64);
        assert_eq!(usage.bytes, listed.iter().map(|entry| entry.size).sum::<u64>());
    }
}
