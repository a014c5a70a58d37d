//! The size above which an incoming value becomes a blob.
//!
//! Benchmarks lower it, to store a million blobs in a few gigabytes. They measure the ordinary program, so
//! every build reads the environment variable; it is not part of the configuration or of the manual. The
//! threshold only chooses between two kinds of log entries that all nodes apply at any size, so nodes may
//! disagree on it.

use std::{env, sync::LazyLock};

use replica::INLINE_VALUE_MAX_BYTES;

const VARIABLE: &str = "RUSTY_KV_TEST_BLOB_THRESHOLD";

pub static BLOB_THRESHOLD_BYTES: LazyLock<usize> = LazyLock::new(|| {
    let bytes = threshold(env::var(VARIABLE).ok().as_deref());
    if bytes < INLINE_VALUE_MAX_BYTES {
        log::warn!(bytes; "the blob threshold is lowered; this is only for tests");
    }
    bytes
});

/// Parses the variable's value. Anything but a positive number below the default gives the default.
fn threshold(setting: Option<&str>) -> usize {
    let lower = setting.and_then(|text| text.parse().ok());
    lower.filter(|bytes| (1..INLINE_VALUE_MAX_BYTES).contains(bytes)).unwrap_or(INLINE_VALUE_MAX_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn can_only_be_lowered() {
        assert_eq!(threshold(Some("256")), 256);
        for setting in [None, Some(""), Some("0"), Some("-1"), Some("65537")] {
            assert_eq!(threshold(setting), INLINE_VALUE_MAX_BYTES, "{setting:?}");
        }
    }
}
