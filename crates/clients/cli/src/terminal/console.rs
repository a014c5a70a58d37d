//! Prints a command's output: data to stdout, everything else to stderr.

use std::io::{ErrorKind, IsTerminal, Write, stderr, stdout};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use proto::v1::Reason;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    process::exit::Exit,
    terminal::{
        escape::{escape, escape_line, is_bidi_control},
        fit::wrap,
        program::with_cluster_options,
        stdout,
        text::{counted, precise_size},
    },
};
use client::{Error, Kind, standard};

/// The width assumed for a terminal that does not report one, such as a serial console.
const DEFAULT_COLUMNS: usize = 80;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    #[default]
    Text,
    Json,
}

/// A command's stdout and stderr, with the user's choice of format and verbosity.
pub struct Console {
    pub format: Format,
    pub quiet: bool,
    /// Whether a write to stdout has failed with a broken pipe.
    reader_gone: AtomicBool,
}

fn stdout_error(error: std::io::Error) -> Error {
    Error::file("cannot write to stdout", error)
}

impl Console {
    pub fn new(format: Format, quiet: bool) -> Console {
        Console { format, quiet, reader_gone: AtomicBool::new(false) }
    }

    pub fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// Writes data to stdout. A broken pipe is not an error, because the effect of a command must not depend
    /// on whether its output is read.
    pub fn data(&self, bytes: &[u8]) -> Result<(), Error> {
        match stdout::write(bytes) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                self.reader_gone.store(true, Ordering::Relaxed);
                Ok(())
            }
            result => result.map_err(stdout_error),
        }
    }

    /// Ends the output on stdout, and reports the failed writes that a share has held back. `main` does this
    /// for every command. One that prints a secret does it earlier, to say how to replace a lost one.
    pub fn finish(&self) -> Result<(), Error> {
        stdout::close().map_err(stdout_error)
    }

    /// Writes prose to stdout, wrapped on a terminal.
    pub fn text(&self, text: &str) -> Result<(), Error> {
        let text = with_cluster_options(text);
        match self.width() {
            Some(width) => self.data(wrap(&text, width).as_bytes()),
            None => self.data(text.as_bytes()),
        }
    }

    /// Returns false once a write has found that the reader of stdout is gone.
    pub fn is_read(&self) -> bool {
        !self.reader_gone.load(Ordering::Relaxed)
    }

    /// Ends a check whose answer is its exit code. `printed` is the result of printing the check's text. A
    /// failure to print never replaces a negative answer.
    pub fn answer(&self, exit: Exit, printed: Result<(), Error>) -> Result<Exit, Error> {
        match printed {
            // A caller that closes stdout wants only the exit code.
            Err(_) if standard::is_stdout_closed() => Ok(exit),
            Err(error) if exit != Exit::Done => {
                self.fail(&error);
                Ok(exit)
            }
            printed => printed.map(|()| exit),
        }
    }

    /// Writes one line of JSON to stdout, whatever the format.
    pub fn object(&self, value: &impl Serialize) -> Result<(), Error> {
        let mut line = serde_json::to_vec(value).expect("our own types are JSON");
        line.push(b'\n');
        self.data(&line)
    }

    /// Writes the object only if the output is JSON.
    pub fn json(&self, value: &impl Serialize) -> Result<(), Error> {
        if self.is_json() { self.object(value) } else { Ok(()) }
    }

    /// Escapes a key for stdout, in the form for a terminal or for a program that reads lines.
    pub fn key(&self, key: &[u8]) -> String {
        if self.is_for_humans() { escape(key) } else { escape_line(key) }
    }

    /// Prints a status message, unless the output is quiet or JSON.
    pub fn message(&self, text: &str) {
        if self.shows_messages() {
            print_prose(text);
        }
    }

    pub fn shows_messages(&self) -> bool {
        !self.quiet && !self.is_json()
    }

    /// Prints a line of a dry run, such as `would delete KEY`, unless the output is JSON.
    pub fn would(&self, verb: &str, key: &[u8]) -> Result<(), Error> {
        if self.is_json() {
            Ok(())
        } else {
            self.data(format!("would {verb} {}\n", self.key(key)).as_bytes())
        }
    }

    /// Prints a warning, even with `--quiet`.
    pub fn warn(&self, text: &str) {
        print_prose(text);
    }

    /// Prints the reason for a negative answer, such as a missing key, and returns `Exit::No`. `kind` is the
    /// error's kind in JSON.
    pub fn no(&self, kind: &str, text: &str) -> Exit {
        if self.is_json() {
            print_stderr(&error_json(kind, &Error::new(Kind::Rejected, text, "")).to_string());
        } else {
            print_prose(&format!("rusty-kv: {text}"));
        }
        Exit::No
    }

    /// Reports that the user has declined a question, and returns a failure, so that `upload ... && rm ...`
    /// stops. `outcome` says what has happened, such as "nothing was changed".
    pub fn declined(&self, outcome: &str) -> Exit {
        self.no("declined", outcome);
        Exit::Declined
    }

    /// Prints an error and its advice, and returns its exit code. Prints nothing for `Kind::OutputClosed`.
    pub fn fail(&self, error: &Error) -> Exit {
        let exit = Exit::from(error.kind);
        if error.kind == Kind::OutputClosed {
            return exit;
        }

        if self.is_json() {
            print_stderr(&error_json(kind_name(error.kind), error).to_string());
        } else if error.next.is_empty() {
            print_prose(&format!("rusty-kv: {}", error.message));
        } else {
            print_prose(&format!("rusty-kv: {}\n  {}", error.message, error.next));
        }
        exit
    }

    /// Reports that a signal has ended the command, and returns the exit code for that.
    pub fn interrupted(&self) -> Exit {
        print_stderr("rusty-kv: interrupted; if something was being written, its outcome is unknown");
        Exit::Interrupted
    }

    /// Whether a user can see a progress bar.
    pub fn shows_progress(&self) -> bool {
        !self.quiet && !self.is_json() && stderr().is_terminal()
    }

    /// Whether a user reads stdout, and not a program.
    pub fn is_for_humans(&self) -> bool {
        !self.is_json() && stdout().is_terminal()
    }

    /// Returns the terminal's width in columns; `None` unless a user reads stdout.
    pub fn width(&self) -> Option<usize> {
        let reported = rustix::termios::tcgetwinsize(stdout()).map_or(0, |size| usize::from(size.ws_col));
        self.is_for_humans().then_some(if reported == 0 { DEFAULT_COLUMNS } else { reported })
    }

    /// Formats a size for a message: with a unit on a terminal, and in exact bytes in a log.
    pub fn size(&self, bytes: u64) -> String {
        if bytes >= 1024 && stderr().is_terminal() { precise_size(bytes) } else { counted(bytes, "byte") }
    }

    /// Whether stdout may be coloured.
    pub fn colours(&self) -> bool {
        stdout().is_terminal() && !is_plain()
    }
}

