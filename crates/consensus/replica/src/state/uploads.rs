//! Multipart uploads, and the lists of parts that large values consist of. The id of an upload or a list is
//! the index of the log entry that created it.
//!
//! Each part is a blob. When an upload is completed, its list of parts becomes the value of a key, and no
//! byte is copied. The entry that completes it names the upload: a list of ten thousand parts would not fit.
//!
//! Invariants:
//! - each part in a list has a reference of its own, so that a collection spares its blob, whether the upload
//!   is completed or not;
//! - a list belongs to one open upload or to one value, live or in a trash, and is deleted with it;
//! - an upload is completed only as it was when its parts were read to hash them; `changed` detects that.

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    ApplyBatch, BlobRef, NewValue, ObjectOutcome, Outcome, PART_REFERENCES, bucket_record, decode, encode,
    features,
    layout::{LISTS, UPLOADS},
};
use crate::{Condition, Error, Etag, Key, Malformed, Metadata, Value, WallTime, levels};

/// How many uploads can be open at a time.
pub const UPLOADS_MAX: usize = 1_000;
/// The highest part number, as in S3.
pub const PARTS_MAX: u16 = 10_000;

const PAGE_ITEMS: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UploadChange {
    Begin {
        key: Key,
        metadata: Metadata,
    },
    /// Adds a part, or replaces the one with this number.
    Part {
        upload: u64,
        number: u16,
        hash: [u8; 32],
        size: u64,
        md5: [u8; 16],
        at: WallTime,
    },
    /// Forgets the upload and its parts.
    Abort {
        upload: u64,
    },
    /// Makes the chosen parts the value of the upload's key, and drops the others.
    Complete {
        upload: u64,
        /// The value that [`Upload::changed`] must still have.
        changed: Index,
        chosen: PartSet,
        /// Hash of all chosen parts together, and their size.
        hash: [u8; 32],
        size: u64,
        etag: Etag,
        at: WallTime,
        condition: Condition,
    },
    /// Sets or removes a header that follows from the bytes of a part.
    Header {
        upload: u64,
        name: String,
        value: Option<String>,
    },
}

/// A set of part numbers, one bit for each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartSet(Vec<u8>);

impl PartSet {
    pub fn add(&mut self, number: u16) {
        let at = usize::from(number / 8);
        if self.0.len() <= at {
            self.0.resize(at + 1, 0);
        }
        self.0[at] |= 1 << (number % 8);
    }

    pub fn has(&self, number: u16) -> bool {
        self.0.get(usize::from(number / 8)).is_some_and(|bits| bits & (1 << (number % 8)) != 0)
    }
}

/// An upload that is neither completed nor aborted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    pub id: u64,
    pub key: Key,
    pub metadata: Metadata,
    /// The time on the expiry clock at which the upload began.
    pub began: u64,
    /// The index of the entry that last stored a part, or else began the upload.
    pub changed: Index,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    pub number: u16,
    pub hash: [u8; 32],
    pub size: u64,
    pub md5: [u8; 16],
    pub at: WallTime,
}

/// The open uploads, the oldest first.
pub fn uploads(store: &dyn StateStore) -> Result<Vec<Upload>, Error> {
    let start = vec![UPLOADS];
    let end = Some(vec![UPLOADS + 1]);
    let records = store.scan(&Scan { start, end, max_items: UPLOADS_MAX, max_bytes: usize::MAX })?;
    records.iter().map(|(key, record)| Ok(Upload::decode(key, record)?)).collect()
}

pub fn upload(store: &dyn StateStore, id: u64) -> Result<Option<Upload>, Error> {
    let key = upload_key(id);
    Ok(store.peek(&key, |record| Upload::decode(&key, record))?.transpose()?)
}

/// Parts of a list with numbers above `after`, in order.
pub fn parts(store: &dyn StateStore, list: u64, after: u16, max_items: usize) -> Result<Vec<Part>, Error> {
    let Some(first) = after.checked_add(1) else { return Ok(Vec::new()) };
    let start = part_key(list, first);
    let end = Some([&part_key(list, u16::MAX)[..], &[0]].concat());
    let records = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    records.iter().map(|(key, record)| Ok(Part::decode(list, key, record)?)).collect()
}

