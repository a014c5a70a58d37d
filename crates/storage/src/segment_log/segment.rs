//! A segment: one file of frames.

use std::{
    fmt,
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use rustix::fs::{FallocateFlags, fallocate};

use super::frame::{self, ALIGNMENT_BYTES, BatchGroup, FrameBody, FrameHeader, HEADER_BYTES, SegmentHead};
use crate::{Error, codec, durable};

const PREFIX: &str = "log.";
/// Temporary name of a segment that is not part of the log yet.
const TEMP_NAME: &str = "log.new";
/// Space is allocated in steps of this size, so that the file stays contiguous on the disk.
const ALLOCATE_STEP_BYTES: u64 = 1 << 20;
/// Number of zeros that are written ahead of the frames at a time.
const ZEROS_BYTES: u64 = 256 << 10;
pub(super) const BLOCK_BYTES: u64 = 4 << 10;
/// A little more than a run of `positions`, so that reading one reads little of the next.
const READ_STEP_BYTES: usize = 80 << 10;
/// The head is encoded without a salt, because it has to be read before the salt is known.
const NO_SALT: u64 = 0;

pub(super) struct Segment {
    path: PathBuf,
    file: File,
    /// The sequence number of its first frame.
    sequence: u64,
    salt: u64,
    /// Size of the space allocated for the file.
    allocated: AtomicU64,
    /// End of the blocks that hold data, even if only zeros or frames of an earlier segment.
    filled: AtomicU64,
    /// The byte ranges that [`Segment::write`] has written.
    #[cfg(test)]
    pub writes: std::sync::Mutex<Vec<std::ops::Range<u64>>>,
}

/// How far a new segment was written.
pub(super) struct WriteProgress {
    pub head_end: u64,
    pub end: u64,
}

/// A segment that is not open. A log has many segments, but a process may have only few files open.
#[derive(Clone)]
pub(super) struct ClosedSegment {
    path: PathBuf,
    /// The sequence number of its first frame.
    pub sequence: u64,
    salt: u64,
    /// The length of the file when it was last checked.
    pub length: u64,
    /// Shared with the readers that looked up this name, to count them.
    readers: Arc<()>,
}

impl ClosedSegment {
    pub fn open(&self) -> Result<Segment, Error> {
        let ClosedSegment { path, sequence, salt, .. } = self.clone();
        let file = File::open(&path).map_err(Error::io("cannot open", &path))?;
        Ok(Segment::new(path, file, sequence, salt))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the segment may still have readers, each of which holds a copy of its name. Only meaningful
    /// once the name can no longer be looked up.
    pub fn may_have_readers(&self) -> bool {
        Arc::strong_count(&self.readers) > 1
    }

    /// Removes the file. The removal need not be durable: if a power cut brings the name back, its number is
    /// lower than the oldest segment named by the newest head.
    pub fn remove(&self) -> Result<(), Error> {
        remove(&self.path)
    }
}

pub(super) fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::io("cannot remove", path)),
    }
}

/// All segments in `dir` with their first sequence numbers, in ascending order.
pub(super) fn list(dir: &Path) -> Result<Vec<(u64, PathBuf)>, Error> {
    let mut segments = Vec::new();
    for item in fs::read_dir(dir).map_err(Error::io("cannot read", dir))? {
        let path = item.map_err(Error::io("cannot read", dir))?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if let Some(sequence) = name.strip_prefix(PREFIX).and_then(|number| number.parse().ok()) {
            segments.push((sequence, path));
        }
    }
    segments.sort_unstable();
    Ok(segments)
}

impl Segment {
    fn new(path: PathBuf, file: File, sequence: u64, salt: u64) -> Segment {
        Segment {
            path,
            file,
            sequence,
            salt,
            allocated: AtomicU64::new(0),
            filled: AtomicU64::new(0),
            #[cfg(test)]
            writes: Default::default(),
        }
    }

    /// Creates a segment from a head and, if given, the frame after it. It gets its name only once it is
    /// complete, and the name is durable on return. If there is a `spare`, it is overwritten: frames of the
    /// earlier segment that remain after the new ones have another salt and lower sequence numbers, so they
    /// are never taken for frames of this one.
    pub fn create(
        dir: &Path,
        spare: Option<PathBuf>,
        sequence: u64,
        head: &SegmentHead,
        first_group: Option<&BatchGroup<'_>>,
    ) -> Result<(Segment, WriteProgress), Error> {
        let salt = RandomState::new().hash_one(sequence);
        let mut bytes = Vec::new();
        frame::encode(&mut bytes, NO_SALT, sequence, |body| head.encode(salt, body));
        let head_end = bytes.len() as u64;
        if let Some(group) = first_group {
            frame::encode(&mut bytes, salt, sequence + 1, |body| group.encode(body));
        }
        let path = dir.join(format!("{PREFIX}{sequence:020}"));
        let is_new = spare.is_none();
        let temp = spare.unwrap_or_else(|| dir.join(TEMP_NAME));
        if is_new {
            // Remove what a process left that died before the rename.
            durable::unlink(&temp)?;
        }
        let file = File::options()
            .read(true)
            .write(true)
            .create_new(is_new)
            .open(&temp)
            .map_err(Error::io("cannot create", &temp))?;
        let segment = Segment::new(temp.clone(), file, sequence, salt);
        let length = segment.file.metadata().map_err(Error::io("cannot read", &temp))?.len();
        segment.record_length(length);
        segment.append(0, &mut bytes)?;
        durable::rename(&temp, &path)?;
        Ok((Segment { path, ..segment }, WriteProgress { head_end, end: bytes.len() as u64 }))
    }

