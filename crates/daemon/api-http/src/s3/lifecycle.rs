//! The S3 lifecycle calls, which get and set how long a bucket keeps its objects. Only an expiration in days
//! for a whole bucket is supported. Other rules are refused, because a client that sets one relies on it.
//!
//! S3 has no rule for a bucket's size, so these calls leave that limit unchanged.
//!
//! A configuration replaces the one before, so one that is not understood in full is rejected.

use hyper::Method;
use s3s::{
    HttpRequest, S3Request, S3Response, S3Result,
    access::S3AccessContext,
    dto::{
        DeleteBucketLifecycleInput, DeleteBucketLifecycleOutput, ExpirationStatus,
        GetBucketLifecycleConfigurationInput, GetBucketLifecycleConfigurationOutput, LifecycleExpiration,
        LifecycleRule, LifecycleRuleFilter, PutBucketLifecycleConfigurationInput,
        PutBucketLifecycleConfigurationOutput, TimestampFormat,
    },
    s3_error,
};
use store::{BucketRules, Handle, Record, WallTime, WhenFull};

use super::{
    Reply,
    buckets::require_bucket,
    conditions::{date, written},
};
use crate::errors::to_s3;

const DAY_S: u64 = 86_400;
const RULE_ID: &str = "keep";
/// The longest configuration. It is read before its sender is authenticated, and needs only one rule.
const XML_MAX_BYTES: usize = 64 << 10;

/// A request extension with the result of `inspect`.
#[derive(Clone)]
struct XmlCheck(Result<(), String>);

/// If the request sets a configuration, checks its XML before `s3s` parses it (`crate::parse::lifecycle`).
/// `check_inspected` reports the result once the request is authenticated.
pub async fn inspect(request: &mut HttpRequest) {
    let mut names = request.uri().query().unwrap_or_default().split(['&', '=']);
    let is_for_bucket = !request.uri().path().trim_matches('/').contains('/');
    if request.method() != Method::PUT || !is_for_bucket || !names.any(|name| name == "lifecycle") {
        return;
    }

    let result = match request.body_mut().store_all_limited(XML_MAX_BYTES).await {
        Ok(xml) => {
            crate::parse::lifecycle::check(&String::from_utf8_lossy(&xml)).map_err(|error| error.to_string())
        }
        Err(_) => Err(format!("the body is incomplete, or longer than {XML_MAX_BYTES} bytes")),
    };
    request.extensions_mut().insert(XmlCheck(result));
}

/// Fails if [`inspect`] has found a fault, or did not recognize the request as a configuration.
pub fn check_inspected(request: &mut S3AccessContext<'_>) -> S3Result<()> {
    let is_configuration = request.s3_op().name() == "PutBucketLifecycleConfiguration";
    match request.extensions_mut().get() {
        Some(XmlCheck(Err(why))) => Err(s3_error!(MalformedXML, "{why}")),
        None if is_configuration => Err(s3_error!(InvalidURI, "write /BUCKET?lifecycle without escapes")),
        _ => Ok(()),
    }
}

pub async fn get(
    store: &Handle,
    request: S3Request<GetBucketLifecycleConfigurationInput>,
) -> Reply<GetBucketLifecycleConfigurationOutput> {
    let name = &request.input.bucket;
    let Some(keep_s) = require_bucket(store, name).await?.rules.keep_s else {
        return Err(s3_error!(
            NoSuchLifecycleConfiguration,
            "this bucket keeps its objects until somebody deletes them"
        ));
    };

    let rules = Some(vec![rule(keep_s)]);
    Ok(S3Response::new(GetBucketLifecycleConfigurationOutput { rules, ..Default::default() }))
}

pub async fn put(
    store: &Handle,
    request: S3Request<PutBucketLifecycleConfigurationInput>,
) -> Reply<PutBucketLifecycleConfigurationOutput> {
    let name = request.input.bucket.clone();
    store.check_bucket_owner(&name).map_err(to_s3)?;

    let requested = request.input.lifecycle_configuration.unwrap_or_default().rules;
    if requested.is_empty() {
        return Err(s3_error!(MalformedXML, "the configuration is empty: it must have at least one rule"));
    }

    store.set_retention(&name, shortest_keep_s(&requested)?).await.map_err(to_s3)?;
    Ok(S3Response::new(PutBucketLifecycleConfigurationOutput::default()))
}

