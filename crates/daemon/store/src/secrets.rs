//! Compares secrets in constant time, delays the answer to a wrong one, and warns if a device has truncated
//! its secret. No part of a secret is logged.

mod throttle;

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use replica::state::AccessKey;
use tokio::time::{Instant, sleep};

use self::throttle::GuessThrottle;

/// The shortest prefix of a secret that is reported as truncated. With a shorter one, the log could confirm a
/// guess character by character.
const TRUNCATED_MIN_BYTES: usize = 15;
/// An access key is logged once in this time, however often its device tries.
const LOG_PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug, PartialEq, Eq)]
enum SecretMatch {
    Right,
    /// A prefix of the secret, of at least `TRUNCATED_MIN_BYTES`.
    Truncated,
    Wrong,
}

/// Checks the secrets of access keys. All listeners share one verifier.
#[derive(Default)]
pub(crate) struct SecretVerifier {
    /// When each access key was last logged, by id. Only existing keys are inserted, which bounds the map.
    last_logged: Mutex<BTreeMap<String, Instant>>,
    throttle: GuessThrottle,
}

impl SecretVerifier {
    /// Counts a wrong secret from this address, and waits until it may be answered.
    pub(crate) async fn delay(&self, from: IpAddr) {
        sleep(self.throttle.record_failure(from, Instant::now())).await;
    }

    /// Returns whether `given` is the key's secret. Logs a warning if it is a truncated one.
    pub(crate) fn matches_secret(&self, key: &AccessKey, given: &str) -> bool {
        let verdict = compare(key.secret.as_bytes(), given.as_bytes());
        if verdict == SecretMatch::Truncated && self.claim_log_slot(&key.id, Instant::now()) {
            log::warn!(
                access_key = key.id.as_str(), name = key.name.as_str(), sent = given.len(), expected = key.secret.len();
                "an HTTP or FTP client sent a truncated secret; enter it again; if the device keeps too few \
                 characters, `rusty-kv camera add` and `key new --allow-http` make the shortest secrets, of 16"
            );
        }
        verdict == SecretMatch::Right
    }

    /// Logs that the secret of `key` has crossed the network unencrypted.
    pub(crate) fn log_exposed(&self, key: &AccessKey, from: IpAddr) {
        if self.claim_log_slot(&key.id, Instant::now()) {
            log::warn!(
                access_key = key.id.as_str(), name = key.name.as_str(), address:% = from;
                "a client sent a secret unencrypted, and was refused; others may have read it, so replace it \
                 with `rusty-kv key rotate ID`"
            );
        }
    }

    /// Returns whether this access key may be logged now, and if so, begins a new `LOG_PERIOD` for it.
    fn claim_log_slot(&self, id: &str, now: Instant) -> bool {
        let mut last_logged = self.last_logged.lock().unwrap();
        last_logged.retain(|_, at| now - *at < LOG_PERIOD);
        !last_logged.contains_key(id) && last_logged.insert(id.to_owned(), now).is_none()
    }
}

fn compare(secret: &[u8], given: &[u8]) -> SecretMatch {
    // BLAKE3 hashes are compared in constant time. Only the lengths, which are no secret, decide what is
    // hashed.
    let is_prefix = blake3::hash(&secret[..given.len().min(secret.len())]) == blake3::hash(given);
    if is_prefix && given.len() == secret.len() {
        SecretMatch::Right
    } else if is_prefix && given.len() >= TRUNCATED_MIN_BYTES {
        SecretMatch::Truncated
    } else {
        SecretMatch::Wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_prefix_counts_as_truncated() {
        let secret = b"0123456789abcdefghij";
        for (given, verdict) in [
            ("0123456789abcdefghij", SecretMatch::Right),
            ("0123456789abcdefghi", SecretMatch::Truncated),
            ("0123456789abcde", SecretMatch::Truncated),
            ("0123456789abcd", SecretMatch::Wrong),
            ("0123456789abcdeX", SecretMatch::Wrong),
            ("0123456789abcdefghijk", SecretMatch::Wrong),
            ("", SecretMatch::Wrong),
        ] {
            assert_eq!(compare(secret, given.as_bytes()), verdict, "{given}");
        }
    }

    #[test]
    fn each_key_is_logged_once_per_period() {
        let verifier = SecretVerifier::default();
        let start = Instant::now();
        let is_due = |(id, ms)| verifier.claim_log_slot(id, start + Duration::from_millis(ms));
        let period_ms = LOG_PERIOD.as_millis() as u64;
        let attempts = [("a", 0), ("b", 1), ("a", period_ms - 1), ("a", period_ms)];
        assert_eq!(attempts.map(is_due), [true, true, false, true]);
    }
}
