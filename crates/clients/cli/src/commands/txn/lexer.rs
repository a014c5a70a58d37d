//! Splits a text into lines of words, which are quoted as in a POSIX shell. Nothing is expanded: `$HOME` and
//! `*` stand for themselves.
//!
//! The line ends of Windows and of old Macs are accepted. A *lookalike* is a character that an editor may
//! have put in place of a plain quote or space, or an invisible one. Lookalikes must be quoted, and letters
//! in legacy encodings single-quoted, because they would otherwise silently name another key.

use std::fmt;

use crate::input::encoding::lookalike;

/// A logical line. Quotes and backslashes can continue it over several lines of the text.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    /// The line of the text on which it begins, counted from 1.
    pub number: usize,
    pub words: Vec<Vec<u8>>,
}

/// The reason why a text cannot be split, with the number of the line where the problem begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LexError {
    OpenQuote(usize),
    CarriageReturn(usize),
    Lookalike(usize, char),
    /// A byte that is not UTF-8, probably a letter or a quote of Windows-1252 or Latin-1.
    Encoding(usize, u8),
}

impl fmt::Display for LexError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LexError::OpenQuote(line) => write!(f, "line {line}: the quote is not closed"),
            LexError::CarriageReturn(line) => write!(f, "line {line} has a carriage return in its middle"),
            LexError::Lookalike(line, c) => {
                write!(f, "line {line} has {} (U+{:04X})", lookalike(*c).unwrap_or_default(), u32::from(*c))
            }
            LexError::Encoding(line, byte) => {
                write!(f, "line {line} is not UTF-8: it has the byte 0x{byte:02x}")
            }
        }
    }
}

impl LexError {
    /// Tells the user how to fix the error.
    pub fn advice(self) -> &'static str {
        match self {
            LexError::OpenQuote(_) => {
                "close it with the same character; an apostrophe in a word is written \\'"
            }
            LexError::CarriageReturn(_) => "remove it; if it is part of a key or value, quote that",
            LexError::Lookalike(..) => {
                "type plain quotes (\" or ') and spaces; if it is part of a key or value, put that in plain \
                 quotes"
            }
            LexError::Encoding(..) => {
                "save the file as UTF-8; if this very byte is meant, put it in single quotes"
            }
        }
    }
}

/// Returns the lines that have words. A `#` at the beginning of a word starts a comment. After an error,
/// returns the complete lines before it, along with the error.
pub fn lines(text: &[u8]) -> (Vec<Line>, Option<LexError>) {
    let mut lines = Vec::new();
    let mut lex_error = split(text, &mut lines).err();

    // Convert line ends only on demand, because a file with Unix line ends may have any bytes between quotes.
    if let Some(LexError::CarriageReturn(_)) = lex_error {
        lines.clear();
        lex_error = split(&with_unix_line_ends(text), &mut lines).err();
    }

    lines.retain(|line| !line.words.is_empty());
    (lines, lex_error)
}

/// Strips the carriage returns from the end of each line. In a text without any line feed, they become line
/// feeds instead.
fn with_unix_line_ends(text: &[u8]) -> Vec<u8> {
    let end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    let lines = text.split(|byte| *byte == end);
    let trimmed =
        lines.map(|line| &line[..line.iter().rposition(|byte| *byte != b'\r').map_or(0, |last| last + 1)]);
    trimmed.collect::<Vec<_>>().join(&b'\n')
}

