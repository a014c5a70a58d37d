//! Undoes the changes that a test made outside its own process, however the test ends.
//!
//! A shell waits on a pipe from the test, which closes when the test ends: after it has passed or panicked,
//! after Ctrl+C, and after SIGKILL. Then the shell runs the commands that it was given, the latest first. It
//! runs in its own process group, so that a signal that ends the test does not end it.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Command, Stdio};

const SCRIPT: &str = r#"
eval "$1"
undo=
while IFS= read -r line; do undo="$line
$undo"; done
eval "$undo"
"#;

/// The shell that undoes the changes. Dropping this runs the deferred commands, and waits for them.
#[derive(Debug)]
pub struct Cleanup {
    shell: Child,
    pipe: Option<ChildStdin>,
}

impl Cleanup {
    /// Starts the shell, which first runs the command `setup`. Programs that `setup` starts are children of
    /// the shell, so that a deferred command can wait for them.
    pub fn start(setup: &str) -> io::Result<Cleanup> {
        let mut command = Command::new("sh");
        command.args(["-c", SCRIPT, "cleanup", setup]).process_group(0);
        // A program that reads the test's output must not have to wait for this shell.
        let mut shell = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let pipe = shell.stdin.take();
        Ok(Cleanup { shell, pipe })
    }

    /// Adds a shell command to run at the end. Must be called before the change that it undoes, so that the
    /// change is undone even if the test is killed right after it.
    pub fn defer(&mut self, line: &str) {
        let pipe = self.pipe.as_mut().expect("open until dropped");
        writeln!(pipe, "{line}").expect("the shell reads its input");
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        self.pipe = None;
        let _ = self.shell.wait();
    }
}
