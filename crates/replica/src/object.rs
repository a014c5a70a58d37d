//! What the state keeps of a value besides its bytes: when it was written, and the headers that it is served
//! with over HTTP.

use serde::{Deserialize, Serialize};

/// Total size of the names and values of one object's headers.
pub const HEADERS_MAX_BYTES: usize = 8 << 10;
/// The hash of the value that an append has extended. No version serves it, and no client can set it.
const CONTINUES_HEADER: &str = "continues";

/// Stored with every value that was written at feature level 1 or above.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    pub written: WallTime,
    pub etag: Etag,
    /// Names in lower case, in the order in which they are served. Without a content type, it is derived
    /// from the key's name.
    pub headers: Vec<(String, String)>,
}

/// A time by the clock of the node that received the write. It is shown, and never decides what is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WallTime {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// The kernel called the clock synchronized. A board boots in 1970 and learns the time later.
    pub is_certain: bool,
}

/// What HTTP clients recognize a value by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Etag {
    /// Follows from the value: the MD5 of an inline value, the BLAKE3 hash of a larger one.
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
    pub fn written(at: WallTime) -> Metadata {
        Metadata { written: at, ..Metadata::default() }
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Replaces or removes a header. A value that would exceed [`HEADERS_MAX_BYTES`] is left out.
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

    pub(crate) fn continues(&self, hash: [u8; 32]) -> bool {
        self.header(CONTINUES_HEADER) == Some(blake3::Hash::from(hash).to_hex().as_str())
    }

    /// Length of the headers in a command, which precedes each text by its length.
    pub(crate) fn headers_bytes(&self) -> usize {
        self.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum()
    }
}
