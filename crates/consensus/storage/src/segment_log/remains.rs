//! Reads whatever is intact of a log, without changing any file.
//!
//! Damage splits a log into *runs* of consecutive intact frames; an intact log is one run. A run *continues* a
//! state if it holds the state's last entry, and those that follow.

use std::{
    mem,
    path::{Path, PathBuf},
};

use raft::{Entry, Index, LogId, Membership, Term, Terms};

use super::{
    frame::FrameBody,
    positions::Positions,
    read_range,
    scan::{Memberships, OpenSegment, ScanReader},
    segment::{self, ClosedSegment, FrameReader, Segment},
};
use crate::{
    Error,
    codec::{self, LogMeta},
};

/// The intact parts of a log that may be damaged or missing.
pub(crate) struct LogRemains {
    dir: PathBuf,
    /// Oldest first.
    runs: Vec<Run>,
    /// The first damage that was found; `None` if the log opens.
    pub damage: Option<String>,
}

struct Run {
    segments: Vec<ClosedSegment>,
    positions: Positions,
    meta: LogMeta,
    terms: Terms,
    memberships: Memberships,
    /// The node's term at the end of the run.
    term: Term,
}

impl LogRemains {
    /// Reads the log in `dir`. Fails only for reasons other than damage, such as a missing permission.
    pub fn read(dir: &Path) -> Result<LogRemains, Error> {
        let mut remains = LogRemains { dir: dir.into(), runs: Vec::new(), damage: None };
        let files = remains.unless_damaged(segment::list(dir))?.unwrap_or_default();
        let Some((newest_sequence, newest_path)) = files.last() else {
            remains.note_damage("it has no segment");
            return Ok(remains);
        };
        let newest = remains.unless_damaged(Segment::open_to_read(newest_path, *newest_sequence))?;
        let oldest = newest.map_or(files[0].0, |(_, head, _)| head.oldest);

        let mut reader = ScanReader::new(dir, oldest);
        for (sequence, path) in files.iter().filter(|(sequence, _)| *sequence >= oldest) {
            let result = Segment::open_to_read(path, *sequence)
                .and_then(|segment| remains.read_segment(&mut reader, segment));
            remains.unless_damaged(result)?;
        }

        if !reader.terms.is_complete() {
            remains.note_damage("its first entries are missing");
        }
        remains.add_run(reader);
        Ok(remains)
    }

    /// Adds a segment to the run in `reader`, and starts a new run after each gap.
    fn read_segment(
        &mut self,
        reader: &mut ScanReader<'_>,
        (segment, head, start): OpenSegment,
    ) -> Result<(), Error> {
        let dir = reader.dir;
        if self.unless_damaged(reader.apply_head(&segment, &head))?.is_none() {
            self.add_run(mem::replace(reader, ScanReader::new(dir, segment.sequence())));
            reader.apply_head(&segment, &head)?;
        }
        reader.segments.push(segment.to_closed());

        let mut end = reader.read_frames(&segment, start)?;
        let mut unreadable = reader.sequence;
        while let Some((offset, sequence)) = segment.find_frame_after(end, unreadable)? {
            self.note_damage(&format!("frame {unreadable} cannot be read, but a later one can"));
            end = offset;
            unreadable = sequence;

            let mut frames = FrameReader::new(&segment, offset, sequence);
            let Some(body) = frames.next()? else { continue };
            let FrameBody::Group(group) = FrameBody::decode(dir, body)? else { continue };
            let next_run = ScanReader {
                segments: vec![segment.to_closed()],
                meta: head.meta,
                terms: Terms::new(head.meta.mark, group.keep),
                hard: reader.hard,
                ..ScanReader::new(dir, sequence)
            };
            self.add_run(mem::replace(reader, next_run));

            end = reader.read_frames(&segment, offset)?;
            unreadable = reader.sequence;
        }
        Ok(())
    }

    fn add_run(&mut self, reader: ScanReader<'_>) {
        let ScanReader { segments, positions, meta, terms, memberships, hard, .. } = reader;
        if !segments.is_empty() {
            self.runs.push(Run { segments, positions, meta, terms, memberships, term: hard.term });
        }
    }

    fn note_damage(&mut self, detail: &str) {
        self.damage.get_or_insert_with(|| codec::corrupt(&self.dir, "log", detail).to_string());
    }

    /// Notes an error that means damage, and returns `None` for it.
    fn unless_damaged<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error) if error.is_damage() => {
                self.damage.get_or_insert_with(|| error.to_string());
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Returns the newest mark and generation that can be read.
    pub fn meta(&self) -> Option<LogMeta> {
        self.runs.last().map(|run| run.meta)
    }

    /// Returns the last index of the newest run, or 0 if nothing can be read.
    pub fn last_index(&self) -> Index {
        self.runs.last().map_or(0, |run| run.terms.last())
    }

    /// Returns the latest term that the node is known to have entered.
    pub fn term(&self) -> Term {
        self.runs.iter().map(|run| run.term).max().unwrap_or_default()
    }

    /// Returns the newest configuration entry that can be read.
    pub fn membership(&self) -> Option<&(LogId, Membership)> {
        self.runs.iter().rev().find_map(|run| run.memberships.last())
    }

    /// Returns the last entry of the run that continues a state at `applied`; `None` if no run does.
    pub fn end_after(&self, applied: LogId) -> Option<LogId> {
        let terms = &self.run_after(applied)?.terms;
        terms.at(terms.last())
    }

    /// Passes the entries that continue a state at `applied` to `visit`, in order.
    pub fn read_after(
        &self,
        applied: LogId,
        mut visit: impl FnMut(Entry) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some(run) = self.run_after(applied) else { return Ok(()) };
        let mut next = applied.index + 1;
        for range in run.positions.within(next, run.terms.last()) {
            let closed = run.segments.iter().find(|segment| segment.sequence == range.position.segment);
            let segment = closed.expect("a range lies in a segment").open()?;
            read_range(&self.dir, &segment, range, &mut next, &mut |entry| visit(entry).map(|()| true))?;
        }
        Ok(())
    }

    fn run_after(&self, applied: LogId) -> Option<&Run> {
        self.runs.iter().rev().find(|Run { terms, .. }| {
            // A run that begins after damage knows the log's mark, but lacks the entries that follow the mark.
            let has_rest = terms.last() == applied.index || terms.at(applied.index + 1).is_some();
            applied.index >= terms.mark().index && terms.at(applied.index) == Some(applied) && has_rest
        })
    }
}
