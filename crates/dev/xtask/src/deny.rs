//! `cargo xtask deny`: checks the dependencies against `deny.toml`. It downloads RustSec's advisories.

use crate::conda;
use crate::shell;
use crate::workspace;

/// The arguments that check the fuzzers, which have their own lock file. They are not shipped, so their
/// licences do not matter.
const FUZZERS: [&str; 5] =
    ["--manifest-path", "tests/fuzz/libfuzzer/Cargo.toml", "check", "advisories", "sources"];

pub fn run() -> Result<(), String> {
    // Not pinned, because old versions cannot read new advisories.
    let program = conda::program("cargo-deny", None)
        .ok_or("it needs micromamba to fetch cargo-deny, or: cargo install cargo-deny --locked")?;

    let shipped = shell::run(workspace::cargo_like(&program).arg("check"));
    let fuzzers = shell::run(workspace::cargo_like(&program).args(FUZZERS));
    shipped.and(fuzzers)
}
