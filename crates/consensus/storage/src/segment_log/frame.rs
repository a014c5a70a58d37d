//! The format of a frame, which holds everything persisted together.
//!
//! | bytes | field (numbers are little-endian) |
//! |---|---|
//! | 4 | length of the body |
//! | 4 | CRC-32 of the body |
//! | 8 | sequence number |
//! | 4 | CRC-32 of the three fields above |
//! | 4 | zeros |
//! | length | body |
//! | 0 to 7 | zeros, up to the next multiple of 8 |
//!
//! A body consists of a format byte, a kind byte and a postcard struct. There are two kinds: the *head* that
//! starts a segment, and a *group* of batches. In a group, the entries follow, each preceded by its length,
//! and then any zeros that pad the frame to the end of a block.
//!
//! Both CRCs of a group also cover the segment's random salt, which the head records, so that no stored value
//! can be made to look like a frame. The header has a CRC of its own because the bytes after a damaged frame
//! are searched for headers, and stored values must not be able to slow that search down.

use std::path::Path;

use raft::{Batch, Entry, HardState, Index, Install, Terms};
use serde::{Deserialize, Serialize};

use crate::{
    Error,
    codec::{self, FORMAT, HardStateRecord, LogMeta, SealedRecord as _},
};

pub(super) const HEADER_BYTES: usize = 24;
pub(super) const ALIGNMENT_BYTES: usize = 8;

// The values of a body's kind byte.
const HEAD: u8 = 1;
const GROUP: u8 = 2;

/// The first frame of a segment: the state of the log at that point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHead {
    pub meta: LogMeta,
    pub hard: HardState,
    /// The last entry of the log. Later entries in older segments are no longer part of it.
    pub last: Index,
    /// The sequence number of the oldest segment that the log still needs, which may be this one.
    pub oldest: u64,
}

/// The net effect of batches that are persisted together.
pub(super) struct BatchGroup<'a> {
    /// The newest hard state in the batches; `None` if none of them has one.
    pub hard: Option<HardState>,
    /// The entries after this index are replaced by `entries`.
    pub keep: Index,
    pub entries: Vec<&'a Entry>,
    /// The mark and the generation after the group.
    pub meta: LogMeta,
    /// The terms of the whole log after the group.
    pub terms: Terms,
}

/// A `BatchGroup` as read back from a frame, with its entries still encoded.
pub(super) struct StoredGroup<'a> {
    pub hard: Option<HardState>,
    /// The group's `count` entries replace all entries after this index.
    pub keep: Index,
    pub count: usize,
    entries: &'a [u8],
}

/// The decoded body of a frame.
pub(super) enum FrameBody<'a> {
    Head { salt: u64, head: SegmentHead },
    Group(StoredGroup<'a>),
}

/// The stored form of a `SegmentHead`, with the segment's salt.
#[derive(Serialize, Deserialize)]
struct HeadRecord {
    salt: u64,
    meta: LogMeta,
    hard: HardStateRecord,
    last: u64,
    oldest: u64,
}

/// The stored form of a group, which `count` entries follow.
#[derive(Serialize, Deserialize)]
struct GroupRecord {
    hard: Option<HardStateRecord>,
    keep: u64,
    count: u64,
}

/// The decoded header of a frame. `length` and `crc` describe the body.
#[derive(Clone, Copy)]
pub(super) struct FrameHeader {
    pub length: usize,
    crc: u32,
    pub sequence: u64,
}

impl FrameHeader {
    /// Decodes the header at the start of `bytes`. `None` if it is incomplete or fails its own CRC.
    pub fn decode(salt: u64, bytes: &[u8]) -> Option<FrameHeader> {
        let (fields, rest) = bytes.split_first_chunk::<16>()?;
        let header_crc = rest.first_chunk::<8>()?;
        if *header_crc != header_checksum(salt, fields) {
            return None;
        }

        let u32_at = |from: usize| {
            u32::from_le_bytes([fields[from], fields[from + 1], fields[from + 2], fields[from + 3]])
        };
        let sequence = u64::from(u32_at(8)) | u64::from(u32_at(12)) << 32;
        Some(FrameHeader { length: u32_at(0) as usize, crc: u32_at(4), sequence })
    }

