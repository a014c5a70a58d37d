//! Bounds the size of the chunks in an `aws-chunked` body, where a line with its length precedes each chunk.
//!
//! `s3s` holds each chunk in memory until it is complete. Some clients send a whole file as one chunk, which
//! a board has no memory for. So unsigned chunks are split before `s3s` sees them. A signed chunk must stay
//! as it is, so its size is limited.
//!
//! Any line that this parser does not understand is refused, because `s3s` might read a different length from
//! it and buffer that many bytes.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};

/// The size limit of a signed chunk. Clients send 64 to 128 KiB.
pub const SIGNED_CHUNK_MAX_BYTES: u64 = 1 << 20;
/// The size limit of the line before a chunk, which has its length and often a signature.
pub const LINE_MAX_BYTES: usize = 256;
/// The most hex digits in a signed chunk's length, because `s3s` reads no more.
const SIGNED_DIGITS_MAX: usize = 8;
const DIGITS_MAX: usize = 16;
const CRLF: &[u8] = b"\r\n";
const LAST_LINE: &[u8] = b"0\r\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkError {
    #[error("a signed chunk of {0} bytes; at most {SIGNED_CHUNK_MAX_BYTES}")]
    TooLong(u64),
    #[error("the chunks of the body are malformed")]
    Line,
}

/// Validates the framing of a body, and splits its unsigned chunks into the pieces in which they arrive.
#[derive(Debug)]
pub struct ChunkParser {
    is_signed: bool,
    state: ParserState,
}

#[derive(Debug)]
enum ParserState {
    /// In the line before a chunk; holds the line so far.
    Line(BytesMut),
    /// In a chunk, with this many bytes left.
    Chunk(u64),
    /// In the CRLF after a chunk, with this many bytes seen.
    End(usize),
    /// After the line of the last chunk, which is empty. Trailers may follow; `s3s` has a limit for them.
    Rest,
    Broken(ChunkError),
}

impl ChunkParser {
    pub fn new(is_signed: bool) -> ChunkParser {
        ChunkParser { is_signed, state: ParserState::Line(BytesMut::new()) }
    }

    /// Parses the next bytes of the body, and appends the bytes for `s3s` to `out`. After an error, every
    /// further call fails and appends nothing.
    pub fn take(&mut self, mut bytes: Bytes, out: &mut VecDeque<Bytes>) -> Result<(), ChunkError> {
        if let ParserState::Broken(error) = self.state {
            return Err(error);
        }

        let original = bytes.clone();
        while !bytes.is_empty() {
            self.state =
                self.step(&mut bytes, out).inspect_err(|error| self.state = ParserState::Broken(*error))?;
        }

        // Signed bytes are passed on unchanged, and only once their framing is checked.
        if self.is_signed && !original.is_empty() {
            out.push_back(original);
        }
        Ok(())
    }

    /// Consumes at least one of `bytes`, which must not be empty, and returns the next state.
    fn step(&mut self, bytes: &mut Bytes, out: &mut VecDeque<Bytes>) -> Result<ParserState, ChunkError> {
        match &mut self.state {
            ParserState::Line(line) => {
                let end = bytes.iter().position(|byte| *byte == b'\n').map(|at| at + 1);
                let part = bytes.split_to(end.unwrap_or(bytes.len()));
                if line.len() + part.len() > LINE_MAX_BYTES {
                    return Err(ChunkError::Line);
                }

                line.extend_from_slice(&part);
                let line = std::mem::take(line);
                if end.is_some() { self.begin_chunk(&line, out) } else { Ok(ParserState::Line(line)) }
            }
            ParserState::Chunk(left) => {
                let chunk = bytes.split_to((*left).min(bytes.len() as u64) as usize);
                let left = *left - chunk.len() as u64;
                if !self.is_signed {
                    out.push_back(format!("{:x}\r\n", chunk.len()).into());
                    out.extend([chunk, Bytes::from_static(CRLF)]);
                }
                Ok(if left == 0 { ParserState::End(0) } else { ParserState::Chunk(left) })
            }
            ParserState::End(seen) if bytes[0] == CRLF[*seen] => {
                bytes.advance(1);
                Ok(if *seen + 1 == CRLF.len() {
                    ParserState::Line(BytesMut::new())
                } else {
                    ParserState::End(*seen + 1)
                })
            }
            ParserState::End(_) => Err(ChunkError::Line),
            ParserState::Rest => {
                let rest = std::mem::take(bytes);
                if !self.is_signed {
                    out.push_back(rest);
                }
                Ok(ParserState::Rest)
            }
            ParserState::Broken(error) => Err(*error),
        }
    }

