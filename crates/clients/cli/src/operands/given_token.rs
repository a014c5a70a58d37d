//! Reads a token from an argument, or from stdin, where no process list shows it.

use std::io::{BufRead as _, IsTerminal as _, Read as _, stdin};

use trust::Token;

use crate::terminal::console::Console;
use client::{Error, Kind, standard};

/// The maximum number of bytes of stdin that are searched for the token.
const LINE_BYTES: u64 = 4096;

/// Reads the token. `-` stands for a line of stdin, which holds the token or the command that it was printed
/// with.
pub async fn read(given: &str, console: &Console) -> Result<Token, Error> {
    if given != "-" {
        return parse(given);
    }

    let read_error = |error| Error::file("cannot read the token from stdin", error);
    standard::stdin().map_err(read_error)?;
    if stdin().is_terminal() {
        console.warn("paste the token, then press Enter:");
    }

    let reader = tokio::task::spawn_blocking(|| {
        for line in stdin().lock().take(LINE_BYTES).split(b'\n') {
            // A token is ASCII, so this also reads UTF-16 and drops a byte order mark.
            let line: String =
                line?.into_iter().filter(|byte| (1..0x80).contains(byte)).map(char::from).collect();
            if !line.trim().is_empty() {
                return Ok(Some(line));
            }
        }
        Ok(None)
    });

    let Some(line) = reader.await.expect("reading a line does not panic").map_err(read_error)? else {
        return Err(Error::new(
            Kind::Usage,
            "no token came on stdin",
            "`rusty-kv token new` prints one for a board, and with --client one for a login",
        ));
    };
    parse(&line)
}

/// Parses a token, ignoring the text that is often copied with it: a command before it, quotes and
/// whitespace.
fn parse(text: &str) -> Result<Token, Error> {
    let word = text.split_whitespace().last().unwrap_or_default();
    let text = word.trim_matches(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c));
    text.parse().map_err(|error: trust::Error| {
        Error::new(Kind::Usage, error.to_string(), "a token looks like rkv1.….…; copy all of it")
    })
}
