//! A size that may be negative, such as the spare space of a disk below its low mark.

use std::{
    cmp::Ordering,
    ops::{Add, Sub},
};

/// A number of bytes that may be negative. It adds to, subtracts and compares with a plain `u64` size, and saturates
/// instead of overflowing, because the figures of other members are not trusted to be sensible.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SignedBytes(pub i64);

impl SignedBytes {
    pub const ZERO: SignedBytes = SignedBytes(0);
    pub const MAX: SignedBytes = SignedBytes(i64::MAX);

    /// Returns the bytes, or 0 if they are negative.
    pub fn or_zero(self) -> u64 {
        u64::try_from(self.0).unwrap_or(0)
    }
}

impl From<u64> for SignedBytes {
    fn from(bytes: u64) -> SignedBytes {
        SignedBytes::ZERO + bytes
    }
}

impl Add for SignedBytes {
    type Output = SignedBytes;

    fn add(self, other: SignedBytes) -> SignedBytes {
        SignedBytes(self.0.saturating_add(other.0))
    }
}

impl Sub for SignedBytes {
    type Output = SignedBytes;

    fn sub(self, other: SignedBytes) -> SignedBytes {
        SignedBytes(self.0.saturating_sub(other.0))
    }
}

impl Add<u64> for SignedBytes {
    type Output = SignedBytes;

    fn add(self, bytes: u64) -> SignedBytes {
        SignedBytes(self.0.saturating_add_unsigned(bytes))
    }
}

impl Sub<u64> for SignedBytes {
    type Output = SignedBytes;

    fn sub(self, bytes: u64) -> SignedBytes {
        SignedBytes(self.0.saturating_sub_unsigned(bytes))
    }
}

impl PartialEq<u64> for SignedBytes {
    fn eq(&self, bytes: &u64) -> bool {
        u64::try_from(self.0) == Ok(*bytes)
    }
}

impl PartialOrd<u64> for SignedBytes {
    fn partial_cmp(&self, bytes: &u64) -> Option<Ordering> {
        Some(i128::from(self.0).cmp(&i128::from(*bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arithmetic_saturates_and_comparisons_are_exact() {
        assert_eq!(SignedBytes(-1) + u64::MAX, SignedBytes::MAX);
        assert_eq!(SignedBytes(1) - u64::MAX, SignedBytes(i64::MIN));
        assert_eq!(SignedBytes::ZERO - SignedBytes(i64::MIN), SignedBytes::MAX);
        assert!(SignedBytes(-1) < 0 && SignedBytes::MAX < u64::MAX && SignedBytes(-1) != u64::MAX);
        assert_eq!([-1, 0, 1].map(|bytes| SignedBytes(bytes).or_zero()), [0, 0, 1]);
    }
}
