//! The deadline of a request, from its header `grpc-timeout`.
//!
//! The gRPC library also ends such a request, but with the status "cancelled". Callers, proxies and their retry
//! policies expect "deadline exceeded".

use std::time::Duration;

use tokio::time::Instant;
use tonic::{Request, codegen::http::HeaderMap};

const HEADER: &str = "grpc-timeout";
/// The most digits that gRPC allows in the header.
const DIGITS_MAX: usize = 8;
/// How much earlier than the gRPC library the node ends a request, so that the node chooses the status.
const MARGIN: Duration = Duration::from_millis(1);

/// Returns the deadline of a request that has just arrived; `None` if it has none.
pub fn deadline_of<T>(request: &Request<T>) -> Option<Instant> {
    Instant::now().checked_add(timeout_of(request.metadata().as_ref())?)
}

/// Returns how long the node may work on a request; `None` if the caller sets no limit, or an invalid one.
pub fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    let (unit, digits) = headers.get(HEADER)?.as_bytes().split_last()?;
    if digits.is_empty() || digits.len() > DIGITS_MAX || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let count: u64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    let timeout = match unit {
        b'H' => Duration::from_secs(count * 3_600),
        b'M' => Duration::from_secs(count * 60),
        b'S' => Duration::from_secs(count),
        b'm' => Duration::from_millis(count),
        b'u' => Duration::from_micros(count),
        b'n' => Duration::from_nanos(count),
        _ => return None,
    };
    Some(timeout.saturating_sub(MARGIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_unit_is_understood_and_nonsense_is_no_limit() {
        let time = |text: &str| {
            timeout_of(&[(HEADER.parse().unwrap(), text.parse().unwrap())].into_iter().collect())
        };
        let margin = MARGIN;

        for (text, seconds) in [
            ("2H", 7_200.0),
            ("3M", 180.0),
            ("4S", 4.0),
            ("500m", 0.5),
            ("70000u", 0.07),
            ("99999999n", 0.099_999_999),
        ] {
            assert_eq!(time(text), Some(Duration::from_secs_f64(seconds) - margin), "{text}");
        }
        assert_eq!(time("1n"), Some(Duration::ZERO));
        assert!(time("99999999H").is_some());

        for text in ["", "S", "5", "5s", "-5S", "5.5S", "999999999S", "5 S"] {
            assert_eq!(time(text), None, "{text:?}");
        }
        assert_eq!(timeout_of(&HeaderMap::new()), None);
    }
}
