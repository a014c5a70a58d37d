//! A data directory in memory: which file systems count, the alert, and the packaged service's refusal.

use std::{fs, path::PathBuf, process::Command, sync::Arc};

use alerts::{Condition, Monitor, Severity};
use config::{HostEnv, InMemory, Request};
use node::startup::PreparedNode;
use storage::MemGenerations;

use crate::cluster::{Cluster, wait_for};

const UNIT: &str = include_str!("../../../../../systemd/rusty-kv.service");

/// A directory on a tmpfs, which is removed with this value.
struct TmpfsDir(PathBuf);

impl TmpfsDir {
    fn new(test: &str) -> TmpfsDir {
        TmpfsDir(format!("/dev/shm/rusty-kv-{test}-{}", std::process::id()).into())
    }
}

impl Drop for TmpfsDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[tokio::test]
async fn service_does_not_start_in_memory() {
    let memory = TmpfsDir::new("service");
    let service: Vec<_> =
        UNIT.lines().filter_map(|line| line.strip_prefix("Environment=")?.split_once('=')).collect();
    let open = async |name: &str, vars: &[(&str, &str)]| {
        let mut vars: Vec<_> = vars.iter().map(|(name, value)| (name.into(), value.into())).collect();
        vars.push(("RUSTY_KV_NODE_DATA_DIR".into(), memory.0.join(name).into()));
        let host_env = HostEnv { default_file: PathBuf::new(), vars, hostname: "pi1".into() };
        let config = config::load(&Request::default(), &host_env).unwrap();
        PreparedNode::open(config, |_| Arc::new(MemGenerations::new())).await.map(drop)
    };

    assert!(open("a", &service).await.unwrap_err().contains("storage.allow_memory"));
    assert!(!memory.0.exists());
    assert_eq!(open("a", &[]).await, Ok(()), "by hand");
    assert!(
        open("a", &service).await.unwrap_err().contains("storage.allow_memory"),
        "although it is not new"
    );

    assert_eq!(
        open("b", &[&service[..], &[("RUSTY_KV_STORAGE_ALLOW_MEMORY", "true")]].concat()).await,
        Ok(())
    );
}

#[tokio::test]
async fn alert_is_critical_unless_memory_is_allowed() {
    let memory = TmpfsDir::new("alert");
    let cluster = Cluster::start_with(|config| {
        if config.data_dir.ends_with("0") {
            config.storage.in_memory = InMemory::Alert;
        }
        config.data_dir = memory.0.join(config.port.to_string());
    })
    .await;

    let monitor = Monitor::new(cluster.node(1).clone());
    let alerts = async || {
        let mut alerts = monitor.current().await.alerts.clone();
        alerts.retain(|alert| alert.condition == Condition::DataInMemory);
        Some(alerts).filter(|alerts| !alerts.is_empty())
    };
    let alerts = wait_for("the alert holds", alerts).await;
    let found: Vec<_> = alerts.iter().map(|alert| (alert.node, alert.condition.severity())).collect();
    assert_eq!(found, [(Some(cluster.node(0).id()), Severity::Critical)]);
}

#[test]
fn overlay_is_judged_by_its_upper_layer() {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-ec"]);
        command
    };
    let script = r#"
        judge() { "$0" --config /dev/null --data-dir "$1/new" --describe-config >out; grep -c in_memory out || true; }
        overlay() { mkdir "$1/up" "$1/work"; mount -t overlay -o "lowerdir=card,upperdir=$1/up,workdir=$1/work" none $2; }
        mkdir card disk "the memory" ram pi container
        mount -t tmpfs -o size=9m none "the memory"; mount -t ramfs none ram
        overlay "the memory" pi && overlay disk container || exit 77
        for dir in disk container "the memory" ram pi; do judge "$dir"; done
        umount container; chmod -R u+rwx disk
    "#;

    // Unlike `/tmp`, the build directory is on a disk.
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("overlay-{}", std::process::id()));
    fs::create_dir_all(&dir).unwrap();
    let output = unshare().args([script, env!("CARGO_BIN_EXE_rusty-kvd")]).current_dir(&dir).output();
    let _ = fs::remove_dir_all(&dir);

    let has_namespace = unshare().arg("true").status().is_ok_and(|status| status.success());
    let Some(output) = output.ok().filter(|output| has_namespace && output.status.code() != Some(77)) else {
        return storage::testing::report_skipped("no overlay can be mounted here");
    };
    assert_eq!(String::from_utf8_lossy(&output.stdout), "0\n0\n1\n1\n1\n", "{output:?}");
}
