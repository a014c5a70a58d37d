//! Adds up many runs, prints their failures, and shows which faults and properties they covered.

use crate::run::Plan;
use crate::{
    properties::{self, Property},
    run::{Report, fault},
    runner::RunOutcome,
    shrink::{replay_line, shrink},
};

/// Each class of faults must take effect in this share of the runs. Otherwise they prove nothing about it.
pub const ACTED_MIN_PERCENT: u64 = 5;
/// The number of failing seeds that are simplified and shown.
const SHOWN_MAX: u64 = 3;

#[derive(Debug, Default)]
pub struct Summary {
    pub seeds: u64,
    pub failed: u64,
    pub events: u64,
    pub committed: u64,
    /// For each class of faults: the number of runs in which it took effect.
    acted: [u64; fault::ALL.len()],
    /// For each property and class of faults: the number of checks in runs in which the class took effect.
    checks: Vec<[u64; fault::ALL.len()]>,
    /// For each property: the number of checks in all runs.
    total_checks: Vec<u64>,
}

impl Summary {
    /// Adds a run. A failure is printed with the command that replays it; the first few are simplified first.
    pub fn take(&mut self, plan: Plan, outcome: &RunOutcome) {
        self.seeds += 1;
        self.count(&outcome.report);

        let Some(broken) = &outcome.broken else { return };
        self.failed += 1;
        println!("FAILED seed {}: {broken}", plan.seed);
        if self.failed <= SHOWN_MAX {
            let small = shrink(plan, broken.property);
            let left: Vec<String> = small.faults.iter().map(|fault| fault.name()).collect();
            println!(
                "  shrunk to {} events before the liveness phase, with {}",
                small.events_max,
                left.join(", ")
            );
            println!("  replay: {}", replay_line(&small));
        } else {
            println!("  replay: {}", replay_line(&plan));
        }
    }

    fn count(&mut self, report: &Report) {
        self.events += report.events;
        self.committed += report.committed;

        self.checks.resize(properties::ALL.len(), [0; fault::ALL.len()]);
        self.total_checks.resize(properties::ALL.len(), 0);
        for (row, property) in properties::ALL.into_iter().enumerate() {
            self.total_checks[row] += report.checks.of(property);
            for (column, fault) in fault::ALL.into_iter().enumerate() {
                if report.acted(fault) {
                    self.checks[row][column] += report.checks.of(property);
                }
            }
        }

        for (column, fault) in fault::ALL.into_iter().enumerate() {
            self.acted[column] += u64::from(report.acted(fault));
        }
    }

    /// Describes the classes of faults that took effect in too few runs, and the properties never checked.
    pub fn gaps(&self) -> Vec<String> {
        let rare_faults = fault::ALL
            .into_iter()
            .zip(self.acted)
            .filter(|(_, acted)| acted * 100 < self.seeds * ACTED_MIN_PERCENT);
        let mut gaps: Vec<String> = rare_faults
            .map(|(fault, acted)| format!("{} acted in {acted} of {} seeds only", fault.name(), self.seeds))
            .collect();

        let was_checked =
            |property: Property| self.total_checks.get(property as usize).is_some_and(|checks| *checks > 0);
        let unchecked = properties::ALL
            .into_iter()
            .filter(|property| *property != Property::Asserts && !was_checked(*property));
        gaps.extend(unchecked.map(|property| format!("{property:?} was never looked at")));
        gaps
    }

    /// Formats the number of checks as a table, with a row for each property and a column for each class of
    /// faults.
    pub fn table(&self) -> String {
        let mut lines = vec![
            "times that a property was looked at in runs in which a class of faults acted (k: \
                  thousands, M: millions)"
                .to_owned(),
        ];
        let names: Vec<String> =
            fault::ALL.iter().map(|fault| fault.name().chars().take(7).collect()).collect();
        let cells = |cells: Vec<String>| cells.iter().map(|cell| format!("{cell:>8}")).collect::<String>();
        lines.push(format!("{:<22}{:>8}{}", "", "all", cells(names)));

        for (row, property) in properties::ALL
            .into_iter()
            .enumerate()
            .filter(|(row, _)| self.total_checks.get(*row).is_some_and(|n| *n > 0))
        {
            let numbers = self.checks[row].iter().map(|number| abbreviate(*number)).collect();
            lines.push(format!(
                "{:<22}{:>8}{}",
                format!("{property:?}"),
                abbreviate(self.total_checks[row]),
                cells(numbers)
            ));
        }

        lines.push(format!(
            "{:<22}{:>8}{}",
            "seeds",
            self.seeds,
            cells(self.acted.iter().map(u64::to_string).collect())
        ));
        lines.join("\n")
    }
}

fn abbreviate(number: u64) -> String {
    match number {
        0..10_000 => number.to_string(),
        10_000..10_000_000 => format!("{}k", number / 1_000),
        _ => format!("{}M", number / 1_000_000),
    }
}
