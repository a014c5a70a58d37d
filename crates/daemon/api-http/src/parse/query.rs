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
pub fn unexpected<'a>(call: &str, uri: &'a Uri, is_signed: bool) -> Option<&'a str> {
    let (expected_names, is_object_call): (&[&str], bool) = match call {
        "CreateBucket" | "DeleteBucket" => (&[], false),
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => (&["lifecycle"], false),
        "PutBucketCors" | "DeleteBucketCors" => (&["cors"], false),
        "DeleteObject" => (&["versionId"], true),
        "PutObject" | "CopyObject" => (&[], true),
        _ => return None,
    };

    // A client with a password cannot begin a multipart upload, so a camera's `upload_id=7` is no typo.
    let may_mistype_selector = is_signed || call == "DeleteObject";
    let is_unexpected = |name: &str, value: &str| {
        let word = name.replace(['-', '_'], "").to_ascii_lowercase();
        let resembles = |names: &[&str]| names.iter().any(|correct| is_typo_of(&word, correct));

        // Some libraries name the call that they mean.
        if name == "x-id" {
            return is_signed && value != call;
        }
        if expected_names.contains(&name) || is_signature_parameter(name) {
            return false;
        }

        let is_selector = SELECTORS.iter().any(|selector| selector.eq_ignore_ascii_case(name))
            || (may_mistype_selector && resembles(&SELECTORS));
        let is_subresource =
            value.is_empty() && (resembles(&OBJECT_SUBRESOURCES) || OTHER_SUBRESOURCES.contains(&&*word));
        !is_object_call || is_selector || is_subresource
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

    fn unexpected_in(call: &str, query: &str, is_signed: bool) -> Option<String> {
        unexpected(call, &format!("/?{query}").parse().unwrap(), is_signed).map(String::from)
    }

    #[test]
    fn mistyped_parameters_are_found() {
        for (call, query, is_signed, name) in [
            ("DeleteBucket", "lifecyle", true, Some("lifecyle")),
            ("DeleteBucketLifecycle", "lifecycle=&id=old", true, Some("id")),
            ("DeleteBucketLifecycle", "lifecycle&", true, None),
            ("DeleteObject", "uplaodId=7", true, Some("uplaodId")),
            ("DeleteObject", "upload_id=7", false, Some("upload_id")),
            ("DeleteObject", "versionId=null&x-id=DeleteObject", true, None),
            ("PutObject", "partNumber=1", false, Some("partNumber")),
            ("PutObject", "part_number=1&upload_id=7", true, Some("part_number")),
            ("PutObject", "part_number=1&upload_id=7&uploaded=1&x-id=front", false, None),
            ("PutObject", "AWSAccessKeyId=a&Signature=b&Expires=1&content-type=c", true, None),
            ("CreateBucket", "x-id=PutObject", true, Some("x-id")),
            ("GetObject", "download", false, None),
        ] {
            assert_eq!(unexpected_in(call, query, is_signed).as_deref(), name, "{call} {query}");
        }
    }

    #[test]
    fn a_file_may_have_any_parameter_but_those_of_s3() {
        let own = "camera=front&event=&motion&1797759492&_=1&t=&tag=&all&location=&upload&version=2&=&retention_days=";
        let of_s3 =
            "taging tagginng taggign Tagging alc acls legalhold retension renameObject lifecycle policy";

        for (call, is_signed) in
            ["PutObject", "CopyObject", "DeleteObject"].map(|call| [(call, false), (call, true)]).concat()
        {
            assert_eq!(unexpected_in(call, own, is_signed), None, "{call}");
            for name in of_s3.split(' ') {
                for query in [name.into(), format!("{own}&{name}=")] {
                    assert_eq!(
                        unexpected_in(call, &query, is_signed).as_deref(),
                        Some(name),
                        "{call} {query}"
                    );
                }
            }
        }
    }
}
