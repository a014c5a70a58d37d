//! Why an operation failed. Each protocol maps these errors to its own.

use node::error::{Kind, unreadable};
use proto::v1::Reason;
use replica::state::{Meta, ObjectOutcome, Outcome};

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The message is about the principal alone, so it reveals nothing about the data.
    #[error("{0}")]
    Denied(String),
    #[error("there is no such key")]
    NotFound,
    /// With the bucket's name, unless the bucket was deleted during the request.
    #[error("there is no such bucket")]
    NoBucket(Option<String>),
    #[error("there is no such upload")]
    NoUpload,
    /// With what the key holds now.
    #[error("the condition of the write does not hold")]
    ConditionFalse(Option<Meta>),
    /// The value to copy, or the parts to join, changed after they were read.
    #[error("the source has changed")]
    SourceChanged,
    /// The parts of a value belong to one key, and only buckets have such values.
    #[error("this value was uploaded in parts, and can be copied only into a bucket")]
    NeedsBucket,
    #[error("the bucket is not empty")]
    BucketNotEmpty,
    #[error("the bucket would be larger than its rules allow")]
    BucketFull,
    /// With the naming rule that it breaks.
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
    /// Some member does not support the feature level that the operation needs.
    #[error(transparent)]
    NeedsUpgrade(node::Error),
    /// The write's stamp was used for another kind of write before.
    #[error("the outcome of the write is unknown")]
    UnexpectedOutcome,
    /// The node or the cluster did not carry it out, or did not confirm it.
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

/// For an outcome other than the one that the write was for.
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

/// As [`optional`], for protocols that treat what the principal may not read as missing.
pub fn visible<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::Denied(_) | Error::NoBucket(_)) => Ok(None),
        other => optional(other),
    }
}

/// The result of a write to one key.
pub(crate) fn write_result(outcome: Outcome) -> Result<Option<Meta>> {
    match outcome {
        Outcome::Done(meta) => Ok(meta),
        other => Err(other.into()),
    }
}

/// The result of a write that gives a key a value.
pub(crate) fn stored_meta(outcome: Outcome) -> Result<Meta> {
    write_result(outcome)?.ok_or(Error::UnexpectedOutcome)
}

/// Whether a write to a bucket, an upload or an access key changed anything.
pub(crate) fn has_changed(outcome: Outcome) -> Result<bool> {
    match outcome {
        Outcome::Object(ObjectOutcome::Changed) => Ok(true),
        Outcome::Object(ObjectOutcome::Unchanged) => Ok(false),
        other => Err(other.into()),
    }
}
