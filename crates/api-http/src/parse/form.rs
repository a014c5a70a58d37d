//! The only file in a form, as browsers and cameras send it (`multipart/form-data`, RFC 7578).
//!
//! Browsers also send fields in which no file was chosen. So files without a byte are passed over. The form
//! is read to its end, and a second file makes it malformed at its first byte.
//!
//! What arrives is passed on at once, and only the head of a part and as much as could be a boundary stay in
//! memory.

use bytes::{Buf as _, Bytes, BytesMut};

use store::media_type::is_image;

/// Longest head of a part, with the empty line at its end. A form with a longer one is malformed.
pub const HEAD_MAX_BYTES: usize = 8 << 10;
/// A form with a longer boundary counts as no form.
pub const BOUNDARY_MAX_BYTES: usize = 256;
const LINE_END: &[u8] = b"\r\n";
const HEAD_END: &[u8] = b"\r\n\r\n";

pub struct Form {
    /// What ends a part.
    delimiter: Vec<u8>,
    held: BytesMut,
    /// Of the bytes held, the end of a head is not among so many.
    searched: usize,
    at: At,
    /// The file is complete.
    has_file: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum At {
    /// Before the first boundary, or in a part that is no file.
    Other,
    Head,
    /// Before the first byte of a file, if it has one.
    Begin(About),
    File,
    /// After the last boundary.
    Epilogue,
}

/// What comes next in a part.
enum Ahead {
    Bytes(usize),
    Boundary,
    /// Deciding takes more bytes.
    Unknown,
}

/// What a head is about.
enum Head {
    File(About),
    Other,
    /// There is none after the last boundary.
    None,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing can be said before more bytes arrive.
    More,
    /// The file begins.
    File(About),
    Bytes(Bytes),
    /// The form is complete, and so is its file.
    End,
}

/// What the head of a part says about its file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct About {
    pub name: Option<String>,
    /// Without control characters, so that it can be sent as a header.
    pub content_type: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Malformed {
    NoFile,
    SecondFile,
    Head,
}

/// The boundary that a request's content type names; `None` if it is no form.
pub fn boundary(content_type: &str) -> Option<&str> {
    let is_form =
        content_type.get(..19).is_some_and(|start| start.eq_ignore_ascii_case("multipart/form-data"));
    let boundary = is_form.then(|| parameter(content_type, "boundary")).flatten()?;
    (1..=BOUNDARY_MAX_BYTES).contains(&boundary.len()).then_some(boundary)
}

impl Form {
    pub fn new(boundary: &str) -> Form {
        let delimiter = [LINE_END, b"--", boundary.as_bytes()].concat();
        // The first boundary may be at the very beginning, where no line ends before it.
        Form { delimiter, held: LINE_END.into(), searched: 0, at: At::Other, has_file: false }
    }

    pub fn take(&mut self, bytes: &[u8]) {
        self.held.extend_from_slice(bytes);
    }

    /// Bytes that were taken and not passed on yet. When more bytes are needed, these are at most
    /// [`HEAD_MAX_BYTES`].
    pub fn held_bytes(&self) -> usize {
        self.held.len()
    }

    /// Whether the form may end with the bytes taken so far. Its last boundary may lack the two dashes.
    pub fn may_end(&self) -> bool {
        let is_between = self.at == At::Head && self.held.trim_ascii().is_empty();
        self.has_file && (is_between || self.at == At::Epilogue)
    }

