//! Output: one line per measurement, and a summary table.

use std::time::Duration;

use super::{Connections, Kind, Stats};

/// Prints the result of one measurement as a line.
pub fn row(store: &str, kind: Kind, clients: usize, connections: Connections, stats: &Stats) {
    let per_request = |time: Duration| time.as_secs_f64() * 1e6 / stats.done.max(1) as f64;
    println!(
        "{store:<10} {:<7} {clients:>4} clients {:<14} {:>8.0}/s   p50 {:>7.2} ms   p99 {:>7.2} ms   CPU per \
         request: servers {:>4.0} us, clients {:>3.0} us{}",
        kind.name(),
        connections.name(clients),
        stats.per_second,
        ms(stats.p50),
        ms(stats.p99),
        per_request(stats.usage.servers),
        per_request(stats.usage.clients),
        if stats.failed > 0 { format!("   {} FAILED", stats.failed) } else { String::new() },
    );
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Writes => "writes",
            Kind::Reads => "reads",
        }
    }
}

impl Connections {
    pub fn name(self, clients: usize) -> String {
        match self {
            Connections::Shared(_) => format!("on {} conns", self.of(clients)),
            Connections::OneEach => "one conn each".into(),
        }
    }
}

/// A summary table: our results, those that they are compared with, and the ratios.
pub struct Table {
    ours: &'static str,
    beside: &'static str,
    lines: Vec<Line>,
}

/// One row of a table. `ours` and `theirs` have the same unit; `theirs` is `None` if there is no comparison.
pub struct Line {
    pub what: String,
    pub ours: f64,
    pub theirs: Option<f64>,
}

impl Table {
    /// Creates an empty table with these column headings.
    pub fn new(ours: &'static str, beside: &'static str) -> Table {
        Table { ours, beside, lines: Vec::new() }
    }

    pub fn add(&mut self, what: impl Into<String>, ours: f64, theirs: Option<f64>) {
        self.lines.push(Line { what: what.into(), ours, theirs });
    }

    pub fn print(&self) {
        if self.lines.is_empty() {
            return;
        }

        println!("\n{:<44} {:>10} {:>10} {:>8}", "", self.ours, self.beside, "ratio");
        for line in &self.lines {
            let (theirs, ratio) = match line.theirs {
                Some(theirs) => (number(theirs), format!("{:.2}x", line.ours / theirs)),
                None => ("-".into(), "-".into()),
            };
            println!("{:<44} {:>10} {theirs:>10} {ratio:>8}", line.what, number(line.ours));
        }
    }
}

fn number(value: f64) -> String {
    if value >= 100.0 { format!("{value:.0}") } else { format!("{value:.2}") }
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
