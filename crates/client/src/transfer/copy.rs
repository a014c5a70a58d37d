//! Copies a value inside the cluster, without moving its bytes.
//!
//! A copy takes effect at most once, as any other write, and copies the revision that it names or nothing.

use bytes::Bytes;
use proto::v1::{CopyRequest, Outcome, Reason};

use crate::client::{Client, Written, check_key, written};
use crate::connection::retry::{Retry, attempt};
use crate::error::Error;
use crate::fault::Effect;
use crate::meta::Condition;

/// The result of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copied {
    /// What became of the key that was to get the value.
    Written(Written),
    /// The source has another revision by now, or is gone.
    SourceChanged,
}

impl Client {
    /// Gives `to` the value that `from` has at this revision.
    pub async fn copy(
        &self,
        from: &[u8],
        revision: u64,
        to: &[u8],
        condition: Option<Condition>,
    ) -> Result<Copied, Error> {
        check_key(from)?;
        check_key(to)?;
        let request = CopyRequest {
            from: Bytes::copy_from_slice(from),
            revision,
            to: Bytes::copy_from_slice(to),
            condition: Condition::to_wire(condition),
            session: None,
        };
        let mut retry = Retry::of_write(&self.pool, self.options.stall);
        let mut opened = None;
        loop {
            let node = retry.next_leader().await?;
            let session = opened.take().map_or_else(|| self.pool.sessions.take(), Ok)?;
            let request = CopyRequest { session: Some(session.stamp()), ..request.clone() };
            let call = async { node.kv().copy(request).await };
            // The leader may have to ask the other nodes for the value first, so this gets all the time.
            let answer = attempt(retry.bound(), Effect::Possible, call).await;
            match answer.and_then(|answer| written(answer.result(), answer.meta)) {
                Ok(written) => {
                    self.pool.sessions.give_back(session, written.revision());
                    return Ok(Copied::Written(self.led(&node.peer, written)));
                }
                // If an earlier attempt took effect, the caller copies the same key once more at worst.
                Err(fault) if (fault.outcome, fault.reason) == (Outcome::NotExecuted, Reason::Changed) => {
                    return Ok(Copied::SourceChanged);
                }
                Err(fault) => {
                    let expired = fault.expired;
                    retry.failed(&node, fault).await?;
                    opened = Some(self.pool.sessions.after(session, expired)?);
                }
            }
        }
    }
}
