//! The stage `lint`: rustdoc, and the linters for shell and Python. Clippy and rustfmt are part of `unit`.

use std::process::Command;

use crate::step::{Kind, Step};
use crate::workspace::{self, Profile};

/// Pinned, because each version enables more rules.
const RUFF: &str = "ruff==0.16.9";
/// Finds shell scripts by their first line, because most have no extension.
const SHELLCHECK: &str = r"git grep --no-index --exclude-standard -lzE '^#!(/bin/|/usr/bin/env )(ba)?sh$' -- ':!*.md' ':!*.rs' ':!*.yml' | xargs -0 shellcheck";

pub fn steps(_: Profile) -> Vec<Step> {
    let mut doc = Profile::Dev.cargo("doc");
    doc.args(["--no-deps", "--lib"]).env("RUSTDOCFLAGS", "-D warnings");
    let venv = workspace::target_dir().join("linters");
    let script = |line: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(workspace::root()).env("VENV", &venv);
        command
    };
    // An environment without pip was interrupted while it was made.
    let install = format!(
        r#"(test -x "$VENV/bin/pip" || python3 -m venv --clear "$VENV") &&
           "$VENV/bin/pip" install --quiet --disable-pip-version-check {RUFF}"#
    );
    vec![
        Step { name: "doc", command: doc, kind: Kind::Check },
        Step { name: "shellcheck", command: script(SHELLCHECK), kind: Kind::Check },
        Step { name: "install", command: script(&install), kind: Kind::Preparation },
        Step { name: "ruff", command: script(r#""$VENV/bin/ruff" check --no-cache"#), kind: Kind::Check },
    ]
}
