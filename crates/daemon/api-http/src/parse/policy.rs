//! Verifies the signature of a presigned POST, and checks its form against the signed policy.
//!
//! The policy is a JSON document with an expiry date and conditions on the form's fields. The signature
//! covers only the policy. So every field must be named by a condition, and none may occur twice.

use std::{collections::BTreeMap, ops::RangeInclusive};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use ring::hmac;
use s3s::{
    S3Result,
    dto::Timestamp,
    post_policy::{PostPolicy, PostPolicyCondition},
    s3_error,
};

/// The values of a form's fields, by their names in lower case.
pub type Fields = BTreeMap<String, String>;

/// Fields that no condition needs to name, besides those that begin with `x-ignore-`.
const EXEMPT_FIELDS: [&str; 4] = ["policy", "x-amz-signature", "awsaccesskeyid", "signature"];
const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The signature that a form carries, of AWS version 2 or 4. It is not verified yet.
pub struct Signature<'a> {
    /// The id of the access key.
    pub id: &'a str,
    /// `DATE/REGION/s3/aws4_request`, from which version 4 derives its signing key. `None` for version 2,
    /// which boto3 uses by default.
    scope: Option<&'a str>,
    /// The signed text: the policy in base64.
    policy: &'a str,
    /// The signature itself: hex in version 4, and base64 in version 2.
    value: &'a str,
}

impl<'a> Signature<'a> {
    /// Extracts the signature from a form. Only version 2 has a field named `signature`.
    pub fn of(fields: &'a Fields) -> S3Result<Signature<'a>> {
        let policy = field(fields, "policy")?;
        if let Some(value) = fields.get("signature") {
            return Ok(Signature { id: field(fields, "awsaccesskeyid")?, scope: None, policy, value });
        }

        let value = field(fields, "x-amz-signature")?;
        if field(fields, "x-amz-algorithm")? != ALGORITHM {
            return Err(s3_error!(InvalidArgument, "x-amz-algorithm must be {ALGORITHM}"));
        }
        match field(fields, "x-amz-credential")?.split_once('/') {
            Some((id, scope)) if scope.ends_with("/s3/aws4_request") && scope.split('/').count() == 4 => {
                Ok(Signature { id, scope: Some(scope), policy, value })
            }
            _ => Err(s3_error!(InvalidArgument, "x-amz-credential must be ID/DATE/REGION/s3/aws4_request")),
        }
    }

    /// Verifies the signature with the access key's secret, and then parses the policy.
    pub fn verify(&self, secret: &str) -> S3Result<PostPolicy> {
        let (key, signature) = match self.scope {
            Some(scope) => {
                let root_key = hmac::Key::new(hmac::HMAC_SHA256, format!("AWS4{secret}").as_bytes());
                let derive = |key: hmac::Key, part: &str| {
                    hmac::Key::new(hmac::HMAC_SHA256, hmac::sign(&key, part.as_bytes()).as_ref())
                };
                (scope.split('/').fold(root_key, derive), hex::decode(self.value).ok())
            }
            None => {
                let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
                (key, STANDARD.decode(self.value).ok())
            }
        };
        hmac::verify(&key, self.policy.as_bytes(), &signature.unwrap_or_default()).map_err(|_| {
            s3_error!(SignatureDoesNotMatch, "the secret is wrong, or the policy was changed")
        })?;

        PostPolicy::from_base64(self.policy).map_err(|error| {
            s3_error!(InvalidPolicyDocument, "the policy cannot be read: {:?}", error.to_string())
        })
    }
}

/// Returns the value of a required field.
pub fn field<'a>(fields: &'a Fields, name: &str) -> S3Result<&'a str> {
    let value = fields.get(name).map(String::as_str);
    value.ok_or_else(|| s3_error!(InvalidArgument, "the form needs the field {name} before its file"))
}

