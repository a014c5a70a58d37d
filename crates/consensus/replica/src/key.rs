//! The key type, which guarantees a valid length.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

/// The maximum length of a key.
pub const KEY_MAX_BYTES: usize = 4 << 10;

/// A key of 1 B to 4 KiB of arbitrary bytes. `B` holds the bytes, either owned or borrowed from where they
/// are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key<B = Vec<u8>>(B);

/// The error for a key that is empty or too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the key has {bytes} bytes, but must have 1 to {KEY_MAX_BYTES} bytes")]
pub struct KeySize {
    pub bytes: usize,
}

impl Key {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Result<Key, KeySize> {
        Key::checked(bytes.into())
    }
}

impl<B: AsRef<[u8]>> Key<B> {
    fn checked(bytes: B) -> Result<Key<B>, KeySize> {
        match bytes.as_ref().len() {
            1..=KEY_MAX_BYTES => Ok(Key(bytes)),
            bytes => Err(KeySize { bytes }),
        }
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_ref()
    }
}

impl<'a> Key<&'a [u8]> {
    /// Returns the bytes with the lifetime of their storage, not of this key.
    pub(crate) fn borrowed(self) -> &'a [u8] {
        self.0
    }

    pub fn owned(self) -> Key {
        Key(self.0.to_vec())
    }
}

impl<B: AsRef<[u8]>> Serialize for Key<B> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.as_bytes())
    }
}

/// Checks the size, so no key of an invalid size can be decoded from a log.
impl<'de, B: Deserialize<'de> + AsRef<[u8]>> Deserialize<'de> for Key<B> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Key<B>, D::Error> {
        Key::checked(B::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}