    /// Parses the complete line before a chunk, and returns the next state.
    fn begin_chunk(&self, line: &[u8], out: &mut VecDeque<Bytes>) -> Result<ParserState, ChunkError> {
        let digits_max = if self.is_signed { SIGNED_DIGITS_MAX } else { DIGITS_MAX };
        match parse_length(line, digits_max).ok_or(ChunkError::Line)? {
            0 => {
                if !self.is_signed {
                    out.push_back(Bytes::from_static(LAST_LINE));
                }
                Ok(ParserState::Rest)
            }
            length if self.is_signed && length > SIGNED_CHUNK_MAX_BYTES => Err(ChunkError::TooLong(length)),
            length => Ok(ParserState::Chunk(length)),
        }
    }
}

/// Parses the hexadecimal length at the start of a line. A semicolon and a signature may follow it.
fn parse_length(line: &[u8], digits_max: usize) -> Option<u64> {
    let digits = line.strip_suffix(CRLF)?.split(|byte| *byte == b';').next()?;
    // `from_str_radix` alone would also accept a sign.
    let is_number = (1..=digits_max).contains(&digits.len()) && digits.iter().all(u8::is_ascii_hexdigit);
    if !is_number {
        return None;
    }
    let digits = std::str::from_utf8(digits).ok()?;
    u64::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the parser's output for a body that arrives in blocks of `block` bytes.
    fn cut(is_signed: bool, body: &[u8], block: usize) -> Result<Vec<u8>, ChunkError> {
        let mut chunks = ChunkParser::new(is_signed);
        let mut out = VecDeque::new();
        for bytes in body.chunks(block) {
            chunks.take(Bytes::copy_from_slice(bytes), &mut out)?;
        }
        Ok(out.into_iter().flatten().collect())
    }

    #[test]
    fn unsigned_chunk_is_split() {
        let body = b"b\r\nhello world\r\n0\r\nx-amz-checksum-crc32:DUoRhQ==\r\n\r\n";
        let trailer = &body[16..];
        let uncut = cut(false, body, body.len()).unwrap();
        assert_eq!(uncut, body);
        // The first block of eight bytes has five of the chunk.
        let expected = [&b"5\r\nhello\r\n6\r\n world\r\n"[..], trailer].concat();
        assert_eq!(cut(false, body, 8).unwrap(), expected);
    }

    #[test]
    fn signed_chunk_is_unchanged() {
        let body = b"5;chunk-signature=00\r\nhello\r\n0;chunk-signature=01\r\n\r\n";
        for block in 1..=body.len() {
            assert_eq!(cut(true, body, block).unwrap(), body, "{block}");
        }
    }

    #[test]
    fn only_signed_chunks_have_a_limit() {
        let allowed = b"100000;chunk-signature=00\r\n";
        let more = b"100001;chunk-signature=00\r\n";
        for block in [1, 99] {
            assert_eq!(cut(true, allowed, block).unwrap(), allowed);
            assert_eq!(cut(true, more, block), Err(ChunkError::TooLong(0x100001)));
        }
        assert_eq!(cut(false, b"ffffffffffff\r\nabc", 99).unwrap(), b"3\r\nabc\r\n");
    }

    /// `s3s` reads a length of 1 GiB in each of the first three lines, and 1 byte in the fourth.
    #[test]
    fn a_line_that_others_read_otherwise_is_refused() {
        let long = format!("40000000{}\r\n", " ".repeat(LINE_MAX_BYTES));
        for line in
            ["40000000 \r\n", "40000000g\r\n", &long, "000000010f;\r\n", "+5\r\n", "5\n", ";\r\n", "\r\n"]
        {
            for block in [1, 7, 1_000] {
                assert_eq!(cut(true, line.as_bytes(), block), Err(ChunkError::Line), "{line:?}");
            }
        }

        for body in ["hello\r\n", "3\r\nabcdef\r\n", "3\r\nabc\r\r\n"] {
            for block in [1, 7, 1_000] {
                assert_eq!(cut(false, body.as_bytes(), block), Err(ChunkError::Line), "{body:?}");
            }
        }
    }

    #[test]
    fn nothing_is_passed_on_after_an_error() {
        let mut chunks = ChunkParser::new(true);
        let mut out = VecDeque::new();
        for line in [&b"x\r\n"[..], b"1\r\n", b""] {
            assert_eq!(chunks.take(Bytes::from_static(line), &mut out), Err(ChunkError::Line));
        }
        assert!(out.is_empty());
    }
}