    /// Opens the segment at `path`. Returns it with its head and the position of its next frame.
    pub fn open(path: &Path, sequence: u64) -> Result<(Segment, SegmentHead, u64), Error> {
        let file =
            File::options().read(true).write(true).open(path).map_err(Error::io("cannot open", path))?;
        let mut segment = Segment::new(path.into(), file, sequence, NO_SALT);
        let damaged = || codec::corrupt(path, "log segment", "its head cannot be read");
        let mut frames = FrameReader::new(&segment, 0, sequence);
        let body = frames.next()?.ok_or_else(damaged)?;
        let FrameBody::Head { salt, head } = FrameBody::decode(path, body)? else { return Err(damaged()) };
        let start = frames.offset();
        segment.salt = salt;
        Ok((segment, head, start))
    }

    /// The data needed to open the segment again later.
    pub fn to_closed(&self) -> ClosedSegment {
        let length = self.file.metadata().map_or(0, |meta| meta.len());
        ClosedSegment {
            path: self.path.clone(),
            sequence: self.sequence,
            salt: self.salt,
            length,
            readers: Arc::default(),
        }
    }

    /// The sequence number of its first frame.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    pub fn salt(&self) -> u64 {
        self.salt
    }

    /// Writes a frame durably, and zeros up to the end of its last block, because a block that is written
    /// completely need not be read first.
    pub fn append(&self, offset: u64, frame: &mut Vec<u8>) -> Result<(), Error> {
        let length = frame.len();
        fill_last_block(offset, frame);
        let result = self.write(offset, frame);
        frame.truncate(length);
        result
    }

    /// Writes exactly these bytes, durably.
    pub fn write(&self, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        let end = offset + bytes.len() as u64;
        // Ignore a failure: not every file system can allocate space in advance, and a full one may still
        // have space for these bytes. The write itself reports a full disk.
        let _ = self.allocate(end);
        #[cfg(test)]
        self.writes.lock().unwrap().push(offset..end);
        self.file.write_all_at(bytes, offset).map_err(Error::io("cannot write", &self.path))?;
        self.filled.fetch_max(end, Ordering::Relaxed);
        self.sync()
    }

    /// Records that the file ends here and holds data up to its end.
    fn record_length(&self, end: u64) {
        self.allocated.store(end, Ordering::Relaxed);
        self.filled.store(end, Ordering::Relaxed);
    }

    fn allocate(&self, end: u64) -> io::Result<()> {
        let allocated = self.allocated.load(Ordering::Relaxed);
        if end <= allocated {
            return Ok(());
        }
        let new_end = end.next_multiple_of(ALLOCATE_STEP_BYTES);
        fallocate(&self.file, FallocateFlags::empty(), allocated, new_end - allocated)?;
        // Count only space that the file really has, because writing zeros ahead must never run into a full
        // disk.
        self.allocated.store(new_end, Ordering::Relaxed);
        Ok(())
    }

    /// Writes zeros after the frames, which end at `end`, unless enough blocks for the next frames already
    /// hold data.
    pub fn fill_ahead(&self, end: u64) -> Result<(), Error> {
        let filled = self.filled.load(Ordering::Relaxed).next_multiple_of(BLOCK_BYTES);
        if filled >= end + ZEROS_BYTES / 4 || self.allocate(filled + ZEROS_BYTES).is_err() {
            return Ok(());
        }
        // Write block by block: newer kernels keep data written at once as one unit, and then account for,
        // and perhaps write, the whole unit again for each frame in it.
        for block in (filled..filled + ZEROS_BYTES).step_by(BLOCK_BYTES as usize) {
            self.file
                .write_all_at(&[0; BLOCK_BYTES as usize], block)
                .map_err(Error::io("cannot write", &self.path))?;
        }
        self.filled.store(filled + ZEROS_BYTES, Ordering::Relaxed);
        self.sync()
    }

    /// End of the blocks that hold data.
    #[cfg(test)]
    pub fn filled(&self) -> u64 {
        self.filled.load(Ordering::Relaxed)
    }

    pub fn sync(&self) -> Result<(), Error> {
        self.file.sync_data().map_err(|source| Error::Io {
            what: "cannot sync",
            path: self.path.clone(),
            source,
        })
    }

    /// Truncates the file at `end`.
    pub fn truncate(&self, end: u64) -> Result<(), Error> {
        self.record_length(end);
        self.file.set_len(end).map_err(Error::io("cannot shorten", &self.path))
    }

    /// Whether a frame with a sequence number above `sequence` begins anywhere after `offset`, even an
    /// incomplete one. If so, the frame before it was once synced.
    pub fn has_frame_after(&self, offset: u64, sequence: u64) -> Result<bool, Error> {
        let mut bytes = Vec::new();
        let mut chunk_offset = offset;
        loop {
            bytes.resize(READ_STEP_BYTES + HEADER_BYTES, 0);
            let read = read_at(&self.file, &mut bytes, chunk_offset)
                .map_err(Error::io("cannot read", &self.path))?;
            let has_later_header_at = |start: usize| {
                FrameHeader::decode(self.salt, &bytes[start..read])
                    .is_some_and(|header| header.sequence > sequence)
            };
            if (0..read.min(READ_STEP_BYTES)).step_by(ALIGNMENT_BYTES).any(has_later_header_at) {
                return Ok(true);
            }
            if read <= READ_STEP_BYTES {
                return Ok(false);
            }
            chunk_offset += READ_STEP_BYTES as u64;
        }
    }
}

