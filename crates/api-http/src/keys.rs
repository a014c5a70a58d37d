//! Keys as HTTP clients know them.

/// Longest key of an object, without its bucket. No request could name a longer one.
pub const OBJECT_KEY_MAX_BYTES: usize = 1_024;

/// The first key after all that begin with this folder, or with another text in UTF-8.
pub fn behind_all(beginning: &[u8]) -> Vec<u8> {
    let last =
        beginning.iter().rposition(|byte| *byte != u8::MAX).expect("no text is of highest bytes alone");
    let mut next = beginning[..=last].to_vec();
    next[last] += 1;
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_key_is_behind_all_that_begin_the_same() {
        assert_eq!(behind_all(b"cams/"), b"cams0");
        assert_eq!(behind_all(b"cams/\xff\xff"), b"cams0");
    }
}
