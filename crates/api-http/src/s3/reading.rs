//! Calls that read an object.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use hyper::{
    HeaderMap, Uri,
    header::{ETAG, HeaderValue, IF_RANGE, RANGE},
};
use node::{
    Node,
    objects::{Outgoing, outgoing},
    requests::blocking,
};
use replica::{
    Value,
    state::{self, PARTS_MAX, Record},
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
use tokio::sync::OwnedSemaphorePermit;
use tokio_stream::Stream;

use super::{
    Door,
    access::{may, no_version, object_key, visitor},
    conditions::{Conditions, Verdict, date, etag, written},
    errors::refused,
    headers::{KEPT, served},
    lifecycle::expiration,
};
use crate::{Access, Visitor};

pub async fn get(door: &Door, request: S3Request<GetObjectInput>) -> S3Result<S3Response<GetObjectOutput>> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let wanted =
        Wanted { part: input.part_number, range: range(&request.headers), headers: &request.headers };
    let found = door.look(visitor(&request), &input.bucket, &input.key, wanted).await?;
    let body = match found.span.length {
        0 => None,
        length => Some(door.open(&found.record.value, found.span.start, length).await?),
    };
    let output = GetObjectOutput {
        body: body.map(StreamingBlob::new),
        accept_ranges: Some("bytes".into()),
        content_length: Some(found.span.length as i64),
        content_range: found.span.header(),
        e_tag: Some(found.etag),
        expiration: found.expiration,
        last_modified: Some(found.date),
        parts_count: found.parts,
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, without_replaced(found.headers, &request.uri)))
}

pub async fn head(
    door: &Door,
    request: S3Request<HeadObjectInput>,
) -> S3Result<S3Response<HeadObjectOutput>> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    // A range is of what is sent, and here nothing is.
    let wanted = Wanted { part: input.part_number, range: None, headers: &request.headers };
    let found = door.look(visitor(&request), &input.bucket, &input.key, wanted).await?;
    let output = HeadObjectOutput {
        accept_ranges: Some("bytes".into()),
        content_length: Some(found.span.length as i64),
        content_range: found.span.header(),
        e_tag: Some(found.etag),
        expiration: found.expiration,
        last_modified: Some(found.date),
        parts_count: found.parts,
        ..Default::default()
    };
    Ok(S3Response::with_headers(output, found.headers))
}

/// Objects have no tags. `aws` asks for them before it copies a large object.
pub async fn tags(
    door: &Door,
    request: S3Request<GetObjectTaggingInput>,
) -> S3Result<S3Response<GetObjectTaggingOutput>> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let key = object_key(&input.bucket, &input.key)?;
    may(visitor(&request), Access::Read, &key)?;
    match door.find(&input.bucket, &key).await? {
        Some(_) => Ok(S3Response::new(GetObjectTaggingOutput::default())),
        None => Err(s3_error!(NoSuchKey, "there is no such object")),
    }
}

/// Headers that the address replaces (`response-content-type` and others) are left to `s3s`. No address takes
/// away those that protect the viewer.
fn without_replaced(mut headers: HeaderMap, uri: &Uri) -> HeaderMap {
    for pair in uri.query().unwrap_or_default().split('&') {
        let name = pair.strip_prefix("response-").and_then(|pair| pair.split_once('='));
        if let Some((name, _)) = name.filter(|(name, _)| KEPT.contains(name)) {
            headers.remove(name);
        }
    }
    headers
}

/// What a client wants of an object.
struct Wanted<'a> {
    part: Option<i32>,
    range: Option<Range>,
    headers: &'a HeaderMap,
}

struct Found {
    record: Record,
    etag: ETag,
    date: Timestamp,
    expiration: Option<String>,
    span: Span,
    /// How many parts the object has, if one of them was asked for.
    parts: Option<i32>,
    headers: HeaderMap,
}

/// The bytes of a value that are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    start: u64,
    length: u64,
    /// Size of the whole value, if the client has asked for a part of it.
    of: Option<u64>,
}

impl Span {
    fn header(&self) -> Option<String> {
        let Span { start, length, of } = *self;
        of.map(|size| format!("bytes {start}-{}/{size}", start + length - 1))
    }
}

/// The range that a client asks for. HTTP lets a server ignore those that it does not know; here these are
/// several at once, other units than bytes, and what cannot be read. Then the client gets the whole object.
fn range(headers: &HeaderMap) -> Option<Range> {
    Range::parse(headers.get(RANGE)?.to_str().ok()?).ok()
}

