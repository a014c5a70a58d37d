//! Bucket name validation. The rules are those of S3, because clients enforce them too.

use replica::state::BUCKET_NAME_MAX_BYTES;

const NAME_MIN_BYTES: usize = 3;
/// Reserved by S3.
const RESERVED_START: &str = "xn--";
const RESERVED_END: &str = "-s3alias";

/// Validates the name of a new bucket. The error says what is wrong with it.
pub fn check_bucket_name(name: &str) -> Result<(), &'static str> {
    let is_plain = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let bytes = name.as_bytes();
    if !(NAME_MIN_BYTES..=BUCKET_NAME_MAX_BYTES).contains(&bytes.len()) {
        return Err("it has 3 to 63 characters");
    }
    if !bytes.iter().all(|byte| is_plain(byte) || b".-".contains(byte)) {
        return Err("it consists of a-z, 0-9, `.` and `-`");
    }
    if !bytes.first().is_some_and(is_plain) || !bytes.last().is_some_and(is_plain) {
        return Err("it begins and ends with a letter or a digit");
    }
    if name.contains("..") {
        return Err("two dots do not follow each other");
    }
    if name.split('.').count() == 4 && bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.') {
        return Err("it does not look like an IP address");
    }
    if name.starts_with(RESERVED_START) || name.ends_with(RESERVED_END) {
        return Err("it neither begins with `xn--` nor ends with `-s3alias`");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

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