/// Whether the user or the terminal wants no colours.
fn is_plain() -> bool {
    let is_unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    is_unwanted || std::env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// Prints a message to stderr, so that the commands in it can be pasted.
fn print_prose(text: &str) {
    print_stderr(&with_cluster_options(text));
}

/// Prints a line to stderr, or drops it if stderr is closed. Control characters are replaced, because text
/// from the network must not move the cursor or reverse the writing direction.
fn print_stderr(text: &str) {
    let is_harmful = |c: char| c.is_control() && c != '\n' || is_bidi_control(c);
    let harmless: String = text.chars().map(|c| if is_harmful(c) { '\u{fffd}' } else { c }).collect();
    let _stderr_closed = writeln!(stderr().lock(), "{harmless}");
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::NotExecuted => "not_executed",
        Kind::Rejected => "rejected",
        Kind::Unknown => "unknown",
        Kind::Usage => "usage",
        Kind::File | Kind::OutputClosed => "file",
        Kind::Verification => "verification",
    }
}

fn error_json(kind: &str, error: &Error) -> Value {
    let mut fields =
        json!({"kind": kind, "message": error.message, "next": with_cluster_options(&error.next)});
    if error.reason != Reason::Unspecified {
        fields["reason"] = error.reason.as_str_name().into();
    }
    json!({"error": fields})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_its_reason_where_a_node_gave_one() {
        let plain = Error::new(Kind::File, "m", "n");
        assert_eq!(
            error_json("file", &plain),
            json!({"error": {"kind": "file", "message": "m", "next": "n"}})
        );
        let reasoned = plain.because(Reason::NoRoom);
        assert_eq!(error_json("file", &reasoned)["error"]["reason"], "REASON_NO_ROOM");
    }
}
