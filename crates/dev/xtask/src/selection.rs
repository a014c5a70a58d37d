//! Decides which end-to-end tests a stage selects, and which of those a machine can run. It does no IO.
//!
//! A test is named by the beginning of its name. One that matches nothing is an error, so a renamed test cannot drop
//! out of a stage or a list unnoticed.

/// The tests that take minutes, or write over 1 GB.
const HEAVY: &str = include_str!("../../../../tests/e2e/heavy.txt");
/// Further tests for which CI has no time.
const SLOW: &str = include_str!("../../../../tests/e2e/slow.txt");
const NEEDS_ROOT: &str = include_str!("../../../../tests/e2e/needs-root.txt");
/// The name prefix of the tests that need Docker.
const NEEDS_DOCKER: &str = "system::";

/// A set of end-to-end tests.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Selection {
    /// All tests that need no Docker, and are listed neither as heavy nor as slow.
    Light,
    /// The tests whose names begin with one of these prefixes.
    Prefixes(&'static [&'static str]),
}

#[derive(Clone, Copy)]
pub struct HostCapabilities {
    pub has_root: bool,
    pub has_docker: bool,
}

impl Selection {
    /// Returns the selected tests among `all` whose names begin with `only`. Fails if `only`, a prefix of
    /// this selection, or an entry of the lists above matches no test.
    pub fn among<'a>(self, all: &'a [String], only: &str) -> Result<Vec<&'a str>, String> {
        let own_prefixes = match self {
            Selection::Light => &[],
            Selection::Prefixes(prefixes) => prefixes,
        };
        let mut prefixes = all_entries().chain(own_prefixes.iter().copied()).chain([only]);
        if let Some(stale) = prefixes.find(|prefix| !all.iter().any(|test| test.starts_with(prefix))) {
            return Err(format!("no test's name begins with {stale}"));
        }

        Ok(all
            .iter()
            .map(String::as_str)
            .filter(|test| test.starts_with(only) && self.includes(test))
            .collect())
    }

    fn includes(self, test: &str) -> bool {
        match self {
            Selection::Light => {
                !test.starts_with(NEEDS_DOCKER) && !is_listed(HEAVY, test) && !is_listed(SLOW, test)
            }
            Selection::Prefixes(prefixes) => prefixes.iter().any(|prefix| test.starts_with(prefix)),
        }
    }
}

pub fn can_run(test: &str, machine: HostCapabilities) -> bool {
    (machine.has_root || !is_listed(NEEDS_ROOT, test))
        && (machine.has_docker || !test.starts_with(NEEDS_DOCKER))
}

fn is_listed(list: &str, test: &str) -> bool {
    entries(list).any(|prefix| test.starts_with(prefix))
}

fn all_entries<'a>() -> impl Iterator<Item = &'a str> {
    [HEAVY, SLOW, NEEDS_ROOT].into_iter().flat_map(entries)
}

/// Returns the name prefixes in a list: its lines, without blank ones and comments.
fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Vec<String> {
        all_entries().chain(["new::test", "system::new"]).map(String::from).collect()
    }

    #[test]
    fn a_new_test_is_light_unless_it_needs_docker() {
        let all = all();
        let light = Selection::Light.among(&all, "").unwrap();
        assert!(light.contains(&"new::test") && !light.contains(&"system::new"));
        assert!(!light.contains(&"robustness::"));
        assert_eq!(Selection::Light.among(&all, "new").unwrap(), ["new::test"]);
    }

    #[test]
    fn a_name_without_a_test_is_an_error() {
        assert!(Selection::Prefixes(&["renamed::"]).among(&all(), "").is_err());
        assert!(Selection::Light.among(&all(), "new::typo").is_err());
        assert!(Selection::Light.among(&["new::test".into()], "").is_err(), "the lists are stale");
    }

    #[test]
    fn a_machine_runs_what_it_can() {
        let runs = |has_root| {
            ["new::test", "lan::new", "system::new"]
                .map(|test| can_run(test, HostCapabilities { has_root, has_docker: false }))
        };
        assert_eq!([runs(false), runs(true)], [[true, false, false], [true, true, false]]);
    }
}