/// Checks the policy's expiry date and its conditions on the fields, and returns the sizes that it allows for
/// the file. `fields` must include the bucket.
pub fn check(policy: &PostPolicy, fields: &Fields, now: &Timestamp) -> S3Result<RangeInclusive<u64>> {
    if *now >= policy.expiration {
        return Err(s3_error!(AccessDenied, "the policy has expired"));
    }

    let value_of = |name: &String| fields.get(name).map_or("", String::as_str);
    let mut sizes = 0..=u64::MAX;
    let mut covered_fields = EXEMPT_FIELDS.to_vec();
    for condition in &policy.conditions {
        let (field, holds) = match condition {
            PostPolicyCondition::ContentLengthRange { min, max } => {
                sizes = *min.max(sizes.start())..=*max.min(sizes.end());
                continue;
            }
            PostPolicyCondition::Eq { field, value } => (field, value_of(field) == value),
            // Check every type of a list, because browsers use the last one.
            PostPolicyCondition::StartsWith { field, prefix } if field == "content-type" => {
                let has_prefix = |media_type: &str| media_type.trim_start().starts_with(prefix.as_str());
                (field, value_of(field).split(',').all(has_prefix))
            }
            PostPolicyCondition::StartsWith { field, prefix } => {
                (field, value_of(field).starts_with(prefix.as_str()))
            }
        };

        if !holds {
            let fault = if fields.contains_key(field) {
                "does not meet its condition in"
            } else {
                "is missing, but is in"
            };
            return Err(s3_error!(AccessDenied, "the field {field:?} {fault} the policy"));
        }
        covered_fields.push(field);
    }

    let is_covered = |name: &str| covered_fields.contains(&name) || name.starts_with("x-ignore-");
    match fields.keys().find(|name| !is_covered(name)) {
        Some(name) => Err(s3_error!(AccessDenied, "the policy has no condition for the field {name:?}")),
        None => Ok(sizes),
    }
}

#[cfg(test)]
mod tests {
    use s3s::{S3ErrorCode, dto::TimestampFormat};

    use super::*;

    const POLICY: &str = r#"{"expiration": "2026-12-20T12:00:00Z", "conditions": [
        {"bucket": "photos"}, ["starts-with", "$key", "ann/"], ["starts-with", "$Content-Type", "image/"],
        ["content-length-range", 1, 500], ["content-length-range", 9, 900]]}"#;

    fn fields(pairs: &[(&str, &str)]) -> Fields {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn check_at(time: &str, changed: (&str, &str)) -> Result<RangeInclusive<u64>, S3ErrorCode> {
        let sent = fields(&[("bucket", "photos"), ("key", "ann/1"), ("content-type", "image/png"), changed]);
        let now = Timestamp::parse(TimestampFormat::DateTime, &format!("2026-12-20T{time}Z")).unwrap();
        check(&PostPolicy::from_json(POLICY).unwrap(), &sent, &now).map_err(|error| error.code().clone())
    }

    #[test]
    fn every_condition_holds_and_every_field_has_one() {
        assert_eq!(check_at("11:59:59", ("x-ignore-me", "1")), Ok(9..=500));
        assert_eq!(check_at("12:00:00", ("x-ignore-me", "1")), Err(S3ErrorCode::AccessDenied));
        for changed in [
            ("bucket", "photos2"),
            ("key", "bob/ann/1"),
            ("content-type", "text/html"),
            ("content-type", "image/png, text/html"),
            ("content-type", ""),
            ("success_action_redirect", "https://example.com/"),
        ] {
            assert_eq!(check_at("11:00:00", changed), Err(S3ErrorCode::AccessDenied), "{changed:?}");
        }
    }

    /// The signatures come from botocore.
    #[test]
    fn signatures_of_both_versions_are_verified() {
        let policy = ("policy", "eyJleHBpcmF0aW9uIjoiMjAyNi0xMi0yMFQxMjowMDowMFoiLCJjb25kaXRpb25zIjpbXX0=");
        let version_2 =
            fields(&[policy, ("awsaccesskeyid", "ID"), ("signature", "44sRgsod1DN3CX2LjhnKrNC+6FA=")]);
        let version_4 = fields(&[
            policy,
            ("x-amz-algorithm", ALGORITHM),
            ("x-amz-credential", "ID/20261220/us-east-1/s3/aws4_request"),
            ("x-amz-signature", "f9edd7249c0adcfff0659b606c4485aab0201fd8f7fd45bb5f97c0225bb691ff"),
        ]);
        for mut fields in [version_2, version_4] {
            let signature = Signature::of(&fields).unwrap();
            assert_eq!(signature.id, "ID");
            assert!(signature.verify("secret").is_ok() && signature.verify("Secret").is_err());
            fields.insert("policy".into(), STANDARD.encode(POLICY));
            assert!(Signature::of(&fields).unwrap().verify("secret").is_err());
        }
    }
}
