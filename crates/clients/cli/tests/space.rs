//! What `rm -r`, `mv` and `trash restore` say and do when space is short. A *second copy* is needed where a
//! moved or restored file cannot share the stored bytes, and a full node refuses it.

use std::fs::File;
use std::time::{Duration, UNIX_EPOCH};

use proto::v1::{BucketRules, BucketTrash, PurgedFiles, TrashEntry, WallTime, WhenFull};

use crate::common::fake::Fake;
use crate::common::{User, expect, object};

const MIB: u64 = 1 << 20;
const HOUR_MS: u64 = 3_600_000;
/// 1970-01-05T04:00:00Z
const NOW_MS: u64 = 100 * HOUR_MS;
const TRASH_S: u64 = 86_400;

/// A user, and a node whose memory card is nearly full. The bucket `cams` deletes its oldest files when it is
/// full, and `docs` refuses new ones. Both have a trash.
struct Card {
    user: User,
    node: Fake,
}

impl Card {
    fn new() -> Card {
        let node = Fake::start();
        *node.state.clock.lock().unwrap() = hours_ago(0).unwrap();
        node.state.identity.lock().unwrap().low_mark_bytes = 100 * MIB;
        node.state.identity.lock().unwrap().free_bytes = 200 * MIB;

        for (name, when_full) in [("cams", WhenFull::DeleteOldest), ("docs", WhenFull::Refuse)] {
            let mut objects = node.state.objects.lock().unwrap();
            objects
                .buckets
                .insert(name.into(), BucketRules { when_full: when_full.into(), ..Default::default() });
            objects.trash_s.insert(name.into(), TRASH_S);
        }
        Card { user: User::new("space"), node }
    }

    /// Runs `rusty-kv` with these words, checks the exit code, and returns stdout followed by stderr.
    #[track_caller]
    fn run(&self, words: &str, code: i32) -> String {
        let (stdout, stderr) = expect(self.user.shell(&self.node.addr, &format!("rusty-kv {words}")), code);
        String::from_utf8(stdout).unwrap() + &stderr
    }

    /// Replaces the entries of the trash, and gives them ids from 1.
    fn set_entries(&self, entries: impl IntoIterator<Item = TrashEntry>) {
        let numbered = (1..).zip(entries).map(|(id, entry)| TrashEntry { id, ..entry });
        self.node.state.trashes.lock().unwrap().entries = numbered.collect();
    }

    /// Makes `trash` the only one that the node lists, as the trash of `bucket`.
    fn set_trash(&self, bucket: &str, trash: BucketTrash) {
        self.node.state.trashes.lock().unwrap().trashes =
            vec![BucketTrash { bucket: bucket.into(), keep_s: TRASH_S, ..trash }];
    }

    /// Sets the reported usage and the size limit of `cams`. A `max_bytes` of 0 means no limit.
    fn set_max(&self, used_bytes: u64, max_bytes: u64) {
        let mut objects = self.node.state.objects.lock().unwrap();
        objects.usage.bytes = used_bytes;
        objects.buckets.get_mut("cams").unwrap().max_bytes = max_bytes;
    }

    fn count_calls(&self, name: &str) -> usize {
        self.node.calls().iter().filter(|call| **call == name).count()
    }
}

fn hours_ago(hours: u64) -> Option<WallTime> {
    Some(WallTime { ms: NOW_MS - hours * HOUR_MS, certain: true })
}

/// Returns a trash entry of 100 bytes that was deleted `hours` ago, an hour after it was written.
fn entry(key: &str, hours: u64) -> TrashEntry {
    TrashEntry {
        key: key.to_owned().into(),
        size: 100,
        written: hours_ago(hours + 1),
        deleted: hours_ago(hours),
        ..Default::default()
    }
}

#[track_caller]
fn assert_says(said: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| said.contains(part)), "{said}");
}

#[test]
fn deletion_on_a_full_card_says_that_the_trash_takes_the_space() {
    let card = Card::new();
    let delete = |folder: &str| {
        card.node.insert(format!("{folder}/1").as_bytes(), b"1");
        card.node.insert(format!("{folder}/2").as_bytes(), b"2");
        card.run(&format!("rm -r --yes {folder}"), 0)
    };

    assert_says(&delete("cams/a"), &["200 MiB free", "still take", "will not last", "trash empty cams/a/\n"]);
    assert_says(&delete("docs/a"), &["still take", "lose their oldest files first", "to undo"]);

    card.node.state.objects.lock().unwrap().trash_s.remove("docs");
    assert!(!delete("docs/a").contains("nearly full"), "it has no trash");
    card.node.state.identity.lock().unwrap().free_bytes = 250 * MIB;
    assert!(!delete("cams/a").contains("nearly full"));
}

