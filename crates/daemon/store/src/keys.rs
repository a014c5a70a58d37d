//! Helpers that compute the bounds of key ranges, and split keys into their parts. Keys sort by their bytes.

/// Longest key of an object, without its bucket. S3 clients cannot name a longer one.
pub const OBJECT_KEY_MAX_BYTES: usize = 1_024;

/// Returns the smallest key that sorts after `key`.
pub fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the smallest key that sorts after all keys with this prefix. Panics unless `prefix` has a byte
/// below 0xff.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX).expect("the prefix contains text");
    let mut next = prefix[..=last].to_vec();
    next[last] += 1;
    next
}

/// Returns `key` up to and including the first delimiter after `prefix`. Returns `None` if the key lacks the
/// prefix or such a delimiter, or if the delimiter is empty.
pub fn common_prefix<'a>(key: &'a [u8], prefix: &[u8], delimiter: &[u8]) -> Option<&'a [u8]> {
    if delimiter.is_empty() {
        return None;
    }
    let at = key.strip_prefix(prefix)?.windows(delimiter.len()).position(|part| part == delimiter)?;
    Some(&key[..prefix.len() + at + delimiter.len()])
}

/// Splits a key before the extension of its file name: `a/b.jpg` becomes `a/b` and `.jpg`. A dot at the start
/// of the file name begins no extension.
pub fn split_extension(key: &str) -> (&str, &str) {
    let name_start = key.rfind('/').map_or(0, |slash| slash + 1);
    key.split_at(
        key[name_start..].rfind('.').filter(|dot| *dot > 0).map_or(key.len(), |dot| name_start + dot),
    )
}

/// The name of the bucket that a key would belong to.
pub fn bucket_of(key: &[u8]) -> String {
    String::from_utf8_lossy(key.split(|byte| *byte == b'/').next().unwrap_or_default()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_of_a_prefix() {
        assert_eq!(prefix_end(b"cams/"), b"cams0");
        assert_eq!(prefix_end(b"cams/\xff\xff"), b"cams0");
    }
}
