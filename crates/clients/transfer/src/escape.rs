//! Writes keys as text, one line each, and reads them back to the same bytes.
//!
//! A harmless name stays as it is. In any other name a backslash becomes `\\`, and each harmful byte becomes
//! `\xNN`. [`unescape`] reverses this, and so does `printf '%b'`. More characters are harmful on a terminal
//! than in a file or a pipe.

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// The zero-width non-joiner and joiner, which control how letters or emoji combine, as in Persian and in the
/// emoji of a family.
const JOINERS: [char; 2] = ['\u{200c}', '\u{200d}'];
/// Unicode's line and paragraph separators. Programs that read lines may take them for the end of a line.
const SEPARATORS: [char; 2] = ['\u{2028}', '\u{2029}'];

/// Escapes a key for a terminal: nothing in the result moves the cursor, is hidden, or reverses the direction
/// of the text.
pub fn escape(key: &[u8]) -> String {
    escape_with(key, is_visible)
}

/// Escapes a key for programs that read lines of text.
pub fn escape_line(key: &[u8]) -> String {
    escape_with(key, |_, c| !c.is_control() && !SEPARATORS.contains(&c))
}

/// Returns the key that an escaped text stands for; `None` if the text has no escape, or an invalid one.
pub fn unescape(text: &[u8]) -> Option<Vec<u8>> {
    let mut key = Vec::with_capacity(text.len());
    let mut rest = text.iter().copied();
    while let Some(byte) = rest.next() {
        if byte != b'\\' {
            key.push(byte);
            continue;
        }
        match rest.next()? {
            b'\\' => key.push(b'\\'),
            b'x' => {
                let mut digit = || char::from(rest.next()?).to_digit(16);
                key.push((digit()? << 4 | digit()?) as u8);
            }
            _ => return None,
        }
    }

    // Decoding an escape shortens the text, so an equal length means that there was none.
    (key.len() < text.len()).then_some(key)
}

/// Whether the character makes a terminal show text in another order.
pub fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes invalid UTF-8, and each character that `is_harmless` rejects, given the character before it.
fn escape_with(key: &[u8], is_harmless: impl Fn(Option<char>, char) -> bool) -> String {
    // A harmless name stays as it is, unless it looks escaped: it would be read back as another name.
    if let Ok(text) = str::from_utf8(key)
        && unescape(key).is_none()
        && with_previous(text).all(|(before, c)| is_harmless(before, c))
    {
        return text.into();
    }

    let mut text = String::with_capacity(key.len());
    for part in key.utf8_chunks() {
        for (before, c) in with_previous(part.valid()) {
            match c {
                '\\' => text.push_str("\\\\"),
                c if is_harmless(before, c) => text.push(c),
                c => push_hex(c.encode_utf8(&mut [0; 4]).as_bytes(), &mut text),
            }
        }
        push_hex(part.invalid(), &mut text);
    }
    text
}

fn with_previous(text: &str) -> impl Iterator<Item = (Option<char>, char)> {
    std::iter::once(None).chain(text.chars().map(Some)).zip(text.chars())
}

/// Whether the character is visible: not a control, format, private or unassigned character, nor a space that
/// looks like a plain one. An accent needs a letter before it, and a joiner needs something to join.
fn is_visible(before: Option<char>, c: char) -> bool {
    if c.is_ascii() {
        return !c.is_ascii_control();
    }
    if JOINERS.contains(&c) {
        return before.is_some_and(|before| !before.is_ascii());
    }
    match c.general_category_group() {
        GeneralCategoryGroup::Other | GeneralCategoryGroup::Separator => false,
        GeneralCategoryGroup::Mark => before.is_some(),
        _ => true,
    }
}

fn push_hex(bytes: &[u8], text: &mut String) {
    for byte in bytes {
        text.push_str(&format!("\\x{byte:02x}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAMILY: &str = "\u{1f468}\u{200d}\u{1f469}\u{200d}\u{1f467}.jpg";

    /// A key, its form on a terminal, and its form in a pipe.
    const KEYS: [(&[u8], &str, &str); 17] = [
        (b"plain key/1", "plain key/1", "plain key/1"),
        ("caf\u{e9} \u{1f4f7} '\"".as_bytes(), "caf\u{e9} \u{1f4f7} '\"", "caf\u{e9} \u{1f4f7} '\""),
        ("Mu\u{308}ller.jpg".as_bytes(), "Mu\u{308}ller.jpg", "Mu\u{308}ller.jpg"),
        (FAMILY.as_bytes(), FAMILY, FAMILY),
        ("\u{2764}\u{fe0f}".as_bytes(), "\u{2764}\u{fe0f}", "\u{2764}\u{fe0f}"),
        (b"a\nb\tc\0", "a\\x0ab\\x09c\\x00", "a\\x0ab\\x09c\\x00"),
        (b"\x1b[31m", "\\x1b[31m", "\\x1b[31m"),
        (b"C:\\photos\\a", "C:\\photos\\a", "C:\\photos\\a"),
        (b"a\\b\n", "a\\\\b\\x0a", "a\\\\b\\x0a"),
        (b"a\\x0ab", "a\\\\x0ab", "a\\\\x0ab"),
        (b"\\\\", "\\\\\\\\", "\\\\\\\\"),
        (b"\xff\xc3(", "\\xff\\xc3(", "\\xff\\xc3("),
        ("a\u{202e}b".as_bytes(), "a\\xe2\\x80\\xaeb", "a\u{202e}b"),
        ("a\u{200d}b".as_bytes(), "a\\xe2\\x80\\x8db", "a\u{200d}b"),
        ("at 10\u{202f}AM".as_bytes(), "at 10\\xe2\\x80\\xafAM", "at 10\u{202f}AM"),
        ("a\u{2028}b".as_bytes(), "a\\xe2\\x80\\xa8b", "a\\xe2\\x80\\xa8b"),
        ("\u{308}".as_bytes(), "\\xcc\\x88", "\u{308}"),
    ];

    #[test]
    fn keys_become_one_harmless_line() {
        for (key, shown, line) in KEYS {
            assert_eq!(escape(key), shown);
            assert_eq!(escape_line(key), line);
        }
    }

    #[test]
    fn what_is_shown_leads_back_to_the_key() {
        for (key, shown, line) in KEYS {
            for text in [shown, line] {
                assert_eq!(unescape(text.as_bytes()).unwrap_or(text.into()), key, "{text}");
            }
        }
        for plain in ["", "a", "a\\", "\\b", "\\x0", "\\x0g", "\\\\\\"] {
            assert_eq!(unescape(plain.as_bytes()), None, "{plain}");
        }
    }
}
