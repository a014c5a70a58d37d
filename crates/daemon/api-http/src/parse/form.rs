//! A streaming parser for the forms that browsers and cameras post (`multipart/form-data`, RFC 7578).
//!
//! Boundaries divide a form into *parts*. Each has a *head*, which is its headers, and then its content.
//! Content is passed on at once: only an incomplete head, or bytes that could begin a boundary, stay in
//! memory.

use bytes::{Buf as _, Bytes, BytesMut};

use rules::media::Kind;

/// The size limit of a part's head, including its empty last line. A form with a longer one is malformed.
pub const HEAD_MAX_BYTES: usize = 8 << 10;
/// The length limit of a boundary. A request with a longer one is not treated as a form.
pub const BOUNDARY_MAX_BYTES: usize = 256;
const LINE_END: &[u8] = b"\r\n";
const HEAD_END: &[u8] = b"\r\n\r\n";

/// Parses a form without doing I/O: `take` feeds it bytes, and `step` returns events.
pub struct FormParser {
    /// The bytes that end a part: CRLF, two dashes and the boundary.
    delimiter: Vec<u8>,
    buffer: BytesMut,
    /// The offset in `buffer` at which the search for the end of a head resumes.
    searched_bytes: usize,
    state: ParserState,
}

#[derive(Debug, PartialEq, Eq)]
enum ParserState {
    /// Before the first boundary.
    Preamble,
    Head,
    Content,
    /// After the last boundary.
    Epilogue,
}

/// Classifies the start of the buffer, in the preamble or in a part's content.
enum Lookahead {
    /// This many bytes are certainly not part of a boundary.
    Bytes(usize),
    Boundary,
    /// Deciding takes more bytes.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FormEvent {
    /// The parser needs more bytes.
    More,
    /// A part begins, so the one before it is complete.
    Part(PartHead),
    /// Content of the current part; never empty.
    Bytes(Bytes),
    /// The form is complete.
    End,
}

/// The values from a part's `Content-Disposition` and `Content-Type`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartHead {
    /// The name of the form's field.
    pub field: String,
    pub file_name: Option<String>,
    /// `None` if the type is absent, or has control characters and so could not be sent as a header.
    pub content_type: Option<String>,
}

impl PartHead {
    /// Whether the part has a file name or a picture's type. Some devices give their pictures no file name.
    pub fn is_file(&self) -> bool {
        self.file_name.is_some()
            || self.content_type.as_deref().and_then(Kind::of_type) == Some(Kind::Picture)
    }
}

/// The head of a part is too long, or is not UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MalformedForm;

/// Returns the boundary that a content type names, or `None` if the type is not that of a form.
pub fn boundary(content_type: &str) -> Option<&str> {
    let is_form =
        content_type.get(..19).is_some_and(|start| start.eq_ignore_ascii_case("multipart/form-data"));

    if !is_form {
        return None;
    }
    let boundary = parameter(content_type, "boundary")?;
    (1..=BOUNDARY_MAX_BYTES).contains(&boundary.len()).then_some(boundary)
}

impl FormParser {
    pub fn new(boundary: &str) -> FormParser {
        let delimiter = [LINE_END, b"--", boundary.as_bytes()].concat();
        // The first boundary may be at the very beginning, where no line ends before it.
        FormParser { delimiter, buffer: LINE_END.into(), searched_bytes: 0, state: ParserState::Preamble }
    }

