//! Writes a zip archive as a stream, in a form that can also be read as a stream.
//!
//! A file's checksum is known only after its bytes, so it follows them in a data descriptor. Streaming
//! readers, such as Java's `ZipInputStream`, accept that only for the method "deflate". So files are wrapped
//! in uncompressed deflate blocks, which cost a board no time. The crate `zip` cannot write these.
//!
//! An abandoned archive never looks complete. It lacks the end record, and also the descriptor of its last
//! file, because a streaming reader takes an end between two files for the end of the archive.

use std::{io, mem};

use bytes::BufMut as _;
use time::OffsetDateTime;

// The signatures that begin the format's records.
const LOCAL_HEADER: &[u8] = b"PK\x03\x04";
const DATA_DESCRIPTOR: &[u8] = b"PK\x07\x08";
const CENTRAL_HEADER: &[u8] = b"PK\x01\x02";
const ZIP64_END: &[u8] = b"PK\x06\x06";
const ZIP64_END_LOCATOR: &[u8] = b"PK\x06\x07";
const END: &[u8] = b"PK\x05\x06";

const VERSION_DEFLATE: u16 = 20;
const VERSION_ZIP64: u16 = 45;
const MADE_ON_UNIX: u16 = (3 << 8) | VERSION_ZIP64;
const HAS_DESCRIPTOR: u16 = 1 << 3;
const HAS_UTF8_NAME: u16 = 1 << 11;
const METHOD_DEFLATE: u16 = 8;
const FILE_MODE: u32 = 0o100_644;
/// 1 January 1980, the first day of the format.
const DOS_EPOCH: u32 = (1 << 21) | (1 << 16);

/// The id of the extra field for 64-bit sizes and offsets.
const ZIP64_FIELD: u16 = 1;
/// The value of a 32-bit field whose real value is in a ZIP64 field or record.
const SEE_ZIP64: u32 = u32::MAX;
/// The extra field for times in UTC, and its flag for the modification time.
const EXTENDED_TIMESTAMP: u16 = 0x5455;
const HAS_MTIME: u8 = 1;

/// The payload of a deflate block. Only a file's last block is shorter, so the file's size in the archive is
/// known in advance.
const BLOCK_BYTES: u64 = 65_535;
const BLOCK_HEADER_BYTES: u64 = 5;

/// A modification time, in seconds since 1970.
#[derive(Clone, Copy)]
pub struct ModifiedTime {
    /// The time in the viewer's time zone.
    pub local_s: i64,
    /// The time in UTC; `None` if the file's time zone is unknown.
    pub utc_s: Option<i64>,
}

/// Encodes an archive without doing I/O: the caller sends the bytes that `write` and `finish` return.
#[derive(Default)]
pub struct ZipWriter {
    /// The bytes that the caller has not taken yet.
    output: Vec<u8>,
    taken_bytes: u64,
    current: Option<ZipEntry>,
    /// The central directory so far, which `finish` appends to the archive.
    directory: Vec<u8>,
    files: u64,
}

/// The file that is being written.
struct ZipEntry {
    path: String,
    size: u64,
    modified: Option<ModifiedTime>,
    /// The position of the file's local header in the archive.
    offset: u64,
    written_bytes: u64,
    crc: crc32fast::Hasher,
}

impl ZipWriter {
    /// Ends the previous file and starts another. Exactly `size` bytes must follow through `write`.
    pub fn start_file(&mut self, path: String, size: u64, modified: Option<ModifiedTime>) -> io::Result<()> {
        self.end_file()?;

        let crc = crc32fast::Hasher::new();
        let entry = ZipEntry { path, size, modified, offset: self.position(), written_bytes: 0, crc };
        entry.put_local_header(&mut self.output);
        entry.put_block_header(&mut self.output);
        self.current = Some(entry);
        Ok(())
    }

    /// Adds bytes to the current file, and returns the next bytes of the archive.
    pub fn write(&mut self, mut bytes: &[u8]) -> io::Result<Vec<u8>> {
        let entry = self.current.as_mut().expect("a file was started");
        if entry.written_bytes + bytes.len() as u64 > entry.size {
            return Err(io::Error::other("a file is longer than announced"));
        }

        entry.crc.update(bytes);
        self.output.reserve(deflated_size(bytes.len() as u64) as usize);
        while !bytes.is_empty() {
            let room = (BLOCK_BYTES - entry.written_bytes % BLOCK_BYTES) as usize;
            let (piece, rest) = bytes.split_at(room.min(bytes.len()));
            self.output.put_slice(piece);
            entry.written_bytes += piece.len() as u64;
            if piece.len() == room && entry.written_bytes < entry.size {
                entry.put_block_header(&mut self.output);
            }
            bytes = rest;
        }

        self.taken_bytes = self.position();
        Ok(mem::take(&mut self.output))
    }

