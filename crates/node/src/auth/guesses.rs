//! Limits the rate of wrong proofs of a token, by address and in total.

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use tokio::time::Instant;

/// Limits for wrong proofs within [`GUESSES_FORGOTTEN_S`]: from one address, and from all addresses together.
const GUESSES_MAX: usize = 10;
const GUESSES_OF_ALL_MAX: usize = 100;
const GUESSES_FORGOTTEN_S: u64 = 60;

/// Recent wrong proofs, by address.
#[derive(Debug, Default)]
pub struct Guesses {
    wrong: Mutex<BTreeMap<IpAddr, Vec<Instant>>>,
}

impl Guesses {
    pub(crate) fn may_try(&self, address: IpAddr, now: Instant) -> bool {
        let mut wrong = self.wrong.lock().unwrap();
        for times in wrong.values_mut() {
            times.retain(|at| now.duration_since(*at) < Duration::from_secs(GUESSES_FORGOTTEN_S));
        }
        wrong.retain(|_, times| !times.is_empty());
        let all: usize = wrong.values().map(Vec::len).sum();
        all < GUESSES_OF_ALL_MAX && wrong.get(&address).is_none_or(|times| times.len() < GUESSES_MAX)
    }

    pub(crate) fn note(&self, address: IpAddr, now: Instant) {
        self.wrong.lock().unwrap().entry(address).or_default().push(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_are_bounded_by_address_and_in_all_and_forgotten_after_a_minute() {
        let guesses = Guesses::default();
        let (start, guesser): (Instant, IpAddr) = (Instant::now(), "192.168.1.9".parse().unwrap());
        for _ in 0..GUESSES_MAX {
            assert!(guesses.may_try(guesser, start));
            guesses.note(guesser, start);
        }
        assert!(!guesses.may_try(guesser, start));
        assert!(guesses.may_try("192.168.1.10".parse().unwrap(), start), "others may");
        let later = start + Duration::from_secs(GUESSES_FORGOTTEN_S);
        assert!(guesses.may_try(guesser, later));
        for other in 0..GUESSES_OF_ALL_MAX {
            guesses.note(IpAddr::from([10, 0, 0, other as u8]), later);
        }
        assert!(!guesses.may_try("10.1.1.1".parse().unwrap(), later), "a botnet guesses no faster");
    }
}
