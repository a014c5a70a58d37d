//! Limits the rate of wrong proofs of a token, by address and in total.

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use tokio::time::Instant;

/// Limits for wrong proofs within [`FAILURE_WINDOW`]: from one address, and from all addresses together.
const FAILURES_PER_ADDRESS_MAX: usize = 10;
const FAILURES_TOTAL_MAX: usize = 100;
const FAILURE_WINDOW: Duration = Duration::from_secs(60);

/// Recent wrong proofs, by address.
#[derive(Debug, Default)]
pub struct ProofLimiter {
    failures: Mutex<BTreeMap<IpAddr, Vec<Instant>>>,
}

impl ProofLimiter {
    /// Whether both the address and the total are below their limits. Forgets failures outside the window.
    pub(crate) fn may_try(&self, address: IpAddr, now: Instant) -> bool {
        let mut failures = self.failures.lock().unwrap();
        for times in failures.values_mut() {
            times.retain(|at| now.duration_since(*at) < FAILURE_WINDOW);
        }
        failures.retain(|_, times| !times.is_empty());

        let total: usize = failures.values().map(Vec::len).sum();
        total < FAILURES_TOTAL_MAX
            && failures.get(&address).is_none_or(|times| times.len() < FAILURES_PER_ADDRESS_MAX)
    }

    pub(crate) fn record_failure(&self, address: IpAddr, now: Instant) {
        self.failures.lock().unwrap().entry(address).or_default().push(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_are_bounded_by_address_and_in_all_and_forgotten_after_a_minute() {
        let proof_limiter = ProofLimiter::default();
        let (start, guesser): (Instant, IpAddr) = (Instant::now(), "192.168.1.9".parse().unwrap());
        for _ in 0..FAILURES_PER_ADDRESS_MAX {
            assert!(proof_limiter.may_try(guesser, start));
            proof_limiter.record_failure(guesser, start);
        }
        assert!(!proof_limiter.may_try(guesser, start));
        assert!(proof_limiter.may_try("192.168.1.10".parse().unwrap(), start), "others may");

        let later = start + FAILURE_WINDOW;
        assert!(proof_limiter.may_try(guesser, later));

        for other in 0..FAILURES_TOTAL_MAX {
            proof_limiter.record_failure(IpAddr::from([10, 0, 0, other as u8]), later);
        }
        assert!(!proof_limiter.may_try("10.1.1.1".parse().unwrap(), later), "a botnet guesses no faster");
    }
}