    /// Ends the last file, and returns the rest of the archive, with the central directory and the end
    /// records.
    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        self.end_file()?;

        let start = self.position();
        let size = self.directory.len() as u64;
        let mut out = self.output;
        out.append(&mut self.directory);

        let short_count = u16::try_from(self.files).unwrap_or(u16::MAX);
        if saturate_u32(start + size) == SEE_ZIP64 || short_count == u16::MAX {
            out.put_slice(ZIP64_END);
            out.put_u64_le(44); // The rest of this record.
            out.put_u16_le(MADE_ON_UNIX);
            out.put_u16_le(VERSION_ZIP64);
            out.put_bytes(0, 8); // Disk numbers.
            out.put_u64_le(self.files); // On this disk.
            out.put_u64_le(self.files);
            out.put_u64_le(size);
            out.put_u64_le(start);

            out.put_slice(ZIP64_END_LOCATOR);
            out.put_u32_le(0); // The disk number.
            out.put_u64_le(start + size);
            out.put_u32_le(1); // The number of disks.
        }

        out.put_slice(END);
        out.put_bytes(0, 4); // Disk numbers.
        out.put_u16_le(short_count); // On this disk.
        out.put_u16_le(short_count);
        out.put_u32_le(saturate_u32(size));
        out.put_u32_le(saturate_u32(start));
        out.put_u16_le(0); // The length of the comment.
        Ok(out)
    }

    /// Writes the descriptor of the current file, if any, and adds the file to the central directory.
    fn end_file(&mut self) -> io::Result<()> {
        let Some(entry) = self.current.take() else { return Ok(()) };
        if entry.written_bytes < entry.size {
            return Err(io::Error::other("a file is shorter than announced"));
        }

        entry.put_descriptor(&mut self.output);
        entry.put_central_header(&mut self.directory);
        self.files += 1;
        Ok(())
    }

    /// Returns the length of the archive so far.
    fn position(&self) -> u64 {
        self.taken_bytes + self.output.len() as u64
    }
}

impl ZipEntry {
    /// Whether the descriptor has sizes of 64 bits. Java tells that from the bytes that it has read, and
    /// others from the local header, so this has to be exact.
    fn is_large(&self) -> bool {
        deflated_size(self.size) > u32::MAX.into()
    }

    /// Whether the central header has the sizes and the offset in its extra field.
    fn needs_zip64(&self) -> bool {
        saturate_u32(deflated_size(self.size).max(self.offset)) == SEE_ZIP64
    }

    fn put_local_header(&self, out: &mut Vec<u8>) {
        let extra = self.extra_fields(self.is_large().then_some(&[0, 0]));
        let size = if self.is_large() { SEE_ZIP64 } else { 0 };

        out.put_slice(LOCAL_HEADER);
        self.put_common_fields(out, 0, [size, size], &extra);
        out.put_slice(self.path.as_bytes());
        out.put_slice(&extra);
    }

    /// Begins an uncompressed deflate block.
    fn put_block_header(&self, out: &mut Vec<u8>) {
        let remaining = self.size - self.written_bytes;
        let is_last = remaining <= BLOCK_BYTES;
        let length = remaining.min(BLOCK_BYTES) as u16;
        out.put_u8(is_last.into());
        out.put_u16_le(length);
        out.put_u16_le(!length);
    }

    fn put_descriptor(&self, out: &mut Vec<u8>) {
        let width = if self.is_large() { 8 } else { 4 };
        out.put_slice(DATA_DESCRIPTOR);
        out.put_u32_le(self.crc.clone().finalize());
        out.put_uint_le(deflated_size(self.size), width);
        out.put_uint_le(self.size, width);
    }

    fn put_central_header(&self, out: &mut Vec<u8>) {
        let numbers = [self.size, deflated_size(self.size), self.offset];
        let extra = self.extra_fields(self.needs_zip64().then_some(&numbers));
        let [size, deflated, offset] =
            if self.needs_zip64() { [SEE_ZIP64; 3] } else { numbers.map(saturate_u32) };

        out.put_slice(CENTRAL_HEADER);
        out.put_u16_le(MADE_ON_UNIX);
        self.put_common_fields(out, self.crc.clone().finalize(), [deflated, size], &extra);
        out.put_bytes(0, 6); // The length of the comment, the disk number, and the internal attributes.
        out.put_u32_le(FILE_MODE << 16);
        out.put_u32_le(offset);
        out.put_slice(self.path.as_bytes());
        out.put_slice(&extra);
    }