pub async fn delete(
    store: &Handle,
    request: S3Request<DeleteBucketLifecycleInput>,
) -> Reply<DeleteBucketLifecycleOutput> {
    store.set_retention(&request.input.bucket, None).await.map_err(to_s3)?;
    Ok(S3Response::new(DeleteBucketLifecycleOutput::default()))
}

/// Returns an object's `x-amz-expiration` header: the date before which no rule deletes it.
///
/// Returns `None` if the bucket has no retention time, or the date is unknown: the object's time is
/// uncertain, it has an expiry of its own, or the bucket evicts its oldest objects when it is full.
pub fn expiration(rules: &BucketRules, record: &Record) -> Option<String> {
    let written = written(record.metadata.as_ref());
    let may_be_deleted_earlier = rules.when_full == WhenFull::DeleteOldest || record.expires.is_some();
    if !written.is_certain || may_be_deleted_earlier {
        return None;
    }

    let keep_s = rules.keep_s?;
    let ms = written.ms.saturating_add(keep_s.saturating_mul(1_000));
    let mut end = Vec::new();
    date(WallTime { ms, ..written }).format(TimestampFormat::HttpDate, &mut end).ok()?;
    Some(format!("expiry-date=\"{}\", rule-id=\"{RULE_ID}\"", String::from_utf8(end).ok()?))
}

/// Converts a retention time to an S3 rule, rounding up to whole days.
fn rule(keep_s: u64) -> LifecycleRule {
    let days = i32::try_from(keep_s.div_ceil(DAY_S)).unwrap_or(i32::MAX);
    LifecycleRule {
        id: Some(RULE_ID.into()),
        status: ExpirationStatus::from_static(ExpirationStatus::ENABLED),
        filter: Some(LifecycleRuleFilter { prefix: Some(String::new()), ..Default::default() }),
        expiration: Some(LifecycleExpiration { days: Some(days), ..Default::default() }),
        abort_incomplete_multipart_upload: None,
        noncurrent_version_expiration: None,
        noncurrent_version_transitions: None,
        prefix: None,
        transitions: None,
    }
}

/// Validates the enabled rules, and returns their shortest retention time, or `None` if they expire nothing.
/// A rule for incomplete multipart uploads is accepted without effect, because those expire after a week
/// anyway.
fn shortest_keep_s(rules: &[LifecycleRule]) -> S3Result<Option<u64>> {
    let mut shortest = None;
    for rule in rules {
        match rule.status.as_str() {
            ExpirationStatus::ENABLED => {}
            ExpirationStatus::DISABLED => continue,
            _ => return Err(s3_error!(MalformedXML, "unknown Status: it must be Enabled or Disabled")),
        }
        if let Some(what) = unsupported(rule) {
            return Err(s3_error!(
                NotImplemented,
                "rules for {what} are not supported, only an expiration in days for a whole bucket"
            ));
        }

        let days = rule.expiration.as_ref().and_then(|expiration| expiration.days);
        if days.is_none() && rule.abort_incomplete_multipart_upload.is_none() {
            return Err(s3_error!(
                InvalidRequest,
                "a rule needs an Expiration with Days; DeleteBucketLifecycle removes the rule"
            ));
        }

        let keep_s = days.map(|days| match u64::try_from(days) {
            Ok(days @ 1..) => Ok(days * DAY_S),
            _ => Err(s3_error!(InvalidArgument, "Days is {days}, but must be at least 1")),
        });
        shortest = shortest.into_iter().chain(keep_s.transpose()?).min();
    }

    Ok(shortest)
}

/// Returns the first unsupported feature that the rule uses, in words for the error message.
fn unsupported(rule: &LifecycleRule) -> Option<&'static str> {
    let has_text = |text: &Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    let filter = rule.filter.clone().unwrap_or_default();
    let expiration = rule.expiration.clone().unwrap_or_default();
    let has_versions = rule.noncurrent_version_expiration.is_some()
        || rule.noncurrent_version_transitions.is_some()
        || expiration.expired_object_delete_marker == Some(true);

    [
        (has_text(&rule.prefix) || has_text(&filter.prefix) || filter.and.is_some(), "a part of a bucket"),
        (filter.tag.is_some(), "tags"),
        (
            filter.object_size_greater_than.is_some() || filter.object_size_less_than.is_some(),
            "objects of some sizes",
        ),
        (rule.transitions.is_some(), "other storage classes"),
        (has_versions, "versions"),
        (expiration.date.is_some(), "a date"),
    ]
    .into_iter()
    .find_map(|(is_used, feature)| is_used.then_some(feature))
}