/// An empty value has no range. Its last bytes are all that there is of it.
fn span(range: Option<Range>, size: u64) -> S3Result<Span> {
    let whole = Span { start: 0, length: size, of: None };
    match range.map(|range| range.check(size)).transpose()? {
        Some(range) if !range.is_empty() => {
            Ok(Span { start: range.start, length: range.end - range.start, of: Some(size) })
        }
        _ => Ok(whole),
    }
}

/// Part `number` of a value whose parts have these sizes. They are counted from 1, whatever numbers they had
/// when they were uploaded.
fn part(number: i32, sizes: &[u64]) -> S3Result<Span> {
    let before = usize::try_from(number).ok().and_then(|number| number.checked_sub(1));
    let Some((before, length)) = before.and_then(|before| Some((before, *sizes.get(before)?))) else {
        return Err(s3_error!(InvalidRange, "the object has no part {number}"));
    };
    let size = sizes.iter().sum();
    Ok(Span { start: sizes[..before].iter().sum(), length, of: (length > 0).then_some(size) })
}

impl Door {
    async fn look(&self, visitor: &Visitor, bucket: &str, name: &str, wanted: Wanted<'_>) -> S3Result<Found> {
        let key = object_key(bucket, name)?;
        may(visitor, Access::Read, &key)?;
        let (record, rules) = self.find_with_rules(bucket, &key).await?;
        let record = record.ok_or_else(|| s3_error!(NoSuchKey, "there is no such object"))?;
        let (etag, written) = (etag(&record), written(record.about.as_ref()));
        match Conditions::of(wanted.headers, "")?.judge(&etag, written) {
            Verdict::Fine => {}
            Verdict::NotModified => return Err(not_modified(&etag)),
            Verdict::Failed => return Err(s3_error!(PreconditionFailed, "the object is not as demanded")),
        }
        let range = wanted.range.filter(|_| goes_on(wanted.headers, &etag));
        let (span, parts) = match wanted.part {
            Some(_) if wanted.range.is_some() => {
                return Err(s3_error!(InvalidRequest, "a part and a range cannot be asked for together"));
            }
            Some(number) => {
                let sizes = sizes(&self.node, &record.value).await?;
                (part(number, &sizes)?, (sizes.len() > 1).then_some(sizes.len() as i32))
            }
            None => (span(range, record.meta().size)?, None),
        };
        // A checksum is one of the whole value, and clients compare it with what they get.
        let mode = wanted.headers.get("x-amz-checksum-mode").map(HeaderValue::as_bytes);
        let with_checksum =
            span.of.is_none() && mode.is_some_and(|mode| mode.eq_ignore_ascii_case(b"ENABLED"));
        let headers = served(record.about.as_ref(), name, with_checksum);
        let expiration = expiration(&rules, &record);
        Ok(Found { etag, date: date(written), expiration, span, parts, headers, record })
    }

    /// Begins to read a value. The first bytes are awaited, because an error before them can still be told.
    async fn open(&self, value: &Value, start: u64, length: u64) -> S3Result<Sending> {
        let place = match value {
            Value::Inline(_) => None,
            _ => Some(self.place().await?),
        };
        let mut chunks = outgoing(&self.node, value, start, length).await.map_err(refused)?;
        let first = chunks.recv().await.transpose().map_err(refused)?;
        Ok(Sending { first, chunks, left: length, _place: place })
    }
}

/// With `If-Range`, a client goes on with a download. If the object is another one by now, it gets all of it.
/// A date is not exact enough to tell.
fn goes_on(headers: &HeaderMap, etag: &ETag) -> bool {
    let begun = headers.get(IF_RANGE).map(|begun| ETag::parse_http_header(begun.as_bytes()).ok());
    begun.is_none_or(|begun| begun.as_ref() == Some(etag))
}

fn not_modified(etag: &ETag) -> s3s::S3Error {
    let mut error = s3_error!(NotModified);
    error.set_headers(etag.to_http_header().map(|etag| (ETAG, etag)).into_iter().collect());
    error
}

