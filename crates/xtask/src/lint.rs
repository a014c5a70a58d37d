//! The stage `lint`: rustdoc, and the linters for shell, GitHub's workflows and Python. Clippy and rustfmt are
//! part of `unit`.

use std::process::Command;

use crate::conda;
use crate::python;
use crate::step::{Kind, Step};
use crate::workspace::{self, Profile};

/// Pinned, because each version enables more rules.
const RUFF: &str = "ruff==0.16.9";
const ACTIONLINT_VERSION: &str = "1.7.12";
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
        actionlint(),
        Step { name: "install", command: python::install(&venv, &[RUFF]), kind: Kind::Preparation },
        Step { name: "ruff", command: ruff, kind: Kind::Check },
    ]
}

/// It also passes the workflows' scripts to ShellCheck.
fn actionlint() -> Step {
    let program = conda::program("actionlint", Some(ACTIONLINT_VERSION));
    let kind = match program {
        Some(_) => Kind::Check,
        None => Kind::Missing("no actionlint: install it, or micromamba, with which the stage fetches it"),
    };
    let mut command = Command::new("sh");
    // Without names of files, it would need a git repository.
    command.args(["-c", r#""$0" .github/workflows/*.yml"#]).args(program).current_dir(workspace::root());
    Step { name: "actionlint", command, kind }
}
