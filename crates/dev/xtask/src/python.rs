//! Installs Python packages into a virtual environment, apart from the system's, and builds our own module.

use std::path::Path;
use std::process::Command;

use crate::step::{Step, StepKind};
use crate::workspace::{self, Profile};

/// The crate of the module `rusty_kv`.
pub const CRATE: &str = "rusty-kv-python";
/// The feature without which that crate is empty.
pub const FEATURE: &str = "rusty-kv-python/module";
/// The file that cargo makes of it.
pub const LIBRARY: &str = "librusty_kv_native.so";
pub const MYPY: &str = "mypy==1.18.2";

/// Installs the module into the environment `$0` as the Debian package does, with the library `$1`.
const COPY_MODULE: &str = r#"set -e
site=$("$0/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')
rm -rf "$site/rusty_kv"
cp -r crates/clients/python/rusty_kv "$site"
cp "$1" "$site/rusty_kv/_native.abi3.so""#;

/// Returns a command that creates the environment `venv` if it is missing, and runs `pip install` in it with
/// these arguments.
pub fn install(venv: &Path, args: &[&str]) -> Command {
    // An environment without pip was interrupted while it was made.
    let script = r#"(test -x "$0/bin/pip" || python3 -m venv --clear "$0") && "$0/bin/pip" install "$@""#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(venv).args(["--quiet", "--disable-pip-version-check"]).args(args);
    command
}

/// Returns the command that builds `LIBRARY`. It shares the compiled dependencies with the workspace's build.
pub fn build(profile: Profile) -> Command {
    let mut build = profile.cargo("build");
    build.args(["--lib", "--features", FEATURE]);
    build
}

/// Returns the steps that install the module, beside mypy, into `python/venv` in the target directory.
pub fn install_module(profile: Profile) -> [Step; 3] {
    let venv = workspace::target_dir().join("python/venv");
    let mut copy = Command::new("sh");
    copy.args(["-c", COPY_MODULE]).arg(&venv).arg(profile.dir().join(LIBRARY)).current_dir(workspace::root());

    let step = |name, command| Step { name, command, kind: StepKind::Preparation };
    [step("module", build(profile)), step("venv", install(&venv, &[MYPY])), step("install", copy)]
}

/// Returns the step that installs the module of HEAD as its manual says, into `install/venv` in the target
/// directory.
pub fn install_with_pip() -> Step {
    let dir = workspace::target_dir().join("install");
    let url = format!("git+file://{}", workspace::root().display());
    let mut command = install(&dir.join("venv"), &["--force-reinstall", &url]);
    command.current_dir("/").env("CARGO_TARGET_DIR", dir.join("wheel"));
    Step { name: "pip", command, kind: StepKind::Preparation }
}
