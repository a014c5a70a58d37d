//! Installs Python packages into a virtual environment, apart from the system's.

use std::path::Path;
use std::process::Command;

/// Returns a command that creates the environment `venv` if it is missing, and runs `pip install` in it with
/// these arguments.
pub fn install(venv: &Path, args: &[&str]) -> Command {
    // An environment without pip was interrupted while it was made.
    let script = r#"(test -x "$0/bin/pip" || python3 -m venv --clear "$0") && "$0/bin/pip" install "$@""#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(venv).args(["--quiet", "--disable-pip-version-check"]).args(args);
    command
}
