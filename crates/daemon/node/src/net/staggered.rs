//! Tries alternatives, such as the addresses of a node, so that a dead one does not hide the next, and a slow
//! one is not cut short.

use std::collections::VecDeque;

use dial::REDIAL_PERIOD;
use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use tokio::time::timeout;

/// Attempts that start in order: each when an earlier one has ended, or [`REDIAL_PERIOD`] after the last start.
pub struct Staggered<'a, T> {
    waiting: VecDeque<BoxFuture<'a, T>>,
    running: FuturesUnordered<BoxFuture<'a, T>>,
}

impl<'a, T> Staggered<'a, T> {
    pub fn new(attempts: impl IntoIterator<Item = impl Future<Output = T> + Send + 'a>) -> Self {
        let waiting = attempts.into_iter().map(|attempt| Box::pin(attempt) as _).collect();
        Staggered { waiting, running: FuturesUnordered::new() }
    }

    /// Adds an attempt that starts before all waiting ones.
    pub fn push_front(&mut self, attempt: impl Future<Output = T> + Send + 'a) {
        self.waiting.push_front(Box::pin(attempt));
    }

    /// Returns the result of the next attempt that ends; `None` once all have ended. Attempts run only during
    /// this call.
    pub async fn next(&mut self) -> Option<T> {
        loop {
            self.running.extend(self.waiting.pop_front());
            if let Ok(result) = timeout(REDIAL_PERIOD, self.running.next()).await {
                return result;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_silent_attempt_hides_no_other_and_goes_on() {
        let (slow, first) = oneshot::channel();
        let (quick, second) = oneshot::channel();
        let mut attempts = Staggered::new([first, second]);

        quick.send("quick").unwrap();
        assert_eq!(attempts.next().await, Some(Ok("quick")));
        slow.send("slow").unwrap();
        assert_eq!(attempts.next().await, Some(Ok("slow")));
        assert_eq!(attempts.next().await, None);
    }
}
