//! The metadata of a value: when it was written, and the ETag and headers that it is served with over HTTP.

use serde::{Deserialize, Serialize};

/// The limit on the total size of the names and values of one object's headers.
pub const HEADERS_MAX_BYTES: usize = 8 << 10;
/// An internal header with the hash of the value that an append has extended. No version serves it, and no
/// client can set it.
const CONTINUES_HEADER: &str = "continues";

/// The metadata that is stored with a value from feature level 1 on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    pub written: WallTime,
    pub etag: Etag,
    /// Lower-case names and their values, in the order in which they are served. A missing content type is
    /// derived from the key's name.
    pub headers: Vec<(String, String)>,
}

/// A time by the clock of the node that received the write. That clock may be wrong, so values expire by the
/// expiry clock instead. Deletion uses wall times only to date values from before a bucket's rules, and to
/// recognize short-lived versions in a trash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WallTime {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// Whether the kernel reported the clock as synchronized. A board boots in 1970 and learns the time
    /// later.
    pub is_certain: bool,
}

/// The entity tag by which HTTP clients recognize a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Etag {
    /// Derived from the value: the MD5 of an inline value, the BLAKE3 hash of a larger one.
    #[default]
    OfValue,
    Md5([u8; 16]),
    /// The MD5 of the parts' MD5s, and the number of parts.
    Parts {
        md5: [u8; 16],
        count: u16,
    },
}

impl Metadata {
    /// Returns metadata that has only the time of the write.
    pub fn written(at: WallTime) -> Metadata {
        Metadata { written: at, ..Metadata::default() }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Sets a header, or removes it for `None`. It is also removed if the new value would make the headers
    /// exceed [`HEADERS_MAX_BYTES`].
    pub fn set_header(&mut self, name: &str, value: Option<String>) {
        self.headers.retain(|(known, _)| known != name);
        let bytes: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        if let Some(value) = value.filter(|value| bytes + name.len() + value.len() <= HEADERS_MAX_BYTES) {
            self.headers.push((name.to_owned(), value));
        }
    }

    /// Records that the value begins with all bytes of the value that has this hash.
    pub fn set_continues(&mut self, hash: [u8; 32]) {
        self.set_header(CONTINUES_HEADER, Some(blake3::Hash::from(hash).to_string()));
    }

    /// Whether the value is recorded as an extension of the value that has this hash.
    pub(crate) fn continues(&self, hash: [u8; 32]) -> bool {
        self.header(CONTINUES_HEADER) == Some(blake3::Hash::from(hash).to_hex().as_str())
    }

    /// The size of the headers in a command, allowing two bytes for the length of each name and value.
    pub(crate) fn headers_bytes(&self) -> usize {
        self.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum()
    }
}
