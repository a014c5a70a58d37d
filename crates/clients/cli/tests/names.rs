//! Unusual key names, which other commands must accept as `list` prints them, and file names that come from a
//! shell wildcard.

use crate::common::fake::Fake;
use crate::common::{User, expect};

/// Keys that are hard to print or to read back.
const NAMES: [&[u8]; 8] = [
    "Mu\u{308}ller.jpg".as_bytes(),
    "\u{1f468}\u{200d}\u{1f469}.jpg".as_bytes(),
    b"a\\b",
    b"two\nlines",
    b"\xfcber",
    b"\x1b[2J",
    b" blanks ",
    "\u{202e}gpj.exe".as_bytes(),
];

#[test]
fn what_list_prints_is_taken_for_the_key() {
    let (user, node) = (User::new("names"), Fake::start());
    for (number, name) in NAMES.iter().enumerate() {
        node.insert(name, number.to_string().as_bytes());
    }
    let each = |verb: &str| {
        let once = format!("rusty-kv -q {verb} </dev/null || exit");
        format!("rusty-kv list | while IFS= read -r k; do {once}; done")
    };

    let (stdout, _) = expect(user.shell(&node.addr, &each("get \"$k\"")), 0);
    let mut found = stdout.clone();
    found.sort_unstable();
    assert_eq!(found, b"01234567");
    let (stdout, _) = expect(user.shell(&node.addr, &each("download \"$k\" -")), 0);
    assert_eq!(stdout.len(), NAMES.len());

    // Page by page, where each page starts after the last name of the one before.
    let page = "k=$(rusty-kv list --limit 1 --after \"$k\"); rusty-kv get \"$k\"";
    let pages = format!("k=; for i in 1 2 3 4 5 6 7 8; do {page}; done");
    assert_eq!(expect(user.shell(&node.addr, &pages), 0).0, stdout);

    expect(user.shell(&node.addr, &each("delete \"$k\"")), 0);
    assert_eq!(expect(user.shell(&node.addr, "rusty-kv list -0"), 0).0, b"");
}

#[test]
fn a_key_that_is_named_exactly_comes_first() {
    let (user, node) = (User::new("exact"), Fake::start());
    node.insert(b"a\nb", b"escaped");
    assert_eq!(expect(user.run(&["--addr", &node.addr, "get", "a\\x0ab"]), 0).0, b"escaped");

    node.insert(b"a\\x0ab", b"exact");
    assert_eq!(expect(user.run(&["--addr", &node.addr, "get", "a\\x0ab"]), 0).0, b"exact");
    assert_eq!(expect(user.run(&["--addr", &node.addr, "get", "a\\\\x0ab"]), 0).0, b"exact");

    // A deletion cannot be taken back, so an ambiguous name is refused.
    expect(user.run(&["--addr", &node.addr, "delete", "a\\x0ab"]), 2);
    assert!(node.value(b"a\nb").is_some() && node.value(b"a\\x0ab").is_some());
    expect(user.run(&["--addr", &node.addr, "delete", "a\\\\x0ab"]), 0);
    assert_eq!((node.value(b"a\nb").unwrap(), node.value(b"a\\x0ab")), (b"escaped".to_vec(), None));
    expect(user.run(&["--addr", &node.addr, "get", "no\\x0asuch"]), 1);
}

#[test]
fn a_terminal_gets_a_heading_and_nothing_that_harms_it() {
    let (user, node) = (User::new("terminal"), Fake::start());
    for name in NAMES {
        node.insert(name, b"v");
    }

    let shown = user.terminal(&node.addr, "list --long", "", 0);
    let heading: Vec<&str> = shown.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(heading, ["SIZE", "REVISION", "CREATED", "TIME", "KEY"]);
    assert!(shown.lines().skip(1).all(|line| line.contains(" 2026-12-31T23:59:59Z ")), "{shown}");
    assert_eq!(shown.lines().count(), NAMES.len() + 1);
    assert!(!shown.contains(['\u{1b}', '\u{202e}']), "{shown:?}");
    assert!(shown.contains("Mu\u{308}ller.jpg") && shown.contains("two\\x0alines"), "{shown:?}");

    let (piped, _) = expect(user.run(&["--addr", &node.addr, "list", "--long"]), 0);
    assert_eq!(piped.iter().filter(|byte| **byte == b'\n').count(), NAMES.len(), "no heading");
}

#[test]
fn empty_listing_is_explained() {
    let (user, node) = (User::new("nothing"), Fake::start());
    let stderr_of = |args: &[&str]| {
        let (stdout, stderr) = expect(user.run(&[&["--addr", &node.addr], args].concat()), 0);
        assert!(stdout.is_empty());
        stderr
    };

    assert_eq!(stderr_of(&["list"]), "there are no keys yet\n");
    node.insert(b"photos/a.jpg", b"v");
    assert_eq!(stderr_of(&["ls", "photo/"]), "no key begins with \"photo/\"\n");
    let wildcard = stderr_of(&["ls", "photos/*"]);
    assert!(wildcard.contains("\"photos/*\"; `rusty-kv list photos/` shows"), "{wildcard}");

    for quiet in [&["-q", "ls", "photo/"][..], &["-o", "json", "ls", "photo/"], &["ls", "--limit", "0"]] {
        assert_eq!(stderr_of(quiet), "");
    }
}

#[test]
fn two_files_of_a_wildcard_are_not_a_key_and_a_file() {
    let (user, node) = (User::new("wildcard"), Fake::start());
    for (name, value) in [("a.jpg", "first"), ("b c.jpg", "second")] {
        std::fs::write(user.home.join(name), value).unwrap();
    }
    let stored = |key: &str| String::from_utf8(node.value(key.as_bytes()).unwrap()).unwrap();

    let (_, stderr) = expect(user.shell(&node.addr, "rusty-kv upload *.jpg"), 2);
    assert!(node.calls().is_empty(), "{:?}", node.calls());

    // The commands in the message can be typed as they are.
    let line = stderr.lines().find_map(|line| line.split_once("under its own name: ")).unwrap().1;
    expect(user.shell(&node.addr, line), 0);
    assert_eq!([stored("photos/a.jpg"), stored("photos/b c.jpg")], ["first", "second"]);
    let line = stderr.lines().find_map(|line| line.split_once("under the key a.jpg: ")).unwrap().1;
    expect(user.shell(&node.addr, line), 0);
    assert_eq!(stored("a.jpg"), "second");

    expect(user.shell(&node.addr, "rusty-kv upload a.jpg a.jpg"), 0);
    assert_eq!(stored("a.jpg"), "first");
    expect(user.shell(&node.addr, "rusty-kv upload a.jpg \"$PWD/b c.jpg\""), 0);
    expect(user.shell(&node.addr, "rusty-kv upload new.jpg a.jpg"), 0);
    assert_eq!([stored("a.jpg"), stored("new.jpg")], ["second", "first"]);

    let cameras =
        "mkdir cam1 cam2; echo one >cam1/snap.jpg; echo two >cam2/snap.jpg; rusty-kv upload */snap.jpg";
    expect(user.shell(&node.addr, cameras), 2);
    std::fs::write(user.home.join("d.jpg"), "third").unwrap();
    let (_, stderr) = expect(user.shell(&node.addr, "rusty-kv upload *.jpg"), 2);
    assert!(
        stderr.contains("give a destination: rusty-kv upload a.jpg 'b c.jpg' d.jpg --to photos/"),
        "{stderr}"
    );
}
