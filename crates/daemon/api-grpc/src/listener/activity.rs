//! Tracks the activity on one connection: how many streams are open, and since when it has been idle.
//!
//! A stream counts as open from its request until both the request's body and the response have ended.
//! `request_checks` ensures that for all services.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::Instant;

/// The count of a connection's open streams, shared by the connection and those streams.
#[derive(Clone, Debug)]
pub struct StreamActivity(Arc<Mutex<Streams>>);

#[derive(Debug)]
struct Streams {
    open: usize,
    /// Whether the latest stream began while another one was open.
    is_multiplexed: bool,
    /// When the last stream ended, or the connection opened.
    idle_since: Instant,
}

/// One open stream. Clones stand for the same stream, which ends when the last of them is dropped.
#[derive(Clone, Debug)]
pub struct OpenStream(#[allow(dead_code, reason = "held for its drop")] Arc<StreamGuard>);

/// Counts its stream as ended when it is dropped.
#[derive(Debug)]
struct StreamGuard(StreamActivity);

impl Default for StreamActivity {
    fn default() -> StreamActivity {
        StreamActivity(Arc::new(Mutex::new(Streams {
            open: 0,
            is_multiplexed: false,
            idle_since: Instant::now(),
        })))
    }
}

impl StreamActivity {
    /// Opens a stream; `None` if `max` are already open.
    pub fn begin(&self, max: usize) -> Option<OpenStream> {
        let mut streams = self.0.lock().unwrap();
        if streams.open >= max {
            return None;
        }

        streams.is_multiplexed = streams.open > 0;
        streams.open += 1;
        Some(OpenStream(Arc::new(StreamGuard(self.clone()))))
    }

    /// Whether the caller sends requests without waiting for earlier responses.
    pub fn is_multiplexed(&self) -> bool {
        self.0.lock().unwrap().is_multiplexed
    }

    /// Returns when the connection will have been idle for `timeout`. While a stream is open, this is only
    /// the earliest possible time, and the caller has to ask again then.
    pub fn idle_at(&self, now: Instant, timeout: Duration) -> Instant {
        let streams = self.0.lock().unwrap();
        if streams.open > 0 { now + timeout } else { streams.idle_since + timeout }
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        let mut streams = self.0.0.lock().unwrap();
        streams.open -= 1;
        streams.idle_since = Instant::now();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_is_idle_from_the_end_of_its_last_stream_on() {
        let timeout = Duration::from_secs(10);
        let before = Instant::now();
        let activity = StreamActivity::default();
        let now = before + timeout * 9;
        assert!(
            (before + timeout..=Instant::now() + timeout).contains(&activity.idle_at(now, timeout)),
            "since it began"
        );

        let stream = activity.begin(2).unwrap();
        let other = activity.begin(2).unwrap();
        drop(other);
        assert_eq!(activity.idle_at(now, timeout), now + timeout, "one is still open");

        let part = stream.clone();
        drop(stream);
        assert_eq!(activity.idle_at(now, timeout), now + timeout, "and part of it still is");

        let before = Instant::now();
        drop(part);
        assert!(
            (before + timeout..=Instant::now() + timeout).contains(&activity.idle_at(now, timeout)),
            "since its end"
        );
    }

    #[test]
    fn one_stream_more_than_allowed_does_not_begin() {
        let activity = StreamActivity::default();
        let first = activity.begin(2).unwrap();
        let _second = activity.begin(2).unwrap();
        assert!(activity.begin(2).is_none());
        drop(first);
        assert!(activity.begin(2).is_some());
    }
}
