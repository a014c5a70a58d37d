//! `cargo test` reuses every library that `cargo build` has compiled.
//!
//! If a dev-dependency enables another feature of a library, cargo compiles that library a second time, and with it
//! every crate that uses it.

use std::collections::BTreeSet;
use std::env;
use std::process::Command;

#[test]
fn dev_dependencies_enable_no_further_features() {
    // Build scripts and macros have their own copy of a library, which could hide a change of the programs' copy.
    for edges in ["normal,no-proc-macro", "normal,build"] {
        let in_build = libraries(edges);
        let in_tests = libraries(&format!("{edges},dev"));
        assert!(in_build.iter().any(|library| library.starts_with("rustls ")), "{in_build:?}");

        let compiled_twice: Vec<_> = in_build.difference(&in_tests).collect();
        assert!(
            compiled_twice.is_empty(),
            "the tests enable more features of {compiled_twice:#?}\n`cargo tree --edges features --invert NAME` \
             shows which. Enable them in crates/dev/programs/Cargo.toml too."
        );
    }
}

/// Returns the name, version and features of each crate that the workspace reaches by these kinds of dependencies.
fn libraries(edges: &str) -> BTreeSet<String> {
    let mut tree = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    tree.args(["tree", "--workspace", "--locked", "--prefix=none", "--format={p} {f}", "--edges", edges]);
    // Without a target, cargo shows the two copies of a library as one.
    tree.arg(format!("--target={}-unknown-linux-gnu", env::consts::ARCH));
    let output = tree.arg("--color=never").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}
