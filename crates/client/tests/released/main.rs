//! One frozen program for each release. They compile only while the library keeps that release's paths,
//! signatures, fields, variants and traits. They need no cluster, because nothing calls them.
//!
//! Each program uses what its release added, so a release is covered by its own program and the earlier ones.
//! Struct literals and matches are exhaustive, because a new field or variant would break a user's too.

#![expect(dead_code, deprecated, reason = "compiling the programs is the test")]

mod v0_10_0;
mod v0_1_0;
mod v0_2_0;
mod v0_3_0;
mod v0_4_0;
mod v0_5_0;
mod v0_6_0;
mod v0_7_0;
mod v0_8_0;
mod v0_9_0;

/// Stands for a value that a user's program has.
fn any<T>() -> T {
    unreachable!("the programs are never run")
}

/// Stands for `.await` in a spawned task, which needs a future that is `Send`.
fn wait<T>(_: impl Future<Output = T> + Send) -> T {
    any()
}

#[test]
fn current_version_has_a_program() {
    let module = format!("mod v{}_{}_0;", env!("CARGO_PKG_VERSION_MAJOR"), env!("CARGO_PKG_VERSION_MINOR"));
    let is_declared = include_str!("main.rs").lines().any(|line| line == module);
    assert!(is_declared, "add `{module}`, which uses the public items that are new in this version");
}

#[test]
fn deprecated_names_of_pictures_are_unchanged() {
    use proto::names::{extension, numbered, stem};
    let name = numbered(&stem(1_797_759_492_345), 2, extension(b"\xff\xd8\xff\xe0"));
    assert_eq!(name, "2026-12-20T09-38-12.345Z-2.jpg");
}
