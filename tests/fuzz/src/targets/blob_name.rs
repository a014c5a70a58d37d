//! Fuzzes the parser of a blob's file name.

use storage::BlobHash;

/// Checks that every hash has only one valid spelling.
pub fn blob_name(bytes: &[u8]) {
    let Ok(name) = str::from_utf8(bytes) else { return };
    if let Ok(hash) = name.parse::<BlobHash>() {
        assert_eq!(hash.to_string(), name, "a hash has two names");
    }
}
