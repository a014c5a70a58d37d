//! The S3 calls that read an object: all of it, a range, one part, or only its headers or its tags.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use hyper::{
    HeaderMap, Uri,
    header::{ETAG, HeaderValue, IF_RANGE, RANGE},
};
use s3s::{
    S3Request, S3Response, S3Result, StdError,
    dto::{
        ETag, GetObjectInput, GetObjectOutput, GetObjectTaggingInput, GetObjectTaggingOutput,
        HeadObjectInput, HeadObjectOutput, Range, StreamingBlob, Timestamp,
    },
    s3_error,
    stream::{ByteStream, RemainingLength},
};
use store::{Download, Etag, Handle, Object};
use tokio_stream::{Stream, StreamExt as _};

use super::{
    Reply,
    conditions::{ConditionResult, ReadConditions, date, etag, is_same_etag, shown_etag, written},
    headers::{KEPT, served},
    keys::{no_version, object_key},
    lifecycle::expiration,
};
use crate::errors::to_s3;

/// The header with the seconds until a value expires.
const TTL_HEADER: &str = "x-ttl";

/// Builds the output of a GET or a HEAD from a `Selection`. This is a macro because `s3s` has two unrelated
/// types with the same fields.
macro_rules! output {
    ($output:ident, $selection:ident) => {
        $output {
            accept_ranges: Some("bytes".into()),
            content_length: Some($selection.span.length as i64),
            content_range: $selection.span.header(),
            e_tag: Some($selection.etag),
            expiration: $selection.expiration,
            last_modified: Some($selection.date),
            parts_count: $selection.parts,
            ..Default::default()
        }
    };
}

pub async fn get(store: &Handle, request: S3Request<GetObjectInput>) -> Reply<GetObjectOutput> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let options = ReadOptions {
        part: input.part_number,
        range: range(&request.headers),
        headers: &request.headers,
        is_signed: request.credentials.is_some(),
    };
    let selection = select(store, &input.bucket, &input.key, options).await?;

    let body = match selection.span.length {
        0 => None,
        length => Some(open(store, &selection.object, selection.span.start, length).await?),
    };
    let output =
        GetObjectOutput { body: body.map(StreamingBlob::new), ..output!(GetObjectOutput, selection) };

    let mut headers = without_replaced(selection.headers, &request.uri);
    if let Some(HeaderOverrides(overrides)) = request.extensions.get() {
        headers.extend(overrides.clone());
    }
    Ok(S3Response::with_headers(output, headers))
}

/// A request extension: the response headers that the URL sets, as with `response-content-disposition`.
#[derive(Clone)]
struct HeaderOverrides(HeaderMap);

/// Moves the URL's textual header overrides from the input to an extension, for [`get`] to send. `s3s` would
/// reject those that are not ASCII, such as a file name with an accent.
pub fn take_header_overrides(request: &mut S3Request<GetObjectInput>) -> S3Result<()> {
    let input = &mut request.input;
    let mut overrides = HeaderMap::new();
    for (name, text) in [
        ("cache-control", input.response_cache_control.take()),
        ("content-disposition", input.response_content_disposition.take()),
        ("content-encoding", input.response_content_encoding.take()),
        ("content-language", input.response_content_language.take()),
        ("content-type", input.response_content_type.take()),
    ] {
        let Some(text) = text else { continue };
        let value = HeaderValue::from_bytes(text.as_bytes())
            .map_err(|_| s3_error!(InvalidRequest, "response-{name} must not contain control characters"))?;
        overrides.insert(name, value);
    }

    request.extensions.insert(HeaderOverrides(overrides));
    Ok(())
}

pub async fn head(store: &Handle, request: S3Request<HeadObjectInput>) -> Reply<HeadObjectOutput> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    // A range applies only to a body, and a HEAD gets none.
    let options = ReadOptions {
        part: input.part_number,
        range: None,
        headers: &request.headers,
        is_signed: request.credentials.is_some(),
    };
    let selection = select(store, &input.bucket, &input.key, options).await?;
    Ok(S3Response::with_headers(output!(HeadObjectOutput, selection), selection.headers))
}

/// Handles `GetObjectTagging`. Objects have no tags, but `aws` asks for them before it copies a large object.
pub async fn tags(
    store: &Handle,
    request: S3Request<GetObjectTaggingInput>,
) -> Reply<GetObjectTaggingOutput> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let key = object_key(&input.bucket, &input.key)?;
    store.head(&key).await.map_err(to_s3)?;
    Ok(S3Response::new(GetObjectTaggingOutput::default()))
}

/// Removes the headers that the URL overrides (`response-content-type` and others).
fn without_replaced(mut headers: HeaderMap, uri: &Uri) -> HeaderMap {
    for pair in uri.query().unwrap_or_default().split('&') {
        let name = pair.strip_prefix("response-").and_then(|pair| pair.split_once('='));
        if let Some((name, _)) = name.filter(|(name, _)| KEPT.contains(name)) {
            headers.remove(name);
        }
    }
    headers
}

