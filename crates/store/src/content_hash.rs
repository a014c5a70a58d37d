//! The hash by which values are compared, without reading a large one.

use replica::Value;

pub(crate) fn hash_of_value(value: &Value) -> [u8; 32] {
    match value {
        Value::Inline(bytes) => blake3::hash(bytes).into(),
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => *hash,
    }
}
