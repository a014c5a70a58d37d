//! Detects query parameters which show that a request is not meant as the S3 call that it was routed to.
//!
//! `s3s` ignores parameters that it does not know. So `DELETE /cams?lifecyle` would delete the bucket,
//! `PUT /cams/1.jpg?taging` would replace the picture, and `GET /?list-type=2` would be an empty listing.
//! But cameras and web applications add parameters of their own to the URL of an object, with or without a
//! value. So a call for an object is rejected only for the parameter names of S3, and for typos of them.

use http::Uri;

use crate::parse::{percent::decoded, signature::parameters};

/// Parameters of signatures of version 2. Those of version 4 begin with `X-`.
const V2_SIGNATURE_PARAMETERS: [&str; 3] = ["AWSAccessKeyId", "Expires", "Signature"];
/// Parameters with a value that turn the upload or the deletion of an object into something else.
const SELECTORS: [&str; 3] = ["partnumber", "uploadid", "versionid"];
/// Parameters without a value that do the same. Their typos are rejected too.
const OBJECT_SUBRESOURCES: [&str; 8] =
    ["acl", "annotation", "encryption", "legalhold", "lifecycle", "renameobject", "retention", "tagging"];
/// Subresources whose typos are not rejected, because they are close to everyday words. They only get here
/// with a wrong method or path.
const OTHER_SUBRESOURCES: [&str; 6] = ["cors", "objectlock", "policy", "restore", "uploads", "versioning"];
/// Parameters of a listing of objects that the list of buckets does not have.
const LISTING_PARAMETERS: [&str; 5] = ["delimiter", "encoding-type", "list-type", "marker", "start-after"];

/// Returns the first parameter that does not belong to `call`, which is an S3 name such as `PutObject`. Only
/// calls that change something are checked.
pub fn unexpected<'a>(call: &str, uri: &'a Uri) -> Option<&'a str> {
    let (expected_names, is_object_call): (&[&str], bool) = match call {
        "CreateBucket" | "DeleteBucket" => (&[], false),
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => (&["lifecycle"], false),
        "PutBucketCors" | "DeleteBucketCors" => (&["cors"], false),
        "DeleteObject" => (&["versionId"], true),
        "PutObject" | "CopyObject" => (&[], true),
        _ => return None,
    };

    let is_unexpected = |name: &str, value: &str| {
        let word = name.replace(['-', '_'], "").to_ascii_lowercase();
        let resembles = |names: &[&str]| names.iter().any(|correct| is_typo_of(&word, correct));

        // Some libraries name the call that they mean.
        if name == "x-id" {
            return value != call;
        }
        if expected_names.contains(&name) || is_signature_parameter(name) {
            return false;
        }

        let is_subresource =
            value.is_empty() && (resembles(&OBJECT_SUBRESOURCES) || OTHER_SUBRESOURCES.contains(&&*word));
        !is_object_call || resembles(&SELECTORS) || is_subresource
    };

    parameters(uri)
        .filter(|(name, _)| !name.is_empty())
        .find(|(name, value)| is_unexpected(&decoded(name).unwrap_or_default(), value))
        .map(|(name, _)| name)
}

/// Returns whether `GET /` has a parameter that only a listing of objects has.
pub fn lists_objects(uri: &Uri) -> bool {
    parameters(uri).any(|(name, _)| LISTING_PARAMETERS.contains(&name))
}

/// Returns whether `GET /` has a parameter which suggests that it is meant for a bucket, and not as
/// `ListBuckets`.
pub fn may_be_for_bucket(uri: &Uri) -> bool {
    parameters(uri).any(|parameter| match parameter {
        // WinSCP connects with `max-keys=1`, and no client mirrors a bucket with it.
        ("max-keys", "1") | ("" | "bucket-region" | "continuation-token" | "max-buckets", _) => false,
        (name, _) => !is_signature_parameter(name),
    })
}

fn is_signature_parameter(name: &str) -> bool {
    V2_SIGNATURE_PARAMETERS.contains(&name) || name.starts_with("x-") || name.starts_with("X-")
}

/// Returns whether `word` equals `correct`, or differs by one added, missing or wrong letter, or by two
/// swapped neighbours. If `correct` has only three letters, a wrong or missing one makes another word.
fn is_typo_of(word: &str, correct: &str) -> bool {
    let mut word_rest = word.as_bytes();
    let mut correct_rest = correct.as_bytes();

    // Strip the common prefix and suffix. The rest is the difference.
    loop {
        (word_rest, correct_rest) = match (word_rest, correct_rest) {
            ([a, word @ ..], [b, correct @ ..]) | ([word @ .., a], [correct @ .., b]) if a == b => {
                (word, correct)
            }
            ([a, b], [c, d]) => return (a, b) == (d, c),
            ([_], [_]) | ([], [_]) => return correct.len() > 3,
            ([] | [_], []) => return true,
            _ => return false,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unexpected_in(call: &str, query: &str) -> Option<String> {
        unexpected(call, &format!("/?{query}").parse().unwrap()).map(String::from)
    }

    #[test]
    fn mistyped_parameters_are_found() {
        for (call, query, name) in [
            ("DeleteBucket", "lifecyle", Some("lifecyle")),
            ("DeleteBucketLifecycle", "lifecycle=&id=old", Some("id")),
            ("DeleteBucketLifecycle", "lifecycle&", None),
            ("DeleteObject", "uplaodId=7", Some("uplaodId")),
            ("DeleteObject", "upload_id=7", Some("upload_id")),
            ("DeleteObject", "versionId=null&x-id=DeleteObject", None),
            ("PutObject", "partNumber=1", Some("partNumber")),
            ("PutObject", "part_number=1&upload_id=7", Some("part_number")),
            ("PutObject", "AWSAccessKeyId=a&Signature=b&Expires=1&content-type=c", None),
            ("CreateBucket", "x-id=PutObject", Some("x-id")),
            ("GetObject", "download", None),
        ] {
            assert_eq!(unexpected_in(call, query).as_deref(), name, "{call} {query}");
        }
    }

    #[test]
    fn a_file_may_have_any_parameter_but_those_of_s3() {
        let own = "camera=front&event=&motion&1797759492&_=1&t=&tag=&all&location=&upload&version=2&=&retention_days=";
        let of_s3 =
            "taging tagginng taggign Tagging alc acls legalhold retension renameObject lifecycle policy";

        for call in ["PutObject", "CopyObject", "DeleteObject"] {
            assert_eq!(unexpected_in(call, own), None, "{call}");
            for name in of_s3.split(' ') {
                for query in [name.into(), format!("{own}&{name}=")] {
                    assert_eq!(unexpected_in(call, &query).as_deref(), Some(name), "{call} {query}");
                }
            }
        }
    }
}
