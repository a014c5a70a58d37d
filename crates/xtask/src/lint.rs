//! The stage `lint`: rustdoc, and the linters for shell and Python. Clippy and rustfmt are part of `unit`.

use std::process::Command;

use crate::python;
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
    let mut shellcheck = Command::new("sh");
    shellcheck.args(["-c", SHELLCHECK]).current_dir(workspace::root());
    let mut ruff = Command::new(venv.join("bin/ruff"));
    ruff.args(["check", "--no-cache"]).current_dir(workspace::root());
    vec![
        Step { name: "doc", command: doc, kind: Kind::Check },
        Step { name: "shellcheck", command: shellcheck, kind: Kind::Check },
        Step { name: "install", command: python::install(&venv, &[RUFF]), kind: Kind::Preparation },
        Step { name: "ruff", command: ruff, kind: Kind::Check },
    ]
}
