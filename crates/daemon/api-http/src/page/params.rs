//! The query parameters of the page's calls.

use hyper::Uri;
use store::{Key, gallery::Zone};

use super::error::PageError;
use crate::parse::percent::decoded;

/// The query string of a call. Its accessors fail with `PageError::wrong` if a value is malformed.
pub struct Params<'a>(&'a str);

impl<'a> Params<'a> {
    pub fn of(uri: &'a Uri) -> Params<'a> {
        Params(uri.query().unwrap_or_default())
    }

    /// Returns a parameter's percent-decoded value, or an empty string if it is absent.
    pub fn text(&self, name: &str) -> Result<String, PageError> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        let value = pairs.find(|(known, _)| *known == name).map_or("", |(_, value)| value);
        decoded(value).ok_or_else(PageError::wrong)
    }

    /// Returns all values of a parameter that may be repeated.
    pub fn texts(&self, name: &str) -> Result<Vec<String>, PageError> {
        let pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        let values = pairs.filter(|(known, _)| *known == name).map(|(_, value)| decoded(value));
        values.collect::<Option<_>>().ok_or_else(PageError::wrong)
    }

    /// Returns the parameter `key` as a key of the store.
    pub fn key(&self) -> Result<Key, PageError> {
        Key::new(self.text("key")?).map_err(|_| PageError::wrong())
    }

    /// Parses a required number.
    pub fn number(&self, name: &str) -> Result<u64, PageError> {
        self.text(name)?.parse().map_err(|_| PageError::wrong())
    }

    /// Parses numbers that are separated by dots. An absent parameter is an empty list.
    pub fn numbers(&self, name: &str) -> Result<Vec<u64>, PageError> {
        let text = self.text(name)?;
        text.split_terminator('.').map(|number| number.parse().map_err(|_| PageError::wrong())).collect()
    }

    /// Parses the viewer's time zone from `ahead` and `changes`; `None` if the call names none.
    pub fn zone(&self) -> Result<Option<Zone>, PageError> {
        let ahead = self.text("ahead")?;
        if ahead.is_empty() {
            return Ok(None);
        }
        Zone::read(&ahead, &self.text("changes")?).map(Some).ok_or_else(PageError::wrong)
    }

    /// Decodes a position in a listing, as [`position`] has encoded it; `None` if it is absent or empty.
    pub fn position(&self, name: &str) -> Result<Option<Vec<u8>>, PageError> {
        let bytes = hex::decode(self.text(name)?).map_err(|_| PageError::wrong())?;
        Ok((!bytes.is_empty()).then_some(bytes))
    }
}

/// Encodes a position in a listing as hex. Positions lie between keys, so they need not be UTF-8.
pub fn position(key: &[u8]) -> String {
    hex::encode(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn uri(text: &str) -> Uri {
        text.parse().unwrap()
    }

    #[test]
    fn a_call_asks_for_any_text() {
        let uri = uri("/-/folder?in=cams%2F%3Cb%3E%0A%E2%80%AE%26a%3Db/&order=down&empty=&bad=%ff");
        let params = Params::of(&uri);
        assert_eq!(params.text("in").unwrap(), "cams/<b>\n\u{202e}&a=b/");
        assert_eq!(params.text("order").unwrap(), "down");
        assert_eq!(
            (params.text("empty").unwrap(), params.text("b").unwrap()),
            (String::new(), String::new())
        );
        assert!(params.text("bad").is_err() && params.number("order").is_err());
    }

    #[test]
    fn a_position_comes_back_as_it_was() {
        let key = [b"cams/", &[0, 0x7f, 0xff][..]].concat();
        let uri = uri(&format!("/?from={}&odd=abc&none=&wrong=zz", position(&key)));
        let params = Params::of(&uri);
        assert_eq!(params.position("from").unwrap(), Some(key));
        assert_eq!(params.position("none").unwrap(), None);
        assert!(params.position("odd").is_err() && params.position("wrong").is_err());
    }
}
