//! The output of child processes.

use std::process::{Command, Output, Stdio};

/// Standard output, followed by standard error.
pub fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Checks the exit code and returns [`output_text`].
#[track_caller]
pub fn expect_exit(output: &Output, code: i32) -> String {
    let text = output_text(output);
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Runs a system tool and returns its output as the error if it fails.
pub fn run_tool(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    match command.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(format!("{program} does not work here: {}", output_text(&output).trim())),
        Err(error) => Err(format!("{program} does not start: {error}")),
    }
}
