//! Metrics keep their names, and the alerts and the dashboard name only metrics that exist.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use node::monitoring::metrics::{FAMILIES, Family, Kind};

/// The metrics that users may rely on, one on each line: its name, its type and its labels. Lines are only
/// ever added. An end-to-end test checks that a node exports all of them.
const STABLE_METRICS: &str = include_str!("stable_metrics.txt");

#[test]
fn metrics_keep_their_names_types_and_labels() {
    let stable: BTreeSet<String> = STABLE_METRICS.lines().map(String::from).collect();
    let exported: BTreeSet<String> = FAMILIES.iter().map(signature).collect();
    assert_eq!(exported.len(), FAMILIES.len(), "a metric is defined twice");

    let lost: Vec<&String> = stable.difference(&exported).collect();
    assert!(lost.is_empty(), "users' queries rely on these metrics, which were changed or removed: {lost:?}");

    let added: Vec<&String> = exported.difference(&stable).collect();
    assert!(added.is_empty(), "add these new metrics to stable_metrics.txt: {added:?}");
}

#[test]
fn alerts_and_dashboard_ask_for_metrics_that_there_are() {
    let series: BTreeSet<String> = FAMILIES.iter().flat_map(series_of).collect();
    for file in ["prometheus/rusty-kv.rules.yml", "grafana/rusty-kv.json"] {
        let text = fs::read_to_string(packaging().join(file)).unwrap();
        let asked: BTreeSet<&str> = text
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .filter(|word| word.starts_with("rusty_kv_"))
            .collect();
        assert!(asked.len() >= 5, "{file} asks for little: {asked:?}");
        for name in asked {
            assert!(series.contains(name), "{file}: there is no {name}");
        }
    }
}

#[test]
fn each_alert_says_what_is_wrong_and_what_to_do() {
    let rules = fs::read_to_string(packaging().join("prometheus/rusty-kv.rules.yml")).unwrap();
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    assert!(alerts.len() > 5);
    for alert in alerts {
        let name = alert.lines().next().unwrap();
        assert!(
            ["severity: ", "summary: ", "description: "].iter().all(|part| alert.contains(part)),
            "{name}"
        );
    }
}

/// Formats a metric as a line of [`STABLE_METRICS`].
fn signature(family: &Family) -> String {
    let labels = family.labels.join(" ");
    format!("{} {} {labels}", family.name, family.kind).trim_end().to_owned()
}

/// The names under which the samples of a metric are stored.
fn series_of(family: &Family) -> Vec<String> {
    match family.kind {
        Kind::Histogram => ["bucket", "sum", "count"].map(|part| format!("{}_{part}", family.name)).into(),
        _ => vec![family.name.to_owned()],
    }
}

fn packaging() -> PathBuf {
    let crate_dir = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    Path::new(&crate_dir).join("../../../packaging")
}
