use super::*;
use crate::connection::time_limit::TimeLimit;

const BRIEF: Patience = Patience::Brief(Duration::from_secs(3));
const IN_FLIGHT_BYTES: u64 = 1_000_000;
const NEVER: u64 = u64::MAX;

/// Returns after how many whole seconds a request with a stall time of 30 s leaves its connection. `counts`
/// gives the connection's bytes at each millisecond, and new connections answer from `others_answer_ms` on.
fn leaves_after(patience: Patience, others_answer_ms: u64, counts: impl Fn(u64) -> ByteCounts) -> u64 {
    let start = Instant::now();
    let mut limit = TimeLimit::stall(start, Duration::from_secs(30));
    let mut connection = Liveness::new(start);
    let mut wait = Wait::new(start, patience);

    for ms in (100..1_000_000).step_by(100) {
        let now = start + Duration::from_millis(ms);
        connection.record(now, counts(ms));
        if let Some(inquiry) = &mut connection.inquiry
            && ms >= others_answer_ms
        {
            inquiry.answered_at.get_or_insert(now);
        }

        limit.excuse(now, wait.record(now, &connection, IN_FLIGHT_BYTES));
        match wait.verdict(now, &connection, limit.deadline()) {
            Verdict::Stay => {}
            Verdict::Inquire => connection.inquiry = Some(Inquiry { started_at: now, answered_at: None }),
            Verdict::Leave => return ms / 1_000,
        }
    }
    NEVER
}

fn received(read: u64) -> ByteCounts {
    ByteCounts { read, ..ByteCounts::default() }
}

#[test]
fn a_slow_link_excuses_a_wait_in_both_directions() {
    let bytes = |ms: u64| 10 * ms.min(100_000);
    assert_eq!(leaves_after(BRIEF, 0, |ms| received(bytes(ms))), 103);
    let sent = |ms| ByteCounts { read: 0, written: IN_FLIGHT_BYTES, acknowledged: bytes(ms) };
    assert_eq!(leaves_after(Patience::Full, 0, sent), 105);
}

#[test]
fn a_stuck_request_times_out_beside_pings_and_other_requests() {
    let pings = |ms| received(ms / 500 * 100);
    assert_eq!(leaves_after(BRIEF, 0, pings), 3);
    assert_eq!(leaves_after(Patience::Full, 0, pings), 30);
    assert_eq!(leaves_after(Patience::Full, 0, |ms| received(ms * 1_000)), 32, "a fast neighbour");
    assert_eq!(leaves_after(Patience::Full, 0, |ms| received(ms / 1_000 * 600)), 35, "a trickle");
}

#[test]
fn a_frozen_node_is_left_although_its_kernel_acknowledges() {
    let frozen = |ms| ByteCounts { read: 0, written: ms * 100, acknowledged: ms * 100 };
    assert_eq!(leaves_after(BRIEF, 0, frozen), 3);
    assert_eq!(leaves_after(Patience::Full, 0, frozen), 5);
    assert_eq!(leaves_after(Patience::LongPoll, 0, frozen), 5);
}

#[test]
fn a_silent_connection_is_kept_through_a_drop_out_and_until_tcp_resumes() {
    let silent = |_| received(0);
    assert_eq!(leaves_after(BRIEF, NEVER, silent), 30);
    assert_eq!(leaves_after(BRIEF, 8_000, silent), 8, "a small call is cheap to repeat");
    assert_eq!(leaves_after(Patience::Full, 8_000, silent), 17);
    assert_eq!(leaves_after(Patience::Full, 20_000, silent), 28, "time is left for another attempt");
}

#[test]
fn a_long_poll_sends_nothing_while_pings_are_answered() {
    let start = Instant::now();
    let verdict = |patience| {
        Wait::new(start, patience).verdict(start + PING_INTERVAL, &Liveness::new(start), start + SILENCE_MAX)
    };
    assert_eq!([Patience::LongPoll, Patience::Full].map(verdict), [Verdict::Stay, Verdict::Inquire]);
}
