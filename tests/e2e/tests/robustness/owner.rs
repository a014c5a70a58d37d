//! An owner who reads `status` every few seconds, and types the commands that it names to bring a board back.
//! These are `doctor`, `cluster join` (also if `doctor` names it) and `member replace`.
//!
//! Apart from systemd's restarts, the only other help is in `faults`: a board gets a blank card if it no
//! longer starts because a file outside its database and blobs was damaged.

use std::process::Output;
use std::time::Duration;

use e2e::output_text;

use super::history::Recorder;
use super::site::Site;
use super::status::Status;

const PERIOD: Duration = Duration::from_secs(5);
const REPLACE: &str = " member replace ";
const DOCTOR: &str = " doctor";
const JOIN: &str = "rusty-kv cluster join";

pub fn run(site: &Site, recorder: &Recorder) {
    recorder.every(PERIOD, || {
        let (asked, status) = (recorder.now(), status(site));
        if !recorder.is_running() {
            return;
        }

        let (_, before) = std::mem::replace(&mut recorder.history().status, (asked, status.clone()));
        if before.summary() != status.summary() {
            recorder.note(format!("status: {} {:?}", status.summary(), status.why));
        }

        if !status.is_healthy() {
            follow_advice(site, &status, recorder);
        }
    });
}

pub fn status(site: &Site) -> Status {
    Status::parse(&site.command(&["status", "-o", "json", "--timeout", "3s"]).stdout)
}

fn follow_advice(site: &Site, status: &Status, recorder: &Recorder) {
    let note =
        |what: String, output: Output| recorder.note(format!("HELP  {what}: {}", output_text(&output)));

    let advice = output_text(&site.command(&["status", "--timeout", "3s"]));
    if let Some([old, new]) = named_replacement(&advice) {
        let output = site.command(&["member", "replace", old, new, "--no-wait", "--timeout", "10s"]);
        note(format!("member replace {old} {new}"), output);
    }

    for console in &site.consoles {
        if status.members.iter().any(|member| member.name == console.name && member.applied_index.is_some()) {
            continue;
        }

        let on_board = |command| output_text(&console.local_cli(&[command, "--timeout", "2s"]));
        let own = on_board("status");
        let is_pending = own.contains(&format!("pending: {}", console.name));
        if (own.contains(JOIN) || is_pending && advice.contains(DOCTOR) && on_board("doctor").contains(JOIN))
            && let Some(token) = site.new_token()
        {
            let output = console.local_cli(&["cluster", "join", &token, "--timeout", "10s"]);
            note(format!("cluster join on {}", console.name), output);
        }
    }
}

/// Returns the old and the new node id of an advised `member replace`. Ignores a command with a placeholder.
fn named_replacement(advice: &str) -> Option<[&str; 2]> {
    advice.split(REPLACE).skip(1).find_map(|rest| {
        let mut words = rest.split(|c: char| !c.is_ascii_alphanumeric());
        let ids = [words.next()?, words.next()?];
        ids.iter().all(|id| u64::from_str_radix(id, 16).is_ok()).then_some(ids)
    })
}

#[test]
fn a_command_with_a_placeholder_is_not_typed() {
    let vague = "If it is gone for good: `rusty-kv member replace 0a1b2c3d NEW`.\n";
    assert_eq!(named_replacement(vague), None);
    let exact = format!("{vague}to do it now: rusty-kv member replace 0a1b2c3d 99ffee00\n");
    assert_eq!(named_replacement(&exact), Some(["0a1b2c3d", "99ffee00"]));
}
