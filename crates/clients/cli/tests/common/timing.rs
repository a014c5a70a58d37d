//! Keeps tests independent of the machine's speed.
//!
//! - A test whose timeout has to expire, but only after something else has happened, takes it from
//!   [`growing_timeouts`].
//! - A test that counts calls or streams uses the assertions here. The client rightly repeats a call whose
//!   answer is late, so they allow as many repetitions as the elapsed time explains: none in a fast run.

use std::fmt::Debug;
use std::process::Output;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use client::Client;

use super::fake::Fake;

/// How long the client waits for an answer before it repeats a call.
const RETRY_AFTER: Duration = Duration::from_secs(3);
/// How long a connection is silent before the client opens another one.
const RECONNECT_AFTER: Duration = Duration::from_millis(750);
/// More time than even a busy machine needs for one step of a test.
const TIMEOUT_MAX: Duration = Duration::from_secs(64);

/// Yields `first`, and then twice as much each time. The test leaves its loop once a timeout was long enough.
/// Panics instead of ending, so that no test passes without such a run.
pub fn growing_timeouts(first: Duration) -> impl Iterator<Item = Duration> {
    std::iter::successors(Some(first), |timeout| Some(*timeout * 2))
        .inspect(|timeout| assert!(*timeout <= TIMEOUT_MAX, "no timeout was long enough"))
}

/// Like `growing_timeouts`, as values for `--timeout`.
pub fn growing_timeout_args(first: Duration) -> impl Iterator<Item = String> {
    growing_timeouts(first).map(|timeout| format!("{}ms", timeout.as_millis()))
}

/// Calls `run` with growing values for `--timeout`, and returns the first output whose stderr contains `text`.
/// This is for an event that only the client sees; otherwise, ask the fake node what has arrived.
pub fn run_until_it_says(text: &str, first: Duration, mut run: impl FnMut(&str) -> Output) -> Output {
    let says_text = |output: &Output| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        eprintln!("looking for {text:?} in: {stderr}");
        stderr.contains(text)
    };
    growing_timeout_args(first).map(|timeout| run(&timeout)).find(says_text).unwrap()
}

/// Opens the connections to `node_count` nodes, so that no slow dial changes the order in which they are tried.
pub async fn open_connections(client: &Client, node_count: usize) {
    let started_at = Instant::now();
    while client.survey(TIMEOUT_MAX).await.answers.len() < node_count {
        assert!(started_at.elapsed() < TIMEOUT_MAX, "a node does not answer");
    }
}

impl Fake {
    /// Returns how often one caller can have repeated a call because this node's answer was late.
    pub fn retries_max(&self) -> usize {
        self.started_at.elapsed().div_duration_f64(RETRY_AFTER) as usize
    }

    /// Checks that `actual`, a record of this node's calls, is `expected` with at most `retries_max` repetitions.
    #[track_caller]
    pub fn assert_attempts<T: PartialEq + Debug>(&self, actual: &[T], expected: &[T]) {
        let mut matched_count = 0;
        for attempt in actual {
            if expected.get(matched_count) == Some(attempt) {
                matched_count += 1;
            } else {
                assert!(expected[..matched_count].contains(attempt), "{actual:?} instead of {expected:?}");
            }
        }

        assert!(
            matched_count == expected.len() && actual.len() <= expected.len() + self.retries_max(),
            "{actual:?} instead of {expected:?}"
        );
    }

    /// Applies `assert_attempts` to the names of all recorded calls.
    #[track_caller]
    pub fn assert_calls(&self, expected: &[&str]) {
        self.assert_attempts(&self.calls(), expected);
    }

    /// Applies `assert_attempts` to the number of calls with this name.
    #[track_caller]
    pub fn assert_call_count(&self, name: &str, expected: usize) {
        let mut calls = self.calls();
        calls.retain(|call| *call == name);
        self.assert_attempts(&calls, &vec![name; expected]);
    }

    /// Checks how many streams of calls were opened, apart from those that can have replaced a silent one.
    #[track_caller]
    pub fn assert_streams_opened(&self, expected: usize) {
        let actual = self.state.streams_opened.load(Ordering::Relaxed);
        let reconnects_max = self.started_at.elapsed().div_duration_f64(RECONNECT_AFTER) as usize;
        assert!(
            (expected..=expected + reconnects_max).contains(&actual),
            "{actual} streams instead of {expected}"
        );
    }
}
