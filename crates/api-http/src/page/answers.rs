//! Answers of the page's calls, and what a call asks for.

use crate::parse::address::decoded;
use hyper::{
    HeaderMap, Response, Uri,
    header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue},
};
use s3s::Body;
use serde::Serialize;

use super::refusal::Refusal;

pub fn json(answer: &impl Serialize) -> Response<Body> {
    let text = serde_json::to_string(answer).expect("our own answers have a form");
    let mut answer = Response::new(Body::from(text));
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    for_own_page(answer.headers_mut());
    answer
}

/// Other pages on the same host can send the cookies of this one along. They must not show what they get.
pub fn for_own_page(headers: &mut HeaderMap) {
    let name = HeaderName::from_static("cross-origin-resource-policy");
    headers.insert(name, HeaderValue::from_static("same-origin"));
}

/// The parameters of a call.
pub struct Asked<'a>(&'a str);

impl<'a> Asked<'a> {
    pub fn of(uri: &'a Uri) -> Asked<'a> {
        Asked(uri.query().unwrap_or_default())
    }

    /// Empty if it is not given.
    pub fn text(&self, name: &str) -> Result<String, Refusal> {
        let mut pairs = self.0.split('&').filter_map(|pair| pair.split_once('='));
        let value = pairs.find(|(known, _)| *known == name).map_or("", |(_, value)| value);
        decoded(value).ok_or_else(Refusal::wrong)
    }

    pub fn number(&self, name: &str) -> Result<u64, Refusal> {
        self.text(name)?.parse().map_err(|_| Refusal::wrong())
    }

    /// A position in a listing, as [`position`] has written it.
    pub fn position(&self, name: &str) -> Result<Option<Vec<u8>>, Refusal> {
        let text = self.text(name)?;
        let digit = |byte: &u8| char::from(*byte).to_digit(16).map(|digit| digit as u8);
        let (pairs, rest) = text.as_bytes().as_chunks::<2>();
        let bytes = pairs.iter().map(|[high, low]| Some(digit(high)? << 4 | digit(low)?)).collect();
        let bytes: Vec<u8> = Some(bytes).filter(|_| rest.is_empty()).flatten().ok_or_else(Refusal::wrong)?;
        Ok((!bytes.is_empty()).then_some(bytes))
    }
}

/// Positions lie between keys, so they need not be text.
pub fn position(key: &[u8]) -> String {
    key.iter().map(|byte| format!("{byte:02x}")).collect()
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
        let asked = Asked::of(&uri);
        assert_eq!(asked.text("in").unwrap(), "cams/<b>\n\u{202e}&a=b/");
        assert_eq!(asked.text("order").unwrap(), "down");
        assert_eq!((asked.text("empty").unwrap(), asked.text("b").unwrap()), (String::new(), String::new()));
        assert!(asked.text("bad").is_err() && asked.number("order").is_err());
    }

    #[test]
    fn a_position_comes_back_as_it_was() {
        let key = [b"cams/", &[0, 0x7f, 0xff][..]].concat();
        let uri = uri(&format!("/?from={}&odd=abc&none=&wrong=zz", position(&key)));
        let asked = Asked::of(&uri);
        assert_eq!(asked.position("from").unwrap(), Some(key));
        assert_eq!(asked.position("none").unwrap(), None);
        assert!(asked.position("odd").is_err() && asked.position("wrong").is_err());
    }
}
