//! Percent-encoding of URL paths.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// The characters to escape: all but the slash and the unreserved characters of RFC 3986.
pub const ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// Decodes a URL path. Returns `None` if an escape is malformed, or the result is not UTF-8.
pub fn decoded(path: &str) -> Option<String> {
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
    if !path.split('%').skip(1).all(is_escape) {
        return None;
    }

    Some(percent_decode_str(path).decode_utf8().ok()?.into_owned())
}

/// Encodes text as a URL path. Slashes are not escaped.
pub fn encoded(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_any_text_and_back() {
        for text in ["cams/back yard/ä+%.jpg", "a/../b//", "#?&=\u{1F4F7}"] {
            assert_eq!(decoded(&encoded(text)).unwrap(), text);
        }
        assert_eq!(encoded("a b/ä"), "a%20b/%C3%A4");
        assert_eq!(decoded("a+b%2fc").unwrap(), "a+b/c");
        for wrong in ["%", "%2", "%zz", "%+1", "%ff"] {
            assert_eq!(decoded(wrong), None, "{wrong}");
        }
    }
}
