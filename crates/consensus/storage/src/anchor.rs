//! A small file that records how far the log once reached.
//!
//! If a disk loses data that it claimed to have synced, a database opens without it and reports no error. The
//! anchor is written separately from the log, so it can reveal this: a log that does not reach its anchor
//! proves that the disk lost synced data.
//!
//! Two slots are written in turn, so that a torn write leaves the other one intact. Each has a checksum and a
//! sequence number, and the newest valid one counts. The slots lie in different 4 KiB pages, the unit in
//! which kernels and SD cards write.
//!
//! Invariants:
//! - the anchor records only what is already durable in the log, so on a disk that keeps its data the log
//!   always reaches the anchor;
//! - the recorded position never decreases, because committed entries are never truncated;
//! - after the first failed write every later one is refused.

use std::{
    fs::File,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use crate::{AnchorRecord, Error, codec, durable, write_poison::WritePoison};

/// The open anchor file. It has one writer.
#[derive(Debug)]
pub struct Anchor {
    path: PathBuf,
    file: File,
    /// The slot that holds the newest record.
    slot: usize,
    /// The sequence number of the newest record.
    sequence: u64,
    newest: AnchorRecord,
    poison: WritePoison,
}

const SLOT_BYTES: usize = 4096;
const SLOTS: usize = 2;

impl Anchor {
    /// Creates a new anchor file at `path`, durably, replacing any other.
    pub fn create(path: &Path, record: AnchorRecord) -> Result<Anchor, Error> {
        let mut bytes = encode_slot(0, &record);
        bytes.resize(SLOTS * SLOT_BYTES, 0);
        durable::replace_file(path, &bytes)?;
        Anchor::open(path)
    }

    /// Opens an existing anchor file and reads its newest valid record. One damaged slot is tolerated if the
    /// other is valid; an I/O error or a newer format in either slot is an error.
    pub fn open(path: &Path) -> Result<Anchor, Error> {
        let file =
            File::options().read(true).write(true).open(path).map_err(Error::io("cannot open", path))?;
        // A process that was killed before its sync may have left a slot that exists only in the page cache.
        // That slot must be durable before the next write overwrites the other one.
        durable::sync_and_evict(&file).map_err(Error::io("cannot sync", path))?;
        Anchor::from_file(path, file)
    }

    /// Reads the newest valid record like `open`, but needs no permission to write.
    pub(crate) fn read_from(path: &Path) -> Result<AnchorRecord, Error> {
        let file = File::open(path).map_err(Error::io("cannot open", path))?;
        Ok(Anchor::from_file(path, file)?.newest)
    }

    fn from_file(path: &Path, file: File) -> Result<Anchor, Error> {
        let mut newest: Option<(usize, u64, AnchorRecord)> = None;
        let mut fault = codec::corrupt(path, "anchor", "both slots are empty");
        for number in 0..SLOTS {
            match read_slot(&file, path, number) {
                Ok(Some((sequence, record))) => {
                    let is_outdated = newest.as_ref().is_some_and(|(_, other, _)| is_newer(*other, sequence));
                    if !is_outdated {
                        newest = Some((number, sequence, record));
                    }
                }
                Ok(None) => {}
                Err(newer @ Error::Newer { .. }) => return Err(newer),
                Err(error @ Error::Io { .. }) => return Err(error),
                Err(error) => fault = error,
            }
        }

        let (slot, sequence, newest) = newest.ok_or(fault)?;
        Ok(Anchor { path: path.into(), file, slot, sequence, newest, poison: WritePoison::default() })
    }

    /// The newest record.
    pub fn read(&self) -> &AnchorRecord {
        &self.newest
    }

    /// Makes `record` the newest one, durably. Panics if its index or term is lower than that of the last
    /// record, or if it names another node.
    pub fn write(&mut self, record: &AnchorRecord) -> Result<(), Error> {
        let before = self.newest.reached;
        assert!(
            record.reached.index >= before.index,
            "the anchor goes back from {before} to {}",
            record.reached
        );
        assert!(record.hard.term >= self.newest.hard.term, "the anchor's term goes back");
        assert_eq!(record.node, self.newest.node, "an anchor belongs to one node");

        let sequence = self.sequence.wrapping_add(1);
        // Always write the other slot, so that a torn write cannot damage the newest record.
        let other_slot = (self.slot + 1) % SLOTS;
        self.poison.run(|| {
            let offset = (other_slot * SLOT_BYTES) as u64;
            self.file
                .write_all_at(&encode_slot(sequence, record), offset)
                .and_then(|()| self.file.sync_data())
                .map_err(Error::io("cannot write", &self.path))
        })?;

        self.sequence = sequence;
        self.slot = other_slot;
        self.newest = record.clone();
        Ok(())
    }
}

/// Encodes a slot: a length (2 bytes, little-endian), then the sealed record, then zeros.
fn encode_slot(sequence: u64, record: &AnchorRecord) -> Vec<u8> {
    let sealed = codec::seal(&(sequence, record.clone()));
    let mut bytes = (sealed.len() as u16).to_le_bytes().to_vec();
    bytes.extend(sealed);
    assert!(bytes.len() <= SLOT_BYTES, "an anchor record outgrew its slot");
    bytes.resize(SLOT_BYTES, 0);
    bytes
}

/// Reads the sequence number and the record in a slot. Returns `None` if the slot was never written.
fn read_slot(file: &File, path: &Path, number: usize) -> Result<Option<(u64, AnchorRecord)>, Error> {
    let mut bytes = [0; SLOT_BYTES];
    let read = file.read_exact_at(&mut bytes, (number * SLOT_BYTES) as u64);
    match read {
        Err(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => {
            return Err(codec::corrupt(path, "anchor", "it is too short"));
        }
        read => read.map_err(Error::io("cannot read", path))?,
    }
    if bytes == [0; SLOT_BYTES] {
        return Ok(None);
    }

    let length = u16::from_le_bytes([bytes[0], bytes[1]]) as usize;
    let sealed = bytes
        .get(2..2 + length)
        .ok_or_else(|| codec::corrupt(path, "anchor slot", "its length makes no sense"))?;
    codec::unseal(path, sealed).map(Some)
}

/// Returns whether the sequence number `number` comes after `other`. The comparison wraps around, because a
/// slot with the highest number would otherwise count as newer than every later write.
fn is_newer(number: u64, other: u64) -> bool {
    number.wrapping_sub(other).cast_signed() > 0
}

#[cfg(test)]
mod tests {
    use raft::{HardState, LogId, NodeId, Term};

    use super::*;
    use crate::testing::Scratch;

    fn at(index: u64) -> AnchorRecord {
        AnchorRecord {
            cluster_id: Some([7; 16]),
            node: NodeId(3),
            hard: HardState { term: Term(2), vote: Some(NodeId(3)) },
            reached: LogId::new(Term(2), index),
        }
    }

    fn damage(path: &Path, slot: usize) {
        let file = File::options().write(true).open(path).unwrap();
        file.write_all_at(&[0xff; 100], (slot * SLOT_BYTES + 5) as u64).unwrap();
    }

    #[test]
    fn the_newest_record_is_read_back() {
        let dir = Scratch::create();
        let path = dir.join("anchor");
        let mut anchor = Anchor::create(&path, AnchorRecord::blank(NodeId(3))).unwrap();
        assert_eq!(*Anchor::open(&path).unwrap().read(), AnchorRecord::blank(NodeId(3)));

        for index in 1..=5 {
            anchor.write(&at(index)).unwrap();
            assert_eq!(*Anchor::open(&path).unwrap().read(), at(index));
        }

        let mut reopened = Anchor::open(&path).unwrap();
        reopened.write(&at(6)).unwrap();
        assert_eq!(*Anchor::open(&path).unwrap().read(), at(6), "numbering goes on over a restart");
    }

    #[test]
    fn a_slot_with_the_last_number_has_a_successor() {
        for sequence in [u64::MAX, u64::MAX - 1, u64::MAX / 2] {
            for position in 0..SLOTS {
                let dir = Scratch::create();
                let path = dir.join("anchor");
                drop(Anchor::create(&path, at(1)).unwrap());
                let file = File::options().write(true).open(&path).unwrap();
                file.write_all_at(&encode_slot(sequence, &at(2)), (position * SLOT_BYTES) as u64).unwrap();

                let mut anchor = Anchor::open(&path).unwrap();
                for index in anchor.read().reached.index + 1..6 {
                    anchor.write(&at(index)).unwrap();
                    anchor = Anchor::open(&path).unwrap();
                    assert_eq!(*anchor.read(), at(index), "from number {sequence} in slot {position} on");
                }
            }
        }
    }

    #[test]
    fn a_torn_write_leaves_the_record_before_it() {
        let dir = Scratch::create();
        let path = dir.join("anchor");
        let mut anchor = Anchor::create(&path, at(1)).unwrap();
        anchor.write(&at(2)).unwrap();
        damage(&path, 1);

        let mut reopened = Anchor::open(&path).unwrap();
        assert_eq!(*reopened.read(), at(1));
        reopened.write(&at(3)).unwrap();
        assert_eq!(*Anchor::open(&path).unwrap().read(), at(3), "the torn slot is rewritten");

        damage(&path, 0);
        damage(&path, 1);
        assert!(matches!(Anchor::open(&path), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn a_short_file_is_damaged() {
        let dir = Scratch::create();
        let path = dir.join("anchor");
        std::fs::write(&path, [1; 100]).unwrap();
        assert!(matches!(Anchor::open(&path), Err(Error::Corrupt { .. })));
    }

    #[test]
    #[should_panic(expected = "the anchor goes back")]
    fn the_position_never_goes_back() {
        let dir = Scratch::create();
        let mut anchor = Anchor::create(&dir.join("anchor"), at(2)).unwrap();
        let _ = anchor.write(&at(1));
    }
}