/// The key that a list of parts belongs to, or will belong to.
pub(super) fn owner(store: &dyn StateStore, list: u64) -> Result<Option<Vec<u8>>, Error> {
    Ok(store.get(&list_key(list))?)
}

impl ApplyBatch<'_> {
    pub(super) fn change_uploads(&mut self, index: Index, change: UploadChange) -> Result<Outcome, Error> {
        let no_upload = Ok(Outcome::Object(ObjectOutcome::NoUpload));
        match change {
            UploadChange::Begin { key, metadata } => {
                if !bucket_record::has_bucket(self.store, key.as_bytes())? {
                    return Ok(Outcome::Object(ObjectOutcome::NoBucket));
                }
                if uploads(self.store)?.len() >= UPLOADS_MAX {
                    return Ok(Outcome::Object(ObjectOutcome::TooMany));
                }

                self.writes.push(Write::Put(list_key(index), key.as_bytes().to_vec()));
                let began = self.time_of_beginning()?;
                self.save_upload(&Upload { id: index, key, metadata, began, changed: index });
                Ok(Outcome::Object(ObjectOutcome::Begun { upload: index }))
            }
            UploadChange::Part { upload: id, number, hash, size, md5, at } => {
                let Some(existing) = upload(self.store, id)? else { return no_upload };
                if !(1..=PARTS_MAX).contains(&number) {
                    return Ok(Outcome::Object(ObjectOutcome::TooMany));
                }

                let key = part_key(id, number);
                let old = self.store.peek(&key, |record| Part::decode(id, &key, record))?.transpose()?;
                if let Some(old) = old {
                    self.remove_part(id, &old);
                }
                self.add_part(id, &Part { number, hash, size, md5, at });
                self.save_upload(&Upload { changed: index, ..existing });
                Ok(Outcome::Object(ObjectOutcome::Changed))
            }
            UploadChange::Header { upload: id, name, value } => {
                let Some(mut existing) = upload(self.store, id)? else { return no_upload };
                existing.metadata.set_header(&name, value);
                self.save_upload(&existing);
                Ok(Outcome::Object(ObjectOutcome::Changed))
            }
            UploadChange::Abort { upload: id } => {
                let Some(existing) = upload(self.store, id)? else { return no_upload };
                self.writes.push(Write::Delete(upload_key(id)));
                self.remove_part_list(id, existing.key.as_bytes())?;
                Ok(Outcome::Object(ObjectOutcome::Changed))
            }
            UploadChange::Complete { upload: id, changed, chosen, hash, size, etag, at, condition } => {
                let Some(existing) = upload(self.store, id)? else { return no_upload };
                if existing.changed != changed && !is_planted(Bug::StaleUploadCompleted) {
                    return Ok(Outcome::Object(ObjectOutcome::SourceChanged));
                }
                let key = existing.key.as_bytes();
                if !bucket_record::has_bucket(self.store, key)? {
                    return Ok(Outcome::Object(ObjectOutcome::NoBucket));
                }
                let old = self.header(key)?;
                if !condition.holds(old) {
                    return Ok(Outcome::ConditionFalse(old.map(|header| header.meta)));
                }
                if self.overfills_bucket(key, old, size)? {
                    return Ok(Outcome::Object(ObjectOutcome::BucketFull));
                }

                self.writes.push(Write::Delete(upload_key(id)));
                self.each_part(id, |batch, part| {
                    if !chosen.has(part.number) {
                        batch.remove_part(id, &part);
                    } else if is_planted(Bug::PartsWithoutReference) {
                        batch.writes.push(Write::Delete(reference_key(&part.hash, id, part.number)));
                    }
                })?;

                let metadata = Metadata { written: at, etag, ..existing.metadata };
                let value = Value::<Vec<u8>>::Parts { hash, size, list: id };
                let new = NewValue::of(index, value, None, Some(metadata));
                let header = self.replace(key, old, new)?;
                self.touch(header)?;
                Ok(Outcome::Done(Some(header.meta)))
            }
        }
    }

    /// Returns the time for `Upload::began`. Below feature level 2 this is the cluster time, because members
    /// of level 1 use that, and all members must agree.
    fn time_of_beginning(&self) -> Result<u64, Error> {
        match features::level(self.store)? {
            ..levels::BUCKET_RULES => features::cluster_time(self.store),
            _ => features::expiry_time(self.store),
        }
    }

    /// Prepares a value to be stored under `key` as well. A list of parts has one owner, so it is copied to a
    /// new list with the id `index`. Other values are returned unchanged.
    pub(super) fn with_own_parts(&mut self, value: Value, index: Index, key: &[u8]) -> Result<Value, Error> {
        let Value::Parts { hash, size, list } = value else { return Ok(value) };
        self.writes.push(Write::Put(list_key(index), key.to_vec()));
        self.each_part(list, |batch, part| batch.add_part(index, &part))?;
        Ok(Value::Parts { hash, size, list: index })
    }

    /// Deletes a list with its parts and their references. Fails unless the list belongs to `key`: if two
    /// keys had the same list, the writes would depend on where batches end.
    pub(super) fn remove_part_list(&mut self, list: u64, key: &[u8]) -> Result<(), Error> {
        if owner(self.store, list)?.as_deref() != Some(key) {
            return Err(Malformed("list of parts").into());
        }
        self.writes.push(Write::Delete(list_key(list)));
        self.each_part(list, |batch, part| batch.remove_part(list, &part))
    }

    fn each_part(&mut self, list: u64, mut each: impl FnMut(&mut Self, Part)) -> Result<(), Error> {
        let mut after = 0;
        loop {
            let page = parts(self.store, list, after, PAGE_ITEMS)?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.number;
            page.into_iter().for_each(|part| each(self, part));
        }
    }

    fn add_part(&mut self, list: u64, part: &Part) {
        self.writes.push(Write::Put(part_key(list, part.number), encode(part)));
        let reference = reference_key(&part.hash, list, part.number);
        self.writes.push(Write::Put(reference, part.size.to_be_bytes().to_vec()));
        self.blobs.push(BlobRef { hash: part.hash, size: part.size });
    }

    fn remove_part(&mut self, list: u64, part: &Part) {
        self.writes.push(Write::Delete(part_key(list, part.number)));
        self.writes.push(Write::Delete(reference_key(&part.hash, list, part.number)));
        if !is_planted(Bug::ReleasedPartForgotten) {
            self.released.push(part.hash);
        }
    }

    fn save_upload(&mut self, upload: &Upload) {
        self.writes.push(Write::Put(upload_key(upload.id), encode(upload)));
    }
}

