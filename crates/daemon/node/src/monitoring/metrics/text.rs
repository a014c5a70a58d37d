//! The metrics as text, in Prometheus' exposition format 0.0.4.

use std::fmt::Write as _;

use super::families::{FAMILIES, Family, MetricsSnapshot, Sample, Value};
use crate::{
    Node,
    monitoring::counters::durations::{BOUNDS_US, HistogramTotals},
};

pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Returns all current metrics of a node, as the body of a response.
pub fn render(node: &Node) -> String {
    let snapshot = MetricsSnapshot::at(node);
    let mut text = String::new();
    for family in &FAMILIES {
        write_family(&mut text, family, (family.read)(&snapshot));
    }
    text
}

/// Appends a family's header and samples, or nothing if it has no samples.
fn write_family(text: &mut String, family: &Family, samples: Vec<Sample>) {
    if samples.is_empty() {
        return;
    }

    let Family { name, kind, help, .. } = family;
    let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");

    for Sample { labels, value } in samples {
        let labels: Vec<String> = family
            .labels
            .iter()
            .zip(labels)
            .map(|(label, value)| format!("{label}=\"{}\"", escaped(&value)))
            .collect();
        match value {
            Value::Number(number) => write_line(text, name, "", &labels, number),
            Value::Histogram(totals) => write_histogram(text, name, labels, &totals),
        }
    }
}

/// Appends a histogram's sum, count and cumulative buckets.
fn write_histogram(text: &mut String, name: &str, mut labels: Vec<String>, totals: &HistogramTotals) {
    write_line(text, name, "_sum", &labels, totals.sum_s);
    write_line(text, name, "_count", &labels, totals.count);

    let bounds = BOUNDS_US.iter().map(|bound| (*bound as f64 / 1e6).to_string());
    for (bound, count) in bounds.chain(["+Inf".into()]).zip(totals.within.into_iter().chain([totals.count])) {
        labels.push(format!("le=\"{bound}\""));
        write_line(text, name, "_bucket", &labels, count);
        labels.pop();
    }
}

/// Appends the line of one sample. Each of `labels` is already formatted as `name="value"`.
fn write_line(text: &mut String, name: &str, suffix: &str, labels: &[String], value: impl std::fmt::Display) {
    let _ = match labels {
        [] => writeln!(text, "{name}{suffix} {value}"),
        _ => writeln!(text, "{name}{suffix}{{{}}} {value}", labels.join(",")),
    };
}

/// Escapes a label's value. Nodes choose their names themselves, so a name may contain special characters.
fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::monitoring::{counters::durations::DurationHistogram, metrics::Kind};

    fn render_family(kind: Kind, labels: &'static [&'static str], samples: Vec<Sample>) -> String {
        let mut text = String::new();
        write_family(
            &mut text,
            &Family { name: "n", kind, labels, help: "What it is.", read: |_| Vec::new() },
            samples,
        );
        text
    }

    #[test]
    fn each_kind_of_line_is_as_the_format_wants_it() {
        let number = |labels: &[&str], number| Sample {
            labels: labels.iter().map(ToString::to_string).collect(),
            value: Value::Number(number),
        };
        assert_eq!(
            render_family(Kind::Gauge, &[], vec![number(&[], 3)]),
            "# HELP n What it is.\n# TYPE n gauge\nn 3\n"
        );
        assert_eq!(render_family(Kind::Gauge, &[], Vec::new()), "", "unknown values are left out");
        let labelled = render_family(Kind::Counter, &["peer", "name"], vec![number(&["1", "a\"b\\c\nd"], 4)]);
        assert!(labelled.ends_with("\nn{peer=\"1\",name=\"a\\\"b\\\\c\\nd\"} 4\n"), "{labelled}");

        let durations = DurationHistogram::default();
        durations.add(Duration::from_millis(2));
        durations.add(Duration::from_secs(60));
        let totals = Sample { labels: vec!["read".into()], value: Value::Histogram(durations.totals()) };
        let text = render_family(Kind::Histogram, &["request"], vec![totals]);
        for line in [
            "# TYPE n histogram",
            "n_sum{request=\"read\"} 60.002",
            "n_count{request=\"read\"} 2",
            "n_bucket{request=\"read\",le=\"0.0005\"} 0",
            "n_bucket{request=\"read\",le=\"0.0025\"} 1",
            "n_bucket{request=\"read\",le=\"30\"} 1",
            "n_bucket{request=\"read\",le=\"+Inf\"} 2",
        ] {
            assert!(text.lines().any(|written| written == line), "{line} is missing in\n{text}");
        }
    }
}
