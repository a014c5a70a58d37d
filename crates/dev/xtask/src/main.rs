//! Developer commands: `cargo xtask --help` lists them.
//!
//! Each command works on a Debian machine that has only git, rustup and gcc: it installs what it needs,
//! prints every command that installs something, and leaves no process running, however it ends. This crate
//! is compiled before anything is installed, so its dependencies must need neither clang nor protoc.
//!
//! Start with `args` for the commands, `stage` and `suite` for the tests, and `dist` and `release` for the
//! files that are shipped. A *board* is the computer that a node runs on, such as a Raspberry Pi.

mod apt;
mod arch;
mod args;
mod bench;
mod cargo_tools;
mod collection;
mod conda;
mod cross;
mod demo;
mod deny;
mod dist;
mod docker;
mod emulators;
mod http_clients;
mod image;
mod install;
mod jobs;
mod lint;
mod manuals;
mod nextest;
mod nodes;
mod notices;
mod npm;
mod packaged_manual;
mod packages;
mod pictures;
mod push_images;
mod python;
mod reaper;
mod release;
mod release_build;
mod released;
mod repo;
mod selection;
mod shell;
mod signing_key;
mod soak;
mod stage;
mod step;
mod suite;
mod totals;
mod unpacked;
#[cfg(test)]
mod workflows;
mod workspace;

use std::process::ExitCode;

use clap::Parser;

use args::Command;

fn main() -> ExitCode {
    let command = Command::parse();
    if !cfg!(target_os = "linux") {
        eprintln!(
            "rusty-kv and its tests need Linux. On this system, build and run it in containers: see \
             docs/building.md and docs/containers.md."
        );
        return ExitCode::FAILURE;
    }

    let result = match command {
        Command::Test(args) => return suite::run(&args),
        Command::Demo { keep } => demo::run(keep),
        Command::Bench(args) => bench::run(&args),
        Command::Soak(args) => soak::run(&args),
        Command::BuildReleased => released::build(),
        Command::Deny => deny::run(),
        Command::PushImages(args) => push_images::run(&args),
        Command::Cross => release_build::cross_build(),
        Command::Dist { arch, out, for_tests: None } => dist::run(arch, out),
        Command::Dist { for_tests: Some(profile), .. } => dist::for_tests(profile),
        Command::Image(args) => image::run(args),
        Command::Repo(args) => repo::run(&args),
        Command::Release(args) => release::run(&args),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            eprintln!("{} failed: {message}", std::env::args().nth(1).unwrap_or_default());
            ExitCode::FAILURE
        }
    }
}
