//! The commands of a page of the manual: the lines and loops of its `sh` blocks, and the commands in its prose.

use std::cell::Cell;
use std::path::PathBuf;

/// Code in prose or in a comment is a command if it begins with one of these.
const PROGRAMS: [&str; 8] =
    ["sudo ", "rusty-kv ", "rusty-kvd ", "rclone ", "remotes ", "mkdir ", "journalctl ", "systemctl "];

pub struct Page {
    commands: Vec<Command>,
}

struct Command {
    text: String,
    is_used: Cell<bool>,
}

impl Page {
    pub fn read(name: &str) -> Page {
        Page::parse(&repository_file(&format!("docs/{name}")))
    }

    /// Reads a page, and leaves out the section with this heading.
    pub fn read_without(name: &str, heading: &str) -> Page {
        let text = repository_file(&format!("docs/{name}"));
        let section = text.split("\n## ").find(|section| section.starts_with(heading));
        Page::parse(&text.replace(section.expect("the page has this heading"), ""))
    }

    /// Adds the commands of a section of another page, to which this one sends its reader.
    pub fn with_section(mut self, name: &str, heading: &str) -> Page {
        let text = repository_file(&format!("docs/{name}"));
        let section = text.split("\n## ").find(|section| section.starts_with(heading));
        self.commands.extend(Page::parse(section.expect("the page has this heading")).commands);
        self
    }

    fn parse(text: &str) -> Page {
        let text = text.replace("\\\n", "");
        let mut found = Vec::new();
        for (index, part) in text.split("```").enumerate() {
            if index % 2 == 0 {
                let commands = part.split('`').skip(1).step_by(2).filter(|code| is_command(code));
                found.extend(commands.map(|code| code.replace('\n', " ")));
            } else if let Some(script) = part.strip_prefix("sh\n") {
                found.extend(commands_in(script));
            }
        }

        let commands = found.into_iter().map(|text| Command { text, is_used: Cell::new(false) });
        Page { commands: commands.collect() }
    }

    /// Returns the shortest command that contains `part`, and marks it as used. Its repetitions, with or
    /// without `sudo`, count as used too.
    #[track_caller]
    pub fn command(&self, part: &str) -> &str {
        let matching = self.commands.iter().filter(|command| command.text.contains(part));
        let Some(found) = matching.min_by_key(|command| command.text.len()) else {
            panic!("the page has no command with: {part}");
        };

        let plain = found.text.trim_start_matches("sudo ");
        for same in self.commands.iter().filter(|command| command.text.trim_start_matches("sudo ") == plain) {
            same.is_used.set(true);
        }
        &found.text
    }

    /// Asserts that every command was used or is skipped. Each of `skipped` is a part of one command.
    #[track_caller]
    pub fn assert_all_used_but(&self, skipped: &[&str]) {
        for part in skipped {
            self.command(part);
        }
        let unused = self.commands.iter().filter(|command| !command.is_used.get());
        let unused: Vec<_> = unused.map(|command| &command.text).collect();
        assert!(unused.is_empty(), "neither run nor skipped: {unused:#?}");
    }
}

pub fn repository_file(path: &str) -> String {
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    std::fs::read_to_string(package.join("../..").join(path)).unwrap()
}

fn is_command(code: &str) -> bool {
    PROGRAMS.iter().any(|program| code.starts_with(program))
}

fn commands_in(script: &str) -> Vec<String> {
    let mut commands: Vec<String> = Vec::new();
    for line in script.lines().filter_map(command_in) {
        match commands.last_mut().filter(|last| is_loop(last) && !last.ends_with("done")) {
            Some(open_loop) => *open_loop += &format!("\n{line}"),
            None => commands.push(line.into()),
        }
    }
    commands
}

fn is_loop(command: &str) -> bool {
    command.starts_with("for ") || command.starts_with("while ")
}

fn command_in(line: &str) -> Option<&str> {
    match line.trim().strip_prefix('#') {
        Some(comment) => Some(comment.trim()).filter(|comment| is_command(comment)),
        None => line.split("  # ").next().map(str::trim).filter(|command| !command.is_empty()),
    }
}