    /// Buffers the next bytes of the form for `step`.
    pub fn take(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the number of buffered bytes. After `step` has returned `More`, it is at most
    /// [`HEAD_MAX_BYTES`].
    pub fn held_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Whether the form may end with the bytes taken so far. Its last boundary may lack the two dashes.
    pub fn may_end(&self) -> bool {
        self.state == ParserState::Epilogue
            || self.state == ParserState::Head && self.buffer.trim_ascii().is_empty()
    }

    /// Returns the next event. Call it until it returns `More` or `End`, before feeding more bytes.
    pub fn step(&mut self) -> Result<FormEvent, MalformedForm> {
        loop {
            match self.state {
                ParserState::Epilogue => return Ok(FormEvent::End),
                ParserState::Head if self.buffer.starts_with(b"--") => self.state = ParserState::Epilogue,
                ParserState::Head => {
                    let Some(part) = self.take_head()? else { return Ok(FormEvent::More) };
                    self.state = ParserState::Content;
                    return Ok(FormEvent::Part(part));
                }
                ParserState::Preamble | ParserState::Content => match self.look_ahead() {
                    Lookahead::Unknown => return Ok(FormEvent::More),
                    Lookahead::Boundary => {
                        self.buffer.advance(self.delimiter.len());
                        self.state = ParserState::Head;
                    }
                    Lookahead::Bytes(length) if self.state == ParserState::Preamble => {
                        self.buffer.advance(length)
                    }
                    Lookahead::Bytes(length) => {
                        return Ok(FormEvent::Bytes(self.buffer.split_to(length).freeze()));
                    }
                },
            }
        }
    }

    fn look_ahead(&self) -> Lookahead {
        let length = match find(&self.buffer, &self.delimiter) {
            Some(0) => return Lookahead::Boundary,
            Some(end) => end,
            // The rest may be the beginning of a boundary.
            None => self.buffer.len().saturating_sub(self.delimiter.len() - 1),
        };
        if length == 0 { Lookahead::Unknown } else { Lookahead::Bytes(length) }
    }

    /// Consumes and parses the head of the next part. Returns `None` while the head is incomplete.
    fn take_head(&mut self) -> Result<Option<PartHead>, MalformedForm> {
        let head_end = find(&self.buffer[self.searched_bytes..], HEAD_END);
        let head_end = head_end.map(|end| self.searched_bytes + end + HEAD_END.len());
        // Only the head's own length counts. An incomplete head has at least one more byte to come.
        if head_end.unwrap_or(self.buffer.len() + 1) > HEAD_MAX_BYTES {
            return Err(MalformedForm);
        }
        let Some(end) = head_end else {
            // A client may send one byte at a time, so avoid searching the same bytes again.
            self.searched_bytes = self.buffer.len().saturating_sub(HEAD_END.len() - 1);
            return Ok(None);
        };

        self.searched_bytes = 0;
        let head = self.buffer.split_to(end);
        let head = std::str::from_utf8(&head).map_err(|_| MalformedForm)?;

        let header = |name: &str| {
            let mut lines = head.lines().filter_map(|line| line.split_once(':'));
            lines.find(|(known, _)| known.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
        };

        let disposition = header("content-disposition").unwrap_or_default();
        let name = parameter(disposition, "filename").or_else(|| parameter(disposition, "filename*"));
        let content_type = header("content-type").filter(|given| !given.contains(char::is_control));
        Ok(Some(PartHead {
            field: parameter(disposition, "name").unwrap_or_default().to_owned(),
            file_name: name.map(str::to_owned),
            content_type: content_type.map(str::to_owned),
        }))
    }
}

/// Returns the parameter `name` from a header value such as `form-data; name="file"; filename="a.jpg"`.
fn parameter<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let (_, mut rest) = header.split_once(';')?;
    loop {
        let (key, after) = rest.split_once('=')?;
        let after = after.trim_start();
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => {
                let end = closing_quote(quoted)?;
                (&quoted[..end], &quoted[end + 1..])
            }
            None => after.split_at(after.find(';').unwrap_or(after.len())),
        };

        if key.trim().eq_ignore_ascii_case(name) {
            return Some(value.trim());
        }
        rest = after.trim_start().strip_prefix(';')?;
    }
}

/// Returns the offset of the first unescaped quote. Some clients write a quote inside a value as `\"`.
fn closing_quote(quoted: &str) -> Option<usize> {
    let mut is_escaped = false;
    quoted.bytes().position(|byte| {
        let closes = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        closes
    })
}

