//! The creation time of an MP4, QuickTime or 3GP video. It may be at the end of the file, so this walks from box to
//! box, and holds only one header.

/// A box's size and type, and then either a long size, or the version and the creation time of `mvhd`.
const HEADER_BYTES: usize = 20;
/// Boxes that are passed before the search ends.
const BOXES_MAX: usize = 64;
const FIRST_BOXES: [&[u8]; 6] = [b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip"];
const FROM_1904_TO_1970_S: u64 = 2_082_844_800;

#[derive(Debug, Default)]
pub struct CreationTime {
    /// Of the current box, of which `header` has the first bytes.
    offset: u64,
    header: Vec<u8>,
    boxes: usize,
    is_done: bool,
    found_ms: Option<i64>,
}

impl CreationTime {
    /// Reads only what it needs. `read` gets an offset and a length, and returns nothing at the end.
    pub fn read(read: impl Fn(u64, usize) -> Vec<u8>) -> Option<i64> {
        let mut time = CreationTime::default();
        while !time.is_done {
            let (at, bytes) = (time.wanted(), read(time.wanted(), HEADER_BYTES));
            time.is_done = bytes.is_empty();
            time.write(at, &bytes);
        }
        time.found_ms
    }

    /// Takes the bytes at this offset of the file. They must come in order.
    pub fn write(&mut self, at: u64, bytes: &[u8]) {
        while !self.is_done {
            let skipped = self.wanted().checked_sub(at).and_then(|skipped| usize::try_from(skipped).ok());
            let Some(rest @ [_, ..]) = skipped.and_then(|skipped| bytes.get(skipped..)) else { return };
            self.header.extend(rest.iter().take(HEADER_BYTES - self.header.len()));
            if self.header.len() == HEADER_BYTES {
                self.next_box();
            }
        }
    }

    /// In UTC, as milliseconds since 1970.
    pub fn found_ms(&self) -> Option<i64> {
        self.found_ms
    }

    fn wanted(&self) -> u64 {
        self.offset.saturating_add(self.header.len() as u64)
    }

    fn next_box(&mut self) {
        let header = &self.header;
        let number = |at: usize, bytes: usize| {
            header[at..at + bytes].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        let (size, header_size) = if number(0, 4) == 1 { (number(8, 8), 16) } else { (number(0, 4), 8) };
        let kind = &header[4..8];
        if kind == b"mvhd" {
            let seconds = number(12, if header[8] == 1 { 8 } else { 4 }).checked_sub(FROM_1904_TO_1970_S);
            self.found_ms = seconds.and_then(|seconds| i64::try_from(seconds).ok()?.checked_mul(1_000));
        }
        self.is_done = kind == b"mvhd"
            || size < header_size
            || self.boxes == BOXES_MAX
            || self.boxes == 0 && !FIRST_BOXES.contains(&kind);
        let passed = if kind == b"moov" { header_size } else { size };
        self.header.drain(..passed.min(HEADER_BYTES as u64) as usize);
        (self.offset, self.boxes) = (self.offset.saturating_add(passed), self.boxes + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: i64 = 1_752_401_700_000;

    fn boxed(kind: &[u8], body: &[u8]) -> Vec<u8> {
        [&(body.len() as u32 + 8).to_be_bytes()[..], kind, body].concat()
    }

    fn movie(version: u8, seconds: u64) -> Vec<u8> {
        let time = &seconds.to_be_bytes()[if version == 1 { 0 } else { 4 }..];
        boxed(b"moov", &boxed(b"mvhd", &[&[version, 0, 0, 0], time, &[0; 90]].concat()))
    }

    /// The same by seeking and in chunks of any size.
    fn found(file: &[u8]) -> Option<i64> {
        let read =
            CreationTime::read(|at, length| file.iter().skip(at as usize).take(length).copied().collect());
        for size in [1, 7, 20, 4_096] {
            let mut time = CreationTime::default();
            file.chunks(size)
                .enumerate()
                .for_each(|(number, chunk)| time.write((number * size) as u64, chunk));
            assert_eq!(time.found_ms(), read, "{size}");
        }
        read
    }

    #[test]
    fn time_is_found_before_and_after_the_frames() {
        let seconds = MS as u64 / 1_000 + FROM_1904_TO_1970_S;
        let start = [boxed(b"ftyp", b"qt  "), boxed(b"wide", b"")].concat();
        let long = [&[0, 0, 0, 1], &b"mdat"[..], &1_016_u64.to_be_bytes(), &[0; 1_000]].concat();
        for (version, frames) in [(0, boxed(b"mdat", &[0; 9_000])), (1, long)] {
            assert_eq!(found(&[&start[..], &frames, &movie(version, seconds)].concat()), Some(MS));
            assert_eq!(found(&[&start[..], &movie(version, seconds), &frames].concat()), Some(MS));
            assert_eq!(found(&[&start[..], &frames, &movie(version, 0)].concat()), None);
            assert_eq!(found(&[&start[..], &frames[..500]].concat()), None);
        }
        let after = |boxes| found(&[boxed(b"free", b"").repeat(boxes), movie(0, seconds)].concat());
        assert_eq!((after(BOXES_MAX - 1), after(BOXES_MAX)), (Some(MS), None));
        assert_eq!(found(&[boxed(b"JFIF", b""), movie(0, seconds)].concat()), None);
    }
}
