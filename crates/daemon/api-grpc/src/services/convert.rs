//! Converts between protobuf and the store: requests, results and errors.

use bytes::Bytes;
use node::{
    Error,
    engine::requests::fate_unknown,
    error::{bucket_full, forbidden, malformed, rejected},
};
use proto::v1::{self as wire, Reason};
use replica::{INLINE_VALUE_MAX_BYTES, Stamp};
use store::{Condition, Key, Meta, Record, Value, media_probe};

/// Everything in a write except its value.
pub struct WriteTarget {
    pub key: Key,
    pub condition: Condition,
    /// Identifies the write within its client's session, so that a retry executes only once.
    pub session: Option<Stamp>,
}

impl WriteTarget {
    pub fn parse(
        key_bytes: &[u8],
        condition: Option<wire::Condition>,
        session: Option<wire::Session>,
    ) -> Result<WriteTarget, Error> {
        let condition = node::convert::condition(condition).map_err(malformed)?;
        Ok(WriteTarget { key: parse_key(key_bytes)?, condition, session: node::convert::stamp(session) })
    }
}

/// Validates a `Set`, and returns its target and its value.
pub fn parse_set(request: wire::SetRequest) -> Result<(WriteTarget, Vec<u8>), Error> {
    if request.value.len() > INLINE_VALUE_MAX_BYTES {
        let message = format!(
            "a value of {} bytes is too large for Set ({INLINE_VALUE_MAX_BYTES}); use Upload",
            request.value.len()
        );
        return Err(rejected(Reason::ValueSize, message));
    }

    Ok((WriteTarget::parse(&request.key, request.condition, request.session)?, request.value.to_vec()))
}

/// Validates a `Delete`, and returns its target, and the key to which the value has moved, if any.
pub fn parse_delete(request: wire::DeleteRequest) -> Result<(WriteTarget, Option<Key>), Error> {
    let moved_to = (!request.moved_to.is_empty()).then(|| parse_key(&request.moved_to));
    let moved_to = moved_to.transpose().map_err(|error| error.in_field("moved_to"))?;
    Ok((WriteTarget::parse(&request.key, request.condition, request.session)?, moved_to))
}

pub fn parse_key(bytes: &[u8]) -> Result<Key, Error> {
    Key::new(bytes).map_err(|error| rejected(Reason::KeySize, error.to_string()))
}

/// Builds the response to a `Get`, without `ttl_s`. It is empty for a missing key. For a large value it has
/// only the metadata, and the client has to use `Download`.
pub fn get_response(record: Option<Record>) -> wire::GetResponse {
    let Some(record) = record else { return wire::GetResponse::default() };

    let meta = Some(node::convert::meta_to_wire(&record.meta()));
    let mtime_ns = record.metadata.as_ref().and_then(media_probe::mtime_ns);
    let value = match record.value {
        Value::Inline(bytes) => bytes.into(),
        Value::Blob { .. } | Value::Parts { .. } => Bytes::new(),
    };
    wire::GetResponse { meta, value, mtime_ns, ttl_s: None }
}

/// Converts the outcome of a write to the fields `result` and `meta` of its response. A false condition and a
/// missing key are results, not errors.
pub fn write_result(
    result: store::Result<impl Into<Option<Meta>>>,
) -> Result<(i32, Option<wire::Meta>), Error> {
    let (result, meta) = match result {
        Ok(meta) => (wire::WriteResult::Done, meta.into()),
        Err(store::Error::ConditionFalse(meta)) => (wire::WriteResult::ConditionFalse, meta),
        Err(store::Error::NotFound) => (wire::WriteResult::Absent, None),
        Err(
            error @ (store::Error::Denied(_)
            | store::Error::BucketFull
            | store::Error::TooLarge(_)
            | store::Error::Node(_)),
        ) => return Err(api_error(error)),
        // The stamp was used for another kind of write before, so its outcome says nothing about this one.
        Err(_) => (wire::WriteResult::Unspecified, None),
    };

    Ok((result.into(), meta.as_ref().map(node::convert::meta_to_wire)))
}

/// Converts an error of the store to the error that the client gets.
///
/// A service first handles the errors that are specific to its call. Any that it leaves unhandled is reported
/// as an unknown outcome.
pub fn api_error(error: store::Error) -> Error {
    match error {
        store::Error::Denied(message) => forbidden(message),
        store::Error::BucketFull => bucket_full(),
        store::Error::KeptBucket => malformed(error),
        store::Error::TooLarge(error) | store::Error::Node(error) => error,
        _ => fate_unknown(),
    }
}
