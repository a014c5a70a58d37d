//! Runs the command-line client as a user does.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use crate::binaries::binary;

/// Runs the client in `home` with an almost empty environment.
pub fn client(home: &Path, args: &[&str]) -> Output {
    client_command(home, args).output().expect("the binary starts")
}

/// Like [`client()`], but returns the command, so that it can run in parallel to the test.
pub fn client_command(home: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(binary("client"));
    command.args(args).current_dir(home).env_clear().env("HOME", home).stdin(Stdio::null());
    command
}

/// Runs the client, and returns its standard output. Panics unless the client succeeds.
#[track_caller]
pub fn client_ok(home: &Path, args: &[&str]) -> Vec<u8> {
    let output = client(home, args);
    assert!(
        output.status.success(),
        "{args:?}: {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

/// Returns the first token, for a board or a user, in the output of a command. Panics if there is none.
#[track_caller]
pub fn token_in(text: &str) -> String {
    text.split_whitespace()
        .find(|word| word.starts_with("rkv1."))
        .unwrap_or_else(|| panic!("no token was printed: {text}"))
        .to_owned()
}
