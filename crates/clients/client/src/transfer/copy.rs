//! Copies a value inside the cluster, without moving its bytes.
//!
//! A copy takes effect at most once, as any other write, and copies the revision that it names or nothing.

use bytes::Bytes;
use proto::v1::{CopyRequest, Outcome, Reason};

use crate::client::{Client, Written, check_key, parse_write_result};
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::Effect;
use crate::meta::{Condition, Meta};

/// The result of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copied {
    /// The result of the write to the destination key.
    Written(Written),
    /// The source has another revision by now, or is gone.
    SourceChanged,
}

/// The result of the first step of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moved {
    /// The new key has the value, and the old one is deleted.
    Done(Meta),
    /// The result of a plain copy: the old key was not deleted.
    Copied(Copied),
}

impl Client {
    /// Copies the value of `from` to `to`, if `from` still has this revision and `to` meets `condition`.
    /// Revision 0 means the current one.
    pub async fn copy(
        &self,
        from: &[u8],
        revision: u64,
        to: &[u8],
        condition: Option<Condition>,
    ) -> Result<Copied, Error> {
        Ok(self.send_copy(from, revision, to, condition, false).await?.0)
    }

    /// Copies like [`Client::copy`], as the first step of a move. Within one bucket, the cluster deletes
    /// `from` in the same write, and the value keeps its age. Otherwise the caller deletes `from`.
    pub async fn copy_to_move(
        &self,
        from: &[u8],
        revision: u64,
        to: &[u8],
        condition: Option<Condition>,
    ) -> Result<Moved, Error> {
        Ok(match self.send_copy(from, revision, to, condition, true).await? {
            (Copied::Written(Written::Done(meta)), true) => Moved::Done(meta),
            (copied, _) => Moved::Copied(copied),
        })
    }

    /// Sends the copy request to the leader, with retries. Returns the result, and whether `from` was
    /// deleted.
    async fn send_copy(
        &self,
        from: &[u8],
        revision: u64,
        to: &[u8],
        condition: Option<Condition>,
        is_move: bool,
    ) -> Result<(Copied, bool), Error> {
        check_key(from)?;
        check_key(to)?;

        let request = CopyRequest {
            from: Bytes::copy_from_slice(from),
            revision,
            to: Bytes::copy_from_slice(to),
            condition: Condition::to_wire(condition),
            session: None,
            is_move,
        };

        let mut retry = Retry::for_write(&self.pool, self.options.stall);
        let mut retry_session = None;
        loop {
            let node = retry.next_leader().await?;
            let session = retry_session.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            let request = CopyRequest { session: Some(session.stamp()), ..request.clone() };
            let call = async { node.kv().copy(request).await };
            // The leader may have to ask the other nodes for the value first, so one attempt may use the
            // whole deadline.
            let answer = retry.attempt(&node, Patience::Full, 0).call(Effect::Possible, call).await;

            match answer
                .and_then(|answer| Ok((parse_write_result(answer.result(), answer.meta)?, answer.moved)))
            {
                Ok((written, moved)) => {
                    self.pool.sessions.release(session, written.revision());
                    return Ok((Copied::Written(self.remember_leader(&node.peer, written)), moved));
                }
                // If an earlier attempt took effect, the caller copies the same key once more at worst.
                Err(fault) if (fault.outcome, fault.reason) == (Outcome::NotExecuted, Reason::Changed) => {
                    return Ok((Copied::SourceChanged, false));
                }
                Err(fault) => {
                    let expired = fault.expired;
                    retry.record_failure(&node, fault).await?;
                    retry_session = Some(self.pool.sessions.for_retry(session, expired)?);
                }
            }
        }
    }
}
