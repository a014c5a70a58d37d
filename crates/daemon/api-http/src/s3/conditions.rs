//! The ETags and dates of objects, and the conditional requests that compare them.
//!
//! - The ETag of an object is its MD5, or the MD5 of its parts' MD5s followed by the number of parts. If no
//!   MD5 is known, it is the BLAKE3 hash, which signed requests get with a suffix ([`shown_etag`]).
//! - Dates come from the clocks of boards, synchronized or not. An object from a board whose clock was never
//!   set counts as modified since every date but its own. An object without a date always counts as modified.

use std::time::{Duration, SystemTime};

use hyper::HeaderMap;
use md5::{Digest as _, Md5};
use s3s::{
    S3Error, S3ErrorCode, S3Result,
    dto::{ETag, ETagCondition, Timestamp, TimestampFormat},
    s3_error,
};
use store::{
    Access, Condition, Etag, Handle, Head, HeadValue, Key, Metadata, Record, Value, WallTime,
    media_probe::is_plausible,
};

use super::keys::may;
use crate::errors::to_s3;

/// The last millisecond of the year 9999. HTTP dates have four digits for the year.
const DATE_MAX_MS: u64 = 253_402_300_799_999;

/// The length of an ETag that is a BLAKE3 hash.
const HASH_DIGITS: usize = 64;
/// Makes a hash look like the ETag of an upload in one part.
const HASH_SUFFIX: &str = "-1";

/// Returns an ETag in the form to send. S3 clients take any ETag without a hyphen for an MD5, and would call
/// the object damaged. So for a signed request, a hash gets a suffix.
pub fn shown_etag(etag: ETag, is_signed: bool) -> ETag {
    if is_signed && etag.value().len() == HASH_DIGITS {
        ETag::Strong(format!("{}{HASH_SUFFIX}", etag.value()))
    } else {
        etag
    }
}

/// Returns whether two ETags are equal, apart from the suffix that [`shown_etag`] adds.
pub fn is_same_etag(one: &ETag, other: &ETag) -> bool {
    without_suffix(one.value()) == without_suffix(other.value())
}

fn without_suffix(etag: &str) -> &str {
    etag.strip_suffix(HASH_SUFFIX).filter(|hash| hash.len() == HASH_DIGITS).unwrap_or(etag)
}

pub fn etag(record: &Record) -> ETag {
    stored_etag(record.metadata.as_ref()).unwrap_or_else(|| etag_of_value(&record.value))
}

/// Returns the ETag from a record's head, or `None` if it must be computed from a separately stored value.
pub fn listed_etag(head: &Head) -> Option<ETag> {
    stored_etag(head.metadata.as_ref()).or_else(|| match &head.value {
        HeadValue::Whole(value) => Some(etag_of_value(value)),
        HeadValue::Hash(_) => None,
    })
}

/// Returns the ETag recorded in the metadata, or `None` if it is derived from the value.
fn stored_etag(metadata: Option<&Metadata>) -> Option<ETag> {
    match metadata?.etag {
        Etag::OfValue => None,
        Etag::Md5(md5) => Some(ETag::Strong(hex::encode(md5))),
        Etag::Parts { md5, count } => Some(ETag::Strong(format!("{}-{count}", hex::encode(md5)))),
    }
}

fn etag_of_value(value: &Value) -> ETag {
    ETag::Strong(match value {
        Value::Inline(bytes) => hex::encode(Md5::digest(bytes)),
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => hex::encode(hash),
    })
}

/// Returns when a value was written. A value from below feature level 1 has no metadata, and is dated 1970.
pub fn written(metadata: Option<&Metadata>) -> WallTime {
    metadata.map_or(WallTime::default(), |metadata| metadata.written)
}

/// Converts a time to an S3 timestamp, saturating at the year 9999. It has whole seconds, like an HTTP date,
/// because clients compare the times in listings with those in headers.
pub fn date(time: WallTime) -> Timestamp {
    (SystemTime::UNIX_EPOCH + Duration::from_secs(time.ms.min(DATE_MAX_MS) / 1_000)).into()
}

