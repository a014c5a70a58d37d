//! Edits DER, the encoding of certificates, as a tree. After an edit of an element, the lengths of the
//! enclosing elements are corrected, so that parsers reach the edited field.

use crate::script::Script;

/// Elements below this depth are not parsed. None of our data is that deep.
const DEPTH_MAX: usize = 12;
const EDITS_MAX: u64 = 6;

/// A DER element without its length, which is computed when the element is encoded.
#[derive(Clone)]
struct Element {
    tag: u8,
    content: Content,
}

#[derive(Clone)]
enum Content {
    Bytes(Vec<u8>),
    Elements(Vec<Element>),
}

/// Returns `der` with a few edits, either of arbitrary bytes or of elements.
pub fn edited(der: &[u8], script: &mut Script<'_>) -> Vec<u8> {
    if script.flag() {
        return edited_bytes(der, script);
    }

    let Some(mut elements) = parse(der, DEPTH_MAX) else { return der.to_vec() };
    for _ in 0..script.below(EDITS_MAX) {
        let mut index = usize::from(script.byte());
        edit(&mut elements, &mut index, script);
    }
    encode(&elements)
}

/// Returns the tag and content of the first element, and the bytes after it. Returns `None` if the element is
/// incomplete, or its length is indefinite or takes more than two bytes.
pub fn first(der: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let [tag, length, ..] = *der else { return None };
    let (header, length) = match length {
        0..=0x7f => (2, usize::from(length)),
        0x81 => (3, usize::from(*der.get(2)?)),
        0x82 => (4, usize::from(*der.get(2)?) << 8 | usize::from(*der.get(3)?)),
        _ => return None,
    };
    Some((tag, der.get(header..header + length)?, &der[header + length..]))
}

/// Encodes one element. The length is correct only for content below 64 KiB.
pub fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let [.., high, low] = content.len().to_be_bytes();
    let header = match content.len() {
        0..0x80 => vec![tag, low],
        0x80..0x100 => vec![tag, 0x81, low],
        _ => vec![tag, 0x82, high, low],
    };
    [&header, content].concat()
}

pub const SEQUENCE: u8 = 0x30;
pub const BIT_STRING: u8 = 0x03;

/// Returns the bytes with a few ranges overwritten, removed or inserted.
pub fn edited_bytes(original: &[u8], script: &mut Script<'_>) -> Vec<u8> {
    let mut bytes = original.to_vec();
    for _ in 0..script.below(EDITS_MAX) {
        let offset = (usize::from(script.byte()) << 8 | usize::from(script.byte())) % (bytes.len() + 1);
        let rest = bytes.len() - offset;
        match script.below(3) {
            0 => {
                let data = script.bytes();
                let end = offset + data.len().min(rest);
                bytes.splice(offset..end, data.iter().copied());
            }
            1 => drop(bytes.drain(offset..offset + usize::from(script.byte()).min(rest))),
            _ => drop(bytes.splice(offset..offset, script.bytes().iter().copied())),
        }
    }
    bytes
}

/// Edits the element at `index` in depth-first order, and returns true. If there are too few elements,
/// reduces `index` by their number and returns false.
fn edit(elements: &mut Vec<Element>, index: &mut usize, script: &mut Script<'_>) -> bool {
    for at in 0..elements.len() {
        if *index == 0 {
            match script.below(6) {
                0 => drop(elements.remove(at)),
                1 => elements.insert(at, elements[at].clone()),
                2 => elements[at].tag = script.byte(),
                3 => {
                    let other = usize::from(script.byte()) % elements.len();
                    elements.swap(at, other);
                }
                4 => elements[at].content = Content::Bytes(script.bytes().to_vec()),
                _ => {
                    let bytes = edited_bytes(&encode_content(&elements[at].content), script);
                    elements[at].content = Content::Bytes(bytes);
                }
            }
            return true;
        }

        *index -= 1;
        if let Content::Elements(inner) = &mut elements[at].content
            && edit(inner, index, script)
        {
            return true;
        }
    }
    false
}

/// Parses up to `depth` levels of nested elements. Returns `None` unless the bytes consist only of complete
/// elements.
fn parse(mut der: &[u8], depth: usize) -> Option<Vec<Element>> {
    let mut elements = Vec::new();
    while !der.is_empty() {
        let (tag, content, rest) = first(der)?;

        // An extension contains DER within an OCTET STRING.
        let may_hold_more =
            (tag & CONSTRUCTED != 0 || tag == OCTET_STRING) && !content.is_empty() && depth > 0;
        let inner = may_hold_more.then(|| parse(content, depth - 1)).flatten();
        elements.push(Element {
            tag,
            content: inner.map_or_else(|| Content::Bytes(content.to_vec()), Content::Elements),
        });
        der = rest;
    }
    Some(elements)
}

const CONSTRUCTED: u8 = 0x20;
const OCTET_STRING: u8 = 0x04;

fn encode(elements: &[Element]) -> Vec<u8> {
    elements.iter().flat_map(|inner| element(inner.tag, &encode_content(&inner.content))).collect()
}

fn encode_content(content: &Content) -> Vec<u8> {
    match content {
        Content::Bytes(bytes) => bytes.clone(),
        Content::Elements(elements) => encode(elements),
    }
}
