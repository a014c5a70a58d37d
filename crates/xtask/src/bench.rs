//! `cargo xtask bench`: builds the programs, fetches the store to compare with, and starts the rigs' `bench`
//! program.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use crate::apt;
use crate::args::{BenchRequest, Peer};
use crate::packages;
use crate::unpacked::Unpacked;
use crate::workspace;

/// The most common alternative to this store.
const ETCD: Unpacked = Unpacked { dir: "etcd", packages: &["etcd-server"], program: "usr/bin/etcd" };

/// The fastest alternative found. The version in Debian 12 cannot sync each message.
const NATS: Unpacked =
    Unpacked { dir: "nats", packages: &["nats-server/trixie"], program: "usr/sbin/nats-server" };

/// The clients of a measurement are in the rigs, which the tests compile with little optimization.
const FAST_CLIENTS: &str = "profile.release.package.rigs.opt-level=3";

pub fn run(request: &BenchRequest) -> ExitCode {
    match prepare(request)
        .and_then(|mut command| command.status().map_err(|error| format!("bench did not start: {error}")))
    {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(status) => complain(&format!("it ended with {status}")),
        Err(complaint) => complain(&complaint),
    }
}

fn complain(complaint: &str) -> ExitCode {
    eprintln!("bench failed: {complaint}");
    ExitCode::FAILURE
}

fn prepare(request: &BenchRequest) -> Result<Command, String> {
    packages::install_missing(packages::BUILD)?;
    let (programs, more) = (["server", "client", "bench"], ["--config", FAST_CLIENTS]);
    let bench = match request.as_shipped {
        true => workspace::build_as_shipped(&programs, &more)?.join("bench"),
        false => {
            workspace::build_with(&programs, &more)?;
            workspace::binary("bench")
        }
    };
    let mut command = Command::new(bench);
    command.args(&request.rest);
    match request.beside {
        Some(Peer::Etcd) => drop(command.arg("--beside-etcd").arg(ETCD.fetch()?)),
        Some(Peer::Nats) => drop(command.arg("--beside-nats").arg(fetch_nats()?)),
        None => {}
    }
    Ok(command)
}

fn fetch_nats() -> Result<PathBuf, String> {
    if NATS.program().is_file() {
        return Ok(NATS.program());
    }
    NATS.fetch_by(Some(&apt::knowing("debian-13", &["trixie"])?))
}