impl fmt::Display for Segment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)
    }
}

/// Reads the frames of a segment in order.
pub(super) struct FrameReader<'a> {
    segment: &'a Segment,
    /// The sequence number of the next frame.
    sequence: u64,
    offset: u64,
    /// The bytes of the file that start at `buffered_at`.
    buffer: Vec<u8>,
    buffered_at: u64,
    /// Length of the file, once known. No frame extends beyond it.
    length: Option<u64>,
}

impl<'a> FrameReader<'a> {
    pub fn new(segment: &'a Segment, offset: u64, sequence: u64) -> FrameReader<'a> {
        FrameReader { segment, sequence, offset, buffer: Vec::new(), buffered_at: offset, length: None }
    }

    /// The position of the next frame.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The next frame's body; `None` if there is no complete frame with the next sequence number.
    pub fn next(&mut self) -> Result<Option<&[u8]>, Error> {
        let salt = self.segment.salt;
        let Some(header) = FrameHeader::decode(salt, self.peek(HEADER_BYTES)?) else { return Ok(None) };
        let too_long = header.length as u64 > self.file_len()?;
        if header.sequence != self.sequence || header.length == 0 || too_long {
            return Ok(None);
        }
        let frame = self.peek(header.frame_bytes())?;
        let intact = frame.len() >= HEADER_BYTES + header.length
            && header.matches_body(salt, &frame[HEADER_BYTES..HEADER_BYTES + header.length]);
        if !intact {
            return Ok(None);
        }
        let start = (self.offset - self.buffered_at) as usize + HEADER_BYTES;
        self.offset += header.frame_bytes() as u64;
        self.sequence += 1;
        Ok(Some(&self.buffer[start..start + header.length]))
    }

    fn file_len(&mut self) -> Result<u64, Error> {
        match self.length {
            Some(length) => Ok(length),
            None => {
                let length =
                    self.segment.file.metadata().map_err(Error::io("cannot read", &self.segment.path))?.len();
                Ok(*self.length.insert(length))
            }
        }
    }

    /// Up to `wanted` bytes at the current offset; fewer only at the end of the file.
    fn peek(&mut self, wanted: usize) -> Result<&[u8], Error> {
        let start = (self.offset - self.buffered_at) as usize;
        if self.buffer.len() < start + wanted {
            self.buffer.drain(..start.min(self.buffer.len()));
            self.buffered_at = self.offset;
            let buffered = self.buffer.len();
            self.buffer.resize(wanted.max(READ_STEP_BYTES), 0);
            let read =
                read_at(&self.segment.file, &mut self.buffer[buffered..], self.offset + buffered as u64);
            self.buffer.truncate(buffered + read.map_err(Error::io("cannot read", &self.segment.path))?);
        }
        let start = (self.offset - self.buffered_at) as usize;
        Ok(&self.buffer[start..self.buffer.len().min(start + wanted)])
    }
}

/// Adds zeros to a frame at `offset`, up to the end of its last block.
pub(super) fn fill_last_block(offset: u64, frame: &mut Vec<u8>) {
    let end = (offset + frame.len() as u64).next_multiple_of(BLOCK_BYTES);
    frame.resize((end - offset) as usize, 0);
}

/// Fills `bytes`, or as much of it as the file has data for.
fn read_at(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < bytes.len() {
        match file.read_at(&mut bytes[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}