    /// To be called until it needs more bytes.
    pub fn step(&mut self) -> Result<Step, Malformed> {
        loop {
            if self.at == At::Epilogue {
                return if self.has_file { Ok(Step::End) } else { Err(Malformed::NoFile) };
            }
            if self.at == At::Head {
                self.at = match self.head()? {
                    None => return Ok(Step::More),
                    Some(Head::File(about)) => At::Begin(about),
                    Some(Head::Other) => At::Other,
                    Some(Head::None) => At::Epilogue,
                };
                continue;
            }
            let known = match self.ahead() {
                Ahead::Unknown => return Ok(Step::More),
                Ahead::Boundary => {
                    self.held.advance(self.delimiter.len());
                    self.has_file |= self.at == At::File;
                    self.at = At::Head;
                    continue;
                }
                Ahead::Bytes(known) => known,
            };
            match &mut self.at {
                At::Begin(_) if self.has_file => return Err(Malformed::SecondFile),
                At::Begin(about) => {
                    let about = std::mem::take(about);
                    self.at = At::File;
                    return Ok(Step::File(about));
                }
                At::File => return Ok(Step::Bytes(self.held.split_to(known).freeze())),
                _ => self.held.advance(known),
            }
        }
    }

    fn ahead(&self) -> Ahead {
        let known = match find(&self.held, &self.delimiter) {
            Some(0) => return Ahead::Boundary,
            Some(end) => end,
            // The rest may be the beginning of a boundary.
            None => self.held.len().saturating_sub(self.delimiter.len() - 1),
        };
        if known == 0 { Ahead::Unknown } else { Ahead::Bytes(known) }
    }

    /// The head of the next part, once it is here.
    fn head(&mut self) -> Result<Option<Head>, Malformed> {
        if self.held.starts_with(b"--") {
            return Ok(Some(Head::None));
        }
        let found = find(&self.held[self.searched..], HEAD_END);
        let found = found.map(|end| self.searched + end + HEAD_END.len());
        // Judged by the length of the head alone, however many bytes came with it.
        if found.unwrap_or(self.held.len() + 1) > HEAD_MAX_BYTES {
            return Err(Malformed::Head);
        }
        let Some(end) = found else {
            // A client may send a byte at a time, and what has come is not searched again for each.
            self.searched = self.held.len().saturating_sub(HEAD_END.len() - 1);
            return Ok(None);
        };
        self.searched = 0;
        let head = self.held.split_to(end);
        let head = std::str::from_utf8(&head).map_err(|_| Malformed::Head)?;
        let header = |name: &str| {
            let mut lines = head.lines().filter_map(|line| line.split_once(':'));
            lines.find(|(known, _)| known.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
        };
        let disposition = header("content-disposition").unwrap_or_default();
        let name = parameter(disposition, "filename").or_else(|| parameter(disposition, "filename*"));
        let content_type = header("content-type").filter(|given| !given.contains(char::is_control));
        // Some devices name no file.
        let is_file = name.is_some() || content_type.is_some_and(is_image);
        let about = || About { name: name.map(str::to_owned), content_type: content_type.map(str::to_owned) };
        Ok(Some(if is_file { Head::File(about()) } else { Head::Other }))
    }
}

/// The value of a parameter after a header's value: `form-data; name="file"; filename="a.jpg"`.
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

/// Where a quoted text ends. Some clients write a quote in it as `\"`.
fn closing_quote(quoted: &str) -> Option<usize> {
    let mut is_escaped = false;
    quoted.bytes().position(|byte| {
        let closes = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        closes
    })
}

/// Both things looked for begin with the end of a line, so most bytes are passed at once.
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

    /// What a form says and contains that arrives in blocks of this length; `None` if it breaks off.
    fn read(form: &[u8], block: usize) -> Result<Option<(About, Vec<u8>)>, Malformed> {
        let (mut parser, mut blocks) = (Form::new("xyz"), form.chunks(block));
        let (mut about, mut bytes) = (None, Vec::new());
        loop {
            match parser.step()? {
                Step::More => match blocks.next() {
                    Some(block) => parser.take(block),
                    None => return Ok(about.filter(|_| parser.may_end()).map(|about| (about, bytes))),
                },
                Step::File(found) => about = Some(found),
                Step::Bytes(part) => bytes.extend_from_slice(&part),
                Step::End => return Ok(Some((about.unwrap(), bytes))),
            }
        }
    }

