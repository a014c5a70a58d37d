//! Changes several keys at once: if all conditions hold, everything is written, and otherwise nothing.
//!
//! ```no_run
//! # async fn example(client: client::Client) -> Result<(), client::Error> {
//! use client::{Check, Transacted, Transaction};
//! let pay = Transaction::new()
//!     .require(b"anna", Check::Value(b"10".as_slice().into()))
//!     .set(b"anna", b"7".as_slice())
//!     .set(b"ben", b"3".as_slice());
//! if let Transacted::ConditionFalse { place: 0 } = client.transact(&pay).await? {
//!     println!("anna does not have 10 any more");
//! }
//! # Ok(()) }
//! ```

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use proto::v1::{self, Reason, transact_request as wire};

use crate::client::{Client, check_key, rejected};
use crate::connection::attempt::BRIEF;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::{Effect, Fault};
use crate::meta::Condition;
use crate::transfer::source::{OpenedSource, Source};
use crate::wording::wording;

/// No valid transaction is larger. A node would not even read a much larger one, and so could not tell that it had no effect.
const REQUEST_MAX_BYTES: usize = (1 << 20) + (64 << 10);

/// A set of conditions and writes that is applied atomically. A cluster accepts up to 128 of each, with at
/// most 1 MiB of keys and values in total.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Transaction(v1::TransactRequest);

/// A condition on one key of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    Absent,
    Present,
    /// The key has this modify revision. An absent key has the revision 0.
    Revision(u64),
    /// The key has this value. A value of more than 64 KiB never matches.
    Value(Bytes),
}

/// The result of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transacted {
    /// Everything was written, and has this modify revision.
    Done { revision: u64 },
    /// Nothing was written. `place` is the index of the first condition that did not hold, from 0.
    ConditionFalse { place: usize },
}

impl Transaction {
    pub fn new() -> Transaction {
        Transaction::default()
    }

    /// Adds a condition.
    pub fn require(mut self, key: &[u8], check: Check) -> Transaction {
        use wire::condition::Must;
        let must = match check {
            Check::Absent | Check::Revision(0) => Must::Absent(true),
            Check::Present => Must::Absent(false),
            Check::Revision(revision) => Must::Revision(revision),
            Check::Value(value) => Must::Value(value),
        };
        self.0.conditions.push(wire::Condition { key: Bytes::copy_from_slice(key), must: Some(must) });
        self
    }

    /// Writes a value of at most 64 KiB. A transaction may write each key only once.
    pub fn set(self, key: &[u8], value: impl Into<Bytes>) -> Transaction {
        self.write(key, Some(value.into()), 0)
    }

    /// Writes a value that is deleted after `ttl`, which is rounded up to whole seconds, and to at least one.
    pub fn set_for(self, key: &[u8], value: impl Into<Bytes>, ttl: Duration) -> Transaction {
        let ttl_s = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
        self.write(key, Some(value.into()), ttl_s.max(1))
    }

    /// Deletes a key, if it is there.
    pub fn delete(self, key: &[u8]) -> Transaction {
        self.write(key, None, 0)
    }

    /// Adds a write. A `value` of `None` deletes the key, and a `ttl_s` of 0 means no expiry.
    fn write(mut self, key: &[u8], value: Option<Bytes>, ttl_s: u64) -> Transaction {
        self.0.writes.push(wire::Write { key: Bytes::copy_from_slice(key), value, ttl_s });
        self
    }
}

impl Client {
    /// Executes a transaction, at most once.
    pub async fn transact(&self, transaction: &Transaction) -> Result<Transacted, Error> {
        let request = &transaction.0;
        let conditions = request.conditions.iter().map(|condition| &condition.key);
        conditions.chain(request.writes.iter().map(|write| &write.key)).try_for_each(|key| check_key(key))?;

        let bytes = request.encoded_len();
        if bytes > REQUEST_MAX_BYTES {
            let message = "the keys and values of a transaction may have at most 1 MiB together";
            return Err(rejected(Reason::ValueSize, message.into()));
        }

        let mut retry = Retry::for_write(&self.pool, self.options.timeout);
        let mut retry_session = None;
        loop {
            let node = retry.next_leader().await?;
            let session = retry_session.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            let request = v1::TransactRequest { session: Some(session.stamp()), ..request.clone() };
            let call = async { node.keys().transact(request).await };
            let answer = retry.attempt(&node, BRIEF, bytes).call(Effect::Possible, call).await;

            match answer.and_then(|answer| parse_response(&answer, transaction)) {
                Ok(transacted) => {
                    let revision = if let Transacted::Done { revision } = transacted { revision } else { 0 };
                    self.pool.sessions.release(session, revision);
                    return Ok(self.remember_leader(&node.peer, transacted));
                }
                Err(fault) => {
                    let expired = fault.expired;
                    retry.record_failure(&node, fault).await?;
                    retry_session = Some(self.pool.sessions.for_retry(session, expired)?);
                }
            }
        }
    }

    /// Returns the time until a key expires. Returns `None` if the key is permanent or absent.
    pub async fn time_to_live(&self, key: &[u8]) -> Result<Option<Duration>, Error> {
        check_key(key)?;
        let request = v1::GetRequest { key: Bytes::copy_from_slice(key) };
        let mut retry = self.retry();
        loop {
            let node = retry.next_leader().await?;
            let call = async { node.kv().get(request.clone()).await };
            let answer =
                retry.attempt(&node, BRIEF, crate::INLINE_VALUE_BYTES).call(Effect::None, call).await;
            match answer {
                Ok(response) => return Ok(response.ttl_s.map(Duration::from_secs)),
                Err(fault) => retry.record_failure(&node, fault).await?,
            }
        }
    }

    /// Stores a value that is deleted after `ttl`. Values of more than 64 KiB are refused.
    pub async fn put_for(
        &self,
        key: &[u8],
        source: Source,
        condition: Option<Condition>,
        ttl: Duration,
    ) -> Result<Transacted, Error> {
        check_key(key)?;

        let is_large_file = match &source {
            Source::File(path) => {
                path.metadata().is_ok_and(|file| file.len() > crate::INLINE_VALUE_BYTES as u64)
            }
            _ => false,
        };
        let opened = if is_large_file { None } else { Some(source.open().await?) };
        let Some(OpenedSource::Inline(value)) = opened else {
            let message = "the value is too large: with a time to live, it must have at most 64 KiB";
            let next = format!(
                "store it without {}, or in a bucket whose rules delete old values: `rusty-kv bucket set NAME \
                 --keep TIME`",
                wording().ttl
            );
            return Err(Error::new(Kind::Rejected, message, next).because(Reason::ValueSize));
        };

        let transaction = match condition {
            None => Transaction::new(),
            Some(Condition::Absent) => Transaction::new().require(key, Check::Absent),
            Some(Condition::Revision(revision)) => Transaction::new().require(key, Check::Revision(revision)),
        };
        self.transact(&transaction.set_for(key, value, ttl)).await
    }
}

/// Parses the response to a transaction, in which revision 0 means that a condition did not hold.
fn parse_response(answer: &v1::TransactResponse, transaction: &Transaction) -> Result<Transacted, Fault> {
    let index = answer.false_condition as usize;
    match answer.revision {
        0 if index < transaction.0.conditions.len() => Ok(Transacted::ConditionFalse { place: index }),
        0 => Err(Fault::not_understood("neither a revision nor a condition").of_write()),
        revision => Ok(Transacted::Done { revision }),
    }
}
