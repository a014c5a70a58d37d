//! Fuzzes the parser of `multipart/form-data`: a posted form with fields and files.

use api_http::parse::{
    form::{BOUNDARY_MAX_BYTES, FormEvent, FormParser, HEAD_MAX_BYTES, MalformedForm, PartHead, boundary},
    headers, media_type,
};

use crate::script::Script;

/// The boundary to use if the scripted content type has no valid one.
const BOUNDARY: &str = "xyz";
/// An input byte that expands to `FILLER_BYTES` letters, because the fuzzer would not reach the limit of a
/// part's head byte by byte.
const FILLER: u8 = 0;
const FILLER_BYTES: usize = 1_500;
const FORM_MAX_BYTES: usize = 12 << 10;

/// The parts of a form, up to its end, the end of the input, or the first error.
#[derive(Debug, PartialEq, Eq)]
struct ParsedForm {
    parts: Vec<(PartHead, Vec<u8>)>,
    /// `Ok(false)` if the input broke off before the form's end.
    is_complete: Result<bool, MalformedForm>,
}

/// Checks that the result does not depend on where the form is cut, that the parser's buffer stays bounded,
/// and that the bytes of each part occur in the input.
pub fn http_form(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let content_type = String::from_utf8_lossy(script.bytes()).into_owned();
    let boundary = boundary(&content_type).unwrap_or(BOUNDARY);
    assert!((1..=BOUNDARY_MAX_BYTES).contains(&boundary.len()));

    let block = usize::from(script.byte()) + 1;
    let form: Vec<u8> = script
        .rest()
        .iter()
        .flat_map(|byte| match *byte {
            FILLER => vec![b'x'; FILLER_BYTES],
            byte => vec![byte],
        })
        .take(FORM_MAX_BYTES)
        .collect();

    let whole = parse_form(boundary, &form, form.len().max(1));
    assert_eq!(parse_form(boundary, &form, block), whole, "blocks of {block} bytes have another result");

    // Convert the bytes to text, because a search in a `str` takes linear time.
    let text = |bytes: &[u8]| bytes.iter().copied().map(char::from).collect::<String>();
    let sent = text(&form);
    for (part, file) in &whole.parts {
        assert!(sent.contains(&text(file)), "bytes that nobody sent");

        let stored_headers: Vec<_> =
            part.content_type.iter().map(|given| ("content-type".into(), given.clone())).collect();
        assert_eq!(
            headers::map(&stored_headers).len(),
            stored_headers.len(),
            "a type that cannot be sent: {stored_headers:?}"
        );

        let extension = media_type::extension(part.content_type.as_deref(), part.file_name.as_deref(), file);
        let is_plain = extension.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'));
        assert!(
            is_plain && (1..=media_type::EXTENSION_MAX_BYTES).contains(&extension.len()),
            "{extension:?}"
        );
    }
}

/// Feeds the form to a new parser in blocks of `block` bytes.
fn parse_form(boundary: &str, form: &[u8], block: usize) -> ParsedForm {
    let mut parser = FormParser::new(boundary);
    let mut blocks = form.chunks(block);
    let mut parsed_form = ParsedForm { parts: Vec::new(), is_complete: Ok(false) };

    loop {
        match parser.step() {
            Ok(FormEvent::More) => {
                assert!(parser.held_bytes() <= HEAD_MAX_BYTES, "{} bytes are held", parser.held_bytes());
                let Some(block) = blocks.next() else {
                    return ParsedForm { is_complete: Ok(parser.may_end()), ..parsed_form };
                };
                parser.take(block);
            }
            Ok(FormEvent::Part(part)) => parsed_form.parts.push((part, Vec::new())),
            Ok(FormEvent::Bytes(bytes)) => {
                parsed_form.parts.last_mut().expect("bytes of a part").1.extend_from_slice(&bytes)
            }
            Ok(FormEvent::End) => return ParsedForm { is_complete: Ok(true), ..parsed_form },
            Err(malformed) => return ParsedForm { is_complete: Err(malformed), ..parsed_form },
        }
    }
}