#[test]
fn restore_says_that_files_were_purged() {
    let card = Card::new();
    let lost = |hours| Some(PurgedFiles { files: 7, last: hours_ago(hours) });
    card.set_trash("docs", BucketTrash { purged: lost(30), ..Default::default() });
    assert_says(&card.run("trash restore docs", 1), &["docs has purged 7 files", "nothing is in"]);
    assert!(!card.run("trash restore cams/", 1).contains("purged"));
    assert!(!card.run("trash restore docs/ --since 29h", 1).contains("purged"));

    card.set_entries([entry("docs/a/1", 1)]);
    assert_says(&card.run("trash restore docs/a/", 0), &["purged 7 files", "restored 1 file"]);
    assert_says(&card.run("trash restore docs/a/", 0), &["purged 7 files", "nothing is left"]);

    for (hours, is_recent) in [(23, true), (25, false)] {
        card.set_trash("cams", BucketTrash { evicted: lost(hours), ..Default::default() });
        assert_eq!(card.run("trash restore cams/", 1).contains("purged 7 files"), is_recent);
    }
}

#[test]
fn restore_reports_a_gap_only_if_the_time_is_in_it() {
    let card = Card::new();
    card.set_entries([entry("cams/now", 8), TrashEntry { gap_until: hours_ago(4), ..entry("cams/now", 2) }]);

    for (since, is_in_gap) in [
        ("", false),
        ("--since 9h", false),
        ("--since 7h", true),
        ("--since 4h", true),
        ("--since 3h", false),
    ] {
        let said = card.run(&format!("trash restore cams/ --dry-run {since}"), 0);
        assert_eq!(
            said.contains("cams/now has a gap until 1970-01-05T00:00:00Z"),
            is_in_gap,
            "{since}: {said}"
        );
    }

    let said = card.run("-o json trash restore cams/ --since 5h --overwrite", 0);
    assert_eq!(object(said.lines().next().unwrap().into())["gap_until"], "1970-01-05T00:00:00Z");
}

#[test]
fn only_a_listing_falls_back_to_longer_names() {
    let card = Card::new();
    card.set_entries([entry("docs/anna/1", 1)]);
    assert_says(&card.run("trash list docs/ann", 0), &["docs/anna/1"]);

    // The fake node would fail a purge.
    assert_says(&card.run("trash empty docs/ann --yes", 0), &["deleted 0 files", "--prefix"]);
    assert_says(&card.run("trash restore docs/ann", 1), &["nothing is in", "--prefix"]);
    card.node.assert_call_count("restore", 0);

    for name in ["docs/anna", "docs/anna/1", "--prefix docs/ann"] {
        assert_says(&card.run(&format!("trash empty {name}"), 2), &["1 file"]);
        assert_says(&card.run(&format!("trash restore {name} --dry-run"), 0), &["would restore 1 file"]);
    }
}

#[test]
fn dry_run_foresees_the_size_of_the_bucket() {
    let card = Card::new();
    card.set_entries((100..200).map(|number| entry(&format!("cams/{number}"), 1)));
    card.node.insert(b"cams/199", &[0; 100]);
    card.set_max(100, 7_100);

    assert_says(
        &card.run("trash restore cams/ --dry-run", 0),
        &["would restore 70 files", "30 files would not be restored", "--max"],
    );
    assert_says(
        &card.run("trash restore cams/ --dry-run --since 2h --overwrite", 0),
        &["would restore 71 files"],
    );
    assert_says(
        &card.run("trash restore cams/199 --dry-run --since 2h --overwrite", 0),
        &["would restore 1 file"],
    );

    card.set_max(0, 7_100);
    card.node.state.objects.lock().unwrap().usage.counting = true;
    assert_says(&card.run("trash restore cams/ --dry-run", 0), &["would restore 70 files"]);
    assert_eq!(card.count_calls("restore"), 0);
}

#[test]
fn dry_run_counts_a_renamed_file_once() {
    let card = Card::new();
    card.set_entries([entry("cams/1.jpg", 1), TrashEntry { moved: true, ..entry("cams/1.tmp", 1) }]);
    card.set_max(0, 100);
    assert_eq!(
        card.run("trash restore cams/ --dry-run", 0),
        "would restore cams/1.jpg\nwould restore 1 file\n"
    );
}

#[test]
fn dry_run_names_a_file_that_is_withheld() {
    let card = Card::new();
    card.set_entries([entry("cams/1.jpg", 1), TrashEntry { withheld: true, ..entry("cams/2.jpg", 1) }]);
    assert_says(
        &card.run("trash restore cams/ --dry-run", 0),
        &["cannot restore cams/2.jpg: somebody else", "would restore 1 file", "use a login without"],
    );
}

