//! Keys and other text of clients in the XML of answers.
//!
//! XML 1.0 can hold most control characters in no form. One of them makes the whole answer unreadable, and a
//! carriage return arrives as a line feed. So most clients want keys encoded.

use percent_encoding::{AsciiSet, utf8_percent_encode};
use s3s::dto::EncodingType;

use crate::parse::percent::ESCAPED;

/// How the keys of one answer are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyEncoding {
    Plain,
    /// As in a URL.
    Encoded,
}

impl KeyEncoding {
    pub fn of(encoding: Option<&EncodingType>) -> KeyEncoding {
        if encoding.is_some_and(|encoding| encoding.as_str() == EncodingType::URL) {
            KeyEncoding::Encoded
        } else {
            KeyEncoding::Plain
        }
    }

    /// Whether the client reads this key as it is.
    pub fn can_hold(self, key: &str) -> bool {
        self == KeyEncoding::Encoded || key.chars().all(is_xml_safe)
    }

    /// As in S3, an empty delimiter is none.
    pub fn delimiter(self, sent: Option<String>) -> Option<String> {
        sent.filter(|sent| !sent.is_empty()).map(|sent| self.encode(sent))
    }

    /// A space becomes `%20`, which every client reads; `+` would be another character to some.
    pub fn encode(self, key: String) -> String {
        if self == KeyEncoding::Plain {
            return readable(key);
        }
        const ESCAPED_IN_KEYS: &AsciiSet = &ESCAPED.add(b'~');
        utf8_percent_encode(&key, ESCAPED_IN_KEYS).to_string()
    }
}

/// The text with U+FFFD for each character that XML cannot hold.
pub fn readable(text: String) -> String {
    if text.chars().all(is_xml_safe) { text } else { text.replace(|c: char| !is_xml_safe(c), "\u{fffd}") }
}

fn is_xml_safe(c: char) -> bool {
    matches!(c, '\t' | '\n' | ' '..='\u{fffd}' | '\u{10000}'..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_encoded_if_the_client_wants_it() {
        let key = "a b/ü+1%.jpg\u{1}";
        let url = EncodingType::from_static(EncodingType::URL);
        assert_eq!(KeyEncoding::of(Some(&url)).encode(key.into()), "a%20b/%C3%BC%2B1%25.jpg%01");
        assert!(KeyEncoding::of(Some(&url)).can_hold(key));
    }

    #[test]
    fn no_text_makes_an_answer_unreadable() {
        let plain = KeyEncoding::of(None);
        for fine in ["a b/ü+1%<&>.jpg", "tab\t, line\n", "\u{7f}\u{85}\u{fffd}\u{1f600}"] {
            assert!(plain.can_hold(fine));
            assert_eq!(plain.encode(fine.into()), fine);
        }
        for c in ['\0', '\u{1}', '\u{b}', '\r', '\u{1b}', '\u{1f}', '\u{fffe}', '\u{ffff}'] {
            let key = format!("a{c}b");
            assert!(!plain.can_hold(&key), "{key:?}");
            assert_eq!(plain.encode(key), "a\u{fffd}b");
        }
    }
}
