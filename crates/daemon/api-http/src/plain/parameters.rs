//! Reads the URL parameters of plain requests. Unknown ones are ignored, because cameras add their own.

use std::{borrow::Cow, time::Duration};

use hyper::Uri;
use percent_encoding::percent_decode_str;
use s3s::{S3Result, s3_error};

use crate::parse::signature::parameters;

/// Returns the decoded value of the first parameter of this name; empty if it has none.
pub fn find<'a>(uri: &'a Uri, name: &str) -> Option<Cow<'a, [u8]>> {
    parameters(uri).find(|(given, _)| *given == name).map(|(_, value)| percent_decode_str(value).into())
}

/// Parses the parameter of this name as a duration, which must have a unit.
pub fn duration(uri: &Uri, name: &str) -> S3Result<Option<Duration>> {
    let Some(text) = find(uri, name) else { return Ok(None) };
    let duration = rules::units::parse_age(&String::from_utf8_lossy(&text));
    duration.map(Some).map_err(|why| s3_error!(InvalidArgument, "{name} is not valid: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit() {
        let ttl = |query: &str| duration(&format!("/a/b?{query}").parse().unwrap(), "ttl");
        assert_eq!(ttl("camera=front&ttl=2%6D").unwrap(), Some(Duration::from_secs(120)));
        assert_eq!(ttl("attl=1&ttls=2").unwrap(), None);
        for wrong in ["ttl", "ttl=", "ttl=30", "ttl=0s", "ttl=-1s", "ttl=1.5s", "ttl=%ff", "ttl=101y"] {
            assert!(ttl(wrong).is_err(), "{wrong}");
        }
    }
}
