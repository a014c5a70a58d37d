//! Asks a node to verify its blobs now.

use proto::v1::{ScrubNowRequest, ScrubNowResponse};
use tokio::time::Instant;

use crate::client::Client;
use crate::connection::attempt::{Attempt, call_until};
use crate::connection::liveness::Patience;
use crate::connection::time_limit::TimeLimit;
use crate::error::Error;
use crate::explain;
use crate::fault::{Effect, Fault};

impl Client {
    /// Asks the node at one of these addresses to read all its blobs and to replace damaged ones. Calls
    /// `on_progress` with each progress report, and returns the last answer. It may take hours;
    /// [`Options::stall`](crate::Options::stall) limits the time between two answers.
    pub async fn scrub(
        &self,
        addresses: &[String],
        mut on_progress: impl FnMut(&ScrubNowResponse),
    ) -> Result<ScrubNowResponse, Error> {
        let deadline = Instant::now() + self.options.timeout;
        let node = self.node_at(addresses, deadline).await?;

        let to_error = |fault: Fault| explain::refusal(&node.peer, &fault);

        let mut scrub = node.scrub();
        let response =
            call_until(&self.pool, &node, deadline, Patience::LongPoll, scrub.scrub_now(ScrubNowRequest {}))
                .await;
        let mut answers = match response {
            Ok(answers) => answers,
            Err(fault) => {
                self.pool.disconnect(&node);
                return Err(to_error(fault));
            }
        };

        loop {
            let mut limit = TimeLimit::hard(Instant::now(), self.options.stall);
            let mut attempt = Attempt::new(&self.pool, &node, &mut limit, Patience::LongPoll, 0);
            let Some(answer) = attempt.next_message(&mut answers).await.map_err(to_error)? else {
                return Err(to_error(Fault::silent(Effect::None, "it stopped before it was done")));
            };
            on_progress(&answer);
            if answer.done {
                return Ok(answer);
            }
        }
    }
}
