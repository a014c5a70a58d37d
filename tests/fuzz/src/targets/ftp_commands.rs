//! Fuzzes the decoder of an FTP client's control connection.

use std::iter;

use api_ftp::command::{Command, Decoder, LINE_MAX_BYTES, Request};

use crate::script::Script;

/// An input byte that expands to `FILLER_BYTES` letters, because the fuzzer would not reach the limit of a
/// line byte by byte.
const FILLER: u8 = 1;
const FILLER_BYTES: usize = 1_000;
const INPUT_MAX_BYTES: usize = 16 << 10;

/// Checks that the commands do not depend on where the input is cut, and that no line changes the meaning of
/// another. The decoder's buffer must stay bounded, and a password must not reach the log.
pub fn ftp_commands(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let cuts = script.bytes();
    let expanded = |byte: &u8| match *byte {
        FILLER => iter::repeat_n(b'x', FILLER_BYTES),
        byte => iter::repeat_n(byte, 1),
    };
    let input: Vec<u8> = script.rest().iter().flat_map(expanded).take(INPUT_MAX_BYTES).collect();
    let requests = decode([&input[..]]);

    let mut rest = &input[..];
    let mut lengths = cuts.iter().map(|cut| usize::from(*cut) + 1).cycle();
    let chunks = iter::from_fn(|| {
        let (chunk, after) = rest.split_at(lengths.next().unwrap_or(1).min(rest.len()));
        rest = after;
        Some(chunk).filter(|chunk| !chunk.is_empty())
    });
    assert_eq!(decode(chunks), requests, "other cuts give other commands");

    let mut one_by_one = Vec::new();
    for line in input.split_inclusive(|byte| *byte == b'\n') {
        let is_request = line.ends_with(b"\n") && !line.iter().all(|byte| b"\r\n\0 \t".contains(byte));
        let line_requests = decode([line]);
        assert_eq!(line_requests.len(), usize::from(is_request), "the replies would not match the lines");
        one_by_one.extend(line_requests);
    }
    assert_eq!(one_by_one, requests, "a line depends on those before it");

    for Request { verb, command } in requests {
        assert!(verb.len() <= 4 && verb.bytes().all(|byte| byte.is_ascii_uppercase()), "{verb:?}");
        assert!(command.path().is_empty() || !matches!(command, Command::User(_) | Command::Pass(_)));
    }
}

/// Feeds the chunks to a new decoder, checks the size of its buffer after each, and returns all requests.
fn decode<'a>(chunks: impl IntoIterator<Item = &'a [u8]>) -> Vec<Request> {
    let mut decoder = Decoder::default();
    let mut requests = Vec::new();
    for chunk in chunks {
        decoder.push(chunk);
        assert!(decoder.held_bytes() <= LINE_MAX_BYTES + 1, "{} bytes are held", decoder.held_bytes());
        requests.extend(iter::from_fn(|| decoder.pop()));
    }
    requests
}
