//! The scan at a start: reads every frame of the log, and recovers the state that the writer continues.
//!
//! It refuses a damaged log, drops a torn last frame, and syncs everything that it keeps. The
//! [parent module](super) defines the terms, and has the invariants by which damage differs from a torn write.

use std::{fs::File, path::Path};

use raft::{Entry, HardState, LogId, Membership, Payload, Terms};

use super::{
    frame::{FrameBody, SegmentHead},
    positions::{Position, Positions},
    segment::{self, ClosedSegment, FrameReader, Segment},
};
use crate::{
    Error,
    codec::{self, LogMeta},
    durable,
};

/// The configuration entries of the log, in order.
pub(super) type Memberships = Vec<(LogId, Membership)>;

/// Returns the id and the membership of a configuration entry, or `None` for any other entry.
pub(super) fn membership_of(entry: &Entry) -> Option<(LogId, Membership)> {
    let Payload::Membership(membership) = &entry.payload else { return None };
    Some((entry.id, membership.clone()))
}

/// The state of a log, as recovered by reading all of its segments at startup.
pub(super) struct StartupScan {
    pub segments: Vec<ClosedSegment>,
    /// The last of `segments`, open for writing.
    pub newest: Segment,
    pub positions: Positions,
    pub meta: LogMeta,
    pub terms: Terms,
    pub memberships: Memberships,
    pub hard: HardState,
    /// The sequence number of the next frame.
    pub sequence: u64,
    /// The offset of the next frame in the newest segment.
    pub end: u64,
}

impl StartupScan {
    /// Reads all frames, drops a torn last one, and makes the others durable.
    pub fn run(dir: &Path) -> Result<StartupScan, Error> {
        let mut files = segment::list(dir)?;
        let damaged = |detail: &str| codec::corrupt(dir, "log", detail);
        let (newest_sequence, newest_path) = files.pop().ok_or_else(|| damaged("it has no segment"))?;

        // Read the newest segment from the disk, not from the page cache. Older segments were synced before
        // it was started.
        File::open(&newest_path)
            .and_then(|file| durable::sync_and_evict(&file))
            .map_err(Error::io("cannot sync", &newest_path))?;
        let newest = Segment::open(&newest_path, newest_sequence)?;
        let oldest = newest.1.oldest;

        // Segments before the oldest needed one were left by an interrupted cut. They are removed unread.
        let obsolete_count = files.partition_point(|(sequence, _)| *sequence < oldest);
        let obsolete: Vec<_> = files.drain(..obsolete_count).collect();

        let mut reader = ScanReader::new(dir, oldest);
        for (sequence, path) in files {
            reader.read_older(Segment::open(&path, sequence)?)?;
        }
        let scan = reader.read_newest(newest)?;

        // A segment's name is synced before anything more is written to it, but a killed process may not have
        // got that far.
        durable::sync_dir(dir)?;
        obsolete.iter().try_for_each(|(_, path)| segment::remove(path))?;
        Ok(scan)
    }
}

/// Replays the segments from the oldest on, and holds the state of the log that has been read so far.
pub(super) struct ScanReader<'a> {
    pub dir: &'a Path,
    pub segments: Vec<ClosedSegment>,
    pub positions: Positions,
    pub meta: LogMeta,
    pub terms: Terms,
    pub memberships: Memberships,
    pub hard: HardState,
    /// The sequence number of the next frame.
    pub sequence: u64,
}

/// A segment just opened, its head, and the position of the frame after the head.
pub(super) type OpenSegment = (Segment, SegmentHead, u64);