    const FORM: &[u8] = b"--xyz\r\nContent-Disposition: form-data; name=\"camera\"\r\n\r\nfront\r\n--xyz\r\n\
        content-disposition: form-data; name=\"f;1\"; filename=\"a b.jpg\"\r\n\
        Content-Type: image/jpeg\r\n\r\n\r\n--xy\r\n\r\n--x\r\n--xyz--\r\n";

    #[test]
    fn the_file_is_found_wherever_the_form_is_cut() {
        for block in 1..=FORM.len() {
            let (about, bytes) = read(FORM, block).unwrap().unwrap();
            assert_eq!(about.name.as_deref(), Some("a b.jpg"), "{block}");
            assert_eq!(about.content_type.as_deref(), Some("image/jpeg"), "{block}");
            assert_eq!(bytes, b"\r\n--xy\r\n\r\n--x", "{block}");
        }
    }

    #[test]
    fn truncated_form_has_no_file() {
        let end = FORM.len() - b"--\r\n".len();
        for length in 0..end {
            assert_eq!(read(&FORM[..length], 7), Ok(None), "{length}");
        }
        assert!(read(&FORM[..end], 7).unwrap().is_some());
    }

    #[test]
    fn a_form_without_a_file_or_with_an_endless_head_is_refused() {
        let texts = b"--xyz\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n1\r\n--xyz--\r\n";
        assert_eq!(read(texts, 5), Err(Malformed::NoFile));
        let endless = [&b"--xyz\r\n"[..], &[b'a'; 2 * HEAD_MAX_BYTES]].concat();
        assert_eq!(read(&endless, 1_000), Err(Malformed::Head));
    }

    #[test]
    fn the_longest_head_is_the_same_wherever_the_form_is_cut() {
        // The head begins with the end of the boundary's line.
        let (around, file) = ("\r\nContent-Type: image/png\r\nX: \r\n\r\n", "1\r\n--xyz--");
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
        let (about, _) = read(form, 9).unwrap().unwrap();
        assert_eq!(about.name.as_deref(), Some("c:\\d\\\"e.jpg"));
    }

    #[test]
    fn fields_without_a_file_are_passed_over_and_a_second_file_is_refused() {
        let part = |name: &str, bytes: &str| {
            format!(
                "--xyz\r\nContent-Disposition: form-data; name=\"f\"; filename=\"{name}\"\r\n\
                 Content-Type: application/octet-stream\r\n\r\n{bytes}\r\n"
            )
        };
        let form = |parts: &[(&str, &str)]| {
            let parts: String = parts.iter().map(|(name, bytes)| part(name, bytes)).collect();
            parts + "--xyz--\r\n"
        };
        for block in [1, 7, 1_000] {
            let read = |parts: &[(&str, &str)]| read(form(parts).as_bytes(), block);
            let (about, bytes) = read(&[("", ""), ("1.jpg", "1"), ("", "")]).unwrap().unwrap();
            assert_eq!((about.name.as_deref(), &bytes[..]), (Some("1.jpg"), &b"1"[..]), "{block}");
            assert_eq!(read(&[("1.jpg", "1"), ("", ""), ("2.jpg", "2")]), Err(Malformed::SecondFile));
            assert_eq!(read(&[("", ""), ("1.jpg", "")]), Err(Malformed::NoFile));
        }
        // The second file need not arrive completely.
        let begun = part("1.jpg", "1") + &part("2.jpg", "more than could be a boundary");
        assert_eq!(read(&begun.as_bytes()[..begun.len() - 9], 7), Err(Malformed::SecondFile));
    }

    #[test]
    fn a_picture_without_a_file_name_is_a_file() {
        let form = b"ignored\r\n--xyz\r\nContent-Type: image/png\r\n\r\n123\r\n--xyz--";
        assert_eq!(read(form, 9).unwrap().unwrap().1, b"123");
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
