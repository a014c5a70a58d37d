//! Finds the *holders* that keep stored bytes on the disks: keys, trash entries, and open uploads.
//!
//! A *content* is a blob or a shared small value (`sharing`). It can have several holders, and takes space
//! until the last one is deleted. Contents are divided into *shards* by their hashes. Apply reports the
//! shards that it has touched, so that a sum over all holders can be kept up to date without reading them
//! all.
//!
//! These reads do not come from one snapshot. A holder that is deleted meanwhile is left out.

use std::ops::{ControlFlow, RangeInclusive};

use raft::Index;
use storage::{Scan, StateStore};

use super::{
    ApplyBatch, PARTS_MAX, RecordHeader, TrashEntry, Upload, end_of_prefix,
    layout::{PART_REFERENCES, REFERENCES, SHARERS, TRASH_REFERENCES},
    parts,
    references::{KINDS, Shard, references},
    separate_values::ValueLocation,
    sharing::Sharers,
    trash, upload, uploads,
};
use crate::{Error, Malformed};

/// How many references to one blob are searched for open uploads.
const PARTS_SCANNED_MAX: usize = 1_000;
const PAGE_ITEMS: usize = 256;
const PAGE_BYTES: usize = 1 << 20;

/// Bytes that are stored once, however many holders they have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    address: ContentAddress,
    pub size: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ContentAddress {
    Blob([u8; 32]),
    Value(ValueLocation),
}

/// A record that keeps a content from being freed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Holder {
    Key(Vec<u8>),
    /// An entry of a trash.
    Entry {
        key: Vec<u8>,
        id: u64,
        /// Whether [`Trash::bytes`](super::Trash::bytes) includes the entry's size.
        is_counted: bool,
    },
    /// An open multipart upload.
    Upload,
}

impl Content {
    pub fn shard(&self) -> Shard {
        match self.address {
            ContentAddress::Blob(hash) => Shard::of(&hash),
            ContentAddress::Value(location) => Shard::of(&location.digest()),
        }
    }

    fn blob(hash: [u8; 32], size: u64) -> Content {
        Content { address: ContentAddress::Blob(hash), size }
    }
}

impl From<TrashEntry> for Holder {
    fn from(entry: TrashEntry) -> Holder {
        Holder::Entry { id: entry.id, is_counted: entry.own_bytes() > 0, key: entry.key }
    }
}

/// Returns the contents that make up the key's value. Empty for a missing key, and for a small value that has
/// never been shared.
pub fn contents_of_key(store: &dyn StateStore, key: &[u8]) -> Result<Vec<Content>, Error> {
    RecordHeader::read(store, key)?.map_or(Ok(Vec::new()), |header| contents(store, header))
}

/// Like [`contents_of_key`], for the value of a trash entry.
pub fn contents_of_entry(store: &dyn StateStore, entry: &TrashEntry) -> Result<Vec<Content>, Error> {
    contents(store, entry.header()?)
}

/// Returns up to `max_items` holders of `content`. For a blob, keys come before other holders.
pub fn holders(store: &dyn StateStore, content: Content, max_items: usize) -> Result<Vec<Holder>, Error> {
    let mut holders = Vec::new();
    match content.address {
        ContentAddress::Value(location) => {
            if let Some(sharers) = Sharers::read(store, location)? {
                holders = holders_of_value(store, sharers)?;
            }
        }
        ContentAddress::Blob(hash) => {
            for kind in KINDS {
                let start = [&[kind], &hash[..]].concat();
                let end = end_of_prefix(&start);
                each_record(store, start, end, |key, size| {
                    holders.extend(decode_reference(store, key, size)?.1);
                    Ok(if holders.len() < max_items {
                        ControlFlow::Continue(())
                    } else {
                        ControlFlow::Break(())
                    })
                })?;
            }
        }
    }

    holders.truncate(max_items);
    Ok(holders)
}

/// Passes each holder of each content of these shards to `visit`, in no particular order.
pub fn visit_holders(
    store: &dyn StateStore,
    shards: RangeInclusive<Shard>,
    mut visit: impl FnMut(Content, Holder),
) -> Result<(), Error> {
    let (first, last) = shards.into_inner();
    let next = Shard(last.0 + 1);

    for kind in KINDS {
        each_record(store, first.start(kind), Some(next.start(kind)), |key, size| {
            if let (content, Some(holder)) = decode_reference(store, key, size)? {
                visit(content, holder);
            }
            Ok(ControlFlow::Continue(()))
        })?;
    }

    each_record(store, first.start(SHARERS), Some(next.start(SHARERS)), |_, record| {
        let sharers = Sharers::decode(record)?;
        let content = Content { address: ContentAddress::Value(sharers.location), size: sharers.size };
        holders_of_value(store, sharers)?.into_iter().for_each(|holder| visit(content, holder));
        Ok(ControlFlow::Continue(()))
    })
}

