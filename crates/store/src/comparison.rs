//! Compares bytes with a stored value by its hash, without reading the value or storing the bytes.

use replica::{Value, state::Head};

pub struct Comparison {
    size: u64,
    hash: [u8; 32],
    hasher: blake3::Hasher,
}

impl Comparison {
    pub fn with(head: &Head) -> Comparison {
        Comparison { size: head.meta.size, hash: head.hash(), hasher: blake3::Hasher::new() }
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    /// Whether more bytes have come than the value has.
    pub fn is_longer(&self) -> bool {
        self.hasher.count() > self.size
    }

    pub fn is_equal(&self) -> bool {
        self.hasher.finalize() == self.hash
    }
}

pub fn is_same_value(one: &Head, other: &Head) -> bool {
    one.hash() == other.hash()
}

pub(crate) fn hash_of_value(value: &Value) -> [u8; 32] {
    match value {
        Value::Inline(bytes) => blake3::hash(bytes).into(),
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => *hash,
    }
}
