//! A frozen program for the latest release. It compiles only while the library keeps that release's paths,
//! signatures, fields, variants and traits. It needs no cluster, because nothing calls it.
//!
//! Struct literals and matches are exhaustive, because a new field or variant would break a user's too.

#![expect(dead_code, reason = "compiling the program is the test")]

mod v0_11_0;

/// Stands for a value that a user's program has.
fn any<T>() -> T {
    unreachable!("the program is never run")
}

/// Stands for `.await` in a spawned task, which needs a future that is `Send`.
fn wait<T>(_: impl Future<Output = T> + Send) -> T {
    any()
}

#[test]
fn current_version_has_a_program() {
    let module = format!("mod v{}_{}_0;", env!("CARGO_PKG_VERSION_MAJOR"), env!("CARGO_PKG_VERSION_MINOR"));
    let is_declared = include_str!("main.rs").lines().any(|line| line == module);
    assert!(is_declared, "rename the program to `{module}`, and add the items that are new in this version");
}
