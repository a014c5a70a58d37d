//! Identifies the write that a value comes from.
//!
//! A value begins with a readable line, and the rest is derived from that line. No two values are equal, so
//! the cluster never stores one value for two keys, and a value itself proves that the test wrote it.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;

/// The number of the run in its ledger, and the number of the write to its key in that run, both counted from
/// 1. Of two writes to a key, the later one has the larger id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId {
    pub run: u32,
    pub count: u32,
}

impl WriteId {
    /// Returns the value that this write stores under `key`. `len` must be larger than the first line.
    pub fn value(self, key: &str, len: usize) -> Bytes {
        let first_line = self.first_line(key);
        let mut value = vec![0; len];
        // The length is hashed as well, so that the beginning of a value is not itself a valid value.
        blake3::Hasher::new()
            .update(first_line.as_bytes())
            .update(&len.to_le_bytes())
            .finalize_xof()
            .fill(&mut value);
        value[..first_line.len()].copy_from_slice(first_line.as_bytes());
        value.into()
    }

    /// Returns the id of the write that stored `value` under `key`, or `None` if the test never wrote it.
    pub fn of(key: &str, value: &[u8]) -> Option<WriteId> {
        let end = value.iter().position(|byte| *byte == b'\n')?;
        let write_id: WriteId = str::from_utf8(&value[..end]).ok()?.rsplit(' ').next()?.parse().ok()?;
        let is_ours = value.starts_with(write_id.first_line(key).as_bytes())
            && write_id.value(key, value.len()) == value;
        is_ours.then_some(write_id)
    }

    fn first_line(self, key: &str) -> String {
        format!("rusty-kv powertest {key} {self}\n")
    }
}

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.run, self.count)
    }
}

impl FromStr for WriteId {
    type Err = ();

    fn from_str(text: &str) -> Result<WriteId, ()> {
        let (run, count) = text.split_once('.').ok_or(())?;
        Ok(WriteId { run: run.parse().map_err(drop)?, count: count.parse().map_err(drop)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE_ID: WriteId = WriteId { run: 2, count: 31 };

    #[test]
    fn value_encodes_its_turn() {
        for len in [100, 100_000] {
            assert_eq!(WriteId::of("a/b", &WRITE_ID.value("a/b", len)), Some(WRITE_ID));
        }
        assert!(WRITE_ID > WriteId { run: 1, count: 900 } && WRITE_ID < WriteId { run: 2, count: 32 });
    }

    #[test]
    fn what_the_test_never_wrote_has_no_turn() {
        let value = WRITE_ID.value("a/b", 100);
        assert_eq!(WriteId::of("a/c", &value), None, "written to another key");

        let mut flipped = value.to_vec();
        flipped[99] ^= 1;
        for strange in [
            &flipped[..],
            &value[..99],
            &value[..30],
            b"",
            b"\n",
            b"2.31\n",
            b"a/b 2.31\n",
            b"rusty-kv powertest a/b 02.31\n",
        ] {
            assert_eq!(WriteId::of("a/b", strange), None, "{strange:?}");
        }
    }
}
