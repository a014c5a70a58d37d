//! `powertest`: `run` records every acknowledged write in a file, the *ledger*, and `verify` names the writes
//! that the cluster has lost since.

use std::fs;
use std::process::{Command, Output};
use std::time::Duration;

use crate::common::fake::{Fake, Order};
use crate::common::timing::growing_timeout_args;
use crate::common::{User, expect, until};

/// How many keys with small values `powertest run` writes.
const VALUES: usize = 64;

/// Runs `powertest run` for two rounds, each of at least `values` small values and one image. Then stops it,
/// checks the exit code, and returns stderr.
fn run(user: &User, node: &Fake, values: usize, code: i32) -> String {
    let revisions = |part: &str| -> Vec<u64> {
        let data = node.state.data.lock().unwrap();
        let entries = data.iter().filter(|(key, _)| String::from_utf8_lossy(key).contains(part));
        entries.map(|(_, (meta, _))| meta.modify_revision).collect()
    };
    let newest_revision = || revisions("").into_iter().max().unwrap_or(0);
    let count_written =
        |part, after| revisions(part).into_iter().filter(|revision| *revision > after).count();

    let start = newest_revision();
    let args = ["powertest", "run", "--ledger", "ledger", "--rate", "400", "--addr", &node.addr];
    let child = user.spawn(&mut user.command(&args));
    until("all values are written", || {
        count_written("value-", start) >= values && count_written("image-", start) > 0
    });

    // A write is in the ledger before the next one of its key begins.
    let first_round = newest_revision();
    until("they are written again", || {
        count_written("value-", first_round) >= values && count_written("image-", first_round) > 0
    });

    expect(user.shell(&node.addr, &format!("kill {}", child.id())), 0);
    expect(child.wait_with_output().unwrap(), code).1
}

fn verify(user: &User, node: &Fake, options: &[&str]) -> Output {
    user.run(&[&["powertest", "verify", "ledger", "--addr", &node.addr], options].concat())
}

fn keys(node: &Fake) -> Vec<Vec<u8>> {
    node.state.data.lock().unwrap().keys().cloned().collect()
}

#[test]
fn nothing_is_lost_until_something_is_and_then_it_is_named() {
    let (user, node) = (User::new("powertest"), Fake::start());
    let stderr = run(&user, &node, VALUES, 0);
    assert!(stderr.contains("rusty-kv powertest verify ledger"), "{stderr}");
    let (_, stderr) = expect(verify(&user, &node, &[]), 0);
    assert!(stderr.contains("acknowledged writes, none lost"), "{stderr}");

    let keys = keys(&node);
    let older = node.value(&keys[9]).unwrap();

    run(&user, &node, VALUES, 0);
    expect(verify(&user, &node, &[]), 0);

    // One key vanishes, one falls back to an older value, and one gets a foreign value.
    node.state.data.lock().unwrap().remove(&keys[0]);
    node.insert(&keys[9], &older);
    node.insert(&keys[20], b"of somebody else");
    let (stdout, stderr) = expect(verify(&user, &node, &["-o", "json", "--delete"]), 6);
    let answer: serde_json::Value = serde_json::from_slice(&stdout).unwrap();
    let wrong = answer["wrong"].as_array().unwrap();
    let named: Vec<_> = wrong
        .iter()
        .map(|wrong| (wrong["key"].as_str().unwrap().as_bytes(), wrong["result"].as_str().unwrap()))
        .collect();
    assert_eq!(named, [(&keys[0][..], "lost"), (&keys[9], "lost"), (&keys[20], "strange")]);
    for key in [0, 9, 20].map(|n| str::from_utf8(&keys[n]).unwrap()) {
        assert!(stderr.contains(key), "{key}: {stderr}");
    }
    assert!(
        user.home.join("ledger").exists() && node.value(&keys[1]).is_some(),
        "nothing is deleted after a loss"
    );
}

#[test]
fn a_writer_notices_a_loss_and_leaves_it_for_whoever_verifies() {
    let (user, node) = (User::new("powertest-notices"), Fake::start());
    run(&user, &node, VALUES, 0);
    let key = keys(&node).remove(30);
    node.state.data.lock().unwrap().remove(&key);
    let stderr = run(&user, &node, VALUES - 1, 6);
    assert!(stderr.contains(str::from_utf8(&key).unwrap()) && node.value(&key).is_none(), "{stderr}");
    expect(verify(&user, &node, &[]), 6);
}

#[test]
fn unknown_outcome_is_not_a_loss() {
    let (user, node) = (User::new("powertest-unknown"), Fake::start());
    let args = ["powertest", "run", "--ledger", "ledger", "--rate", "400", "--addr", &node.addr];
    let mut timeouts = growing_timeout_args(Duration::from_millis(300));
    let mut start = || user.spawn(user.command(&args).args(["--timeout", &timeouts.next().unwrap()]));

    let mut running = start();
    // On a busy machine, the short timeout may end the command while it starts, so start it again.
    until("it writes", || {
        if running.try_wait().unwrap().is_some() {
            running = start();
        }
        keys(&node).len() >= VALUES
    });

    for _ in 0..30 {
        std::thread::sleep(Duration::from_millis(100));
        node.order([
            Order::LoseAnswer,
            Order::Obey,
            Order::LoseAnswer,
            Order::LoseAnswer,
            Order::LoseAnswer,
            Order::LoseAnswer,
        ]);
    }

    expect(user.shell(&node.addr, &format!("kill {}", running.id())), 0);
    expect(running.wait_with_output().unwrap(), 0);
    expect(verify(&user, &node, &[]), 0);
}

