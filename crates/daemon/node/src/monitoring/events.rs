//! Events that the operator of a node should know about, each with a fixed number.
//!
//! A log line about such an event carries the number as `message_id`. The journal can then find all of
//! them (`journalctl MESSAGE_ID=...`) and explain each one, with the next step to take, from
//! `systemd/rusty-kv.catalog` (`journalctl -x`). Numbers are never changed or reused;
//! `systemd-id128 new` creates one.

/// Defines a constant for each event, and the list `ALL` for the tests.
macro_rules! events {
    ($($(#[$doc:meta])* $name:ident = $id:literal;)*) => {
        $($(#[$doc])* pub const $name: &str = $id;)*

        #[cfg(test)]
        const ALL: &[&str] = &[$($name),*];
    };
}

events! {
    /// The node belongs to no cluster yet.
    WAITING = "214953d60b6347818f27f4a1d886fa79";
    /// The node belongs to a cluster.
    MEMBER = "bf0e88565f3f410a9a1cdfeba24d1b13";
    LEADS = "8eea94c3c2d64b84a88a28ae2bc64914";
    FOLLOWS = "7dc1afd9fdff4d25b96eca0839b1b582";
    LEADERLESS = "7512b160434840d7a0ba5c08a4ae8136";
    /// The node has lost its connection to a peer.
    PEER_LOST = "94bbc8d2f6af4da8811d09979103dec1";
    /// The disk is low on space.
    DISK_SHORT = "7b258dd919d741b49a5238fcf5e6d226";
    /// A write or sync failed, or data that was read is invalid: the process ends.
    FAILED = "c8eda14ebf92414ba6bcc00cc3e4dc77";
    CANNOT_START = "f491f311442f4b6e9ec60f144a765e47";
    /// The disk has lost data, so the node's id is retired.
    DISK_FORGOT = "4fac6cfa12de45f38f5881f72a77371b";
    DATA_IN_MEMORY = "75198e46d23949dc97a86eb58a1593a4";
    /// RocksDB has found damage in the tables of the state.
    STATE_DAMAGED = "5a8bab027c774344ad6de55eb38214cd";
    /// The members of the cluster hold different data.
    STATES_DIFFER = "fbb117830c51455fa33740fcb83449a3";
    /// A blob is missing from all boards.
    BLOB_LOST = "bd16442f32554b30ae26134551b849ca";
    /// The copy of a blob on this disk is damaged, and another node's is fetched.
    BLOB_DAMAGED = "2318592197ea4d5795af2e376d6138f3";
    /// Values in the database are damaged on this disk.
    VALUES_DAMAGED = "523c9993284e4353913784e159237b39";
    CERTIFICATE_NOT_RENEWED = "03a9cb1e9f6440cc8a310bb6ab9101eb";
    /// Anyone who can reach the node may do everything.
    OPEN_TO_ALL = "b7de407fb76a41dea35a37aae5304e2d";
    /// A part of the node makes no progress.
    STALLED = "3b9798328df0458fa804e12652ade37c";
    /// A bug in rusty-kv.
    BUG = "b0386f94ba514197bb37f3e3d40d4fc8";
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, fs, path::Path};

    use super::*;

    const CATALOG: &str = include_str!("../../../../../systemd/rusty-kv.catalog");

    #[test]
    fn the_catalog_explains_every_event_and_no_other() {
        let explained: Vec<&str> = CATALOG.lines().filter_map(|line| line.strip_prefix("-- ")).collect();
        assert_eq!(explained.iter().collect::<BTreeSet<_>>(), ALL.iter().collect());
        assert_eq!(explained.len(), ALL.len(), "each once");
    }

    #[test]
    fn every_explanation_has_a_subject_and_a_text() {
        for entry in CATALOG.split("\n-- ").skip(1) {
            let (header, text) = entry.split_once("\n\n").unwrap_or_else(|| panic!("no text: {entry}"));
            assert!(
                header.contains("\nSubject: ") && header.contains("\nDefined-By: rusty-kv\n"),
                "{header}"
            );
            assert!(!text.trim().is_empty(), "{header}");
        }
    }

    /// Appends the text of all source files below `dir`.
    fn append_sources(dir: &Path, text: &mut String) {
        for item in fs::read_dir(dir).unwrap() {
            let path = item.unwrap().path();
            if path.is_dir() {
                append_sources(&path, text)
            } else {
                text.push_str(&fs::read_to_string(path).unwrap())
            }
        }
    }

    /// `@NAME@` in an explanation stands for a field of the log line. If the line has no such field,
    /// journalctl prints the placeholder unchanged.
    #[test]
    fn every_line_has_the_fields_that_its_explanation_shows() {
        let mut text = String::new();
        for sources in ["src", "../server/src"] {
            append_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(sources), &mut text);
        }
        let names: Vec<(&str, &str)> =
            text.lines().filter_map(|line| line.trim().strip_suffix("\";")?.split_once(" = \"")).collect();

        let mut logged = BTreeSet::new();
        // The first part is the text before the first such line.
        for line in text.split("message_id = events::").skip(1) {
            let Some((pairs, _)) = line.split_once(';') else { continue };
            let mut pairs = pairs.split(',').map(str::trim);
            let event = pairs.next().unwrap();
            let Some((_, id)) = names.iter().find(|(name, _)| *name == event) else { continue };
            let fields: Vec<String> =
                pairs.filter_map(|pair| pair.split([' ', ':', '=']).next()).map(str::to_uppercase).collect();

            let (_, explanation) = CATALOG.split_once(&format!("-- {id}\n")).unwrap();
            let explanation = explanation.split("\n-- ").next().unwrap();
            for shown in explanation.split('@').skip(1).step_by(2) {
                assert!(
                    fields.iter().any(|field| field == shown),
                    "{event}: {shown} is shown, and a line has only {fields:?}"
                );
            }
            logged.insert(*id);
        }

        assert_eq!(logged, ALL.iter().copied().collect(), "every event is logged somewhere");
    }
}
