//! The hash by which values are compared, without reading a large one.

use replica::Value;

/// Returns the BLAKE3 hash of a value's bytes. Only an inline value is hashed here; the others carry their
/// hash.
pub fn hash_of_value(value: &Value) -> [u8; 32] {
    match value {
        Value::Inline(bytes) => blake3::hash(bytes).into(),
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => *hash,
    }
}