/// Sizes of the parts of a value, in order.
async fn sizes(node: &Arc<Node>, value: &Value) -> S3Result<Vec<u64>> {
    let list = match *value {
        Value::Inline(ref bytes) => return Ok(vec![bytes.len() as u64]),
        Value::Blob { size, .. } => return Ok(vec![size]),
        Value::Parts { list, .. } => list,
    };
    let state = node.state();
    let parts = blocking(move || state::parts(&*state, list, 0, PARTS_MAX.into())).await.map_err(refused)?;
    Ok(parts.into_iter().map(|part| part.size).collect())
}

/// The bytes of a value on their way to a client. If they end too early, the connection is aborted: what came
/// must not look complete.
struct Sending {
    first: Option<Bytes>,
    chunks: Outgoing,
    left: u64,
    _place: Option<OwnedSemaphorePermit>,
}

impl Stream for Sending {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = match self.first.take() {
            Some(first) => Some(Ok(first)),
            None => ready!(self.chunks.poll_recv(cx)),
        };
        Poll::Ready(match next {
            Some(Ok(bytes)) => {
                self.left = self.left.saturating_sub(bytes.len() as u64);
                Some(Ok(bytes))
            }
            Some(Err(status)) => Some(Err(status.into())),
            None if self.left > 0 => Some(Err("the value ended too early".into())),
            None => None,
        })
    }
}

impl ByteStream for Sending {
    fn remaining_length(&self) -> RemainingLength {
        usize::try_from(self.left).map_or_else(|_| RemainingLength::unknown(), RemainingLength::new_exact)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WHOLE: Span = Span { start: 0, length: 10, of: None };

    fn asked(text: &str) -> Option<Range> {
        range(&[(RANGE, text.parse().unwrap())].into_iter().collect())
    }

    fn found(text: &str, size: u64) -> Option<Span> {
        span(Some(asked(text).unwrap()), size).ok()
    }

    #[test]
    fn a_range_that_is_not_known_means_the_whole_object() {
        assert_eq!(range(&HeaderMap::new()), None);
        assert_eq!(asked("bytes=2-4"), Some(Range::Int { first: 2, last: Some(4) }));
        for unknown in ["bytes=0-1,5-6", "bytes=0-1, -2", "seconds=1-2", "bytes=4-2", "bytes", ""] {
            assert_eq!(asked(unknown), None, "{unknown}");
        }
    }

    #[test]
    fn a_range_is_cut_to_the_value_and_must_begin_in_it() {
        assert_eq!(span(None, 10).unwrap(), WHOLE);
        assert_eq!(found("bytes=2-4", 10), Some(Span { start: 2, length: 3, of: Some(10) }));
        assert_eq!(found("bytes=8-99", 10), Some(Span { start: 8, length: 2, of: Some(10) }));
        assert_eq!(found("bytes=-3", 10).unwrap().header().unwrap(), "bytes 7-9/10");
        assert_eq!(found("bytes=10-", 10), None);
        assert_eq!(found("bytes=0-", 0), None);
        assert_eq!(found("bytes=-3", 0), Some(Span { start: 0, length: 0, of: None }));
    }

    #[test]
    fn parts_are_counted_from_one() {
        let sizes = [5, 5, 2];
        assert_eq!(part(1, &sizes).unwrap(), Span { start: 0, length: 5, of: Some(12) });
        assert_eq!(part(3, &sizes).unwrap().header().unwrap(), "bytes 10-11/12");
        assert!(part(0, &sizes).is_err());
        assert!(part(4, &sizes).is_err());
        assert_eq!(part(1, &[0]).unwrap().header(), None);
    }

    #[test]
    fn a_download_goes_on_only_with_the_same_object() {
        let etag = ETag::Strong("abc".into());
        let with = |begun: &str| goes_on(&[(IF_RANGE, begun.parse().unwrap())].into_iter().collect(), &etag);
        assert!(goes_on(&HeaderMap::new(), &etag));
        assert!(with("\"abc\""));
        assert!(!with("\"abd\""));
        assert!(!with("Sun, 20 Dec 2026 12:00:00 GMT"));
    }

    #[test]
    fn an_address_replaces_the_type_and_not_what_protects_the_viewer() {
        let uri = "/cams/1?response-content-type=text%2Fhtml&response-content-security-policy=x";
        let headers = without_replaced(served(None, "1.jpg", false), &uri.parse().unwrap());
        assert!(!headers.contains_key("content-type"));
        assert!(headers.contains_key("content-security-policy"));
    }
}
