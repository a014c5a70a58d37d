//! Alerts on a running cluster, and that the manual and the Prometheus rules cover every condition.

use std::time::Duration;

use alerts::{Condition, Monitor};
use node::{cluster::admin::transfer_leader, monitoring::status};
use replica::state::{self, Incident};
use store::{CameraName, NewCamera};

use crate::cluster::{Cluster, retry, wait_for};

/// How long the log must stay unchanged to count as idle: longer than the leader's interval for recording
/// alerts.
const IDLE: Duration = Duration::from_secs(6);

/// Returns the incident of `alert` about `node`, as the state of node `at` records it.
fn incident(cluster: &Cluster, at: usize, alert: &str, node: Option<u64>) -> Option<Incident> {
    let all = state::incidents(&*cluster.node(at).state()).unwrap();
    all.into_iter().find(|incident| incident.alert == alert && incident.node == node)
}

/// Returns since when the member `id` has been down, according to the status of node `at`.
fn down_since_ms(cluster: &Cluster, at: usize, id: u64) -> Option<u64> {
    status::local(cluster.node(at)).members.iter().find(|member| member.node_id == id)?.down_since_ms
}

#[tokio::test]
async fn down_since_survives_restart_and_leader_change() {
    let mut cluster = Cluster::start().await;
    let (leader, followers) = cluster.roles().await;
    let (gone, other, id) = (followers[0], followers[1], cluster.node(followers[0]).id().0);

    let before_ms = store::now().ms;
    let stopped = cluster.stop(gone).await;
    let recorded =
        async || incident(&cluster, other, "board-down", Some(id)).filter(Incident::is_open)?.since_ms;
    let since_ms = wait_for("the outage is recorded", recorded).await;
    assert!(since_ms.abs_diff(before_ms) < 15_000, "{since_ms} {before_ms}");

    let restarted = cluster.stop(leader).await;
    cluster.start_again(leader, restarted);
    let (first, others) = cluster.roles().await;
    let next = cluster.node(others[0]).id();
    let leads = async || {
        let _ = transfer_leader(cluster.node(first), Some(next)).await;
        (cluster.roles().await.0 != first).then_some(())
    };
    wait_for("the leader changes", leads).await;
    for at in [leader, other] {
        let agrees = async || down_since_ms(&cluster, at, id).filter(|ms| *ms == since_ms);
        wait_for("every board shows the recorded time", agrees).await;
    }

    cluster.start_again(gone, stopped);
    let ended = async || incident(&cluster, gone, "board-down", Some(id)).filter(|known| !known.is_open());
    assert_eq!(wait_for("the return is recorded", ended).await.since_ms, Some(since_ms));
}

#[tokio::test]
async fn lone_board_remembers_the_outage() {
    let mut cluster = Cluster::start().await;
    let (id, name) = (cluster.node(1).id().0, cluster.node(1).config().node_name.to_string());
    cluster.kill(1);
    wait_for("the outage is recorded", async || incident(&cluster, 0, "board-down", Some(id))).await;

    cluster.kill(2);
    let file = cluster.node(0).config().data_dir.join("outages");
    let is_saved = async || std::fs::read_to_string(&file).ok().filter(|text| text.contains("no-quorum"));
    wait_for("the outage is saved", is_saved).await;
    let since_ms = down_since_ms(&cluster, 0, id).unwrap();

    let stopped = cluster.stop(0).await;
    let stopped_ms = store::now().ms;
    cluster.start_again(0, stopped.without_state());
    let again_ms = wait_for("the board is down again", async || down_since_ms(&cluster, 0, id)).await;
    assert!(again_ms < stopped_ms - 4_000 && again_ms.abs_diff(since_ms) < 1_000, "{again_ms} {since_ms}");

    let report = Monitor::new(cluster.node(0).clone()).current().await;
    assert_eq!((report.has_quorum, report.alerts[0].condition), (false, Condition::NoQuorum));
    assert!(report.alerts[0].message.contains(&name), "{report:?}");
}

#[tokio::test]
async fn report_does_not_outlast_an_election() {
    let mut cluster = Cluster::start().await;
    let monitor = Monitor::new(cluster.node(0).clone());
    let reports_no_leader =
        async || monitor.current().await.unchecked.iter().any(|why| why.contains("no leader"));

    let stopped = cluster.stop(1).await;
    cluster.kill(2);
    wait_for("the report has no leader", async || reports_no_leader().await.then_some(())).await;

    cluster.start_again(1, stopped);
    let leader_id = || status::local(cluster.node(0)).leader_id;
    let under_a_leader = async || {
        let before = leader_id();
        let is_stale = reports_no_leader().await;
        (before != 0 && leader_id() == before).then_some(is_stale)
    };
    assert!(!wait_for("a leader is elected", under_a_leader).await);
}

#[tokio::test]
async fn silent_camera_is_recorded_once() {
    let cluster = Cluster::start().await;
    let camera = || NewCamera {
        name: CameraName::new("front").unwrap(),
        key_id: "RK1".into(),
        secret: "secret".into(),
        silent_after_s: Some(1),
        request: Some(1),
    };
    retry(async || cluster.admin(0).add_camera(camera()).await).await.unwrap();

    wait_for("the silence is recorded", async || incident(&cluster, 0, "camera-silent", None)).await;
    let report = Monitor::new(cluster.node(0).clone()).current().await;
    assert!(report.alerts.iter().any(|alert| alert.name() == "camera-silent" && alert.subject == "front"));
    wait_until_idle(&cluster).await;
}

#[tokio::test]
async fn healthy_cluster_writes_nothing() {
    let cluster = Cluster::start().await;
    wait_until_idle(&cluster).await;
    let monitor = Monitor::new(cluster.node(0).clone());
    let checked = async || Some(monitor.current().await).filter(|report| report.unchecked.is_empty());
    let report = wait_for("all boards respond", checked).await;
    assert!(report.alerts.is_empty() && report.has_quorum, "{report:?}");
}

/// Waits until the log has not grown for `IDLE`. One look is not enough: entries from the start, or from an
/// election on a busy machine, may still be to come.
async fn wait_until_idle(cluster: &Cluster) {
    let last_index = || status::local(cluster.node(0)).last_index;
    let is_idle = async || {
        let before = last_index();
        tokio::time::sleep(IDLE).await;
        (last_index() == before).then_some(())
    };
    wait_for("the log stops growing", is_idle).await;
}

#[test]
fn every_condition_has_a_rule_and_a_row() {
    let root = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the tests") + "/../../..";
    let read = |file: &str| std::fs::read_to_string(format!("{root}/{file}")).unwrap();
    let (rules, manual) = (read("packaging/prometheus/rusty-kv.rules.yml"), read("docs/alerts.md"));
    assert_eq!(rules.matches("rusty_kv_alert{").count(), Condition::ALL.len());

    for condition in Condition::ALL {
        let (name, severity) = (condition.name(), condition.severity().name());
        let query = format!("rusty_kv_alert{{alert=\"{name}\"}}");
        let rule = rules.split("- alert: ").find(|rule| rule.contains(&query)).expect(name);
        assert!(rule.contains(&format!("severity: {severity}")), "{rule}");

        let row_start = format!("| `{name}` | {severity} |");
        assert!(manual.lines().any(|row| row.starts_with(&row_start)), "the manual lacks {row_start}");
    }
}
