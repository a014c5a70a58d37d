//! `cargo xtask bench`: builds optimized programs, fetches the store to compare with, and starts the `bench`
//! program of `tests/bench`.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use bench_options::Part;

use crate::apt;
use crate::args::{BenchArgs, ComparedStore};
use crate::http_clients;
use crate::packages;
use crate::shell;
use crate::unpacked::UnpackedProgram;
use crate::workspace::Profile;

/// etcd, the most common alternative to this store. Its directory names the version, because earlier runs may
/// have left Debian 12's version 3.4 in `etcd`.
const ETCD: UnpackedProgram =
    UnpackedProgram { dir: "etcd-3.5", packages: &["etcd-server/trixie"], program: "usr/bin/etcd" };

/// NATS, the fastest alternative found. It comes from Debian 13, because the version in Debian 12 cannot sync
/// each message.
const NATS: UnpackedProgram =
    UnpackedProgram { dir: "nats", packages: &["nats-server/trixie"], program: "usr/sbin/nats-server" };

pub fn run(args: &BenchArgs) -> Result<(), String> {
    args.options.check()?;

    packages::install_missing(packages::BUILD)?;
    if args.options.cards {
        packages::install_missing(packages::CARDS)?;
    }
    if args.options.does(Part::H2load) {
        packages::install_missing(packages::H2LOAD)?;
    }
    if args.options.does(Part::Links) || args.options.does(Part::Plug) {
        packages::install_missing(packages::NETWORKS)?;
    }
    if args.options.is_idle() || args.options.does(Part::Links) {
        http_clients::fetch_rclone();
    }
    Profile::Release.build(&["server", "client", "bench"])?;

    let mut bench = Command::new(Profile::Release.dir().join("bench"));
    match args.beside {
        Some(ComparedStore::Etcd) => {
            bench.arg("--beside-etcd").arg(fetch_from_debian_13(&ETCD)?);
        }
        Some(ComparedStore::Nats) => {
            bench.arg("--beside-nats").arg(fetch_from_debian_13(&NATS)?);
        }
        None => {}
    }

    // The first two words are `xtask bench`.
    shell::run(bench.args(forwarded_args(env::args_os().skip(2))))
}

/// Returns the arguments for the `bench` program: `words` without the options that only xtask knows.
fn forwarded_args(mut words: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut args = Vec::new();
    while let Some(word) = words.next() {
        if word == "--beside" {
            let _store = words.next();
        } else if word != "--shipped" && !word.to_string_lossy().starts_with("--beside=") {
            args.push(word);
        }
    }
    args
}

/// Unpacks the store's package unless that was done before, and returns the path of its server.
fn fetch_from_debian_13(store: &UnpackedProgram) -> Result<PathBuf, String> {
    if store.program().is_file() {
        return Ok(store.program());
    }
    store.fetch_with(Some(&apt::config_for("debian-13", &["trixie"])?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_options_are_not_forwarded() {
        let of = |line: &str| forwarded_args(line.split(' ').map(OsString::from));
        assert_eq!(of("--beside etcd --seconds 3"), ["--seconds", "3"]);
        assert_eq!(of("--unary --beside=nats"), ["--unary"]);
        assert_eq!(of("--shipped idle --beside-build old"), ["idle", "--beside-build", "old"]);
    }
}
