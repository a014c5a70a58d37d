//! Removes a comment from the end of the prefix argument.
//!
//! systemd passes `PREFIX=cams/garden/  # by the shed` on as one value. But a folder may have a `#` in its
//! name too, so only text that can be nothing but a comment is removed.

use crate::terminal::escape::escape;

/// Returns the prefix without its comment, and a warning if a comment was removed or may remain.
pub fn strip(prefix: &[u8]) -> (&[u8], Option<String>) {
    let ends_with_slash = prefix.ends_with(b"/");
    let begins_comment = |at: &usize| {
        let before = &prefix[..*at];
        let after = &prefix[at + 1..];
        let is_after_space = before.last().is_some_and(u8::is_ascii_whitespace);
        let is_before_space = after.first().is_none_or(u8::is_ascii_whitespace);
        if before.trim_ascii_end().ends_with(b"/") {
            is_after_space || is_before_space && !ends_with_slash
        } else {
            is_after_space && is_before_space && !ends_with_slash
        }
    };

    if let Some(at) = (0..prefix.len()).filter(|at| prefix[*at] == b'#').find(begins_comment) {
        let kept = prefix[..at].trim_ascii_end();
        let comment = &prefix[at..];
        return (
            kept,
            Some(format!("ignoring the comment '{}' after the prefix {}", escape(comment), escape(kept))),
        );
    }

    let next = if !ends_with_slash && prefix.contains(&b'#') {
        Some("end it with / if that is meant")
    } else {
        // A comment may end with a slash too, as a URL does.
        prefix.windows(3).any(|part| part == b" # ").then_some("if it is a comment, put a / before it")
    };
    (prefix, next.map(|next| format!("'#' is part of the folder's name in '{}'; {next}", escape(prefix))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_are_removed_and_names_are_kept() {
        for (given, expected, is_reported) in [
            ("cams/garden/  # by the shed", "cams/garden/", true),
            ("cams/garden/\t#was cams/yard/", "cams/garden/", true),
            ("cams/garden/# shed", "cams/garden/", true),
            ("cams/garden # shed #2", "cams/garden", true),
            ("cams/door #2/ # north", "cams/door #2/", true),
            ("cams/door #2", "cams/door #2", true),
            ("cams/door #2/", "cams/door #2/", false),
            ("cams/door # 2/", "cams/door # 2/", true),
            ("cams/door # http://cam.lan/", "cams/door # http://cam.lan/", true),
            ("cams/#2/", "cams/#2/", false),
            ("cams/garden", "cams/garden", false),
        ] {
            let (kept, warning) = strip(given.as_bytes());
            assert_eq!((kept, warning.is_some()), (expected.as_bytes(), is_reported), "{given}");
        }
    }
}