#[test]
fn bucket_that_is_created_again_gets_a_line_for_its_rules() {
    let rules = BucketRules { keep_s: 7_200, max_bytes: 1_500_000, when_full: WhenFull::DeleteOldest.into() };
    for (last_rules, advice) in [
        (Some(rules), "rusty-kv bucket set gone --keep 2h --max 1500kB --when-full delete-oldest\n"),
        (Some(BucketRules::default()), "created again\n"),
        (None, "if it had any"),
    ] {
        let card = Card::new();
        card.set_trash("gone", BucketTrash { last_rules, ..Default::default() });
        card.set_entries([entry("gone/1", 1)]);
        assert_says(&card.run("trash restore gone/ --dry-run", 0), &["would be created again", advice]);

        card.node.state.trashes.lock().unwrap().room = Some(0);
        assert_says(&card.run("trash restore gone/", 5), &["was created again", advice]);
        assert!(!card.run("trash restore gone/", 5).contains("created"));
    }
}

#[test]
fn restore_stops_when_a_second_copy_is_refused() {
    let card = Card::new();
    card.set_entries((100..500).map(|number| entry(&format!("cams/{number}"), 1)));
    card.node.state.trashes.lock().unwrap().room = Some(70);
    assert_says(
        &card.run("trash restore cams/", 5),
        &["the fake says", "(restored 70 files before)", "same command again"],
    );
    card.node.assert_call_count("restore", 3);

    card.node.state.trashes.lock().unwrap().room = None;
    assert_says(&card.run("trash restore cams/", 0), &["restored 330 files"]);
}

#[test]
fn move_stops_when_a_second_copy_is_refused() {
    let card = Card::new();
    (100..500).for_each(|number| card.node.insert(format!("cams/a/{number}").as_bytes(), b"x"));
    *card.node.state.copies_left.lock().unwrap() = Some(20);
    assert_says(
        &card.run("mv cams/a/ cams/b/", 5),
        &["the fake says", "moved 20 keys", "same command again"],
    );
    assert!(card.count_calls("copy") <= 20 + 16, "only those under way");

    *card.node.state.copies_left.lock().unwrap() = None;
    assert_says(&card.run("mv cams/a/ cams/b/", 0), &["moved 380 keys"]);
}

#[test]
fn full_card_does_not_stop_a_move_or_copy_that_needs_no_space() {
    for (bytes, max_bytes, code) in [(2_000, 0, 0), (60_000, 0, 0), (70_000, 0, 0), (70_000, 100_000, 5)] {
        let card = Card::new();
        card.node.insert(b"docs/old/1", &vec![0; bytes]);
        card.node.state.written.lock().unwrap().insert(b"docs/old/1".into(), hours_ago(50).unwrap());
        card.node.insert(b"cams/new", &vec![0; 70_000]);
        card.set_max(70_000, max_bytes);

        card.run("cp docs/old/ cams/copy/", code);
        card.run("mv docs/old/ cams/old/", code);
    }
}

#[test]
fn a_large_file_overtakes_only_the_older_ones_in_flight() {
    const IN_FLIGHT: usize = 8;
    let card = Card::new();
    let folder = card.user.home.join("pictures");
    std::fs::create_dir(&folder).unwrap();
    for number in 100..220 {
        let file = File::create(folder.join(number.to_string())).unwrap();
        file.set_len(70_000 + number).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_secs(1_700_000_000 + number)).unwrap();
    }

    card.run(&format!("sync {} cams/", folder.display()), 0);

    let stored = card.node.state.data.lock().unwrap();
    let revisions = Vec::from_iter(stored.values().map(|(meta, _)| meta.modify_revision));
    assert_eq!(revisions.len(), 120);
    for (index, revision) in revisions.iter().enumerate() {
        let overtaken = revisions[..index].iter().filter(|older| *older > revision).count();
        assert!(overtaken < IN_FLIGHT, "{revisions:?}");
    }
}

#[test]
fn a_long_trash_is_printed_in_parts_whose_columns_only_grow() {
    let card = Card::new();
    let mut keys: Vec<String> = (0..2_500).map(|number| format!("cams/{number:04}")).collect();
    keys[1_500] += "-longer";
    card.set_entries(keys.iter().map(|key| entry(key, 1)));

    let shown = card.user.terminal(&card.node.addr, "trash list cams/", "", 0);
    let (heading, rows) = shown.split_once('\n').unwrap();
    assert!(heading.starts_with("KEY        SIZE       DELETED"), "{heading}");
    assert_eq!(rows.lines().count(), keys.len());
    for (number, (row, key)) in rows.lines().zip(&keys).enumerate() {
        let width = if number < 999 { keys[0].len() } else { keys[1_500].len() };
        assert!(row.starts_with(&format!("{key:width$}  100 bytes  ")), "{row}");
    }
}
