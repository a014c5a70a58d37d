//! Turns the client's errors into the exceptions of `rusty_kv/_errors.py`.

use client::{Error, Kind};
use pyo3::{PyErr, import_exception};

import_exception!(rusty_kv._errors, FileError);
import_exception!(rusty_kv._errors, HistoryLostError);
import_exception!(rusty_kv._errors, NotExecutedError);
import_exception!(rusty_kv._errors, RejectedError);
import_exception!(rusty_kv._errors, UnknownOutcomeError);

/// The parts of the client's advice that apply only to the command line, with what a Python program does instead.
/// Longer ones come first.
const REPLACEMENTS: [(&str, &str); 7] = [
    (
        "on one of the cluster's boards, repeat the command with sudo. Or log in",
        "call connect(token=\"TOKEN\"), or log in",
    ),
    ("--addr HOST", "connect(\"HOST\")"),
    ("--addr", "connect(addresses)"),
    ("--cluster NAME", "connect(cluster=\"NAME\")"),
    ("--cluster", "connect(cluster=...)"),
    ("--timeout", "connect(timeout=...)"),
    ("--ttl", "ttl"),
];

pub fn to_python(error: Error) -> PyErr {
    let Error { kind, message, next, .. } = error;
    let text = if next.is_empty() { message } else { format!("{message}; {}", for_python(&next)) };
    match kind {
        Kind::NotExecuted | Kind::Verification => NotExecutedError::new_err(text),
        Kind::Rejected | Kind::Usage => RejectedError::new_err(text),
        Kind::Unknown => UnknownOutcomeError::new_err(text),
        Kind::File | Kind::OutputClosed => FileError::new_err(text),
    }
}

/// Rewrites some advice for Python, except for the commands that it quotes.
fn for_python(advice: &str) -> String {
    let replace =
        |text: &str| REPLACEMENTS.iter().fold(text.to_owned(), |text, (from, to)| text.replace(from, to));
    let parts = advice.split('`').enumerate();
    let parts: Vec<_> =
        parts.map(|(index, part)| if index % 2 == 0 { replace(part) } else { part.into() }).collect();
    parts.join("`")
}
