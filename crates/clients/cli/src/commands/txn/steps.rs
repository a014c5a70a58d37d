//! Parses the text of a transaction. Each line is one step: the conditions come first, and then the writes.

use std::collections::BTreeMap;

use super::lexer::{Line, lines};
use crate::{input::args::parse_age, process::exit::rejected, terminal::escape::escape};
use client::{Check, Error, INLINE_VALUE_BYTES, KEY_BYTES, Kind, Reason, Transaction};

/// Maximum number of lines in a transaction, not counting comments and empty lines.
const LINES_MAX: usize = 128;
/// Maximum total size of a transaction's keys and values.
const BYTES_MAX: usize = 1 << 20;

const GRAMMAR: &str = "a line must be `if KEY absent`, `if KEY revision N`, `if KEY value VALUE`, `set KEY \
                       VALUE`, `set KEY VALUE --ttl TIME` or `delete KEY`; quote words with blanks";

/// Maximum number of characters of an invalid word that an error shows.
const SHOWN_MAX: usize = 64;

/// A transaction, with the details that messages about it need.
#[derive(Debug)]
pub struct ParsedTransaction {
    pub transaction: Transaction,
    /// The line number and key of each condition, in the transaction's order.
    pub conditions: Vec<(usize, Vec<u8>)>,
    pub sets: u64,
    pub deletes: u64,
    /// The number of the first line with a word that looks like text in an encoding other than UTF-8.
    pub not_utf8: Option<usize>,
}

impl ParsedTransaction {
    pub fn parse(text: &[u8]) -> Result<ParsedTransaction, Error> {
        let (lines, lex_error) = lines(text);
        if lines.len() > LINES_MAX && lex_error.is_none() {
            let message = format!("the transaction has {} lines; at most {LINES_MAX}", lines.len());
            return Err(Error::new(Kind::Rejected, message, "split it into several"));
        }

        let not_utf8 = lines.iter().find(|line| line.words.iter().any(|word| is_legacy_text(word)));
        let not_utf8 = not_utf8.map(|line| line.number);
        let mut steps = ParsedTransaction {
            transaction: Transaction::new(),
            conditions: Vec::new(),
            sets: 0,
            deletes: 0,
            not_utf8,
        };

        let mut write_lines = BTreeMap::new();
        let mut bytes = 0;
        for Line { number, words } in lines {
            let line_error =
                |message: &str| Error::new(Kind::Usage, format!("line {number}: {message}"), GRAMMAR);
            let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
            let key = words.get(1).copied().unwrap_or_default();
            let value = match words[..] {
                [b"if", _, b"value", value] | [b"set", _, value, ..] => value,
                _ => b"",
            };

            let transaction = std::mem::take(&mut steps.transaction);
            steps.transaction = match words[..] {
                [b"if", ..] if !write_lines.is_empty() => {
                    return Err(line_error("this condition follows a write, but conditions must come first"));
                }
                [b"if", _, b"absent"] => transaction.require(key, Check::Absent),
                [b"if", _, b"revision", revision] => {
                    let revision = str::from_utf8(revision).ok().and_then(|revision| revision.parse().ok());
                    let revision = revision.ok_or_else(|| line_error("the revision is not a number"))?;
                    transaction.require(key, Check::Revision(revision))
                }
                [b"if", _, b"value", value] => transaction.require(key, Check::Value(value.to_vec().into())),
                [b"set", _, value] => transaction.set(key, value.to_vec()),
                [b"set", _, value, b"--ttl", ttl] => {
                    let ttl = parse_age(&String::from_utf8_lossy(ttl));
                    let ttl =
                        ttl.map_err(|why| line_error(&format!("the time to live is not valid: {why}")))?;
                    transaction.set_for(key, value.to_vec(), ttl)
                }
                [b"delete", _] => transaction.delete(key),
                [b"if" | b"set" | b"delete", ..] => {
                    return Err(line_error("it has too few or too many words"));
                }
                [word, ..] => return Err(line_error(&format!("\"{}\" is not a valid step", excerpt(word)))),
                [] => unreachable!("a line has words"),
            };

            check_sizes(number, key, value)?;
            bytes += key.len() + value.len();
            if words[0] == b"if" {
                steps.conditions.push((number, key.to_vec()));
            } else if let Some(earlier) = write_lines.insert(key.to_vec(), number) {
                return Err(line_error(&format!("{} is already written in line {earlier}", escape(key))));
            } else if words[0] == b"set" {
                steps.sets += 1;
            } else {
                steps.deletes += 1;
            }
        }

        // The lexer's error comes only now, so that a mistake in an earlier line is reported first.
        if let Some(lex_error) = lex_error {
            return Err(Error::new(Kind::Usage, lex_error.to_string(), lex_error.advice()));
        }
        if write_lines.is_empty() {
            return Err(Error::new(Kind::Usage, "the transaction writes nothing", GRAMMAR));
        }
        if bytes > BYTES_MAX {
            let message = format!("keys and values have {bytes} bytes together; at most {BYTES_MAX}");
            return Err(Error::new(Kind::Rejected, message, "split it into several transactions")
                .because(Reason::ValueSize));
        }
        Ok(steps)
    }
}

