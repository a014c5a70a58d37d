//! Encodes and decodes records with a format byte, so that a record can gain fields in a later version.
//!
//! `postcard` encodes fields by position, so a released struct never changes. To add a field, freeze a copy of the
//! struct, and implement [`Successor`] for the new one. The first struct of such a chain is wrapped in
//! [`FirstFormat`]. `trash::formats` has two examples.
//!
//! Invariants:
//! - every earlier format is read, and converted step by step. Nothing is rewritten for that;
//! - a format is written only once its feature level is active, so older members compute the same bytes.

use serde::{Serialize, de::DeserializeOwned};

use crate::Malformed;

const FIRST_FORMAT: u8 = 1;

/// A record that is stored as the number of its format, followed by one struct.
pub(super) trait Versioned: Sized {
    /// The number of its newest format.
    const FORMAT: u8;

    /// Encodes the record in the newest format that this feature level allows.
    fn encode_at(self, level: u32) -> Vec<u8>;

    /// Decodes a record of the newest or any earlier format. `what` names the kind of record in the error.
    fn decode_any(bytes: &[u8], what: &'static str) -> Result<Self, Malformed>;
}

/// The struct of a record's first format.
pub(super) struct FirstFormat<T>(pub T);

/// The struct of a later format.
pub(super) trait Successor: Serialize + DeserializeOwned {
    type Previous: Versioned;
    /// The feature level from which this format is written.
    const LEVEL: u32;

    /// Converts a record of the previous format, filling in the new fields.
    fn upgrade(previous: Self::Previous) -> Self;

    /// Converts the record to the previous format, dropping the new fields.
    fn downgrade(self) -> Self::Previous;
}

impl<T: Serialize + DeserializeOwned> Versioned for FirstFormat<T> {
    const FORMAT: u8 = FIRST_FORMAT;

    fn encode_at(self, _level: u32) -> Vec<u8> {
        encode(&self.0)
    }

    fn decode_any(bytes: &[u8], what: &'static str) -> Result<Self, Malformed> {
        decode(bytes, what).map(FirstFormat)
    }
}

impl<T: Successor> Versioned for T {
    const FORMAT: u8 = T::Previous::FORMAT + 1;

    fn encode_at(self, level: u32) -> Vec<u8> {
        if level >= T::LEVEL { encode_as(Self::FORMAT, &self) } else { self.downgrade().encode_at(level) }
    }

    fn decode_any(bytes: &[u8], what: &'static str) -> Result<Self, Malformed> {
        if bytes.first() == Some(&Self::FORMAT) {
            decode_as(Self::FORMAT, bytes, what)
        } else {
            T::Previous::decode_any(bytes, what).map(T::upgrade)
        }
    }
}

/// Encodes a record that has only its first format.
pub(super) fn encode(record: &impl Serialize) -> Vec<u8> {
    encode_as(FIRST_FORMAT, record)
}

/// Decodes a record that has only its first format. `what` names the kind of record in the error.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, Malformed> {
    decode_as(FIRST_FORMAT, bytes, what)
}

/// Encodes a record after this format byte.
pub(super) fn encode_as(format: u8, record: &impl Serialize) -> Vec<u8> {
    postcard::serialize_with_flavor(record, vec![format]).expect("plain records always have a form")
}

fn decode_as<T: DeserializeOwned>(format: u8, bytes: &[u8], what: &'static str) -> Result<T, Malformed> {
    match bytes.strip_prefix(&[format]).map(postcard::take_from_bytes) {
        Some(Ok((record, []))) => Ok(record),
        _ => Err(Malformed(what)),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Serialize, Deserialize)]
    struct Second(u8, u8);

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Third(u8, u8, u8);

    impl Successor for Second {
        type Previous = FirstFormat<u8>;
        const LEVEL: u32 = 5;

        fn upgrade(first: FirstFormat<u8>) -> Second {
            Second(first.0, 0)
        }

        fn downgrade(self) -> FirstFormat<u8> {
            FirstFormat(self.0)
        }
    }

    impl Successor for Third {
        type Previous = Second;
        const LEVEL: u32 = 7;

        fn upgrade(second: Second) -> Third {
            Third(second.0, second.1, 0)
        }

        fn downgrade(self) -> Second {
            Second(self.0, self.1)
        }
    }

    #[test]
    fn each_level_writes_its_format_and_all_are_read() {
        for (level, bytes, read) in [
            (4, &[1, 10][..], Third(10, 0, 0)),
            (5, &[2, 10, 20], Third(10, 20, 0)),
            (7, &[3, 10, 20, 30], Third(10, 20, 30)),
        ] {
            assert_eq!(Third(10, 20, 30).encode_at(level), bytes);
            assert_eq!(Third::decode_any(bytes, "test").unwrap(), read);
        }

        for unknown in [&[][..], &[4, 10, 20, 30], &[2, 10, 20, 30], &[3, 10]] {
            assert!(Third::decode_any(unknown, "test").is_err(), "{unknown:?}");
        }
    }
}
