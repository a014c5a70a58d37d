//! Bucket name validation. The rules are those of S3, because clients enforce them too.

use replica::state::BUCKET_NAME_MAX_BYTES;

const NAME_MIN_BYTES: usize = 3;
/// The prefix and the suffix that S3 reserves.
const RESERVED_START: &str = "xn--";
const RESERVED_END: &str = "-s3alias";

/// Validates the name of a new bucket. The error continues a sentence that begins with the name.
pub fn check_bucket_name(name: &str) -> Result<(), &'static str> {
    let is_plain = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = name.as_bytes();

    if bytes.len() < NAME_MIN_BYTES {
        return Err("is too short: a bucket's name must have 3 to 63 characters");
    }
    if bytes.len() > BUCKET_NAME_MAX_BYTES {
        return Err("is too long: a bucket's name must have 3 to 63 characters");
    }

    if !bytes.iter().all(|byte| is_plain(byte) || b".-".contains(byte)) {
        return Err("has an invalid character: a bucket's name must consist of a-z, 0-9, `.` and `-`");
    }
    if !bytes.first().is_some_and(is_plain) || !bytes.last().is_some_and(is_plain) {
        return Err("has `.` or `-` at one end: a bucket's name must begin and end with a letter or a digit");
    }
    if name.contains("..") {
        return Err("has two dots in a row, which a bucket's name must not have");
    }

    if name.split('.').count() == 4 && bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.') {
        return Err("looks like an IP address, which a bucket's name must not");
    }
    if name.starts_with(RESERVED_START) || name.ends_with(RESERVED_END) {
        return Err("is reserved: a bucket's name must not begin with `xn--` or end with `-s3alias`");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_says_whether_the_name_is_too_short_or_too_long() {
        assert!(check_bucket_name("ab").unwrap_err().starts_with("is too short: "));
        assert!(check_bucket_name(&"b".repeat(64)).unwrap_err().starts_with("is too long: "));
    }

    #[test]
    fn a_bucket_has_the_names_that_s3_allows() {
        let longest = "b".repeat(63);
        for name in ["cam", "cams", "my-photos.2026", "0a0", "1.2.3", "1.2.3.4a", "a--b", &longest] {
            assert_eq!(check_bucket_name(name), Ok(()), "{name}");
        }

        let too_long = "b".repeat(64);
        for name in [
            "",
            "ab",
            "Cams",
            "my_photos",
            "a/b",
            "caf\u{e9}",
            "a b",
            "-cams",
            "cams-",
            ".cams",
            "cams.",
            "a..b",
            "192.168.1.5",
            "xn--cams",
            "cams-s3alias",
            &too_long,
        ] {
            assert!(check_bucket_name(name).is_err(), "{name}");
        }
    }
}