#[cfg(test)]
mod tests {
    use s3s::dto::{AbortIncompleteMultipartUpload, Transition};
    use store::{Metadata, Value};

    use super::*;

    fn days(days: i32) -> LifecycleRule {
        let expiration = Some(LifecycleExpiration { days: Some(days), ..Default::default() });
        LifecycleRule { expiration, ..rule(DAY_S) }
    }

    fn refusal(rule: LifecycleRule) -> String {
        shortest_keep_s(&[rule]).unwrap_err().to_string()
    }

    #[test]
    fn the_shortest_time_counts_and_what_is_switched_off_does_not() {
        let disabled = ExpirationStatus::from_static(ExpirationStatus::DISABLED);
        let off = LifecycleRule { status: disabled, ..days(1) };
        let rules = [days(30), off, days(7)];
        assert_eq!(shortest_keep_s(&rules).unwrap(), Some(7 * DAY_S));

        let uploads = LifecycleRule {
            expiration: None,
            abort_incomplete_multipart_upload: Some(AbortIncompleteMultipartUpload::default()),
            ..days(1)
        };
        assert_eq!(shortest_keep_s(&[uploads]).unwrap(), None);
    }

    #[test]
    fn a_rule_that_would_not_be_kept_is_refused_and_named() {
        let filter = LifecycleRuleFilter { prefix: Some("front/".into()), ..Default::default() };
        assert!(refusal(LifecycleRule { filter: Some(filter), ..days(1) }).contains("a part of a bucket"));
        let moves = LifecycleRule { transitions: Some(vec![Transition::default()]), ..days(1) };
        assert!(refusal(moves).contains("storage classes"));
        let marker = LifecycleExpiration { expired_object_delete_marker: Some(true), ..Default::default() };
        assert!(refusal(LifecycleRule { expiration: Some(marker), ..days(1) }).contains("versions"));
        assert!(refusal(days(0)).contains("Days is 0, but must be at least 1"));
    }

    #[test]
    fn mistyped_rule_is_not_an_empty_one() {
        let status = ExpirationStatus::from_static("enabled");
        assert!(refusal(LifecycleRule { status, ..days(1) }).contains("Enabled or Disabled"));
        for expiration in [None, Some(LifecycleExpiration::default())] {
            assert!(refusal(LifecycleRule { expiration, ..days(1) }).contains("with Days"));
        }
    }

    #[test]
    fn expiry_date_only_if_certain() {
        let rules = BucketRules { keep_s: Some(2 * DAY_S), ..BucketRules::default() };
        let record = |is_certain| Record {
            created: 1,
            modified: 1,
            expires: None,
            value: Value::Inline(Vec::new()),
            metadata: Some(Metadata::written(WallTime { ms: 1_797_768_000_500, is_certain })),
            ordinal: 0,
        };

        let text = "expiry-date=\"Tue, 22 Dec 2026 12:00:00 GMT\", rule-id=\"keep\"";
        assert_eq!(expiration(&rules, &record(true)).as_deref(), Some(text));
        assert_eq!(expiration(&rules, &record(false)), None, "the clock was not synchronized");
        assert_eq!(expiration(&rules, &Record { metadata: None, ..record(true) }), None);
        assert_eq!(expiration(&BucketRules::default(), &record(true)), None);
        let giving = BucketRules { when_full: WhenFull::DeleteOldest, ..rules };
        assert_eq!(expiration(&giving, &record(true)), None);
    }

    #[test]
    fn a_part_of_a_day_is_shown_as_a_day() {
        let shown = |keep_s| rule(keep_s).expiration.unwrap().days.unwrap();
        assert_eq!([1, DAY_S, DAY_S + 1, u64::MAX].map(shown), [1, 1, 2, i32::MAX]);
    }
}
