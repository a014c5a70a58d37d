//! Dials an address without having to know whether its link is slow or was down.
//!
//! A slow link needs one dial that is left alone. A link that has just come back needs a fresh one, because
//! TCP pauses ever longer between its own attempts. So both run side by side.

use std::{future::poll_fn, task::Poll, time::Duration};

use tokio::time::timeout;

/// The time after which a fresh dial starts beside the unfinished ones.
pub const REDIAL_PERIOD: Duration = Duration::from_secs(1);
/// The most dials of one race at a time; beyond it, the second oldest is dropped. A node accepts 16 unfinished
/// handshakes from one address.
const DIALS_MAX: usize = 6;

/// Calls `dial` now and after each [`REDIAL_PERIOD`], and returns the result of the first call that ends, which
/// may be an error. It has no time limit: the caller sets the deadline.
pub async fn race<F: Future>(dial: impl FnMut() -> F) -> F::Output {
    race_every(REDIAL_PERIOD, dial).await
}

async fn race_every<F: Future>(period: Duration, mut dial: impl FnMut() -> F) -> F::Output {
    let mut dials = Vec::new();
    loop {
        if dials.len() == DIALS_MAX {
            dials.remove(1);
        }
        dials.push(Box::pin(dial()));

        let first_result = poll_fn(|cx| {
            dials.iter_mut().map(|dial| dial.as_mut().poll(cx)).find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        if let Ok(result) = timeout(period, first_result).await {
            return result;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, rc::Rc};

    use super::*;

    #[tokio::test]
    async fn the_first_dial_and_the_newest_can_both_win_and_their_number_is_bounded() {
        let last = 3 * DIALS_MAX;
        for winner in [1, last] {
            let started = Rc::new(Cell::new(0));
            let dial = || {
                let started = started.clone();
                let number = started.get() + 1;
                started.set(number);
                assert!(number <= last, "the winner was dropped");
                assert!(Rc::strong_count(&started) <= DIALS_MAX + 1);
                poll_fn(move |_| {
                    if number == winner && started.get() == last {
                        Poll::Ready(number)
                    } else {
                        Poll::Pending
                    }
                })
            };
            assert_eq!(race_every(Duration::from_millis(1), dial).await, winner);
        }
    }
}