/// The conditional headers of a read, or of the source of a copy.
#[derive(Debug, Default)]
pub struct ReadConditions {
    if_match: Option<Vec<ETagCondition>>,
    if_none_match: Option<Vec<ETagCondition>>,
    if_modified_since: Option<Timestamp>,
    if_unmodified_since: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConditionResult {
    /// All conditions hold.
    Fine,
    /// The client has the object already.
    NotModified,
    /// `If-Match` or `If-Unmodified-Since` does not hold.
    Failed,
}

impl ReadConditions {
    /// Parses the conditional headers. `prefix` is `x-amz-copy-source-` for a copy, or else empty. An
    /// unreadable date is ignored (RFC 9110, section 13.1.3).
    pub fn of(headers: &HeaderMap, prefix: &str) -> S3Result<ReadConditions> {
        let date = |name| {
            let value = headers.get(format!("{prefix}{name}"))?.to_str().ok()?;
            let obsolete = || httpdate::parse_http_date(value).ok().map(Timestamp::from);
            Timestamp::parse(TimestampFormat::HttpDate, value).ok().or_else(obsolete)
        };

        Ok(ReadConditions {
            if_match: etags(headers, &format!("{prefix}if-match"))?,
            if_none_match: etags(headers, &format!("{prefix}if-none-match"))?,
            if_modified_since: date("if-modified-since"),
            if_unmodified_since: date("if-unmodified-since"),
        })
    }

    /// Evaluates the conditions for an object. A condition on the ETag overrides its counterpart on the date.
    pub fn evaluate(&self, etag: &ETag, written: WallTime) -> ConditionResult {
        let is_newer = |than: &Timestamp| {
            if is_plausible(written) {
                date(written) > *than
            } else {
                written.ms == 0 || date(written) != *than
            }
        };

        let precondition_holds = match (&self.if_match, &self.if_unmodified_since) {
            (Some(wanted), _) => matches_any(wanted, etag),
            (None, Some(since)) => !is_newer(since),
            (None, None) => true,
        };
        let is_modified = match (&self.if_none_match, &self.if_modified_since) {
            (Some(known), _) => !matches_any(known, etag),
            (None, Some(since)) => is_newer(since),
            (None, None) => true,
        };

        match (precondition_holds, is_modified) {
            (false, _) => ConditionResult::Failed,
            (true, false) => ConditionResult::NotModified,
            (true, true) => ConditionResult::Fine,
        }
    }
}

/// Parses the headers of this name as a list of ETags, in which `*` matches any. Returns `None` if there is
/// no such header.
pub fn etags(headers: &HeaderMap, name: &str) -> S3Result<Option<Vec<ETagCondition>>> {
    let mut listed = Vec::new();
    for value in headers.get_all(name) {
        // A comma within quotes is part of an ETag.
        let mut is_quoted = false;
        let items = value.as_bytes().split(|byte| {
            is_quoted ^= *byte == b'"';
            *byte == b',' && !is_quoted
        });
        for item in items.map(<[u8]>::trim_ascii).filter(|item| !item.is_empty()) {
            let item = ETagCondition::parse_http_header(item)
                .map_err(|_| s3_error!(InvalidArgument, "the header {name} is not a list of ETags"))?;
            listed.push(item);
        }
    }

    Ok(headers.contains_key(name).then_some(listed))
}

pub fn matches_any(listed: &[ETagCondition], etag: &ETag) -> bool {
    listed.iter().any(|item| item.as_etag().is_none_or(|named| is_same_etag(named, etag)))
}

/// The requirement that a write or a deletion places on the key's current object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Precondition {
    Nothing,
    /// The key must have no object. Otherwise the request fails with this code.
    Absent(S3ErrorCode),
    /// The object must have one of these ETags.
    Same(Vec<ETagCondition>),
}

/// The header in which rclone sends a file's modification time.
const MTIME: &str = "x-amz-meta-mtime";

impl Precondition {
    /// Derives the precondition from the request's headers and its access key. An access key that may only
    /// add objects implies `Absent`.
    pub fn of(headers: &HeaderMap, store: &Handle, key: &Key) -> S3Result<Precondition> {
        may(store, Access::Add, key)?;
        let may_change = may(store, Access::Change, key);

        match (etags(headers, "if-match")?, etags(headers, "if-none-match")?) {
            (None, None) if may_change.is_ok() => Ok(Precondition::Nothing),
            (None, None) => Ok(Precondition::Absent(S3ErrorCode::AccessDenied)),
            (None, Some(listed)) if listed.contains(&ETagCondition::Any) => {
                Ok(Precondition::Absent(S3ErrorCode::PreconditionFailed))
            }
            (Some(listed), None) => may_change.map(|()| Precondition::Same(listed)),
            _ => Err(s3_error!(NotImplemented, "If-None-Match is only supported with *")),
        }
    }

    /// Checks the precondition against the current object, and returns the condition to attach to the write.
    ///
    /// The state machine evaluates that condition when it applies the write. A check here alone would let two
    /// clients both see the old object and both replace it.
    pub async fn condition(&self, store: &Handle, bucket: &str, key: &Key) -> S3Result<Condition> {
        self.condition_for(store, bucket, key, &HeaderMap::new(), None).await
    }

