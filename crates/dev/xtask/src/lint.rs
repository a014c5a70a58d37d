//! The stage `lint`: the linters for Rust, shell, GitHub's workflows, Python and the web page's JavaScript.

use std::process::Command;

use crate::conda;
use crate::npm;
use crate::packages;
use crate::python::{self, MYPY};
use crate::step::{Step, StepKind};
use crate::workspace::{self, Profile};

/// The Python linter. It is pinned, because each version enables more rules.
const RUFF: &str = "ruff==0.16.9";
/// The directories whose Python code has type annotations for mypy.
const TYPED_PYTHON: [&str; 4] =
    ["ansible/collections", "ansible/filter_plugins", "crates/clients/python/rusty_kv", "docs/examples"];
const ACTIONLINT_VERSION: &str = "1.7.12";
/// The linters of the web page.
const FROM_NPM: [&str; 3] = ["eslint@10.17.0", "@eslint/js@10.0.1", "typescript@7.1.2"];
const NPM_DIR: &str = "linters";
/// The directory of the web page's files, with the configuration of ESLint and tsc.
const PAGE_DIR: &str = "crates/daemon/api-http/src/page/files";
/// Runs ShellCheck on all shell scripts. They are found by their first line, because most have no extension.
const SHELLCHECK: &str = r"git grep --no-index --exclude-standard -lzE '^#!(/bin/|/usr/bin/env )(ba)?sh$' -- ':!*.md' ':!*.rs' ':!*.yml' | xargs -0 shellcheck";

/// Fetches actionlint and the JavaScript linters, and returns the steps of the stage.
pub fn steps(_: Profile) -> Vec<Step> {
    let mut fmt = workspace::cargo();
    fmt.args(["fmt", "--all", "--check"]);

    // Clippy generates no code, so the profile does not matter. It shares the checked dependencies with an
    // editor's `cargo check`. Its incremental cache would cost more to write than one run gains from it.
    let mut clippy = Profile::Dev.cargo("clippy");
    clippy
        .args(["--all-targets", "--features", python::FEATURE, "--", "-D", "warnings"])
        .env("CARGO_INCREMENTAL", "0");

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
        if_installed("cargo-fmt", Step { name: "fmt", command: fmt, kind: StepKind::Check }),
        if_installed("cargo-clippy", Step { name: "clippy", command: clippy, kind: StepKind::Check }),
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

/// Marks the step as missing if the toolchain lacks this cargo subcommand, as a minimal one does. The tool
/// has to be run to find out, because rustup installs a proxy for it in any case.
fn if_installed(tool: &'static str, step: Step) -> Step {
    let answers = || Command::new(tool).arg("--version").output().is_ok_and(|output| output.status.success());
    if packages::has_tool(tool) && answers() {
        return step;
    }
    Step { kind: StepKind::Missing("this toolchain lacks it: rustup component add rustfmt clippy"), ..step }
}

/// Returns the step that runs the npm tool `name` on the web page. It fails if the tool could not be fetched.
fn page_check(name: &'static str, args: &[&str]) -> Step {
    let modules = npm::modules(NPM_DIR);
    let mut command = Command::new(modules.join(".bin").join(name));
    // ESLint's configuration loads the recommended rules from `NODE_PATH`.
    command.args(args).env("NODE_PATH", modules).current_dir(workspace::root().join(PAGE_DIR));
    Step { name, command, kind: StepKind::Check }
}

/// Returns the step that lints GitHub's workflows. actionlint also passes their scripts to ShellCheck.
fn actionlint() -> Step {
    let program = conda::program("actionlint", Some(ACTIONLINT_VERSION));
    let kind = match program {
        Some(_) => StepKind::Check,
        None => {
            StepKind::Missing("no actionlint: install it, or micromamba, with which the stage fetches it")
        }
    };

    let mut command = Command::new("sh");
    // Without file names, actionlint would need a git repository.
    command.args(["-c", r#""$0" .github/workflows/*.yml"#]).args(program).current_dir(workspace::root());
    Step { name: "actionlint", command, kind }
}