impl Upload {
    /// Decodes an upload, and checks that `key` matches its id. Otherwise a change would be written to
    /// another record.
    fn decode(key: &[u8], bytes: &[u8]) -> Result<Upload, Malformed> {
        let upload: Upload = decode(bytes, "upload")?;
        if upload_key(upload.id) == key { Ok(upload) } else { Err(Malformed("upload")) }
    }
}

impl Part {
    /// Decodes a part, and checks that `key` matches its list and number. Otherwise reading a list page by
    /// page might never end.
    fn decode(list: u64, key: &[u8], bytes: &[u8]) -> Result<Part, Malformed> {
        let part: Part = decode(bytes, "part")?;
        if part_key(list, part.number) == key { Ok(part) } else { Err(Malformed("part")) }
    }
}

fn upload_key(id: u64) -> Vec<u8> {
    [&[UPLOADS], &id.to_be_bytes()[..]].concat()
}

fn list_key(list: u64) -> Vec<u8> {
    [&[LISTS], &list.to_be_bytes()[..]].concat()
}

fn part_key(list: u64, number: u16) -> Vec<u8> {
    [&list_key(list)[..], &number.to_be_bytes()].concat()
}

fn reference_key(hash: &[u8; 32], list: u64, number: u16) -> Vec<u8> {
    [&[PART_REFERENCES], &hash[..], &list.to_be_bytes(), &number.to_be_bytes()].concat()
}
