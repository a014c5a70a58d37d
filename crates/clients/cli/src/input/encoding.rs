//! Handles text as editors, word processors and PowerShell save it: with byte order marks, as UTF-16, or with
//! typographic characters. Does no I/O.

/// Strips a byte order mark, and converts UTF-16 to UTF-8. Other bytes stay as they are. The error is a
/// phrase to put after the file's name.
pub fn decode(bytes: Vec<u8>) -> Result<Vec<u8>, &'static str> {
    let (units, is_little_endian) = match &bytes[..] {
        [0xef, 0xbb, 0xbf, rest @ ..] => return Ok(rest.into()),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err("is saved as UTF-32"),
        [0xff, 0xfe, rest @ ..] => (rest, true),
        [0xfe, 0xff, rest @ ..] => (rest, false),
        // Without a mark, the first two characters reveal UTF-16: they are ASCII in every expected input.
        all @ [1..=0x7f, 0, 1..=0x7f, 0, ..] => (all, true),
        all @ [0, 1..=0x7f, 0, 1..=0x7f, ..] => (all, false),
        _ => return Ok(bytes),
    };

    let unit = if is_little_endian { u16::from_le_bytes } else { u16::from_be_bytes };
    let (pairs, rest) = units.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    let text = if rest.is_empty() { text.ok() } else { None };
    text.map(String::into_bytes).ok_or("begins as UTF-16, but is cut off or goes on in another encoding")
}

/// Describes a character that is invisible, or can be mistaken for a plain quote or space. Returns `None` for
/// any other character.
pub fn lookalike(c: char) -> Option<&'static str> {
    match c {
        '\u{2018}'..='\u{201f}' | '«' | '»' | '‹' | '›' => Some("a curly quote"),
        '\u{a0}' | '\u{2007}' | '\u{202f}' => Some("a no-break space"),
        '\u{ad}'
        | '\u{200b}'
        | '\u{200e}'
        | '\u{200f}'
        | '\u{202a}'..='\u{202e}'
        | '\u{2060}'
        | '\u{feff}' => Some("an invisible character"),
        _ if c.is_whitespace() && !c.is_ascii() => Some("an unusual space or line break"),
        _ if c.is_control() && !c.is_whitespace() => Some("a control character"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_give_the_same_text() {
        let text = "set Köln 🌧\n";
        for mark in ["", "\u{feff}"] {
            let marked = format!("{mark}{text}");
            let utf16 =
                |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
            for saved in [marked.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                assert_eq!(decode(saved).unwrap(), text.as_bytes());
            }
        }

        assert!(decode(b"\xff\xfea\0b".into()).unwrap_err().contains("cut off"));
        assert!(decode(b"\xff\xfe\0\0a\0\0\0".into()).unwrap_err().contains("UTF-32"));
        assert_eq!(decode(b"set \xff \0".into()).unwrap(), b"set \xff \0");
    }
}
