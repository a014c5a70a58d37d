//! Fuzzes the parser that checks a body in `aws-chunked` encoding before it is passed on to `s3s`.

use std::collections::VecDeque;

use api_http::parse::chunks::{ChunkError, ChunkParser, SIGNED_CHUNK_MAX_BYTES};
use bytes::Bytes;

use crate::script::Script;

/// Checks that the result does not depend on where the body is cut into blocks. A signed body must pass
/// unchanged. An unsigned one must keep its payload, in chunks no longer than a block.
pub fn http_chunks(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let is_signed = script.flag();
    let block = usize::from(script.byte()) + 1;
    let body = script.rest();

    let whole = run_parser(is_signed, body, body.len().max(1));
    let cut = run_parser(is_signed, body, block);
    let (Ok(whole), Ok(cut)) = (&whole, &cut) else {
        assert_eq!(whole.err(), cut.err(), "blocks of {block} bytes have another result");
        return;
    };

    let before = DecodedBody::of(body).expect("what was passed on can be read");
    if is_signed {
        assert!(whole == body && cut == body, "signed bytes were changed");
        assert!(before.longest <= SIGNED_CHUNK_MAX_BYTES, "a chunk of {} bytes", before.longest);
    }

    for (output, block) in [(whole, body.len()), (cut, block)] {
        let after = DecodedBody::of(output).expect("what was passed on can be read");
        assert_eq!((&after.bytes, after.rest), (&before.bytes, before.rest), "other bytes were passed on");
        assert!(is_signed || after.longest <= block as u64, "a chunk of {} bytes", after.longest);
    }
}

/// Feeds the body to a new parser in blocks of `block` bytes, and returns the bytes that the parser passes
/// on.
fn run_parser(is_signed: bool, body: &[u8], block: usize) -> Result<Vec<u8>, ChunkError> {
    let mut parser = ChunkParser::new(is_signed);
    let mut out = VecDeque::new();
    for block in body.chunks(block) {
        parser.take(Bytes::copy_from_slice(block), &mut out)?;
    }
    Ok(out.into_iter().flatten().collect())
}

/// The result of a simple reference decoder that has the whole body. Like `s3s`, that decoder ignores the
/// rest of a line after the digits of a length.
#[derive(Debug)]
struct DecodedBody<'a> {
    /// The payload of all chunks.
    bytes: Vec<u8>,
    /// The largest declared length of a chunk, even if the chunk is incomplete.
    longest: u64,
    /// The trailers: all bytes after the final, empty chunk.
    rest: &'a [u8],
}

impl DecodedBody<'_> {
    /// Decodes a body, which may break off anywhere. Returns `None` if a chunk lacks a valid length, or is
    /// followed by anything but CRLF.
    fn of(mut body: &[u8]) -> Option<DecodedBody<'_>> {
        let mut bytes = Vec::new();
        let mut longest = 0;
        while let Some(end) = body.iter().position(|byte| *byte == b'\n') {
            let (line, after) = body.split_at(end + 1);
            let digits = line.iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
            let length = u64::from_str_radix(str::from_utf8(&line[..digits]).ok()?, 16).ok()?;
            longest = longest.max(length);
            if length == 0 {
                return Some(DecodedBody { bytes, longest, rest: after });
            }

            let chunk = usize::try_from(length).map_or(after.len(), |length| length.min(after.len()));
            bytes.extend_from_slice(&after[..chunk]);
            body = &after[chunk..];
            if !body.is_empty() && !body.starts_with(&b"\r\n"[..body.len().min(2)]) {
                return None;
            }
            body = body.get(2..).unwrap_or_default();
        }

        Some(DecodedBody { bytes, longest, rest: &[] })
    }
}