impl<'a> ScanReader<'a> {
    /// Starts with an empty log. `oldest` is the sequence number that the first segment must have.
    pub fn new(dir: &'a Path, oldest: u64) -> ScanReader<'a> {
        let meta = LogMeta { generation: 0, mark: LogId::ZERO };
        let hard = HardState::default();
        let terms = Terms::new(LogId::ZERO, 0);
        ScanReader {
            dir,
            segments: Vec::new(),
            positions: Positions::default(),
            meta,
            terms,
            memberships: Vec::new(),
            hard,
            sequence: oldest,
        }
    }

    fn damaged(&self, detail: &str) -> Error {
        codec::corrupt(self.dir, "log", detail)
    }

    /// Reads an older segment up to the first unreadable frame. The sequence number of the next segment shows
    /// whether that was really its end.
    fn read_older(&mut self, (segment, head, start): OpenSegment) -> Result<(), Error> {
        self.apply_head(&segment, &head)?;
        self.read_frames(&segment, start)?;
        self.sync_and_add(&segment)
    }

    /// Reads the newest segment, truncates it after its last intact frame, and completes the scan.
    fn read_newest(mut self, (segment, head, start): OpenSegment) -> Result<StartupScan, Error> {
        self.apply_head(&segment, &head)?;
        let end = self.read_frames(&segment, start)?;

        // Only the last write can be torn, so a later frame proves damage.
        if segment.find_frame_after(end, self.sequence)?.is_some() {
            return Err(self.damaged(&format!(
                "{segment}: frame {} cannot be read, but a later one can",
                self.sequence
            )));
        }
        segment.truncate(end)?;
        self.sync_and_add(&segment)?;

        if !self.terms.is_complete() {
            return Err(self.damaged(&format!("the entries after its mark {} are missing", self.meta.mark)));
        }

        let ScanReader { segments, positions, meta, terms, memberships, hard, sequence, .. } = self;
        Ok(StartupScan {
            segments,
            newest: segment,
            positions,
            meta,
            terms,
            memberships,
            hard,
            sequence,
            end,
        })
    }

    fn sync_and_add(&mut self, segment: &Segment) -> Result<(), Error> {
        segment.sync()?;
        self.segments.push(segment.to_closed());
        Ok(())
    }

    /// Checks that a segment continues the log read so far, and applies the cut, snapshot or truncation that
    /// its head records.
    pub fn apply_head(&mut self, segment: &Segment, head: &SegmentHead) -> Result<(), Error> {
        if segment.sequence() != self.sequence {
            return Err(self.damaged(&format!("{segment} should begin with frame {}", self.sequence)));
        }

        if self.segments.is_empty() {
            // The log began in earlier segments that are no longer needed.
            self.meta = head.meta;
            self.terms = Terms::new(head.meta.mark, head.last);
        }

        let last = self.terms.last();
        let before = self.meta;
        let after = head.meta;
        // Without a cut or a snapshot, a segment begins where the previous one ended. With one, the log may
        // be shorter or start again at the mark.
        let continues_log = if before == after {
            head.last == last
        } else {
            after.mark.index >= before.mark.index
                && after.generation >= before.generation
                && (after.mark.index..=last.max(after.mark.index)).contains(&head.last)
        };
        if !continues_log {
            return Err(self.damaged(&format!("{segment} does not continue the segment before it")));
        }

        if head.last > last {
            // A snapshot beyond the end of the log has replaced all entries.
            self.positions = Positions::default();
            self.terms = Terms::new(after.mark, head.last);
        }
        if head.last < last {
            self.positions.truncate(head.last);
            self.terms.truncate(head.last + 1);
        }
        self.memberships.retain(|(id, _)| id.index <= head.last);
        self.positions.cut(after.mark.index, head.last);
        self.terms.move_mark(after.mark);

        self.meta = after;
        self.hard = head.hard;
        self.sequence += 1;
        Ok(())
    }

    /// Verifies and replays the frames from offset `start` on. Returns the offset after the last intact one.
    pub fn read_frames(&mut self, segment: &Segment, start: u64) -> Result<u64, Error> {
        let mut frames = FrameReader::new(segment, start, self.sequence);
        loop {
            let offset = frames.offset();
            let sequence = self.sequence;
            let Some(body) = frames.next()? else { return Ok(offset) };
            let FrameBody::Group(group) = FrameBody::decode(self.dir, body)? else {
                return Err(self.damaged(&format!("{segment} has two heads")));
            };

            let last = self.terms.last();
            if group.keep > last || group.keep < self.meta.mark.index {
                return Err(
                    self.damaged(&format!("frame {sequence} in {segment} does not continue entry {last}"))
                );
            }

            let position = Position { first: group.keep + 1, segment: segment.sequence(), offset, sequence };
            self.positions.put(position, group.count, last);
            self.terms.truncate(group.keep + 1);
            self.memberships.retain(|(id, _)| id.index <= group.keep);

            for (index, bytes) in group.entries(self.dir) {
                let entry = codec::decode_entry(self.dir, index, bytes?)?;
                if let Some(before) = self.terms.at(index - 1).filter(|before| before.term > entry.id.term) {
                    return Err(
                        self.damaged(&format!("entry {} follows {before}, of a later term", entry.id))
                    );
                }
                self.terms.push(entry.id);
                self.memberships.extend(membership_of(&entry));
            }

            self.hard = group.hard.unwrap_or(self.hard);
            self.sequence += 1;
        }
    }
}