/// Appends the text's lines to `lines`, including empty ones, up to the first error.
fn split(text: &[u8], lines: &mut Vec<Line>) -> Result<(), LexError> {
    let mut lexer = Lexer { rest: text, number: 1 };
    let mut line = Line { number: 1, words: Vec::new() };
    // `None` between words. An empty word, as from `''`, is `Some`.
    let mut word: Option<Vec<u8>> = None;

    while let Some(byte) = lexer.next() {
        match byte {
            b' ' | b'\t' | b'\n' => {
                line.words.extend(word.take());
                if byte == b'\n' {
                    let next = Line { number: lexer.number, words: Vec::new() };
                    lines.push(std::mem::replace(&mut line, next));
                }
            }
            b'\r' => return Err(LexError::CarriageReturn(lexer.number)),
            b'#' if word.is_none() => {
                let end =
                    lexer.rest.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(lexer.rest.len());
                lexer.rest = &lexer.rest[end..];
            }
            b'\\' => match lexer.next() {
                // A line continuation.
                Some(b'\n') => {}
                Some(b'\r') => return Err(LexError::CarriageReturn(lexer.number)),
                Some(byte) => lexer.read_char(byte, word.get_or_insert_default()).map(drop)?,
                None => word.get_or_insert_default().push(b'\\'),
            },
            b'\'' | b'"' => lexer.read_quoted(byte, word.get_or_insert_default())?,
            byte => {
                let is_inside_word = word.is_some();
                match lexer.read_char(byte, word.get_or_insert_default())? {
                    // An apostrophe, as in O’Brien.
                    Some('’') if is_inside_word => {}
                    // For a binary file, the parser's error about the first word is more helpful.
                    Some(c) if c.is_control() && line.words.is_empty() => {}
                    Some(c) if lookalike(c).is_some() => return Err(LexError::Lookalike(lexer.number, c)),
                    _ => {}
                }
            }
        }
    }

    line.words.extend(word);
    lines.push(line);
    Ok(())
}

/// A cursor over the text that counts lines.
struct Lexer<'a> {
    rest: &'a [u8],
    /// The line number of the next byte.
    number: usize,
}

