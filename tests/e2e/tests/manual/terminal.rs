//! A shell on one machine, in an empty home, into which the reader types a page's commands with their own values.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use e2e::web::{Finished, Program, Running};
use e2e::{Node, Scratch, binary, target_dir};

use super::page::{Page, repository_file};
use super::pictures::{self, Pictures};

pub struct Terminal<'a> {
    pub page: &'a Page,
    home: Scratch,
    bash: Program,
    aliases: String,
    /// Substitutions: an example in the page's commands, and the value that is typed instead.
    values: Vec<(&'static str, String)>,
}

impl<'a> Terminal<'a> {
    pub fn new(page: &'a Page) -> Terminal<'a> {
        let home = Scratch::new("terminal");
        let programs = home.path().join("bin");
        fs::create_dir(&programs).unwrap();
        let openssh = target_dir().join("openssh/unpacked/usr/bin");
        let path = format!("{}:{}:/usr/sbin:/usr/bin:/sbin:/bin", programs.display(), openssh.display());
        let bash = Program::at("/bin/bash", home.path()).with("PATH", &path);

        // The test is root already.
        let aliases = "alias sudo=env\n".into();
        let terminal = Terminal { page, home, bash, aliases, values: Vec::new() };
        terminal.install("rusty-kv", &binary("client"));
        terminal.install("rusty-kvd", &binary("server"));
        terminal
    }

    pub fn on_board(page: &'a Page, node: &Node) -> Terminal<'a> {
        let mut terminal = Terminal::new(page);
        let data = node.data_dir().to_str().unwrap();
        terminal.bash = terminal.bash.with("RUSTY_KV_SOCKET", node.socket().to_str().unwrap());
        terminal.bash = terminal.bash.with("RUSTY_KV_NODE_DATA_DIR", data);
        terminal.substitute("/var/lib/rusty-kv", data);
        // The boards of a test share this disk, which ends with the sandbox.
        fs::create_dir_all("/run/usb").unwrap();
        terminal.substitute("/mnt/usb", "/run/usb");
        terminal
    }

    pub fn install(&self, name: &str, program: &Path) {
        symlink(program, self.path("bin").join(name)).unwrap();
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn substitute(&mut self, example: &'static str, value: &str) {
        self.values.retain(|(earlier, _)| *earlier != example);
        self.values.push((example, value.into()));
    }

    /// Keeps the page's alias that contains `part` for all later commands.
    pub fn define(&mut self, part: &str) {
        self.aliases += &format!("{}\n", self.page.command(part));
    }

    /// Runs the page's command that contains `part`, which must succeed. Returns what it has printed.
    #[track_caller]
    pub fn follow(&self, part: &str) -> String {
        self.run(self.page.command(part))
    }

    /// Like [`follow`](Self::follow), with further options, such as the answer to a question.
    #[track_caller]
    pub fn follow_with(&self, part: &str, options: &str) -> String {
        self.run(&format!("{} {options}", self.page.command(part)))
    }

    /// Like [`follow`](Self::follow), but the command may fail.
    #[track_caller]
    pub fn attempt(&self, part: &str) -> Finished {
        self.start(self.page.command(part)).end()
    }

    #[track_caller]
    pub fn run(&self, command: &str) -> String {
        let finished = self.start(command).end().assert_success();
        finished.out + &finished.err
    }

    pub fn start(&self, command: &str) -> Running {
        let mut typed = format!("{}{command}", self.aliases);
        for (example, value) in &self.values {
            typed = typed.replace(example, value);
        }
        self.bash.start(&["-O", "expand_aliases", "-ec", &typed])
    }

    /// Starts the command of a packaged template unit, such as `rusty-kv-mirror@offsite`.
    pub fn start_unit(&self, unit: &str) -> Running {
        let (template, instance) = unit.split_once('@').unwrap();
        let mut script = String::from("export RUNTIME_DIRECTORY=$(mktemp -dp /run)\n");
        for line in repository_file(&format!("systemd/{template}@.service")).replace("\\\n", " ").lines() {
            match line.split_once('=') {
                Some(("Environment", variables)) => script += &format!("export {variables}\n"),
                Some(("ExecStart", command)) => script += &format!("exec {command}\n"),
                _ => {}
            }
        }

        let script = script.replace("%i", instance).replace("$$", "$").replace(r"\\", r"\");
        self.start(&script.replace("/usr/bin/rusty-kv", "rusty-kv"))
    }

    /// Stores pictures under `prefix`. Another seed gives other contents under the same names.
    pub fn store(&self, prefix: &str, seed: u64) -> Pictures {
        let pictures = pictures::write(&self.path("originals"), seed);
        self.run(&format!("rusty-kv sync originals {prefix}"));
        pictures
    }

    /// Downloads the pictures that the cluster has under `prefix`.
    pub fn stored(&self, prefix: &str) -> Pictures {
        self.run(&format!("rm -rf stored; rusty-kv download {prefix} stored"));
        pictures::read(&self.path("stored"))
    }
}
