//! Examines the node of this machine, if there is one: its service, its own report, its configuration, its
//! port and its disk.
//!
//! There is a node if systemd knows the service, a node answers at a socket, or `RUSTY_KV_SOCKET` is set. A
//! socket file alone may be years old.
//!
//! A named socket may belong to another node than the service's. Then the service is not examined, and this
//! machine's configuration counts only if it is that node's.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use proto::v1::StatusResponse;
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    commands::{
        cluster::recover::program,
        doctor::{
            disk,
            facts::{Config, EXIT_CONFIG, Hidden, LocalNode, NoSyncs, ServiceFacts, Syncs},
            program::{run_program, stdout_of},
        },
    },
    local_node::socket,
};
use client::admission;

const UNIT: &str = "rusty-kv.service";
/// systemd has this unit if /etc/fstab mounts a disk at /var/lib/rusty-kv.
const DISK_UNIT: &str = r"var-lib-rusty\x2dkv.mount";
/// Every data directory that a node has opened has this file.
const LOCK_FILE: &str = "LOCK";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The state of a listening socket in the kernel's tables.
const LISTEN_STATE: &str = "0A";
const TCP_TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];

/// Gathers the facts about this machine's node, or returns `None` if there is none. The caller adds the
/// disk's speed, the large files and the size of the thumbnail cache.
pub async fn examine() -> Option<LocalNode> {
    let status_reply = async {
        let socket = socket::present()?;
        Some(admission::local_status(&socket, ANSWER_TIMEOUT).await)
    };
    let other_socket = socket::of_another_node();
    let is_service = other_socket.is_none();
    let (status_reply, service) =
        tokio::join!(status_reply, spawn_blocking(move || is_service.then(service).flatten()));
    let service = service.expect("asking systemd does not panic");

    let has_node = service.is_some() || socket::is_named() || matches!(status_reply, Some(Ok(_)));
    if !has_node {
        return None;
    }

    let config = spawn_blocking(config).await.expect("asking rusty-kvd does not panic");
    let config = match other_socket {
        Some(socket) => {
            let status = status_reply.clone().and_then(Result::ok);
            // The directory may be on a disk that hangs.
            let task = spawn_blocking(move || config_of(&socket, status.as_ref(), config));
            let result = timeout(ANSWER_TIMEOUT, task).await;
            result.ok().and_then(Result::ok).flatten().map(Ok)
        }
        None => config,
    };

    let disk = (!is_service && config.is_none()).then(|| {
        let why = "the data directory of the node with this socket was not found".into();
        Err(NoSyncs::Hidden(Hidden { why, next: String::new() }))
    });
    let port = match (&status_reply, &config) {
        (Some(Ok(status)), _) => u16::try_from(status.port).ok(),
        (_, Some(Ok(config))) => Some(config.port),
        _ => None,
    };

    Some(LocalNode {
        thumbnail_bytes: 0,
        service,
        status_reply,
        config,
        port_taken: port.and_then(port_taken),
        disk,
        large_files: Vec::new(),
    })
}

/// Works out the configuration of the node at `socket`: `machine_config` if that belongs to this node, or
/// else the little that the socket's path and `status` reveal. Returns `None` if the data directory is
/// unknown.
fn config_of(
    socket: &Path,
    status: Option<&StatusResponse>,
    machine_config: Option<Result<Config, String>>,
) -> Option<Config> {
    let machine_config = machine_config.and_then(Result::ok);
    let port = status.and_then(|status| u16::try_from(status.port).ok());
    let socket = std::path::absolute(socket).ok()?;

    // The socket is in the data directory, unless systemd gave the node a runtime directory.
    let Some(dir) = socket.parent().filter(|dir| dir.join(LOCK_FILE).exists()) else {
        return machine_config.filter(|config| Some(config.port) == port);
    };

    machine_config.filter(|config| socket::is_same_path(&config.data_dir, dir)).or_else(|| {
        Some(Config {
            data_dir: dir.into(),
            // No program listens at port 0, so an unknown port is never reported as taken.
            port: port.unwrap_or(0),
            cluster_name: status.map(|status| status.cluster_name.clone()).unwrap_or_default(),
            // The defaults.
            mdns: true,
            mdns_when_closed: true,
            ..Config::default()
        })
    })
}

/// Measures how fast the node's disk syncs writes, and waits no longer than `time`.
pub async fn examine_disk(config: &Config, time: Duration) -> Result<Syncs, NoSyncs> {
    let dir = config.data_dir.clone();
    spawn_blocking(move || disk::measure(&dir, time)).await.expect("asking a program does not panic")
}

/// Asks systemd about the node's service. Returns `None` if there is no such service, or no answer.
fn service() -> Option<ServiceFacts> {
    let properties = "LoadState,ActiveState,SubState,StatusText,ExecMainStatus,NRestarts,UnitFileState";
    let service = parse_service(&stdout_of("systemctl", &["show", "--property", properties, UNIT])?)?;
    let disk = stdout_of("systemctl", &["show", "--property", "LoadState,ActiveState", DISK_UNIT])
        .unwrap_or_default();
    Some(ServiceFacts { lacks_disk: is_unmounted(&disk), ..service })
}

