//! Kills the processes that this program started, even if the program itself is killed.
//!
//! A shell waits on a pipe from this program and keeps a list of process groups. The pipe closes when this
//! program ends for any reason (Ctrl+C, a panic, SIGKILL); then the shell kills the groups that are still on
//! its list and removes the directory that it was given. A signal handler would cover fewer cases, and would
//! need code outside the standard library.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};

/// Reads lines of `watch GROUP` and `forget GROUP` until stdin closes. `$1` is the directory to remove.
const SCRIPT: &str = r#"
groups=" "
while read -r verb group; do
    case $verb in
    watch) groups="$groups$group " ;;
    forget) groups="${groups%% $group *} ${groups#* $group }" ;;
    esac
done
# nextest gives each test a group of its own, and needs a moment to pass the signal on.
for group in $groups; do kill -s TERM -- "-$group" 2>/dev/null && grace=1; done
sleep "${grace:-0}"
for group in $groups; do kill -s KILL -- "-$group" 2>/dev/null; done
if [ -n "$1" ]; then rm -rf -- "$1"; fi
"#;

/// A handle to the shell that cleans up. Dropping it triggers the cleanup, and waits for it.
pub struct Reaper {
    shell: Child,
    /// The shell's stdin; `None` only during `drop`.
    pipe: Option<ChildStdin>,
}

impl Reaper {
    /// Starts the shell. It deletes the directory `remove` when the reaper is dropped or this program ends.
    pub fn start(remove: Option<&Path>) -> io::Result<Reaper> {
        let mut command = Command::new("sh");
        command.arg("-c").arg(SCRIPT).arg("janitor").args(remove).stdin(Stdio::piped()).process_group(0);
        let mut shell = command.spawn()?;
        let pipe = shell.stdin.take();
        Ok(Reaper { shell, pipe })
    }

    /// Starts `command` in its own process group, so that Ctrl+C in the terminal does not reach it directly.
    /// The reaper kills it together with every process that it started.
    pub fn spawn(&mut self, command: &mut Command) -> io::Result<Child> {
        let child = command.process_group(0).spawn()?;
        self.send("watch", &child)?;
        Ok(child)
    }

    /// Takes the child off the list of process groups to kill. Call this once the child has been waited for,
    /// because another process may soon get its process id.
    pub fn forget(&mut self, child: &Child) {
        // If the reaper has ended, it has nothing left to kill.
        let _ = self.send("forget", child);
    }

    fn send(&mut self, verb: &str, child: &Child) -> io::Result<()> {
        let pipe = self.pipe.as_mut().expect("open until dropped");
        writeln!(pipe, "{verb} {}", child.id())
    }
}

impl Drop for Reaper {
    fn drop(&mut self) {
        self.pipe = None;
        let _ = self.shell.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sleeper() -> Command {
        let mut command = Command::new("sleep");
        command.arg("60");
        command
    }

    #[test]
    fn kills_all_children_except_forgotten_ones() {
        let dir = tempfile::tempdir().unwrap().keep();
        let mut reaper = Reaper::start(Some(&dir)).unwrap();
        let mut children: Vec<Child> = (0..4).map(|_| reaper.spawn(&mut sleeper()).unwrap()).collect();
        reaper.forget(&children[1]);
        reaper.forget(&children[2]);
        drop(reaper);

        assert!(!dir.exists());
        for index in [0, 3] {
            assert!(!children[index].wait().unwrap().success(), "child {index} was killed");
        }
        for index in [1, 2] {
            assert!(children[index].try_wait().unwrap().is_none(), "child {index} lives on");
            children[index].kill().unwrap();
            children[index].wait().unwrap();
        }
    }
}
