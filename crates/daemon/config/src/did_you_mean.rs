//! Finds the known word that a user probably meant.

use super::options::{KEYS, Key, SECTIONS};

/// Suggests the key that the user meant by `name` in `section`. The name may be misspelt, or in the wrong
/// section. Returns `None` if no key is similar enough.
pub fn key(section: &str, name: &str) -> Option<&'static Key> {
    // The section only breaks ties between equally similar names.
    let cost = |key: &Key| 2 * distance(key.name(), name) + usize::from(key.section() != section);
    let key = KEYS.iter().copied().min_by_key(|key| cost(key))?;
    is_near(key.name(), name).then_some(key)
}

/// Suggests the section that the user meant by `name`.
pub fn section(name: &str) -> Option<&'static str> {
    let section =
        SECTIONS.iter().map(|(section, _)| *section).min_by_key(|section| distance(section, name))?;
    is_near(section, name).then_some(section)
}

/// Suggests the key that the user meant to set with the environment variable `name`.
pub fn env(name: &str) -> Option<&'static Key> {
    let key = KEYS.iter().copied().min_by_key(|key| distance(&key.env(), name))?;
    is_near(&key.env(), name).then_some(key)
}

/// Returns whether `written` could be a typo of `known`: it has at most two errors, and fewer than half as
/// many errors as `known` has letters.
fn is_near(known: &str, written: &str) -> bool {
    distance(known, written) <= 2.min(known.len().saturating_sub(1) / 2)
}

/// Counts the letters that were added, dropped, replaced, or swapped with their neighbour, ignoring case.
/// This is the optimal string alignment distance.
fn distance(a: &str, b: &str) -> usize {
    strsim::osa_distance(&a.to_lowercase(), &b.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_finds_the_key_and_a_wrong_section_too() {
        for (section, name, meant) in [
            ("node", "prot", Some("node.port")),
            ("node", "Port", Some("node.port")),
            ("node", "datadir", Some("node.data_dir")),
            ("node", "expect", Some("cluster.expect")),
            ("cluster", "name", Some("cluster.name")),
            ("cluster", "nmae", Some("cluster.name")),
            ("network", "interface", Some("network.interfaces")),
            ("timing", "hearbeat_ms", Some("timing.heartbeat_ms")),
            ("node", "colour", None),
            ("node", "x", None),
        ] {
            assert_eq!(key(section, name).map(|key| key.path), meant, "{section}.{name}");
        }

        assert_eq!(super::section("nod"), Some("node"));
        assert_eq!(super::section("logging"), None);

        assert_eq!(env("RUSTY_KV_NOD_PORT").map(|key| key.path), Some("node.port"));
        assert_eq!(env("RUSTY_KV_ADDR").map(|key| key.path), None);
        assert_eq!(env("RUSTY_KV_CLUSTER").map(|key| key.path), None);
    }

    #[test]
    fn the_distance_counts_slips() {
        for (a, b, slips) in [
            ("", "", 0),
            ("", "ab", 2),
            ("port", "prot", 1),
            ("name", "nam", 1),
            ("abc", "xbc", 1),
            ("expect", "exepct", 1),
            ("ab", "ba", 1),
        ] {
            assert_eq!(distance(a, b), slips, "{a} {b}");
            assert_eq!(distance(b, a), slips, "{b} {a}");
        }
    }
}
