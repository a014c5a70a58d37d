//! Why an operation failed. Each protocol maps these errors to its own.

use node::error::{Kind, unreadable};
use proto::v1::Reason;
use replica::state::{Meta, ObjectOutcome, Outcome};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The principal lacks a permission. The message is about the principal alone, so it reveals nothing
    /// about the data.
    #[error("{0}")]
    Denied(String),
    #[error("there is no such key")]
    NotFound,
    /// Holds the bucket's name, or `None` if the bucket turned out to be missing only when a write was
    /// applied.
    #[error("there is no such bucket")]
    NoBucket(Option<String>),
    #[error("there is no such upload")]
    NoUpload,
    /// Holds the key's current state, or `None` if the key is absent. Also `None` if a file found no free
    /// name.
    #[error("the condition of the write does not hold")]
    ConditionFalse(Option<Meta>),
    /// Something that the operation relies on changed after it was read: the value to copy, the parts to
    /// join, a trash entry or a mirror.
    #[error("the source has changed")]
    SourceChanged,
    /// The parts of a value belong to one key, and only buckets have such values.
    #[error("this value was uploaded in parts, and can be copied only into a bucket")]
    NeedsBucket,
    /// Only small values have a time to live, and an access key cannot give one to a picture or a video.
    #[error("pictures, videos and values above 64 KiB cannot have a ttl")]
    CannotExpire,
    #[error("the bucket is not empty")]
    BucketNotEmpty,
    #[error("the bucket would be larger than its rules allow")]
    BucketFull,
    /// The bucket's name is invalid. Holds the naming rule that it breaks.
    #[error("this name {0}")]
    BucketName(&'static str),
    #[error("the bucket `kept` is for files that users chose to keep; it cannot have deletion rules")]
    KeptBucket,
    /// The limit on buckets, access keys or multipart uploads is reached.
    #[error("the cluster has the maximum number of these")]
    TooMany,
    /// The value can never fit into its bucket.
    #[error(transparent)]
    TooLarge(node::Error),
    /// The write's stamp was used for another kind of write before.
    #[error("the outcome of the write is unknown")]
    UnexpectedOutcome,
    /// The node or the cluster did not execute the operation, or did not confirm it.
    #[error(transparent)]
    Node(node::Error),
}

impl From<node::Error> for Error {
    fn from(error: node::Error) -> Error {
        if error.reason() == Reason::ValueSize {
            Error::TooLarge(error)
        } else if error.kind() == Kind::BucketFull {
            Error::BucketFull
        } else {
            Error::Node(error)
        }
    }
}

impl From<replica::Error> for Error {
    fn from(error: replica::Error) -> Error {
        Error::Node(unreadable(&error))
    }
}

/// Converts an outcome other than the success that the caller expected.
impl From<Outcome> for Error {
    fn from(outcome: Outcome) -> Error {
        match outcome {
            Outcome::Absent => Error::NotFound,
            Outcome::ConditionFalse(current) => Error::ConditionFalse(current),
            Outcome::Object(ObjectOutcome::NoBucket) => Error::NoBucket(None),
            Outcome::Object(ObjectOutcome::NoUpload) => Error::NoUpload,
            Outcome::Object(ObjectOutcome::SourceChanged) => Error::SourceChanged,
            Outcome::Object(ObjectOutcome::BucketNotEmpty) => Error::BucketNotEmpty,
            Outcome::Object(ObjectOutcome::BucketFull) => Error::BucketFull,
            Outcome::Object(ObjectOutcome::TooMany) => Error::TooMany,
            _ => Error::UnexpectedOutcome,
        }
    }
}

/// Turns [`Error::NotFound`] into `None`.
pub fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::NotFound) => Ok(None),
        other => other.map(Some),
    }
}

/// Like [`optional`], but also turns a denial or a missing bucket into `None`. For protocols that treat
/// unreadable keys as missing.
pub fn visible<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Denied(_) | Error::NoBucket(_)) => Ok(None),
        other => optional(other),
    }
}

/// Converts the outcome of a write to one key. Returns the key's new state, or `None` after a delete.
pub(crate) fn write_result(outcome: Outcome) -> Result<Option<Meta>> {
    match outcome {
        Outcome::Done(meta) => Ok(meta),
        other => Err(other.into()),
    }
}

/// Converts the outcome of a write that stores a value.
pub(crate) fn stored_meta(outcome: Outcome) -> Result<Meta> {
    write_result(outcome)?.ok_or(Error::UnexpectedOutcome)
}

/// Returns whether a write to a bucket, an upload, an access key or a similar record changed anything.
pub(crate) fn has_changed(outcome: Outcome) -> Result<bool> {
    match outcome {
        Outcome::Object(ObjectOutcome::Changed) => Ok(true),
        Outcome::Object(ObjectOutcome::Unchanged) => Ok(false),
        other => Err(other.into()),
    }
}
