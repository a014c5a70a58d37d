//! Finds the parts of an MP4, QuickTime or HEIF file without reading all of it. Such files consist of nested
//! *boxes*, each with a size and a type.
//!
//! No input makes this module panic, and no size in a file decides how much is allocated.

use std::{iter, ops::Range};

/// How many boxes of one parent [`find`] looks at. Each takes a read.
pub const BOXES_MAX: usize = 64;
/// The range of a file whose size is unknown.
pub const WHOLE_FILE: Range<u64> = 0..u64::MAX;
/// The length of the longest box header: a size, a type, and the 64-bit size that may follow.
const HEADER_BYTES: usize = 16;

/// Reads from a file, as `read(offset, length)`. It returns fewer bytes at the end of the file, or if they
/// are not available.
pub type Read<'a> = &'a dyn Fn(u64, usize) -> Vec<u8>;

/// A [`Read`] for a file in memory.
pub fn reader(bytes: &[u8]) -> impl Fn(u64, usize) -> Vec<u8> {
    move |at, length| {
        let rest = usize::try_from(at).ok().and_then(|at| bytes.get(at..)).unwrap_or_default();
        rest[..length.min(rest.len())].to_vec()
    }
}

/// Reads up to `max_bytes` from the start of `range`.
pub fn beginning(read: Read<'_>, range: Range<u64>, max_bytes: usize) -> Vec<u8> {
    read(range.start, range.end.saturating_sub(range.start).min(max_bytes as u64) as usize)
}

/// Advances the start of `range` by `bytes`.
pub fn skip(range: Range<u64>, bytes: u64) -> Range<u64> {
    range.start.saturating_add(bytes)..range.end
}

/// Iterates over the boxes in a range, up to the first damaged one. Yields each box's type and the range of
/// its contents.
pub fn boxes(read: Read<'_>, mut rest: Range<u64>) -> impl Iterator<Item = ([u8; 4], Range<u64>)> {
    iter::from_fn(move || {
        let header = beginning(read, rest.clone(), HEADER_BYTES);
        let mut fields = Fields(&header);
        let size = fields.number(4)?;
        let kind = fields.take(4)?.try_into().ok()?;

        // Size 0 means that the box extends to the end, and size 1 that a 64-bit size follows.
        let (size, header_bytes) = match size {
            0 => (rest.end - rest.start, 8),
            1 => (fields.number(8)?, 16),
            size => (size, 8),
        };
        if size < header_bytes {
            return None;
        }

        let whole = rest.start..rest.start.saturating_add(size).min(rest.end);
        rest.start = whole.end;
        Some((kind, skip(whole, header_bytes)))
    })
}

/// Returns the range of the contents of the first box of type `wanted` in `parent`. `None` if there is none
/// among the first `BOXES_MAX`.
pub fn find(read: Read<'_>, parent: Range<u64>, wanted: &[u8; 4]) -> Option<Range<u64>> {
    boxes(read, parent).take(BOXES_MAX).find(|(kind, _)| kind == wanted).map(|(_, contents)| contents)
}

/// A cursor over the unread bytes of a box. Its methods return `None` if too few bytes are left.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (field, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(field)
    }

    /// Reads a big-endian number that is `bytes` long. With a length of 0, the number is 0.
    pub fn number(&mut self, bytes: usize) -> Option<u64> {
        Some(self.take(bytes)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// Reads the version with which many boxes begin, and skips the flags after it.
    pub fn version(&mut self) -> Option<u8> {
        Some(self.take(4)?[0])
    }
}