/// Returns whether a word looks like text in an encoding such as Latin-1, rather than UTF-8 or binary data.
fn is_legacy_text(word: &[u8]) -> bool {
    str::from_utf8(word).is_err() && word.iter().all(|byte| (b' '..0xfe).contains(byte))
}

/// Escapes and shortens a word for an error message. The wrong file may consist of one word of megabytes.
fn excerpt(word: &[u8]) -> String {
    let text = escape(word);
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Checks the sizes of the key and the value in line `number`.
fn check_sizes(number: usize, key: &[u8], value: &[u8]) -> Result<(), Error> {
    if !(1..=KEY_BYTES).contains(&key.len()) {
        return Err(rejected(format!("line {number}: the key has {} bytes", key.len()), Reason::KeySize));
    }
    if value.len() > INLINE_VALUE_BYTES {
        let message = format!("line {number}: the value has {} bytes; at most 64 KiB", value.len());
        let next = "transactions can delete larger values, but not write them: `rusty-kv upload` does";
        return Err(Error::new(Kind::Rejected, message, next).because(Reason::ValueSize));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_become_conditions_and_writes() {
        let text =
            b"# pay\nif anna value 10\nif 'b o b' absent\n\nif c revision 7\nset anna 7\nset 'b o b' ''\n\
                     delete c\n";
        let steps = ParsedTransaction::parse(text).unwrap();

        let expected = Transaction::new()
            .require(b"anna", Check::Value(b"10"[..].into()))
            .require(b"b o b", Check::Absent)
            .require(b"c", Check::Revision(7))
            .set(b"anna", &b"7"[..])
            .set(b"b o b", &b""[..])
            .delete(b"c");
        assert_eq!(steps.transaction, expected);
        assert_eq!(steps.conditions, [(2, b"anna".to_vec()), (3, b"b o b".to_vec()), (5, b"c".to_vec())]);
        assert_eq!((steps.sets, steps.deletes), (2, 1));
    }

    #[test]
    fn an_error_names_the_line() {
        let long = "x".repeat(INLINE_VALUE_BYTES + 1);
        for (text, kind, message) in [
            ("\nset a", Kind::Usage, "line 2: it has too few or too many words"),
            ("set a b c", Kind::Usage, "line 1: it has too few or too many words"),
            ("set a b --ttl", Kind::Usage, "line 1: it has too few or too many words"),
            (
                "set a b --ttl 30",
                Kind::Usage,
                "line 1: the time to live is not valid: add a unit, for example 30d, 12h or 10m",
            ),
            ("if a gone", Kind::Usage, "line 1: it has too few or too many words"),
            ("put a b", Kind::Usage, "line 1: \"put\" is not a valid step"),
            ("if a revision x", Kind::Usage, "line 1: the revision is not a number"),
            (
                "set a b\nif c absent",
                Kind::Usage,
                "line 2: this condition follows a write, but conditions must come first",
            ),
            ("set a b\ndelete c\ndelete a", Kind::Usage, "line 3: a is already written in line 1"),
            ("if a absent", Kind::Usage, "the transaction writes nothing"),
            ("# nothing", Kind::Usage, "the transaction writes nothing"),
            ("set 'a", Kind::Usage, "line 1: the quote is not closed"),
            ("put a b\nset 'a", Kind::Usage, "line 1: \"put\" is not a valid step"),
            ("if a absent\nset 'a", Kind::Usage, "line 2: the quote is not closed"),
            ("set '' b", Kind::Rejected, "line 1: the key has 0 bytes"),
            (&format!("set a {long}"), Kind::Rejected, "line 1: the value has 65537 bytes; at most 64 KiB"),
            (&"delete a\n".repeat(129), Kind::Rejected, "the transaction has 129 lines; at most 128"),
        ] {
            let error = ParsedTransaction::parse(text.as_bytes()).unwrap_err();
            assert_eq!((error.kind, &error.message[..]), (kind, message));
        }

        let zeros = ParsedTransaction::parse(&vec![0; 300_000]).unwrap_err();
        assert_eq!(zeros.message, format!("line 1: \"{}...\" is not a valid step", "\\x00".repeat(16)));

        let large: String = (0..17).map(|key| format!("set {key} {}\n", &long[2..])).collect();
        assert_eq!(ParsedTransaction::parse(large.as_bytes()).unwrap_err().reason, Reason::ValueSize);
    }
}
