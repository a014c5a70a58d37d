//! Prints the findings: one line each, followed by any advice and next step. The missing steps of the guide
//! follow the summary, on stderr, because scripts read the lines of stdout as findings.

use super::checks::has_closed_ports;
use super::json::{Check, Examination, MissingStep};
use crate::{
    commands::doctor::finding::{CheckState, Finding, GuideStep},
    terminal::{
        console::Console,
        text::{clean, counted},
    },
};
use client::Error;
use console::measure_text_width;

/// The first two columns are as wide as the longest name of a state and of a check.
const STATE_WIDTH: usize = 9;
const CHECK_WIDTH: usize = 13;
const LINE_WIDTH: usize = 110;
const INDENT: usize = STATE_WIDTH + 2;

/// Prints the report as text or JSON. `--quiet` leaves out the findings that are ok or unknown.
pub fn write(findings: &[Finding], steps: &[GuideStep], console: &Console) -> Result<(), Error> {
    let shown: Vec<&Finding> =
        findings.iter().filter(|finding| !console.quiet || finding.state >= CheckState::Attention).collect();

    if console.is_json() {
        let step =
            |step: &GuideStep| MissingStep { name: step.name, detail: step.detail.clone(), next: step.next };
        return console.object(&Examination {
            checks: shown.into_iter().map(to_json).collect(),
            missing_steps: steps.iter().map(step).collect(),
        });
    }

    let text: String = shown
        .into_iter()
        .map(|finding| format_finding(finding, console.is_for_humans(), console.colours()))
        .collect();
    console.data(text.as_bytes())?;

    console.message(&summary(findings));
    if !console.quiet && has_closed_ports(findings) {
        console
            .warn("a firewall closes ports that cameras or boards may need; see `firewall` among the checks");
    }

    if !steps.is_empty() {
        let entry =
            |GuideStep { name, detail, next }: &GuideStep| format!("\n  {name}: {detail}\n    next: {next}");
        let entries: String = steps.iter().map(entry).collect();
        console.message(&format!(
            "\nsteps of the guide (guide.md in the manual) that are still missing:{entries}"
        ));
    }
    Ok(())
}

fn to_json(finding: &Finding) -> Check {
    let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    Check {
        name: finding.check,
        state: finding.state.name(),
        detail: finding.detail.clone(),
        advice: non_empty(&finding.advice),
        next: non_empty(&finding.next),
        alert: finding.alert.clone(),
    }
}

/// Formats a finding with its advice and next step. The step is not wrapped, so that a command can be copied.
fn format_finding(finding: &Finding, is_terminal: bool, colours: bool) -> String {
    let (name, colour) = match finding.state {
        // Scripts see only the four states. A user would not read on after a green "ok".
        CheckState::Ok if is_terminal && !finding.next.is_empty() => ("note", colour(CheckState::Unknown)),
        state => (state.name(), colour(state)),
    };
    let state = if colours {
        format!("\x1b[{colour}m{name:STATE_WIDTH$}\x1b[0m")
    } else {
        format!("{name:STATE_WIDTH$}")
    };

    let mut text = format!("{state}  {:CHECK_WIDTH$}  {}\n", finding.check, clean(&finding.detail));
    for line in wrapped(&finding.advice, LINE_WIDTH - INDENT) {
        text += &format!("{:INDENT$}{}\n", "", clean(&line));
    }
    if !finding.next.is_empty() {
        text += &format!("{:INDENT$}next: {}\n", "", clean(&finding.next));
    }
    text
}

/// Returns the ANSI colour code for a state: green, cyan, yellow or red.
fn colour(state: CheckState) -> u8 {
    match state {
        CheckState::Ok => 32,
        CheckState::Unknown => 36,
        CheckState::Attention => 33,
        CheckState::Broken => 31,
    }
}

/// Breaks text into lines of up to `width` columns. A longer word gets a line of its own.
fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if measure_text_width(line) + 1 + measure_text_width(word) <= width => {
                *line += &format!(" {word}")
            }
            _ => lines.push(word.into()),
        }
    }
    lines
}

fn summary(findings: &[Finding]) -> String {
    let count = |state| findings.iter().filter(|finding| finding.state == state).count();
    let unknown = match count(CheckState::Unknown) {
        0 => String::new(),
        unchecked => format!("; {unchecked} could not be checked"),
    };
    match (count(CheckState::Broken), count(CheckState::Attention)) {
        (0, 0) => format!("nothing needs attention{unknown}"),
        (0, warnings) => format!("{}{unknown}", counted(warnings as u64, "warning")),
        (broken, warnings) => format!("{broken} broken, {}{unknown}", counted(warnings as u64, "warning")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_well_takes_a_line_and_the_rest_says_what_to_do() {
        let advice = "It dozes. ".repeat(12);
        let findings = [
            Finding::ok("clock", "set by the network"),
            Finding::attention("wi-fi", "wlan0 saves power", advice, "sudo iw dev wlan0 set power_save off"),
        ];
        let text: String = findings.iter().map(|finding| format_finding(finding, false, false)).collect();
        let lines: Vec<&str> = text.lines().collect();

        assert_eq!(lines[0], "ok         clock          set by the network");
        assert_eq!(lines[1], "attention  wi-fi          wlan0 saves power");
        assert!(
            lines[2..4]
                .iter()
                .all(|line| line.starts_with("           It dozes.") && line.len() <= LINE_WIDTH),
            "{text}"
        );
        assert_eq!(lines[4..], ["           next: sudo iw dev wlan0 set power_save off"]);
        assert!(format_finding(&findings[1], true, true).starts_with("\x1b[33mattention\x1b[0m  wi-fi"));
    }

    #[test]
    fn names_from_the_network_move_no_cursor() {
        assert!(format_finding(&Finding::ok("node", "\x1b[2Jpi1"), false, false).contains("\\x1b[2Jpi1"));
    }

    #[test]
    fn summary_counts_findings() {
        let broken = Finding::broken("a", "", "", "");
        assert_eq!(summary(&[Finding::ok("a", "")]), "nothing needs attention");
        assert_eq!(
            summary(&[Finding::unknown("a", "", ""), broken]),
            "1 broken, 0 warnings; 1 could not be checked"
        );
    }
}
