//! Quotes words in suggested commands.

/// Quotes a word, if necessary, so that a shell takes it for one word and expands nothing in it.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./,:+@%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.into();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_one_word() {
        for (word, quoted) in
            [("cam/a-1", "cam/a-1"), ("", "''"), ("a b", "'a b'"), ("it's $1", r"'it'\''s $1'")]
        {
            assert_eq!(quote(word), quoted);
        }
    }
}
