//! The stage `lint`: rustdoc, and the linters for shell, GitHub's workflows, Python and the web page's JavaScript.
//! Clippy and rustfmt are part of `unit`.

use std::process::Command;

use crate::conda;
use crate::npm;
use crate::python;
use crate::step::{Step, StepKind};
use crate::workspace::{self, Profile};

/// Pinned, because each version enables more rules.
const RUFF: &str = "ruff==0.16.9";
const MYPY: &str = "mypy==1.18.2";
/// The Python that has type annotations.
const TYPED_PYTHON: [&str; 3] = ["ansible/collections", "ansible/filter_plugins", "docs/examples"];
const ACTIONLINT_VERSION: &str = "1.7.12";
/// ESLint 9 is the last that runs on Debian 12's Node.js 18.
const FROM_NPM: [&str; 3] = ["eslint@9.39.5", "@eslint/js@9.39.5", "typescript@5.9.3"];
const NPM_DIR: &str = "linters";
/// Has the configuration of both tools.
const PAGE_DIR: &str = "crates/api-http/src/page/files";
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
    let mut mypy = Command::new(venv.join("bin/mypy"));
    mypy.args(["--strict", "--ignore-missing-imports", "--cache-dir=/dev/null"])
        .args(TYPED_PYTHON)
        .current_dir(workspace::root());
    npm::fetch(NPM_DIR, &FROM_NPM);
    vec![
        Step { name: "doc", command: doc, kind: StepKind::Check },
        Step { name: "shellcheck", command: shellcheck, kind: StepKind::Check },
        actionlint(),
        page_check("eslint", &["--max-warnings", "0"]),
        page_check("tsc", &["--project", "jsconfig.json"]),
        Step { name: "install", command: python::install(&venv, &[RUFF, MYPY]), kind: StepKind::Preparation },
        Step { name: "ruff", command: ruff, kind: StepKind::Check },
        Step { name: "mypy", command: mypy, kind: StepKind::Check },
    ]
}

/// Fails if the tool could not be fetched.
fn page_check(name: &'static str, args: &[&str]) -> Step {
    let modules = npm::modules(NPM_DIR);
    let mut command = Command::new(modules.join(".bin").join(name));
    // ESLint's configuration loads the recommended rules from there.
    command.args(args).env("NODE_PATH", modules).current_dir(workspace::root().join(PAGE_DIR));
    Step { name, command, kind: StepKind::Check }
}

/// It also passes the workflows' scripts to ShellCheck.
fn actionlint() -> Step {
    let program = conda::program("actionlint", Some(ACTIONLINT_VERSION));
    let kind = match program {
        Some(_) => StepKind::Check,
        None => {
            StepKind::Missing("no actionlint: install it, or micromamba, with which the stage fetches it")
        }
    };
    let mut command = Command::new("sh");
    // Without names of files, it would need a git repository.
    command.args(["-c", r#""$0" .github/workflows/*.yml"#]).args(program).current_dir(workspace::root());
    Step { name: "actionlint", command, kind }
}
