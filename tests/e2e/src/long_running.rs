//! The commands that run for months, as one table for their test and for `bench idle`.
//!
//! To check that a command still works, a test gives it a *task*, such as a new key or file, and waits for
//! the result to appear.

use std::fs;
use std::path::{Path, PathBuf};

use crate::eventually;
use crate::web::{Program, Running};

const LIMIT_S: u64 = 60;
/// The script that `lock` and `elect` run. Every second, it copies the files of one folder to another.
const JOB: &str = "while sleep 1; do cp \"$1\"/* \"$2\"; done 2>/dev/null";

/// One long-running command.
#[derive(Debug)]
pub struct Spec {
    pub name: &'static str,
    /// The arguments, separated by spaces. `DIR` stands for the directory that `start_all` is given.
    line: &'static str,
    input: Input,
    output: Output,
    /// The code with which the command may exit when all boards restart; `None` if it must keep running.
    pub exit_at_restart: Option<i32>,
    /// The code with which the command must exit after `cluster recover`; `None` if it must keep running.
    pub exit_at_recovery: Option<i32>,
}

/// How a command is given a task.
#[derive(Debug)]
enum Input {
    KeyIn(&'static str),
    FileIn(&'static str),
    /// The command needs no input, because it works at intervals.
    Schedule,
}

/// Where the result of a task appears.
#[derive(Debug)]
enum Output {
    Stdout,
    KeyIn(&'static str),
    FileIn(&'static str),
    AnotherPicture,
}

const LOCK: Spec = Spec {
    name: "lock",
    line: "lock job -- sh job.sh lock-in lock-out",
    input: Input::FileIn("lock-in"),
    output: Output::FileIn("lock-out"),
    exit_at_restart: Some(124),
    exit_at_recovery: Some(124),
};

const ELECT: Spec = Spec {
    name: "elect",
    line: "elect service -- sh job.sh elect-in elect-out",
    input: Input::FileIn("elect-in"),
    output: Output::FileIn("elect-out"),
    exit_at_restart: None,
    exit_at_recovery: None,
};

const MIRROR: Spec = Spec {
    name: "mirror",
    line: "mirror cams/mirrored/ --to DIR/remote",
    input: Input::KeyIn("cams/mirrored"),
    output: Output::FileIn("remote"),
    exit_at_restart: None,
    exit_at_recovery: Some(5),
};

/// All commands, in the order in which they start. A "waiting" command is a second instance that waits for
/// the lock of the first, so the holder does its tasks.
static COMMANDS: [Spec; 9] = [
    Spec {
        name: "watch",
        line: "watch cams/watched/ --from 0",
        input: Input::KeyIn("cams/watched"),
        output: Output::Stdout,
        exit_at_restart: Some(1),
        exit_at_recovery: Some(5),
    },
    LOCK,
    Spec { name: "lock, waiting", exit_at_restart: None, exit_at_recovery: Some(125), ..LOCK },
    ELECT,
    Spec { name: "elect, waiting", ..ELECT },
    MIRROR,
    Spec { name: "mirror, waiting", ..MIRROR },
    Spec {
        name: "sync --watch",
        line: "sync DIR/folder cams/synced/ --watch",
        input: Input::FileIn("folder"),
        output: Output::KeyIn("cams/synced"),
        exit_at_restart: None,
        exit_at_recovery: Some(5),
    },
    Spec {
        name: "capture",
        line: "capture cams/captured/ --every 10s -- date",
        input: Input::Schedule,
        output: Output::AnotherPicture,
        exit_at_restart: None,
        exit_at_recovery: None,
    },
];

/// A command of the table that was started.
#[derive(Debug)]
pub struct Started {
    pub spec: &'static Spec,
    pub process: Running,
    dir: PathBuf,
    /// The command line that sets and gets the keys of tasks.
    admin: Program,
    /// The number of tasks given so far.
    tasks: u32,
}

/// Starts every command, and waits until it works. `user` returns the command line that runs one, in `dir`.
pub async fn start_all(dir: &Path, admin: &Program, mut user: impl FnMut() -> Program) -> Vec<Started> {
    let create = async || admin.run(&["bucket", "create", "cams"]);
    eventually(LIMIT_S, "the bucket is created", create, |run| run.status.success()).await;

    fs::write(dir.join("job.sh"), JOB).expect("the scratch directory is writable");
    for folder in ["lock-in", "lock-out", "elect-in", "elect-out", "remote", "folder"] {
        fs::create_dir(dir.join(folder)).expect("the scratch directory is writable");
    }

    let mut commands = Vec::new();
    for spec in &COMMANDS {
        let mut program = user();
        if spec.line == MIRROR.line {
            program = program.with("PATH", &Program::find("rclone", dir).folder());
        }
        let words: Vec<String> =
            spec.line.split(' ').map(|word| word.replace("DIR", &dir.to_string_lossy())).collect();

        let process = program.start(&words.iter().map(String::as_str).collect::<Vec<_>>());
        let mut command = Started { spec, process, dir: dir.into(), admin: admin.clone(), tasks: 0 };
        command.assert_works().await;
        commands.push(command);
    }

    commands
}

impl Started {
    pub async fn assert_works(&mut self) {
        assert!(self.works().await, "{} has exited: {}", self.spec.name, self.process.printed().concat());
    }

    /// Gives the command a task. Returns true when the task is done, or false when the command has exited.
    /// Panics if the command hangs.
    pub async fn works(&mut self) -> bool {
        let pictures_before = self.stored_pictures();
        let task = self.give_task().await;

        let what = format!("{} works or exits", self.spec.name);
        let probe = || {
            let is_decided = self.process.is_over() || self.has_done(&task, pictures_before);
            std::future::ready((is_decided, self.process.printed()))
        };
        eventually(LIMIT_S, &what, probe, |(is_decided, _)| *is_decided).await;
        !self.process.is_over()
    }

    /// Gives the command a task, and checks that it exits with `code`. `None` means that no exit is allowed,
    /// so the check fails.
    pub async fn assert_exits(mut self, code: Option<i32>) {
        self.give_task().await;
        let probe = || std::future::ready((self.process.is_over(), self.process.printed()));
        eventually(LIMIT_S, &format!("{} exits", self.spec.name), probe, |(is_over, _)| *is_over).await;
        let finished = self.process.end();
        assert!(code.is_some() && finished.status.code() == code, "{}: {finished:?}", self.spec.name);
    }

    /// Creates the key or file of a new task, if the command needs one. Returns the task's unique name.
    async fn give_task(&mut self) -> String {
        self.tasks += 1;
        let task = format!("{}-{}.txt", self.process.pid(), self.tasks);

        match self.spec.input {
            Input::KeyIn(folder) => {
                let set = async || self.admin.run(&["set", &format!("{folder}/{task}"), "task"]);
                eventually(LIMIT_S, "a key is set", set, |run| run.status.success()).await;
            }
            Input::FileIn(folder) => {
                fs::write(self.dir.join(folder).join(&task), "task").expect("the folder was created");
            }
            Input::Schedule => {}
        }

        task
    }

    fn has_done(&self, task: &str, pictures_before: usize) -> bool {
        match self.spec.output {
            Output::Stdout => self.process.printed()[0].contains(task),
            Output::KeyIn(folder) => self.admin.run(&["get", &format!("{folder}/{task}")]).status.success(),
            Output::FileIn(folder) => self.dir.join(folder).join(task).exists(),
            Output::AnotherPicture => self.stored_pictures() > pictures_before,
        }
    }

    /// The number of pictures that the command has reported as stored.
    fn stored_pictures(&self) -> usize {
        self.process.printed().concat().matches("stored cams/captured/").count()
    }

    /// Returns how often the command's current threads have gone to sleep.
    pub fn wakeups(&self) -> u64 {
        wakeups(self.process.pid())
    }

    /// Whether no thread runs or waits for a core. A busy loop has no wakeups, but shows here on any machine.
    pub fn is_asleep(&self) -> bool {
        !thread_status_values(self.process.pid(), "State:").iter().any(|state| state.starts_with('R'))
    }
}

/// Returns how often the threads of a process have gone to sleep. Threads that have exited do not count.
pub fn wakeups(pid: u32) -> u64 {
    let counts = thread_status_values(pid, "voluntary_ctxt_switches:");
    counts.iter().map(|count| count.parse::<u64>().expect("a number")).sum()
}

/// Returns the value of `field` in the status file of each thread of a process.
fn thread_status_values(pid: u32, field: &str) -> Vec<String> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("the process runs");
    threads
        .flatten()
        .filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok())
        .filter_map(|status| Some(status.lines().find_map(|line| line.strip_prefix(field))?.trim().into()))
        .collect()
}
