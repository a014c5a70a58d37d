//! Reads the URL parameters of plain requests. Unknown ones are ignored, because cameras add their own.

use std::{borrow::Cow, time::Duration};

use hyper::Uri;
use percent_encoding::percent_decode_str;
use s3s::{S3Result, s3_error};

use crate::parse::signature::parameters;

/// The parameters that a plain request passes on to the S3 calls. The list is fixed, so that no camera is refused
/// because a later S3 gives its parameter a meaning. Some only make a request fail: `PUT ?tagging` must not
/// replace the file.
const OF_S3: &str = "\
    acl attributes cors legal-hold lifecycle location policy renameObject retention tagging torrent uploads versioning versions \
    max-parts part-number-marker partNumber uploadId versionId \
    response-cache-control response-content-disposition response-content-encoding response-content-language \
    response-content-type response-expires \
    continuation-token delimiter encoding-type fetch-owner list-type marker max-keys prefix start-after \
    bucket-region key-marker max-buckets max-uploads upload-id-marker";

/// Removes all parameters from the URL that are not in `OF_S3`.
pub fn keep_those_of_s3(uri: &mut Uri) {
    let Some(query) = uri.query() else { return };
    let is_of_s3 = |parameter: &&str| {
        let name = percent_decode_str(parameter.split('=').next().unwrap_or_default()).decode_utf8_lossy();
        OF_S3.split(' ').any(|known| known == name)
    };

    let kept: Vec<&str> = query.split('&').filter(is_of_s3).collect();
    let separator = if kept.is_empty() { "" } else { "?" };
    let path = format!("{}{separator}{}", uri.path(), kept.join("&"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(path.parse().expect("it is a part of a valid URL"));
    *uri = Uri::from_parts(parts).expect("only the query has changed");
}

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
    fn only_known_parameters_reach_s3() {
        for (given, passed) in [
            ("/a/b?annotation=&encryption=1&camera=front&x-id=PutObject&&=", "/a/b"),
            ("/a/b?t=1&t%61gging&versionId=a%20b", "/a/b?t%61gging&versionId=a%20b"),
            ("http://pi1/a?list-type=2&_=7&prefix=b", "http://pi1/a?list-type=2&prefix=b"),
        ] {
            let mut uri = given.parse().unwrap();
            keep_those_of_s3(&mut uri);
            assert_eq!(uri, passed);
        }
    }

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
