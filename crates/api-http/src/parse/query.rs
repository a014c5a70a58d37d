//! Parameters that show that a request is not meant as the S3 call that it was routed to.
//!
//! `s3s` ignores parameters that it does not know. So `DELETE /cams?lifecyle` would delete the bucket,
//! `PUT /cams/1.jpg?taging` would replace the picture, and `GET /?list-type=2` would be an empty listing.

use http::Uri;

use crate::parse::percent::decoded;

/// Parameters of signatures of version 2. Those of version 4 begin with `X-`.
const SIGNATURE: [&str; 3] = ["AWSAccessKeyId", "Expires", "Signature"];
/// Parameters with a value that turn the upload or the deletion of an object into something else.
const SELECTORS: [&str; 3] = ["partnumber", "uploadid", "versionid"];

/// The first such parameter. `call`: the name in the API of S3.
pub fn unexpected(call: &str, uri: &Uri, is_signed: bool) -> Option<String> {
    // Cameras and web applications add parameters of their own to the URL of a file.
    let (known, allows_own): (&[&str], bool) = match call {
        "ListBuckets" => (&["bucket-region", "continuation-token", "max-buckets", "prefix"], false),
        "CreateBucket" | "DeleteBucket" => (&[], false),
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => (&["lifecycle"], false),
        "PutBucketCors" | "DeleteBucketCors" => (&["cors"], false),
        "DeleteObject" => (&["versionId"], !is_signed),
        "PutObject" | "CopyObject" => (&[], true),
        _ => return None,
    };
    let is_expected = |name: &str, value: &str| match name {
        // Some libraries name the call that they mean.
        "x-id" => value == call,
        _ if known.contains(&name) || SIGNATURE.contains(&name) => true,
        _ if name.starts_with("x-") || name.starts_with("X-") => true,
        _ => allows_own && !is_subresource(name, value),
    };
    uri.query()?.split('&').filter(|parameter| !parameter.is_empty()).find_map(|parameter| {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        (!is_expected(&decoded(name).unwrap_or_default(), value)).then(|| name.to_owned())
    })
}

/// Subresources are words without a value, such as `?tagging`.
fn is_subresource(name: &str, value: &str) -> bool {
    let word = name.replace(['-', '_'], "").to_ascii_lowercase();
    let is_word = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphabetic());
    is_word && value.is_empty() || SELECTORS.contains(&word.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_parameters_are_found() {
        for (call, query, is_signed, found) in [
            ("DeleteBucket", "lifecyle", true, Some("lifecyle")),
            ("DeleteBucketLifecycle", "lifecycle=&id=old", true, Some("id")),
            ("DeleteBucketLifecycle", "lifecycle", true, None),
            ("DeleteObject", "uplaodId=7", true, Some("uplaodId")),
            ("DeleteObject", "upload_id=7", false, Some("upload_id")),
            ("DeleteObject", "versionId=null&x-id=DeleteObject", true, None),
            ("PutObject", "renameObject", true, Some("renameObject")),
            ("PutObject", "partNumber=1", true, Some("partNumber")),
            ("PutObject", "camera=front&1797759492", false, None),
            ("PutObject", "AWSAccessKeyId=a&Signature=b&Expires=1&content-type=c", true, None),
            ("CreateBucket", "x-id=PutObject", true, Some("x-id")),
            ("ListBuckets", "prefix=&list-type=2", true, Some("list-type")),
            ("ListBuckets", "X-Amz-Signature=0&max-buckets=5&", true, None),
            ("GetObject", "download", false, None),
        ] {
            let uri = format!("/?{query}").parse().unwrap();
            assert_eq!(unexpected(call, &uri, is_signed).as_deref(), found, "{call} {query}");
        }
    }
}