/// The part or range that a client requests, and the headers with its conditions.
struct ReadOptions<'a> {
    part: Option<i32>,
    range: Option<Range>,
    headers: &'a HeaderMap,
    is_signed: bool,
}

/// An object, the span of it to send, and the headers of the response.
struct Selection {
    object: Object,
    etag: ETag,
    date: Timestamp,
    expiration: Option<String>,
    span: ByteSpan,
    /// The number of parts, if the client has asked for one part of a multipart object.
    parts: Option<i32>,
    headers: HeaderMap,
}

/// The bytes of a value that are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ByteSpan {
    start: u64,
    length: u64,
    /// The size of the whole value, for `Content-Range`. `None` unless a non-empty range or part is sent.
    total_size: Option<u64>,
}

impl ByteSpan {
    /// Returns the value of `Content-Range`, if the response needs one.
    fn header(&self) -> Option<String> {
        let ByteSpan { start, length, total_size } = *self;
        total_size.map(|size| format!("bytes {start}-{}/{size}", start + length - 1))
    }
}

/// Parses the `Range` header. Returns `None`, which means the whole object, also for several ranges, other
/// units than bytes, and malformed headers. HTTP lets a server ignore those.
fn range(headers: &HeaderMap) -> Option<Range> {
    Range::parse(headers.get(RANGE)?.to_str().ok()?).ok()
}

/// Resolves a range within a value of `size` bytes. A suffix of an empty value is the whole value, because
/// `Content-Range` cannot express an empty range.
fn span(range: Option<Range>, size: u64) -> S3Result<ByteSpan> {
    let whole = ByteSpan { start: 0, length: size, total_size: None };
    match range.map(|range| range.check(size)).transpose()? {
        Some(range) if !range.is_empty() => {
            Ok(ByteSpan { start: range.start, length: range.end - range.start, total_size: Some(size) })
        }
        _ => Ok(whole),
    }
}

/// Returns the span of part `number` in a value whose parts have these sizes. Parts are counted from 1,
/// whatever numbers they had when they were uploaded.
fn part(number: i32, sizes: &[u64]) -> S3Result<ByteSpan> {
    let index = usize::try_from(number).ok().and_then(|number| number.checked_sub(1));
    let Some((index, length)) = index.and_then(|index| Some((index, *sizes.get(index)?))) else {
        return Err(s3_error!(InvalidRange, "the object has no part {number}"));
    };
    let size = sizes.iter().sum();
    Ok(ByteSpan { start: sizes[..index].iter().sum(), length, total_size: (length > 0).then_some(size) })
}

/// Looks up an object, checks the request's conditions, and determines the bytes and headers to send.
async fn select(store: &Handle, bucket: &str, name: &str, options: ReadOptions<'_>) -> S3Result<Selection> {
    let object = store.get(&object_key(bucket, name)?).await.map_err(to_s3)?;
    let record = &object.record;
    let etag = shown_etag(etag(record), options.is_signed);
    let written = written(record.metadata.as_ref());

    match ReadConditions::of(options.headers, "")?.evaluate(&etag, written) {
        ConditionResult::Fine => {}
        ConditionResult::NotModified => return Err(not_modified(&etag)),
        ConditionResult::Failed => {
            return Err(s3_error!(PreconditionFailed, "the object does not meet the precondition"));
        }
    }

    let range = if if_range_matches(options.headers, &etag) { options.range } else { None };
    let (span, parts) = match options.part {
        Some(_) if options.range.is_some() => {
            return Err(s3_error!(InvalidRequest, "a part and a range cannot be asked for together"));
        }
        Some(number) => {
            let sizes = store.part_sizes(&object).await.map_err(to_s3)?;
            let is_multipart =
                record.metadata.as_ref().is_some_and(|metadata| matches!(metadata.etag, Etag::Parts { .. }));
            (part(number, &sizes)?, (is_multipart || sizes.len() > 1).then_some(sizes.len() as i32))
        }
        None => (span(range, record.meta().size)?, None),
    };

    // The checksum covers the whole value, so a client would find it wrong for a range or a part.
    let mode = options.headers.get("x-amz-checksum-mode").map(HeaderValue::as_bytes);
    let with_checksum =
        span.total_size.is_none() && mode.is_some_and(|mode| mode.eq_ignore_ascii_case(b"ENABLED"));
    let mut headers = served(record.metadata.as_ref(), name, with_checksum);
    if let Some(ttl_s) = store.time_to_live_s(record).await {
        headers.insert(TTL_HEADER, ttl_s.into());
    }
    let expiration = expiration(&object.rules, record);
    Ok(Selection { etag, date: date(written), expiration, span, parts, headers, object })
}

