//! Turns the client's errors into the exceptions of `rusty_kv/_errors.py`.

use client::{Error, Kind, Wording};
use pyo3::{PyErr, import_exception};

import_exception!(rusty_kv._errors, FileError);
import_exception!(rusty_kv._errors, HistoryLostError);
import_exception!(rusty_kv._errors, NotExecutedError);
import_exception!(rusty_kv._errors, RejectedError);
import_exception!(rusty_kv._errors, UnknownOutcomeError);

/// How the client's advice names the options of a Python program.
pub const WORDING: Wording = Wording {
    addr: "connect(addresses)",
    addr_host: "connect(\"HOST\")",
    cluster: "connect(cluster=...)",
    cluster_name: "connect(cluster=\"NAME\")",
    timeout: "connect(timeout=...)",
    ttl: "ttl",
    without_login: "call connect(token=\"TOKEN\"), or log in",
};

pub fn to_python(error: Error) -> PyErr {
    let Error { kind, message, next, .. } = error;
    let text = if next.is_empty() { message } else { format!("{message}; {next}") };
    match kind {
        Kind::NotExecuted | Kind::Verification => NotExecutedError::new_err(text),
        Kind::Rejected | Kind::Usage => RejectedError::new_err(text),
        Kind::Unknown => UnknownOutcomeError::new_err(text),
        Kind::File | Kind::OutputClosed => FileError::new_err(text),
    }
}