/// Returns the keys that need this blob: first those whose value it is, in byte order, then those of whose
/// value it is a part, then those in a trash.
pub fn keys_of_blob(
    store: &dyn StateStore,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = references(store, REFERENCES, hash, max_items)?;

    for part in references(store, PART_REFERENCES, hash, max_items - keys.len())? {
        let list = list_of(&part)?;
        // The key of an open upload may have another value, which has nothing to do with this blob.
        let owner = if upload(store, list)?.is_some() { None } else { uploads::owner(store, list)? };
        keys.extend(owner.filter(|owner| !keys.contains(owner)));
    }

    for entry in references(store, TRASH_REFERENCES, hash, max_items - keys.len())? {
        let key = entry.get(size_of::<u64>()..).ok_or(Malformed("blob reference"))?.to_vec();
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// Open uploads that have this blob as a part, the oldest first.
pub fn uploads_of_blob(
    store: &dyn StateStore,
    hash: &[u8; 32],
    max_items: usize,
) -> Result<Vec<Upload>, Error> {
    let mut lists: Vec<u64> = Vec::new();
    for part in references(store, PART_REFERENCES, hash, PARTS_SCANNED_MAX)? {
        lists.push(list_of(&part)?);
    }
    lists.dedup();
    let uploads = lists.into_iter().filter_map(|list| upload(store, list).transpose());
    uploads.take(max_items).collect()
}

impl ApplyBatch<'_> {
    /// Marks a value's shards as changed. Needed when its holder changes but its references do not.
    pub(super) fn touch(&mut self, header: RecordHeader) -> Result<(), Error> {
        self.touched.extend(contents(self.store, header)?.iter().map(Content::shard));
        Ok(())
    }
}

/// Returns the contents of a value: the blobs of its parts, its shared bytes, or its one blob.
fn contents(store: &dyn StateStore, header: RecordHeader) -> Result<Vec<Content>, Error> {
    let size = header.meta.size;
    if let Some(list) = header.list {
        let parts = parts(store, list, 0, PARTS_MAX.into())?;
        return Ok(parts.iter().map(|part| Content::blob(part.hash, part.size)).collect());
    }

    if let Some(location) = header.location
        && Sharers::read(store, location)?.is_some()
    {
        return Ok(vec![Content { address: ContentAddress::Value(location), size }]);
    }

    Ok(Vec::from_iter(header.meta.blob.map(|hash| Content::blob(hash, size))))
}

/// Returns the keys and trash entries that share a small value.
fn holders_of_value(store: &dyn StateStore, sharers: Sharers) -> Result<Vec<Holder>, Error> {
    let mut holders = Vec::new();
    for (key, revision) in sharers.records {
        holders.extend(find_record(store, key, revision, |header| header.meta.modified == revision)?);
    }
    Ok(holders)
}

/// Decodes a reference to a blob and looks up its holder, which is `None` if it has been deleted meanwhile.
fn decode_reference(
    store: &dyn StateStore,
    key: &[u8],
    size: &[u8],
) -> Result<(Content, Option<Holder>), Error> {
    const MALFORMED: Malformed = Malformed("blob reference");
    let (hash, rest) = key[1..].split_first_chunk().ok_or(MALFORMED)?;
    let content = Content::blob(*hash, u64::from_be_bytes(size.try_into().map_err(|_| MALFORMED)?));

    if key[0] == REFERENCES {
        return Ok((content, Some(Holder::Key(rest.to_vec()))));
    }

    // The id is that of a trash entry, or of a list of parts. A list belongs to an open upload or to a value.
    let (id, rest) = rest.split_first_chunk().ok_or(MALFORMED)?;
    let id = u64::from_be_bytes(*id);
    let holder = if key[0] == TRASH_REFERENCES {
        trash::entry_of(store, rest, id)?.map(Holder::from)
    } else if upload(store, id)?.is_some() {
        Some(Holder::Upload)
    } else if let Some(owner) = uploads::owner(store, id)? {
        find_record(store, owner, id, |header| header.list == Some(id))?
    } else {
        None
    };
    Ok((content, holder))
}

/// Returns the id of the part list in a part's reference, as `references` returns it.
fn list_of(part: &[u8]) -> Result<u64, Malformed> {
    Ok(u64::from_be_bytes(*part.first_chunk().ok_or(Malformed("blob reference"))?))
}

/// Finds a record that `key` got at `since` or later, whether it is live or in the trash.
fn find_record(
    store: &dyn StateStore,
    key: Vec<u8>,
    since: Index,
    is_wanted: impl Fn(RecordHeader) -> bool,
) -> Result<Option<Holder>, Error> {
    if RecordHeader::read(store, &key)?.is_some_and(&is_wanted) {
        return Ok(Some(Holder::Key(key)));
    }

    let mut after = trash::first_id_at(since);
    while let Some(entry) = trash::entry_after(store, &key, after)? {
        if is_wanted(entry.header()?) {
            return Ok(Some(entry.into()));
        }
        after = entry.id;
    }
    Ok(None)
}

/// Calls `each` with the key and value of every record in the range, a page at a time, until it breaks.
fn each_record(
    store: &dyn StateStore,
    start: Vec<u8>,
    end: Option<Vec<u8>>,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Error>,
) -> Result<(), Error> {
    let mut scan = Scan { start, end, max_items: PAGE_ITEMS, max_bytes: PAGE_BYTES };
    loop {
        let page = store.scan(&scan)?;
        for (key, record) in &page {
            if each(key, record)?.is_break() {
                return Ok(());
            }
        }

        let Some((last, _)) = page.last() else { return Ok(()) };
        scan.start = [&last[..], &[0]].concat();
    }
}