/// Begins a download, and waits for its first bytes, while an error can still become the response's status.
async fn open(store: &Handle, object: &Object, start: u64, length: u64) -> S3Result<DownloadBody> {
    let mut rest = store.download(object, start, length).await.map_err(to_s3)?;
    let first = rest.next().await.transpose().map_err(to_s3)?;
    Ok(DownloadBody { first, rest })
}

/// Returns whether the range applies: `If-Range` is absent, or has the object's ETag. Otherwise a client that
/// resumes a download gets the whole object. A date never matches, because it is not exact enough.
fn if_range_matches(headers: &HeaderMap, etag: &ETag) -> bool {
    let Some(value) = headers.get(IF_RANGE) else { return true };
    ETag::parse_http_header(value.as_bytes())
        .is_ok_and(|named| named.as_strong().is_some() && is_same_etag(&named, etag))
}

fn not_modified(etag: &ETag) -> s3s::S3Error {
    let mut error = s3_error!(NotModified);
    error.set_headers(etag.to_http_header().map(|etag| (ETAG, etag)).into_iter().collect());
    error
}

/// The body of a GET response. If the download fails midway, the connection is aborted, so that the client
/// cannot take a truncated value for a complete one.
struct DownloadBody {
    first: Option<Bytes>,
    rest: Download,
}

impl Stream for DownloadBody {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.first.take() {
            Some(first) => Poll::Ready(Some(Ok(first))),
            None => Pin::new(&mut self.rest).poll_next(cx).map_err(Into::into),
        }
    }
}

impl ByteStream for DownloadBody {
    fn remaining_length(&self) -> RemainingLength {
        let left = self.rest.remaining() + self.first.as_ref().map_or(0, |first| first.len() as u64);
        usize::try_from(left).map_or_else(|_| RemainingLength::unknown(), RemainingLength::new_exact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: ByteSpan = ByteSpan { start: 0, length: 10, total_size: None };

    fn parse_range(text: &str) -> Option<Range> {
        range(&[(RANGE, text.parse().unwrap())].into_iter().collect())
    }

    fn span_of(text: &str, size: u64) -> Option<ByteSpan> {
        span(Some(parse_range(text).unwrap()), size).ok()
    }

    #[test]
    fn a_range_that_is_not_known_means_the_whole_object() {
        assert_eq!(range(&HeaderMap::new()), None);
        assert_eq!(parse_range("bytes=2-4"), Some(Range::Int { first: 2, last: Some(4) }));
        for unknown in ["bytes=0-1,5-6", "bytes=0-1, -2", "seconds=1-2", "bytes=4-2", "bytes", ""] {
            assert_eq!(parse_range(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn a_range_is_cut_to_the_value_and_must_begin_in_it() {
        assert_eq!(span(None, 10).unwrap(), WHOLE);
        assert_eq!(span_of("bytes=2-4", 10), Some(ByteSpan { start: 2, length: 3, total_size: Some(10) }));
        assert_eq!(span_of("bytes=8-99", 10), Some(ByteSpan { start: 8, length: 2, total_size: Some(10) }));
        assert_eq!(span_of("bytes=-3", 10).unwrap().header().unwrap(), "bytes 7-9/10");
        assert_eq!(span_of("bytes=10-", 10), None);
        assert_eq!(span_of("bytes=0-", 0), None);
        assert_eq!(span_of("bytes=-3", 0), Some(ByteSpan { start: 0, length: 0, total_size: None }));
    }

    #[test]
    fn parts_are_counted_from_one() {
        let sizes = [5, 5, 2];
        assert_eq!(part(1, &sizes).unwrap(), ByteSpan { start: 0, length: 5, total_size: Some(12) });
        assert_eq!(part(3, &sizes).unwrap().header().unwrap(), "bytes 10-11/12");
        assert!(part(0, &sizes).is_err());
        assert!(part(4, &sizes).is_err());
        assert_eq!(part(1, &[0]).unwrap().header(), None);
    }

    #[test]
    fn a_download_goes_on_only_with_the_same_object() {
        let etag = ETag::Strong("abc".into());
        let with = |begun: &str| {
            if_range_matches(&[(IF_RANGE, begun.parse().unwrap())].into_iter().collect(), &etag)
        };
        assert!(if_range_matches(&HeaderMap::new(), &etag));
        assert!(with("\"abc\""));
        assert!(!with("\"abd\""));
        assert!(!with("Sun, 20 Dec 2026 12:00:00 GMT"));
    }

    #[test]
    fn url_overrides_type() {
        let uri = "/cams/1?response-content-type=text%2Fhtml";
        let headers = without_replaced(served(None, "1.jpg", false), &uri.parse().unwrap());
        assert!(!headers.contains_key("content-type"));
    }
}
