//! What uploads do while other uploads hold the space that they need.

use std::{fs, thread::sleep, time::Duration};

use crate::common::fake::Fake;
use crate::common::{User, expect};

/// Longer than the library retries a refusal by itself.
const REFUSAL_TIME: Duration = Duration::from_secs(3);

/// Returns a user with the files `videos/a`, `b` and `z`, and a node that has no room for the first two.
fn crowded() -> (User, Fake) {
    let (user, node) = (User::new("room"), Fake::start());
    fs::create_dir(user.home.join("videos")).unwrap();
    for name in ["a", "b", "z"] {
        fs::write(user.home.join("videos").join(name), name.repeat(300_000)).unwrap();
    }
    *node.state.keys_without_room.lock().unwrap() = vec![b"v/a".to_vec(), b"v/b".to_vec()];
    (user, node)
}

#[test]
fn a_folder_goes_on_while_files_wait_and_stores_them_when_room_returns() {
    let (user, node) = crowded();
    let mut child = user.spawn(&mut user.command(&["--addr", &node.addr, "upload", "videos/", "--to", "v/"]));
    sleep(REFUSAL_TIME);
    while node.value(b"v/z").is_none() {
        assert!(child.try_wait().unwrap().is_none(), "the job has stopped");
        sleep(Duration::from_millis(20));
    }

    node.state.keys_without_room.lock().unwrap().clear();
    expect(child.wait_with_output().unwrap(), 0);
    assert!(node.value(b"v/a").is_some() && node.value(b"v/b").is_some());
}

#[test]
fn one_file_waits_for_room() {
    let (user, node) = crowded();
    let child = user.spawn(&mut user.command(&["--addr", &node.addr, "upload", "v/a", "videos/a"]));
    sleep(REFUSAL_TIME);

    node.state.keys_without_room.lock().unwrap().clear();
    expect(child.wait_with_output().unwrap(), 0);
    assert_eq!(node.value(b"v/a").unwrap(), b"a".repeat(300_000));
}

#[test]
fn the_timeout_ends_the_wait() {
    let (user, node) = crowded();
    let (_, said) = expect(user.shell(&node.addr, "rusty-kv --timeout 3s upload videos/ --to v/"), 3);
    assert!(said.contains("REASON_ROOM_IN_USE"), "{said}");
}

#[test]
fn a_pipe_says_that_it_cannot_wait() {
    let (user, node) = crowded();
    let (_, said) = expect(user.shell(&node.addr, "cat videos/a | rusty-kv upload v/a -"), 3);
    assert!(said.contains("cannot be read a second time"), "{said}");
}
