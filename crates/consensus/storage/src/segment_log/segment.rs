//! Creates, writes and reads a segment: one file of the log.
//!
//! A segment is a sequence of frames (see `frame`), and is named by the sequence number of the first one, its
//! *head*. The frames may be followed by zeros or, in a reused file, by the remains of an earlier segment. So
//! a segment ends at the first frame that cannot be read, which may be before the end of the file.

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
/// The assumed block size of the file system.
pub(super) const BLOCK_BYTES: u64 = 4 << 10;
/// The size of one read. It is a little more than a range in `positions`, so that reading one range reads
/// little of the next.
const READ_STEP_BYTES: usize = 80 << 10;
/// The head is encoded without a salt, because it has to be read before the salt is known.
const NO_SALT: u64 = 0;

/// An open segment file.
pub(super) struct Segment {
    path: PathBuf,
    file: File,
    /// The sequence number of its first frame.
    sequence: u64,
    /// A random number that the CRCs of all frames after the head cover.
    salt: u64,
    /// Size of the space allocated for the file.
    allocated: AtomicU64,
    /// End of the blocks that hold data, even if only zeros or frames of an earlier segment.
    filled: AtomicU64,
    /// The byte ranges that [`Segment::write`] has written.
    #[cfg(test)]
    pub writes: std::sync::Mutex<Vec<std::ops::Range<u64>>>,
}

/// The offsets at which the first frames of a new segment end.
pub(super) struct WriteProgress {
    pub head_end: u64,
    /// The end of the last frame; equal to `head_end` if only the head was written.
    pub end: u64,
}

/// A handle to a segment that does not keep its file open. A log has many segments, but a process may have
/// only few files open.
#[derive(Clone)]
pub(super) struct ClosedSegment {
    path: PathBuf,
    /// The sequence number of its first frame.
    pub sequence: u64,
    salt: u64,
    /// The length of the file when this handle was made, or the end of the last frame appended since.
    pub length: u64,
    /// Counts the clones of this handle, which readers hold while they read.
    readers: Arc<()>,
}

impl ClosedSegment {
    /// Opens the segment for reading only.
    pub fn open(&self) -> Result<Segment, Error> {
        let ClosedSegment { path, sequence, salt, .. } = self.clone();
        let file = File::open(&path).map_err(Error::io("cannot open", &path))?;
        Ok(Segment::new(path, file, sequence, salt))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns whether a reader still holds a clone of this handle. Only meaningful once the segment has left
    /// the log's map, so that no new reader can look it up.
    pub fn may_have_readers(&self) -> bool {
        Arc::strong_count(&self.readers) > 1
    }

    /// Removes the file. The removal need not be durable: if a power cut brings the name back, its number is
    /// lower than the oldest segment named by the newest head.
    pub fn remove(&self) -> Result<(), Error> {
        remove(&self.path)
    }
}

/// Removes a file without syncing its directory. A missing file is not an error.
pub(super) fn remove(path: &Path) -> Result<(), Error> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::io("cannot remove", path)),
    }
}

/// Lists the segments in `dir` with their first sequence numbers, in ascending order.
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

    /// Creates a segment from a head and, if given, its first group. The file gets its name only once both
    /// are synced, and the name is durable on return.
    ///
    /// If there is a `spare` file, it is overwritten. Its remaining old frames have another salt and lower
    /// sequence numbers, so they are never taken for frames of this segment.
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
            // A process that died before the rename may have left this file.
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

    /// Opens the segment at `path` for reading and writing. Returns it with its head and the offset of the
    /// frame after the head.
    pub fn open(path: &Path, sequence: u64) -> Result<(Segment, SegmentHead, u64), Error> {
        let file =
            File::options().read(true).write(true).open(path).map_err(Error::io("cannot open", path))?;
        Segment::read_head(path, file, sequence)
    }

    /// Like `open`, for reading only.
    pub fn open_to_read(path: &Path, sequence: u64) -> Result<(Segment, SegmentHead, u64), Error> {
        Segment::read_head(path, File::open(path).map_err(Error::io("cannot open", path))?, sequence)
    }

    fn read_head(path: &Path, file: File, sequence: u64) -> Result<(Segment, SegmentHead, u64), Error> {
        let mut segment = Segment::new(path.into(), file, sequence, NO_SALT);

        let damaged = || codec::corrupt(path, "log segment", "its head cannot be read");
        let mut frames = FrameReader::new(&segment, 0, sequence);
        let body = frames.next()?.ok_or_else(damaged)?;
        let FrameBody::Head { salt, head } = FrameBody::decode(path, body)? else { return Err(damaged()) };
        let start = frames.offset();

        segment.salt = salt;
        Ok((segment, head, start))
    }

    /// Returns a handle with which the segment can be opened again later.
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

    /// Returns the sequence number of the segment's first frame.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    pub fn salt(&self) -> u64 {
        self.salt
    }

    /// Writes a frame durably, and zeros up to the end of its last block, because a block that is written
    /// completely need not be read first. `frame` is unchanged on return.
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

    /// Records that the file ends at `end`, and that all of its blocks hold data.
    fn record_length(&self, end: u64) {
        self.allocated.store(end, Ordering::Relaxed);
        self.filled.store(end, Ordering::Relaxed);
    }

    /// Allocates disk space up to at least `end`, in steps of `ALLOCATE_STEP_BYTES`.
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

    /// Writes zeros after the frames, which end at `end`, so that syncing the next frames needs no new
    /// blocks. Does nothing if enough blocks ahead already hold data, or if the space cannot be allocated.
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

    /// Returns the end of the blocks that hold data.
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

    /// Sets the length of the file to `end`, without syncing it.
    pub fn truncate(&self, end: u64) -> Result<(), Error> {
        self.record_length(end);
        self.file.set_len(end).map_err(Error::io("cannot shorten", &self.path))
    }

    /// Returns the offset and the sequence number of the first frame after frame `sequence` that begins at or
    /// after `offset`, even an incomplete one. If there is one, frame `sequence` was once synced.
    pub fn find_frame_after(&self, offset: u64, sequence: u64) -> Result<Option<(u64, u64)>, Error> {
        let mut bytes = Vec::new();
        let mut chunk_offset = offset;
        loop {
            // Chunks overlap, so that a header across their boundary is found too.
            bytes.resize(READ_STEP_BYTES + HEADER_BYTES, 0);
            let read = read_at(&self.file, &mut bytes, chunk_offset)
                .map_err(Error::io("cannot read", &self.path))?;

            for start in (0..read.min(READ_STEP_BYTES)).step_by(ALIGNMENT_BYTES) {
                if let Some(header) = FrameHeader::decode(self.salt, &bytes[start..read])
                    && header.sequence > sequence
                {
                    return Ok(Some((chunk_offset + start as u64, header.sequence)));
                }
            }

            if read <= READ_STEP_BYTES {
                return Ok(None);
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
    /// Starts reading at `offset`, where the frame with the number `sequence` is expected.
    pub fn new(segment: &'a Segment, offset: u64, sequence: u64) -> FrameReader<'a> {
        FrameReader { segment, sequence, offset, buffer: Vec::new(), buffered_at: offset, length: None }
    }

    /// Returns the offset of the next frame.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Reads the next frame's body. `None` if there is no intact frame with the next sequence number.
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

    /// Returns `wanted` bytes at the current offset without advancing it; fewer only at the end of the file.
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

/// Fills `bytes` from `offset` on. Returns how many bytes were read: fewer only at the end of the file.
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