    /// Writes the fields that the local and the central header share.
    fn put_common_fields(&self, out: &mut Vec<u8>, crc: u32, [deflated, size]: [u32; 2], extra: &[u8]) {
        out.put_u16_le(if self.needs_zip64() { VERSION_ZIP64 } else { VERSION_DEFLATE });
        out.put_u16_le(HAS_DESCRIPTOR | HAS_UTF8_NAME);
        out.put_u16_le(METHOD_DEFLATE);
        out.put_u32_le(self.modified.and_then(|time| dos_time(time.local_s)).unwrap_or(DOS_EPOCH));
        out.put_u32_le(crc);
        out.put_u32_le(deflated);
        out.put_u32_le(size);
        out.put_u16_le(self.path.len().try_into().expect("keys are far shorter"));
        out.put_u16_le(extra.len() as u16);
    }

    /// Encodes a header's extra fields: the `zip64` numbers if given, and the time in UTC if known.
    fn extra_fields(&self, zip64: Option<&[u64]>) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some(numbers) = zip64 {
            out.put_u16_le(ZIP64_FIELD);
            out.put_u16_le(size_of_val(numbers) as u16);
            out.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
        }

        if let Some(utc_s) = self.modified.and_then(|time| u32::try_from(time.utc_s?).ok()) {
            out.put_u16_le(EXTENDED_TIMESTAMP);
            out.put_u16_le(5); // The rest of this field.
            out.put_u8(HAS_MTIME);
            out.put_u32_le(utc_s);
        }
        out
    }
}

/// Returns a file's size including its block headers. An empty file has one block.
fn deflated_size(size: u64) -> u64 {
    size + size.div_ceil(BLOCK_BYTES).max(1) * BLOCK_HEADER_BYTES
}

/// Narrows a number for a 32-bit field, or returns `SEE_ZIP64` if it does not fit.
fn saturate_u32(number: u64) -> u32 {
    number.try_into().unwrap_or(SEE_ZIP64)
}

/// Converts seconds since 1970 to an MS-DOS date and time. Returns `None` before 1980 and after 2107.
fn dos_time(seconds: i64) -> Option<u32> {
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    let year = u32::try_from(time.year() - 1_980).ok().filter(|year| *year < 128)?;
    let [month, day, hour, minute, second] =
        [u8::from(time.month()), time.day(), time.hour(), time.minute(), time.second()].map(u32::from);
    Some((year << 25) | (month << 21) | (day << 16) | (hour << 11) | (minute << 5) | (second / 2))
}

/// The test stage `pictures` also has other programs read these archives, including one beyond 4 GiB.
#[cfg(test)]
mod tests {
    use super::*;

    fn started(size: u64) -> ZipWriter {
        let mut writer = ZipWriter::default();
        writer.start_file("a".into(), size, None).unwrap();
        writer
    }

    #[test]
    fn the_size_in_the_archive_is_as_predicted_for_any_chunks() {
        const HEADER_BYTES: u64 = 31;
        for size in [1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 3 * BLOCK_BYTES] {
            let file: Vec<u8> = (0..size).map(|at| at as u8).collect();
            let whole = started(size).write(&file).unwrap();
            assert_eq!(whole.len() as u64, HEADER_BYTES + deflated_size(size));

            for chunk_bytes in [1_000, 65_534, 65_535, 65_536] {
                let mut writer = started(size);
                let pieces = file.chunks(chunk_bytes).flat_map(|chunk| writer.write(chunk).unwrap());
                assert!(pieces.eq(whole.iter().copied()), "{size} bytes in chunks of {chunk_bytes}");
            }
        }
    }

    #[test]
    fn sizes_have_64_bits_exactly_when_the_deflated_file_needs_them() {
        const LARGEST_SHORT_BYTES: u64 = 65_532 * BLOCK_BYTES + 10;
        for (size, deflated, width, local_extra_bytes) in
            [(LARGEST_SHORT_BYTES, 0xFFFF_FFFF_u64, 4, 0), (LARGEST_SHORT_BYTES + 1, 1 << 32, 8, 20)]
        {
            let writer = started(size);
            assert_eq!(writer.output[28], local_extra_bytes);

            let entry = writer.current.unwrap();
            let [size, deflated] = [size, deflated].map(u64::to_le_bytes);
            let mut records = Vec::new();
            entry.put_descriptor(&mut records);
            assert_eq!(records[8..], [&deflated[..width], &size[..width]].concat());

            entry.put_central_header(&mut records);
            assert!(records.ends_with(&[&[1, 0, 24, 0][..], &size, &deflated, &[0; 8]].concat()));
        }
    }

    #[test]
    fn a_file_of_another_size_is_an_error() {
        assert!(started(1).write(b"ab").is_err());
        assert!(started(1).finish().is_err());
    }

    #[test]
    fn times_beyond_the_format_are_left_out() {
        assert_eq!([315_532_799, 315_532_800, 4_354_819_200].map(dos_time), [None, Some(DOS_EPOCH), None]);
    }
}