    /// Like `condition`, but takes the new object's headers and size to explain a refusal.
    ///
    /// rclone cannot read with the role `add`. So the refusal says whether the existing object has the same
    /// modification time and size, which is how rclone compares files.
    pub async fn condition_for(
        &self,
        store: &Handle,
        bucket: &str,
        key: &Key,
        headers: &HeaderMap,
        size: Option<u64>,
    ) -> S3Result<Condition> {
        match self {
            Precondition::Nothing => store.bucket(bucket).await.map(|_| Condition::Always).map_err(to_s3),
            Precondition::Absent(code) => match store.existing(key).await.map_err(to_s3)? {
                None => Ok(Condition::Absent),
                Some(old) if *code == S3ErrorCode::AccessDenied => {
                    let old_time = old.metadata.as_ref().and_then(|metadata| metadata.header(MTIME));
                    let compared = match headers.get(MTIME).map(|time| time.to_str().ok()) {
                        None => "",
                        Some(time) if time == old_time && size.is_none_or(|size| size == old.meta.size) => {
                            rules::EXISTS_SAME
                        }
                        Some(_) => rules::EXISTS_DIFFERENT,
                    };
                    let exists = rules::EXISTS;
                    Err(s3_error!(
                        AccessDenied,
                        "{exists}{compared}, and this access key only adds files (role add)"
                    ))
                }
                Some(_) => Err(S3Error::with_message(code.clone(), "there is such an object already")),
            },
            Precondition::Same(wanted) => match store.find(key).await.map_err(to_s3)?.record {
                record if matches_any(wanted, &etag(&record)) => Ok(Condition::Revision(record.modified)),
                _ => Err(s3_error!(PreconditionFailed, "the object has another ETag")),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HASH: [u8; 32] = [0xab; 32];

    fn record(value: Value, etag: Option<Etag>) -> Record {
        let metadata = etag.map(|etag| Metadata { etag, ..Metadata::default() });
        Record { created: 1, modified: 1, expires: None, value, metadata, ordinal: 0 }
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.insert(*name, value.parse().unwrap());
        }
        headers
    }

    /// Evaluates conditions for an object that was written half a second after noon.
    fn evaluate(pairs: &[(&'static str, &str)], is_certain: bool) -> ConditionResult {
        let noon = Timestamp::parse(TimestampFormat::HttpDate, "Sun, 20 Dec 2026 12:00:00 GMT").unwrap();
        let written = WallTime { ms: 1_797_768_000_500, is_certain };
        assert_eq!(date(WallTime { ms: 1_797_768_000_000, is_certain }), noon);
        ReadConditions::of(&headers(pairs), "").unwrap().evaluate(&ETag::Strong("abc".into()), written)
    }

    #[test]
    fn only_an_md5_has_32_digits() {
        let empty = "d41d8cd98f00b204e9800998ecf8427e";
        let blob = Value::Blob { hash: HASH, size: 1 << 20 };
        let parts = Etag::Parts { md5: [1; 16], count: 3 };

        assert_eq!(etag(&record(Value::Inline(vec![]), None)).value(), empty);
        assert_eq!(etag(&record(Value::Inline(vec![]), Some(Etag::OfValue))).value(), empty);
        assert_eq!(etag(&record(blob.clone(), Some(Etag::Md5([1; 16])))).value(), "01".repeat(16));
        assert_eq!(etag(&record(blob.clone(), Some(parts))).value(), format!("{}-3", "01".repeat(16)));
        assert_eq!(etag(&record(blob, None)).value(), "ab".repeat(32));
    }

    #[test]
    fn only_a_hash_gets_the_suffix() {
        let strong = |text: &str| ETag::Strong(text.into());
        let hash = "ab".repeat(32);
        assert_eq!(shown_etag(strong(&hash), true).value(), format!("{hash}-1"));
        assert_eq!(shown_etag(strong(&hash), false).value(), hash);
        assert!(is_same_etag(&strong(&hash), &strong(&format!("{hash}-1"))));

        let md5 = strong(&"01".repeat(16));
        let one_part = strong(&format!("{}-1", md5.value()));
        for etag in [&md5, &one_part] {
            assert_eq!(shown_etag(etag.clone(), true), *etag);
        }
        assert!(!is_same_etag(&md5, &one_part));
    }

    #[test]
    fn cached_object_is_not_modified() {
        assert_eq!(evaluate(&[], true), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-none-match", "\"abc\"")], true), ConditionResult::NotModified);
        assert_eq!(evaluate(&[("if-none-match", "\"abd\"")], true), ConditionResult::Fine);
        assert_eq!(
            evaluate(&[("if-modified-since", "Sun, 20 Dec 2026 12:00:00 GMT")], true),
            ConditionResult::NotModified
        );
        assert_eq!(
            evaluate(&[("if-modified-since", "Sun, 20 Dec 2026 11:59:59 GMT")], true),
            ConditionResult::Fine
        );
    }

    #[test]
    fn a_client_that_wants_another_object_gets_none() {
        assert_eq!(evaluate(&[("if-match", "\"abc\"")], true), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-match", "abd")], true), ConditionResult::Failed);
        assert_eq!(
            evaluate(&[("if-unmodified-since", "Sun, 20 Dec 2026 12:00:00 GMT")], true),
            ConditionResult::Fine
        );
        assert_eq!(
            evaluate(&[("if-unmodified-since", "Sun, 20 Dec 2026 11:59:59 GMT")], true),
            ConditionResult::Failed
        );
    }

    #[test]
    fn conditions_may_list_etags() {
        let long = r#""x,y", W/"abc" ,, "abd""#;
        assert_eq!(evaluate(&[("if-none-match", long)], true), ConditionResult::NotModified);
        assert_eq!(evaluate(&[("if-match", long)], true), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-match", r#""x,abc", "abd""#)], true), ConditionResult::Failed);
        assert_eq!(evaluate(&[("if-match", "*")], true), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-none-match", "*")], true), ConditionResult::NotModified);
        // An empty or malformed condition never counts as met.
        assert_eq!(evaluate(&[("if-match", "")], true), ConditionResult::Failed);
        assert!(ReadConditions::of(&headers(&[("if-match", r#""abc", "abd"#)]), "").is_err());
    }

    #[test]
    fn an_etag_decides_before_a_date() {
        let old = "Sun, 20 Dec 2026 11:00:00 GMT";
        assert_eq!(
            evaluate(&[("if-match", "\"abc\""), ("if-unmodified-since", old)], true),
            ConditionResult::Fine
        );
        let new = "Sun, 20 Dec 2026 13:00:00 GMT";
        assert_eq!(
            evaluate(&[("if-none-match", "\"abd\""), ("if-modified-since", new)], true),
            ConditionResult::Fine
        );
    }

    #[test]
    fn uncertain_dates_are_compared() {
        let old = "Sun, 20 Dec 2026 11:00:00 GMT";
        let new = "Sun, 20 Dec 2026 13:00:00 GMT";
        assert_eq!(evaluate(&[("if-modified-since", new)], false), ConditionResult::NotModified);
        assert_eq!(evaluate(&[("if-modified-since", old)], false), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-unmodified-since", new)], false), ConditionResult::Fine);
        assert_eq!(evaluate(&[("if-unmodified-since", old)], false), ConditionResult::Failed);
    }

    #[test]
    fn unset_clock_hides_no_change() {
        let evaluate = |since, ms| {
            let conditions = ReadConditions::of(&headers(&[("if-modified-since", since)]), "").unwrap();
            conditions.evaluate(&ETag::Strong("abc".into()), WallTime { ms, is_certain: false })
        };

        assert_eq!(evaluate("Sun, 20 Dec 2026 13:00:00 GMT", 60_500), ConditionResult::Fine);
        assert_eq!(evaluate("Thu, 01 Jan 1970 00:01:00 GMT", 60_500), ConditionResult::NotModified);
        assert_eq!(evaluate("Thu, 01 Jan 1970 00:00:00 GMT", 0), ConditionResult::Fine);
    }

    #[test]
    fn obsolete_dates_are_read_and_unreadable_ones_ignored() {
        for date in ["Sunday, 20-Dec-26 13:00:00 GMT", "Sun Dec 20 13:00:00 2026"] {
            assert_eq!(
                evaluate(&[("if-modified-since", date)], true),
                ConditionResult::NotModified,
                "{date}"
            );
        }
        for name in ["if-modified-since", "if-unmodified-since"] {
            assert_eq!(evaluate(&[(name, "yesterday")], true), ConditionResult::Fine);
        }
    }

    #[test]
    fn listings_have_whole_seconds() {
        let mut text = Vec::new();
        let time = WallTime { ms: 1_797_768_000_999, is_certain: true };
        date(time).format(TimestampFormat::DateTime, &mut text).unwrap();
        assert_eq!(text, b"2026-12-20T12:00:00.000Z");
    }

    #[test]
    fn the_latest_time_has_a_date() {
        let mut text = Vec::new();
        date(WallTime { ms: u64::MAX, is_certain: false })
            .format(TimestampFormat::HttpDate, &mut text)
            .unwrap();
        assert_eq!(text, b"Fri, 31 Dec 9999 23:59:59 GMT");
    }
}