#[test]
fn stops_on_signal_and_cleans_up() {
    let (user, node) = (User::new("powertest-ends"), Fake::start());
    let mut command = user.command(&["powertest", "run", "--ledger", "ledger", "--addr", &node.addr]);
    for signal in ["-TERM", "-INT"] {
        let running = user.spawn(&mut command);
        let noted = || fs::read(user.home.join("ledger")).map_or(0, |ledger| ledger.len());
        let before = noted();
        while noted() < before + 500 {
            std::thread::sleep(Duration::from_millis(10));
        }

        let (_, busy) = expect(verify(&user, &node, &["--delete"]), 7);
        assert!(busy.contains("still writing"), "{busy}");
        expect(verify(&user, &node, &[]), 0);

        assert!(Command::new("kill").args([signal, &running.id().to_string()]).status().unwrap().success());
        expect(running.wait_with_output().unwrap(), 0);
    }

    node.insert(b"mine", b"v");
    expect(verify(&user, &node, &["--delete"]), 0);
    assert_eq!((keys(&node), user.home.join("ledger").exists()), (vec![b"mine".to_vec()], false));
}

#[test]
fn silence_and_other_clusters_say_nothing_about_losses() {
    let (user, mut node, other) = (User::new("powertest-silence"), Fake::start(), Fake::start());
    other.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
    run(&user, &node, VALUES, 0);

    let (_, stderr) = expect(verify(&user, &other, &[]), 5);
    assert!(stderr.contains("belongs to cluster"), "{stderr}");
    let args = ["powertest", "run", "--ledger", "ledger", "--addr", &other.addr];
    expect(user.run(&args), 5);
    assert!(keys(&other).is_empty());

    node.kill();
    let (_, stderr) = expect(verify(&user, &node, &["--timeout", "600ms"]), 3);
    assert!(stderr.contains("it is not known yet whether anything was lost"), "{stderr}");
}

#[test]
fn a_ledger_is_one_or_is_left_alone() {
    let (user, node) = (User::new("powertest-ledger"), Fake::start());
    expect(verify(&user, &node, &[]), 7);

    fs::write(user.home.join("ledger"), "").unwrap();
    let (_, stderr) = expect(verify(&user, &node, &[]), 2);
    assert!(stderr.contains("nothing to verify"), "{stderr}");

    fs::write(user.home.join("ledger"), "dear diary\n").unwrap();
    expect(verify(&user, &node, &[]), 7);
    expect(user.run(&["powertest", "run", "--ledger", "ledger", "--addr", &node.addr]), 7);
    assert_eq!(fs::read(user.home.join("ledger")).unwrap(), b"dear diary\n");
}

#[test]
fn a_board_keeps_no_ledger_unless_it_must() {
    let (user, node) = (User::new("powertest-board"), Fake::start());
    let data = user.home.join(".local/state/rusty-kv/50051");
    fs::create_dir_all(&data).unwrap();
    fs::write(data.join("control.sock"), "").unwrap();
    let args = ["powertest", "run", "--ledger", "ledger", "--for", "300ms", "--addr", &node.addr];
    let (_, stderr) = expect(user.run(&args), 2);
    assert!(stderr.contains("--here-anyway") && !user.home.join("ledger").exists(), "{stderr}");
    expect(user.run(&[&args[..], &["--here-anyway"]].concat()), 0);
}

#[test]
fn hints_quote_the_ledger() {
    let (user, node) = (User::new("powertest-hints"), Fake::start());
    fs::write(user.home.join("my ledger"), "").unwrap();
    let (_, stderr) = expect(user.run(&["powertest", "verify", "my ledger", "--addr", &node.addr]), 2);
    assert!(stderr.contains("powertest run --ledger 'my ledger'`"), "{stderr}");

    let child =
        user.spawn(&mut user.command(&["powertest", "run", "--ledger", "my ledger", "--addr", &node.addr]));
    until("a write is recorded", || {
        fs::read_to_string(user.home.join("my ledger")).unwrap().contains(" done ")
    });
    expect(user.shell(&node.addr, &format!("kill {}", child.id())), 0);
    let (_, stderr) = expect(child.wait_with_output().unwrap(), 0);
    assert!(stderr.contains("powertest verify 'my ledger'"), "{stderr}");
}

#[test]
fn only_the_hint_gets_the_address_and_not_the_name() {
    let (user, node) = (User::new("powertest-name"), Fake::start());
    let name = "a (rusty-kv test)";
    fs::write(user.home.join(name), "").unwrap();
    let stderr =
        String::from_utf8(user.run(&["powertest", "verify", name, "--addr", &node.addr]).stderr).unwrap();
    assert_eq!([name, "--addr"].map(|text| stderr.matches(text).count()), [2, 1], "{stderr}");
}
