//! The documentation, the alerts and the dashboard name only metrics that exist. `UPDATE_METRICS=1` rewrites
//! the table in the documentation.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use node::monitoring::metrics::{FAMILIES, Family, Kind};

const TABLE_HEAD: &str = "| name | type | labels | what |\n|---|---|---|---|\n";

#[test]
fn the_page_has_the_table_of_all_metrics() {
    let path = packaging().join("../docs/monitoring.md");
    let page = fs::read_to_string(&path).unwrap();
    let (prose, table) = page.split_once(TABLE_HEAD).expect("the page ends with the table");
    let generated: String = FAMILIES.iter().map(row).collect();

    if std::env::var_os("UPDATE_METRICS").is_some() {
        fs::write(&path, format!("{prose}{TABLE_HEAD}{generated}")).unwrap();
        return;
    }
    assert!(
        table == generated,
        "{} is out of step: run this test with UPDATE_METRICS=1 and look at the difference",
        path.display()
    );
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

/// Formats a metric as a row of the table in the documentation.
fn row(family: &Family) -> String {
    let labels: Vec<String> = family.labels.iter().map(|label| format!("`{label}`")).collect();
    format!("| `{}` | {} | {} | {} |\n", family.name, family.kind, labels.join(", "), family.help)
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