    /// Returns the size of the whole frame, with header and padding.
    pub fn frame_bytes(&self) -> usize {
        (HEADER_BYTES + self.length).next_multiple_of(ALIGNMENT_BYTES)
    }

    /// Returns whether `body` has the CRC that this header records.
    pub fn matches_body(&self, salt: u64, body: &[u8]) -> bool {
        self.crc == checksum(salt, body)
    }
}

/// Appends a frame to `buffer`; the function `body` writes its body.
pub(super) fn encode(buffer: &mut Vec<u8>, salt: u64, sequence: u64, body: impl FnOnce(&mut Vec<u8>)) {
    // The header depends on the body, so leave room for it and fill it in afterwards.
    let start = buffer.len();
    buffer.resize(start + HEADER_BYTES, 0);
    body(buffer);

    let body_start = start + HEADER_BYTES;
    let length = u32::try_from(buffer.len() - body_start).expect("a group of batches is far below 4 GiB");
    let crc = checksum(salt, &buffer[body_start..]);
    let header = &mut buffer[start..body_start];
    header[..4].copy_from_slice(&length.to_le_bytes());
    header[4..8].copy_from_slice(&crc.to_le_bytes());
    header[8..16].copy_from_slice(&sequence.to_le_bytes());
    let header_crc = header_checksum(salt, &header[..16]);
    header[16..].copy_from_slice(&header_crc);

    buffer.resize(start + (buffer.len() - start).next_multiple_of(ALIGNMENT_BYTES), 0);
}

fn checksum(salt: u64, body: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&salt.to_le_bytes());
    crc.update(body);
    crc.finalize()
}

/// Returns the last 8 bytes of a header: the CRC of `fields`, and four zeros.
fn header_checksum(salt: u64, fields: &[u8]) -> [u8; 8] {
    u64::from(checksum(salt, fields)).to_le_bytes()
}

impl SegmentHead {
    /// Appends the body of a head frame to `buffer`.
    pub fn encode(&self, salt: u64, buffer: &mut Vec<u8>) {
        let record = HeadRecord {
            salt,
            meta: self.meta,
            hard: self.hard.to_mirror(),
            last: self.last,
            oldest: self.oldest,
        };
        buffer.extend([FORMAT, HEAD]);
        codec::append(buffer, &record);
    }
}

