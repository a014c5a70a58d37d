//! The connection to a member that is polled with a short timeout. A slow dial outlasts the poll that began it,
//! and serves a later one.

use dial::Channel;
use tokio::task::JoinSet;

/// A member's connection between two polls.
pub struct PolledConnection<C = Channel> {
    channel: Option<C>,
    /// The dial whose result no poll has taken yet, if any.
    dial: JoinSet<Option<C>>,
}

impl<C> Default for PolledConnection<C> {
    fn default() -> Self {
        PolledConnection { channel: None, dial: JoinSet::new() }
    }
}

impl<C: Clone + Send + 'static> PolledConnection<C> {
    /// Sends `request` over the connection of an earlier poll, or else over a new one from `dial`. Returns
    /// `None` if that fails too. The caller must set a timeout.
    pub async fn call<T, F: Future<Output = Option<T>>>(
        &mut self,
        dial: impl Future<Output = Option<C>> + Send + 'static,
        mut request: impl FnMut(C) -> F,
    ) -> Option<T> {
        // The channel is taken, so that a timeout discards it.
        if let Some(channel) = self.channel.take()
            && let Some(response) = request(channel.clone()).await
        {
            self.channel = Some(channel);
            return Some(response);
        }

        if let Some(channel) = self.finish_dial().await
            && let Some(response) = request(channel).await
        {
            return Some(response);
        }

        self.channel = None;
        self.dial.spawn(dial);
        request(self.finish_dial().await?).await
    }

    /// Waits for the dial; `None` if there is none, or it fails. The channel is kept for the next poll, because
    /// the dial may have left this one too little time.
    async fn finish_dial(&mut self) -> Option<C> {
        self.channel = self.dial.join_next().await?.ok()?;
        self.channel.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_slow_dial_serves_the_next_poll_and_a_failed_one_is_repeated() {
        let echo = |channel| ready(Some(channel));
        for (first_result, expected) in [(Some("first"), "first"), (None, "second")] {
            let mut connection = PolledConnection::default();
            let (end_dial, dial) = oneshot::channel();
            assert_eq!(connection.call(dial.map(Result::unwrap), echo).now_or_never(), None);

            end_dial.send(first_result).unwrap();
            assert_eq!(connection.call(ready(Some("second")), echo).await, Some(expected));
        }
    }
}
