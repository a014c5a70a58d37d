//! Makes keys and other text from clients safe for the XML of responses.
//!
//! XML 1.0 cannot represent most control characters, not even escaped. One of them makes the whole response
//! unreadable, and a carriage return arrives as a line feed. So most clients ask for URL-encoded keys.

use percent_encoding::{AsciiSet, utf8_percent_encode};
use s3s::dto::EncodingType;

use crate::parse::percent::ESCAPED;

/// How a response encodes keys, as requested with the parameter `encoding-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyEncoding {
    Plain,
    /// Percent-encoded, as in a URL.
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

    /// Returns whether this encoding delivers the key to the client unchanged.
    pub fn can_hold(self, key: &str) -> bool {
        self == KeyEncoding::Encoded || key.chars().all(is_xml_safe)
    }

    /// Encodes the request's delimiter for the response. As in S3, an empty delimiter is omitted.
    pub fn delimiter(self, sent: Option<String>) -> Option<String> {
        sent.filter(|sent| !sent.is_empty()).map(|sent| self.encode(sent))
    }

    /// Encodes a key for the response. In URL encoding a space becomes `%20`, because some clients would take
    /// `+` literally.
    pub fn encode(self, key: String) -> String {
        if self == KeyEncoding::Plain {
            return readable(key);
        }

        const ESCAPED_IN_KEYS: &AsciiSet = &ESCAPED.add(b'~');
        utf8_percent_encode(&key, ESCAPED_IN_KEYS).to_string()
    }
}

/// Replaces each character that would not survive in XML with U+FFFD.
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