impl Lexer<'_> {
    fn next(&mut self) -> Option<u8> {
        let (first, rest) = self.rest.split_first()?;
        self.rest = rest;
        self.number += usize::from(*first == b'\n');
        Some(*first)
    }

    /// Appends the UTF-8 character that begins with `first` to `word`, and returns it. The bytes 0xfe and
    /// 0xff are accepted as binary data, and yield `None`.
    fn read_char(&mut self, first: u8, word: &mut Vec<u8>) -> Result<Option<char>, LexError> {
        let start = word.len();
        word.push(first);
        // The leading ones of its first byte give the length of a multi-byte character.
        let tail_len = (first.leading_ones() as usize).saturating_sub(1).min(self.rest.len());
        word.extend(&self.rest[..tail_len]);
        if let Ok(text) = str::from_utf8(&word[start..]) {
            self.rest = &self.rest[tail_len..];
            return Ok(text.chars().next());
        }

        word.truncate(start + 1);
        // Text in a legacy encoding hardly ever has 0xfe or 0xff, but binary keys often do.
        if first < 0xfe { Err(LexError::Encoding(self.number, first)) } else { Ok(None) }
    }

    /// Appends everything up to the closing quote to `word`. Between single quotes, any bytes are allowed.
    fn read_quoted(&mut self, quote: u8, word: &mut Vec<u8>) -> Result<(), LexError> {
        let unclosed_error = LexError::OpenQuote(self.number);
        loop {
            match self.next().ok_or(unclosed_error)? {
                byte if byte == quote => return Ok(()),
                // Between double quotes, a backslash only escapes what would be special there.
                b'\\' if quote == b'"' => match self.next().ok_or(unclosed_error)? {
                    b'\n' => {}
                    special @ (b'$' | b'`' | b'"' | b'\\') => word.push(special),
                    other => {
                        word.push(b'\\');
                        self.read_char(other, word)?;
                    }
                },
                byte if quote == b'"' => self.read_char(byte, word).map(drop)?,
                byte => word.push(byte),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{ffi::OsStr, os::unix::ffi::OsStrExt, process::Command};

    use super::*;

    fn words(text: &[u8]) -> Vec<Vec<u8>> {
        let (lines, lex_error) = lines(text);
        assert_eq!(lex_error, None);
        lines.into_iter().flat_map(|line| line.words).collect()
    }

    #[test]
    fn words_are_those_that_a_shell_reads() {
        for text in [
            &b"plain a-b/c.d=e,f:g@h%i+j"[..],
            b"  two \t words  ",
            b"'one word' \"another one\" a' 'b\" \"c",
            b"'' \"\" x''",
            br#"it\'s 'it'\''s' "it's" \" '"' "\"" "#,
            br#""\a \\ \$x \` \"" '\a \\ $x `' \a \\ \$x"#,
            b"a\\\nb \"c\\\nd\" 'e\\\nf' 'g\nh'",
            b"a#b \\#c '#d' # a comment 'with a quote",
            b"\xff\xfe 'caf\xc3\xa9' \"\x01\"",
            b"last\\",
        ] {
            let script = [&b"printf '%s\\0' "[..], text].concat();
            let shell = Command::new("sh").arg("-c").arg(OsStr::from_bytes(&script)).output().unwrap();
            assert!(shell.status.success(), "{}", text.escape_ascii());

            let mut read: Vec<Vec<u8>> = shell.stdout.split(|byte| *byte == 0).map(<[u8]>::to_vec).collect();
            assert_eq!(read.pop(), Some(Vec::new()));
            assert_eq!(words(text), read, "{}", text.escape_ascii());
        }
    }

    #[test]
    fn nothing_is_expanded() {
        assert_eq!(words(b"$HOME `id` * ~ \"$(id)\" a;b"), words(b"'$HOME' '`id`' '*' '~' '$(id)' 'a;b'"));
    }

    #[test]
    fn lines_are_counted_as_an_editor_does() {
        let read = lines(b"# first\n\nset a \\\n 'x\ny\r' z\n  \ndelete b").0;
        let expected = [(3, &[&b"set"[..], b"a", b"x\ny\r", b"z"][..]), (7, &[b"delete", b"b"])];
        let expected = expected
            .map(|(number, words)| Line { number, words: words.iter().map(|word| word.to_vec()).collect() });
        assert_eq!(read, expected);
        assert_eq!(lines(b"a\nb 'c\nd").1, Some(LexError::OpenQuote(2)));
        assert_eq!(lines(b"a\nb \"c\\").1, Some(LexError::OpenQuote(2)));
    }

    #[test]
    fn any_line_end_gives_the_same_lines() {
        let clean = "# pay\nif a value 10\n\nset a \\\n 'x\ny' # two lines\ndelete b\n";
        for end in ["\r\n", "\r", "\r\r\n"] {
            let saved = clean.replace('\n', end);
            assert_eq!(lines(saved.as_bytes()), lines(clean.as_bytes()), "{end:?}");
            assert_eq!(lines(saved.trim_end().as_bytes()), lines(clean.as_bytes()), "{end:?}");
        }

        assert_eq!(words(b"a\nb\r\nc\r"), [b"a", b"b", b"c"]);
        assert_eq!(words(b"'a\r\nb'\n"), [b"a\r\nb"]);
        assert_eq!(lines(b"a\nb\rc\n").1, Some(LexError::CarriageReturn(2)));
    }

    #[test]
    fn lookalikes_must_be_quoted() {
        for c in ['“', '„', '‘', '’', '«', '\u{a0}', '\u{202f}', '\u{3000}', '\u{200b}', '\u{feff}']
        {
            assert_eq!(
                lines(format!("# {c}\nif {c}anna absent").as_bytes()).1,
                Some(LexError::Lookalike(2, c))
            );
            let plain = c.to_string().into_bytes();
            assert_eq!(words(format!("'{c}' \"{c}\" \\{c}").as_bytes()), [&plain[..]; 3]);
        }

        assert_eq!(lines("set a\u{a0} b".as_bytes()).1, Some(LexError::Lookalike(1, '\u{a0}')));
        assert_eq!(lines(b"if an\0na absent").1, Some(LexError::Lookalike(1, '\0')));
        assert_eq!(words("O’Brien".as_bytes()), ["O’Brien".as_bytes()]);

        assert_eq!(lines(b"if \x93anna\x94 absent").1, Some(LexError::Encoding(1, 0x93)));
        assert_eq!(lines(b"# K\xf6ln\nset \"K\xf6ln\" 1").1, Some(LexError::Encoding(2, 0xf6)));
        assert_eq!(words(b"'K\xf6ln'"), [b"K\xf6ln"]);
    }
}
