//! Finds the processes of a command in `/proc`. Zombies, which have exited but are not reaped yet, do not
//! count.

use std::fs;

use rustix::process::{Pid, getpid};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: Pid,
    parent: i32,
    pub session: i32,
}

/// Returns the descendants of this process, except for `excluded` and their descendants.
pub fn descendants(excluded: &[Pid]) -> Vec<Process> {
    let mut all = all_processes();
    all.retain(|process| !excluded.contains(&process.pid));
    descendants_of(&[getpid()], &all)
}

/// Returns the processes that were started with this `NAME=VALUE` in their environment, and their
/// descendants.
pub fn with_environment_entry(entry: &[u8]) -> Vec<Pid> {
    let all = all_processes();
    let is_marked = |pid: &Pid| {
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        environment.split(|byte| *byte == 0).any(|variable| variable == entry)
    };
    let mut pids: Vec<Pid> = all.iter().map(|process| process.pid).filter(is_marked).collect();
    pids.extend(descendants_of(&pids, &all).iter().map(|process| process.pid));
    pids
}

/// Returns the session id of this process; `None` if `/proc` cannot be read. The id is 0 in a container whose
/// session began outside of it.
pub fn own_session() -> Option<i32> {
    parse(&String::from_utf8_lossy(&fs::read("/proc/self/stat").ok()?)).map(|process| process.session)
}

fn all_processes() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let stats = pids.filter_map(|pid| fs::read(format!("/proc/{pid}/stat")).ok());
    stats.filter_map(|stat| parse(&String::from_utf8_lossy(&stat))).collect()
}

/// Parses `PID (NAME) STATE PARENT GROUP SESSION ...`, where the name may contain anything. Returns `None`
/// for a malformed line, or a process that has exited.
fn parse(stat: &str) -> Option<Process> {
    let (pid, rest) = stat.split_once(" (")?;
    let mut fields = rest.rsplit_once(") ")?.1.split(' ');
    let state = fields.next()?;
    let parent = fields.next()?.parse().ok()?;
    let session = fields.nth(1)?.parse().ok()?;
    let has_exited = matches!(state, "Z" | "X");
    (!has_exited).then_some(Process { pid: Pid::from_raw(pid.parse().ok()?)?, parent, session })
}

/// Returns the descendants of `roots`, without the roots themselves.
fn descendants_of(roots: &[Pid], all: &[Process]) -> Vec<Process> {
    let mut parents = roots.to_vec();
    let mut descendants = Vec::new();
    while let Some(parent) = parents.pop() {
        let children = all.iter().filter(|process| process.parent == parent.as_raw_pid());
        for child in children.filter(|child| !roots.contains(&child.pid)) {
            parents.push(child.pid);
            descendants.push(*child);
        }
    }
    descendants
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(pid: i32, parent: i32) -> Process {
        Process { pid: Pid::from_raw(pid).unwrap(), parent, session: 3 }
    }

    #[test]
    fn a_process_is_read_whatever_its_name_is() {
        assert_eq!(parse("7 (sh) S 5 7 3 0"), Some(process(7, 5)));
        assert_eq!(parse("8 (a) S 1 () R 6 7 3 0"), Some(process(8, 6)));
        assert_eq!(parse("9 (sh) Z 5 7 7 0"), None);
        assert_eq!(parse(""), None);
    }

    #[test]
    fn children_of_children_are_found_and_nobody_else() {
        let all = [(2, 1), (9, 4), (4, 3), (3, 2), (5, 1), (6, 3)].map(|(pid, parent)| process(pid, parent));
        let mut found: Vec<i32> =
            descendants_of(&[all[0].pid], &all).iter().map(|found| found.pid.as_raw_pid()).collect();
        found.sort_unstable();
        assert_eq!(found, [3, 4, 6, 9]);
    }
}
