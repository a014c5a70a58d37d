//! Runs other programs.

use std::process::Command;

/// Prints the command, then runs it.
pub fn run(command: &mut Command) -> Result<(), String> {
    let line = command_line(command);
    println!("+ {line}");
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("'{line}' failed ({status})")),
        Err(error) => Err(format!("'{line}' did not start: {error}")),
    }
}

/// Runs the command silently and returns its standard output.
pub fn output(command: &mut Command) -> Result<String, String> {
    let line = command_line(command);
    let output = command.output().map_err(|error| format!("'{line}' did not start: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(format!("'{line}' failed: {}", String::from_utf8_lossy(&output.stderr).trim()))
    }
}

/// Formats the program and its arguments for a message, without shell quoting.
pub fn command_line(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
}