impl<'a> BatchGroup<'a> {
    /// Computes the net effect of `batches`, in order, on the log that `meta` and `terms` describe.
    pub fn of(batches: &'a [Batch], meta: LogMeta, terms: &Terms) -> BatchGroup<'a> {
        let mut group =
            BatchGroup { hard: None, keep: terms.last(), entries: Vec::new(), meta, terms: terms.clone() };

        for batch in batches {
            group.hard = batch.hard.or(group.hard);
            if let Some(install) = batch.install {
                group.install(install);
            }
            if let Some(from) = batch.truncate {
                group.terms.truncate(from);
                group.keep_up_to(from - 1);
            }
            for entry in &batch.entries {
                group.terms.push(entry.id);
                group.entries.push(entry);
            }
            if let Some(cut) = batch.cut {
                group.terms.cut(cut);
                group.advance_to_mark();
            }
        }
        group
    }

    /// Applies a snapshot. The entries after its mark stay only if the log holds the very entry at the mark.
    fn install(&mut self, install: Install) {
        let Install { mark, generation } = install;
        assert!(
            generation > self.meta.generation,
            "a snapshot of generation {generation} over {}",
            self.meta.generation
        );

        self.meta.generation = generation;
        if !self.terms.install(mark) {
            self.entries.clear();
            self.keep = mark.index;
        }
        self.advance_to_mark();
    }

    /// Drops the entries after `last`, whether they are in this group or already in the log.
    fn keep_up_to(&mut self, last: Index) {
        let kept_count = usize::try_from(last.saturating_sub(self.keep)).unwrap_or(usize::MAX);
        self.entries.truncate(kept_count);
        self.keep = self.keep.min(last);
    }

    /// Takes over the mark from `terms`, and drops the group's entries up to it, so that they are not written
    /// at all.
    fn advance_to_mark(&mut self) {
        self.meta.mark = self.terms.mark();
        let cut_count = self.meta.mark.index.saturating_sub(self.keep);
        self.entries.drain(..cut_count as usize);
        self.keep += cut_count;
    }

    /// Returns whether the group changes the mark or the generation, which only a segment's head can record.
    pub fn changes_meta(&self, before: LogMeta) -> bool {
        self.meta != before
    }

    /// Returns whether there is nothing to write to a log that has the metadata `before` and ends at `last`.
    pub fn changes_nothing(&self, before: LogMeta, last: Index) -> bool {
        !self.changes_meta(before) && self.hard.is_none() && self.keep == last && self.entries.is_empty()
    }

    /// Appends the body of a group frame to `buffer`.
    pub fn encode(&self, buffer: &mut Vec<u8>) {
        let record = GroupRecord {
            hard: self.hard.map(|hard| hard.to_mirror()),
            keep: self.keep,
            count: self.entries.len() as u64,
        };
        buffer.extend([FORMAT, GROUP]);
        codec::append(buffer, &record);

        for entry in &self.entries {
            // The length prefix is filled in once the entry is encoded.
            let start = buffer.len();
            buffer.extend([0; 4]);
            codec::append_entry(buffer, entry);
            let length = u32::try_from(buffer.len() - start - 4).expect("an entry is far below 4 GiB");
            buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        }
    }
}

impl<'a> FrameBody<'a> {
    /// Decodes a body whose checksum has been verified. `path` names the log in errors.
    pub fn decode(path: &Path, bytes: &'a [u8]) -> Result<FrameBody<'a>, Error> {
        let damaged = || codec::corrupt(path, "log", "a frame cannot be decoded");
        let (format, rest) = bytes.split_first().ok_or_else(damaged)?;
        codec::check_version(path, *format)?;

        match rest.split_first() {
            Some((&HEAD, body)) => {
                let record: HeadRecord = postcard::from_bytes(body).map_err(|_| damaged())?;
                let hard = HardState::from_mirror(record.hard);
                let head = SegmentHead { meta: record.meta, hard, last: record.last, oldest: record.oldest };
                Ok(FrameBody::Head { salt: record.salt, head })
            }
            Some((&GROUP, body)) => {
                let (record, entries) =
                    postcard::take_from_bytes::<GroupRecord>(body).map_err(|_| damaged())?;
                let count = usize::try_from(record.count).map_err(|_| damaged())?;
                Ok(FrameBody::Group(StoredGroup {
                    hard: record.hard.map(HardState::from_mirror),
                    keep: record.keep,
                    count,
                    entries,
                }))
            }
            _ => Err(damaged()),
        }
    }
}

impl<'a> StoredGroup<'a> {
    /// Iterates over the index and the encoded bytes of each entry. `path` names the log in errors.
    pub fn entries(&self, path: &Path) -> impl Iterator<Item = (Index, Result<&'a [u8], Error>)> {
        let mut rest = self.entries;
        (1..=self.count as u64).map(move |offset| {
            let index = self.keep + offset;
            let entry_and_rest = rest
                .split_first_chunk::<4>()
                .and_then(|(length, bytes)| bytes.split_at_checked(u32::from_le_bytes(*length) as usize));
            match entry_and_rest {
                Some((entry, after)) => {
                    rest = after;
                    (index, Ok(entry))
                }
                None => (index, Err(codec::corrupt(path, "log", &format!("entry {index} is cut short")))),
            }
        })
    }
}
