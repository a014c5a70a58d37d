//! Slows down the guessing of secrets, over HTTP and FTP together.
//!
//! Each wrong secret from an address doubles the delay of the answer. A right secret is always answered at
//! once, so nobody can lock out others, not even those behind the same address. The connections and requests
//! of one address are limited, so guessing in parallel does not help much.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv6Addr},
    sync::Mutex,
    time::Duration,
};

use tokio::time::Instant;

const FIRST_DELAY: Duration = Duration::from_millis(50);
const DELAY_MAX: Duration = Duration::from_secs(10);
/// How long an address is remembered after its last wrong secret.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// With more addresses than this, the one that was quiet for the longest time is forgotten.
const ADDRESSES_MAX: usize = 1_024;

/// Counts the recent wrong secrets of each address.
#[derive(Debug, Default)]
pub struct GuessThrottle {
    failures: Mutex<BTreeMap<IpAddr, FailedAttempts>>,
}

#[derive(Debug)]
struct FailedAttempts {
    count: u32,
    last: Instant,
}

impl GuessThrottle {
    /// Records a wrong secret. Returns how long its answer has to wait.
    pub fn record_failure(&self, address: IpAddr, now: Instant) -> Duration {
        let address = network_of(address);
        let mut failures = self.failures.lock().unwrap();

        failures.retain(|_, attempts| now - attempts.last < FORGOTTEN_AFTER);
        if failures.len() >= ADDRESSES_MAX && !failures.contains_key(&address) {
            let quietest =
                failures.iter().min_by_key(|(_, attempts)| attempts.last).map(|(address, _)| *address);
            if let Some(quietest) = quietest {
                failures.remove(&quietest);
            }
        }

        let attempts = failures.entry(address).or_insert(FailedAttempts { count: 0, last: now });
        let delay = (FIRST_DELAY * 2u32.pow(attempts.count)).min(DELAY_MAX);
        *attempts = FailedAttempts { count: (attempts.count + 1).min(DOUBLINGS_MAX), last: now };
        delay
    }
}

/// The number of doublings after which the delay has reached `DELAY_MAX`.
const DOUBLINGS_MAX: u32 = (DELAY_MAX.as_millis() / FIRST_DELAY.as_millis()).ilog2() + 1;

/// Returns the address under which failures are counted. For IPv6 that is the /64 network, because whoever
/// has one of its addresses has them all.
fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_wrong_secret_of_an_address_waits_longer_up_to_a_limit() {
        let throttle = GuessThrottle::default();
        let now = Instant::now();
        let guesser: IpAddr = "192.168.1.9".parse().unwrap();

        let delays: Vec<u128> = (0..100).map(|_| throttle.record_failure(guesser, now).as_millis()).collect();
        assert_eq!(delays[..4], [50, 100, 200, 400]);
        assert!(delays.is_sorted());
        assert_eq!(delays.last(), Some(&DELAY_MAX.as_millis()));

        assert_eq!(
            throttle.record_failure("192.168.1.10".parse().unwrap(), now).as_millis(),
            50,
            "others do not wait"
        );

        let later = now + FORGOTTEN_AFTER;
        assert_eq!(throttle.record_failure(guesser, later).as_millis(), 50, "it is forgotten");
    }

    #[test]
    fn a_network_of_ipv6_is_one_guesser_and_memory_is_limited() {
        let throttle = GuessThrottle::default();
        let now = Instant::now();
        throttle.record_failure("fd00::1".parse().unwrap(), now);
        assert_eq!(throttle.record_failure("fd00::2".parse().unwrap(), now).as_millis(), 100);

        for number in 0..2 * ADDRESSES_MAX as u32 {
            throttle.record_failure(
                IpAddr::from(number.to_be_bytes()),
                now + Duration::from_millis(number.into()),
            );
        }
        assert_eq!(throttle.failures.lock().unwrap().len(), ADDRESSES_MAX);
    }
}