/// Returns the offset of the first occurrence of `pattern`. A naive search suffices: both patterns begin with
/// a carriage return, so most bytes take one comparison.
fn find(bytes: &[u8], pattern: &[u8]) -> Option<usize> {
    let mut from = 0;
    loop {
        let at = from + bytes[from..].iter().position(|byte| *byte == pattern[0])?;
        if bytes[at..].starts_with(pattern) {
            return Some(at);
        }
        from = at + 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Parts = Vec<(PartHead, Vec<u8>)>;

    /// Parses a form that arrives in blocks of `block` bytes. Returns `None` if it is truncated.
    fn read(form: &[u8], block: usize) -> Result<Option<Parts>, MalformedForm> {
        let mut parser = FormParser::new("xyz");
        let mut blocks = form.chunks(block);
        let mut parts = Parts::new();
        loop {
            match parser.step()? {
                FormEvent::More => match blocks.next() {
                    Some(block) => parser.take(block),
                    None => return Ok(parser.may_end().then_some(parts)),
                },
                FormEvent::Part(part) => parts.push((part, Vec::new())),
                FormEvent::Bytes(bytes) => parts.last_mut().unwrap().1.extend_from_slice(&bytes),
                FormEvent::End => return Ok(Some(parts)),
            }
        }
    }

    const FORM: &[u8] = b"--xyz\r\nContent-Disposition: form-data; name=\"camera\"\r\n\r\nfront\r\n--xyz\r\n\
        content-disposition: form-data; name=\"f;1\"; filename=\"a b.jpg\"\r\n\
        Content-Type: image/jpeg\r\n\r\n\r\n--xy\r\n\r\n--x\r\n--xyz--\r\n";

    #[test]
    fn parts_are_found_wherever_the_form_is_cut() {
        let field = PartHead { field: "camera".into(), ..PartHead::default() };
        let file = PartHead {
            field: "f;1".into(),
            file_name: Some("a b.jpg".into()),
            content_type: Some("image/jpeg".into()),
        };
        assert!(file.is_file() && !field.is_file());

        let parts = vec![(field, b"front".to_vec()), (file, b"\r\n--xy\r\n\r\n--x".to_vec())];
        for block in 1..=FORM.len() {
            assert_eq!(read(FORM, block), Ok(Some(parts.clone())), "{block}");
        }
    }

    #[test]
    fn truncated_form_has_no_file() {
        let has_file = |length| read(&FORM[..length], 7).unwrap().is_some_and(|parts| parts.len() == 2);
        let end = FORM.len() - b"--\r\n".len();
        assert_eq!((0..=end).position(has_file), Some(end));
    }

    #[test]
    fn endless_head_is_refused() {
        let endless = [&b"--xyz\r\n"[..], &[b'a'; 2 * HEAD_MAX_BYTES]].concat();
        assert_eq!(read(&endless, 1_000), Err(MalformedForm));
    }

    #[test]
    fn the_longest_head_is_the_same_wherever_the_form_is_cut() {
        // The head begins with the end of the boundary's line.
        let around = "\r\nContent-Type: image/png\r\nX: \r\n\r\n";
        let file = "1\r\n--xyz--";
        for (length, is_read) in [(HEAD_MAX_BYTES, true), (HEAD_MAX_BYTES + 1, false)] {
            let filler = "x".repeat(length - around.len());
            let form = format!("--xyz\r\nContent-Type: image/png\r\nX: {filler}\r\n\r\n{file}");
            for block in [1, 1_000, HEAD_MAX_BYTES, 2 * HEAD_MAX_BYTES] {
                assert_eq!(read(form.as_bytes(), block).is_ok(), is_read, "{length} in blocks of {block}");
            }
        }
    }

    #[test]
    fn names_may_have_quotes() {
        let form =
            b"--xyz\r\nContent-Disposition: form-data; name=\"a\\\"b\"; filename=\"c:\\d\\\"e.jpg\"\r\n\r\n\
            1\r\n--xyz--";
        let (part, _) = read(form, 9).unwrap().unwrap().remove(0);
        assert_eq!(part.file_name.as_deref(), Some("c:\\d\\\"e.jpg"));
    }

    #[test]
    fn a_picture_without_a_file_name_is_a_file() {
        let form = b"ignored\r\n--xyz\r\nContent-Type: image/png\r\n\r\n123\r\n--xyz--";
        let (part, bytes) = read(form, 9).unwrap().unwrap().remove(0);
        assert!(part.is_file() && bytes == b"123");
    }

    #[test]
    fn only_forms_have_a_boundary() {
        assert_eq!(boundary("multipart/form-data; boundary=xyz"), Some("xyz"));
        assert_eq!(boundary("Multipart/Form-Data; charset=utf-8; Boundary=\"x;z\""), Some("x;z"));
        for other in ["image/jpeg", "multipart/form-data", "multipart/mixed; boundary=xyz", "", "multipart/ä"]
        {
            assert_eq!(boundary(other), None, "{other}");
        }
    }
}