/// Returns a value from the output of `systemctl show`; empty if the property is absent.
fn property<'a>(output: &'a str, name: &str) -> &'a str {
    output.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

/// Returns whether the properties of a mount unit show a disk that is configured, but not mounted.
fn is_unmounted(mount_unit: &str) -> bool {
    property(mount_unit, "LoadState") == "loaded" && property(mount_unit, "ActiveState") != "active"
}

fn parse_service(output: &str) -> Option<ServiceFacts> {
    let value = |name: &str| property(output, name);
    (value("LoadState") == "loaded").then(|| ServiceFacts {
        state: value("ActiveState").into(),
        detail: value("SubState").into(),
        status_text: value("StatusText").into(),
        exit_code: value("ExecMainStatus").parse().unwrap_or_default(),
        restarts: value("NRestarts").parse().unwrap_or_default(),
        starts_at_boot: value("UnitFileState") == "enabled",
        lacks_disk: false,
    })
}

/// Asks `rusty-kvd` for its configuration, or for the errors in it. Returns `None` without a usable answer.
fn config() -> Option<Result<Config, String>> {
    let output = run_program(Command::new(program()?).arg("--describe-config"))?;
    match output.exit_code {
        Some(0) => toml::from_str(&output.stdout).ok().map(Ok),
        Some(EXIT_CONFIG) => Some(Err(output.stderr.trim().into())),
        _ => None,
    }
}

/// Returns whether any program listens on the TCP port; `None` if the kernel does not report that.
fn port_taken(port: u16) -> Option<bool> {
    let tables: Vec<String> =
        TCP_TABLES.iter().filter_map(|table| std::fs::read_to_string(Path::new(table)).ok()).collect();
    (!tables.is_empty()).then(|| tables.iter().any(|table| listens(table, port)))
}

/// Searches a table in the format of /proc/net/tcp for a socket that listens on `port`.
fn listens(table: &str, port: u16) -> bool {
    let port_suffix = format!(":{port:04X}");
    table.lines().skip(1).any(|line| {
        let mut columns = line.split_whitespace().skip(1);
        columns.next().is_some_and(|local| local.ends_with(&port_suffix))
            && columns.nth(1) == Some(LISTEN_STATE)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_there_only_if_its_unit_is() {
        let output = "NRestarts=2\nExecMainStatus=78\nLoadState=loaded\nActiveState=failed\nSubState=failed\nUnitFileState=enabled\nStatusText=a=b\n";
        let service = parse_service(output).unwrap();
        assert_eq!(
            (service.state.as_str(), service.exit_code, service.restarts, service.status_text.as_str()),
            ("failed", 78, 2, "a=b")
        );
        assert!(service.starts_at_boot);
        assert_eq!(parse_service("LoadState=not-found\nActiveState=inactive\n"), None);
    }

    #[test]
    fn a_disk_is_missing_only_where_one_is_to_be_mounted() {
        let is_unmounted = |load, active| is_unmounted(&format!("LoadState={load}\nActiveState={active}\n"));
        assert!(is_unmounted("loaded", "inactive") && is_unmounted("loaded", "failed"));
        assert!(!is_unmounted("loaded", "active") && !is_unmounted("not-found", "inactive"));
    }

    #[test]
    fn another_node_is_not_judged_by_this_machines_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("control.sock");
        let machine = Config { data_dir: "/var/lib/rusty-kv".into(), port: 50051, ..Config::default() };
        let config_at = |port, configured: &Config| {
            let status = StatusResponse { port, ..StatusResponse::default() };
            config_of(&socket, Some(&status), Some(Ok(configured.clone())))
        };
        assert_eq!((config_at(50051, &machine), config_at(50052, &machine)), (Some(machine.clone()), None));

        std::fs::write(dir.path().join(LOCK_FILE), "").unwrap();
        assert_eq!(config_at(50051, &machine).unwrap().data_dir, dir.path());

        let own = Config { data_dir: dir.path().into(), ..machine };
        assert_eq!(config_at(50051, &own), Some(own));
    }

    #[test]
    fn only_listeners_take_a_port() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue\n   \
                     0: 00000000:C383 00000000:0000 0A 00000000:00000000 00:00000000\n   \
                     1: 0100007F:C350 0100007F:C383 01 00000000:00000000 00:00000000\n";
        assert!(listens(table, 50051) && !listens(table, 50000) && !listens("", 50051));
    }

    #[test]
    fn config_allows_unknown_fields() {
        let output = "data_dir = '/var/lib/rusty-kv'\nport = 50051\ncluster_name = 'attic'\nmdns = \
                    true\nmdns_when_closed = true\nnew = 1\n";
        let config: Config = toml::from_str(output).unwrap();
        assert_eq!((config.port, config.free_bytes), (50051, None));
    }
}
