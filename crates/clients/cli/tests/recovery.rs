//! `cluster recover`: what it shows, when it refuses, and how it hands over to the node.

use std::path::PathBuf;
use std::process::Command;

use crate::common::cluster::{PI2, another_cluster, follower_of, leader};
use crate::common::fake::Fake;
use crate::common::{User, expect};
use proto::v1::Role;
use serde_json::Value;

/// Copies the client to `bin/rusty-kv` in the user's home, away from the real `rusty-kvd`, and returns the
/// copy's path.
fn install_client(user: &User) -> PathBuf {
    let bin = user.home.join("bin");
    std::fs::create_dir_all(&bin).unwrap();
    let program = bin.join("rusty-kv");
    // A separate process makes the copy. Otherwise a program that another test starts meanwhile would hold
    // the file open for writing, and the copy could not run.
    assert!(Command::new("cp").arg(env!("CARGO_BIN_EXE_rusty-kv")).arg(&program).status().unwrap().success());
    program
}

/// Writes the shell script `text` to `dir`, as an executable called `rusty-kvd`.
fn install_fake_daemon(dir: PathBuf, text: &str) {
    use std::os::unix::fs::PermissionsExt;
    std::fs::create_dir_all(&dir).unwrap();
    let file = dir.join("rusty-kvd");
    std::fs::write(&file, format!("#!/bin/sh\n{text}\n")).unwrap();
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Starts pi1 as a candidate that has lost both other voters. Its state reaches index 42.
fn survivor() -> Fake {
    let survivor = leader();
    let mut identity = survivor.state.identity.lock().unwrap();
    identity.set_role(Role::Candidate);
    identity.node_id = 0xaa;
    identity.members[0].node_id = 0xaa;
    identity.leader_id = 0;
    identity.last_index = 40;
    identity.applied_index = 42;
    identity.reach_term = Some(3);
    identity.reach_index = Some(42);
    drop(identity);
    survivor
}

/// Installs the client beside a fake `rusty-kvd`, and returns the client's path. The fake prints
/// `description` for `--describe-data`, and otherwise only echoes its arguments.
fn install_with_description(user: &User, description: &str) -> PathBuf {
    let program = install_client(user);
    let text = format!(
        "case \"$1\" in --describe-data) cat <<'END'\n{description}\nEND\n;; *) echo did: \"$@\";; esac"
    );
    install_fake_daemon(program.parent().unwrap().to_path_buf(), &text);
    program
}

/// Creates the data directory of pi2 in the cluster of [`survivor`], which remembers pi1 at `address`.
/// Returns the description that `rusty-kvd --describe-data` would print if the log ended at `last_index`.
fn create_data_dir(user: &User, last_index: u64, address: &str) -> String {
    let dir = user.home.join("my data");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(
        dir.join("peers.toml"),
        format!("[00000000000000aa]\nname = \"pi1\"\naddresses = [\"{address}\"]\n"),
    )
    .unwrap();

    let dir = dir.display();
    let cluster = "ab".repeat(16);
    format!(
        "data_dir = '{dir}'\nnode_name = 'pi2'\nnode_id = '{PI2:016x}'\ncluster_name = 'attic'\ncluster_id = \
         '{cluster}'\nlast_index = {last_index}\nreach_term = 3\nreach_index = {last_index}"
    )
}

/// Runs `cluster recover` on the directory `my data`, with the client at `program`.
fn run_recover(program: &std::path::Path, user: &User, addr: &str, options: &[&str]) -> std::process::Output {
    let args = ["--addr", addr, "cluster", "recover", "--accept-loss", "--data-dir", "my data"];
    let mut command = Command::new(program);
    command
        .args(args)
        .args(options)
        .env_clear()
        .env("HOME", &user.home)
        .env("PATH", "/usr/bin:/bin")
        .current_dir(&user.home);
    command.output().unwrap()
}

#[test]
fn the_node_of_this_machine_is_shown_as_such_and_is_not_among_the_lost() {
    let (user, survivor) = (User::new("here"), survivor());
    let program = install_with_description(&user, &create_data_dir(&user, 42, "127.0.0.1:1"));

    let (stdout, stderr) = expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic"]), 0);
    assert_eq!(String::from_utf8(stdout).unwrap(), "did: --recover-accept-loss attic --data-dir my data\n");
    assert!(stderr.contains("42@3, this machine (stopped)"), "{stderr}");
    assert!(stderr.contains("only these nodes hold is lost, acknowledged or not: pi3\n"), "{stderr}");
    assert!(stderr.contains("No reachable node holds more"), "{stderr}");
    assert!(stderr.contains("Revocations that this node has missed are lost"), "{stderr}");

    let (stdout, _) =
        expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic", "-o", "json"]), 0);
    let printed: Value = serde_json::from_slice(stdout.split(|byte| *byte == b'\n').next().unwrap()).unwrap();
    let here: Vec<&Value> =
        printed["nodes"].as_array().unwrap().iter().filter(|node| node["here"] == true).collect();
    assert!(here.len() == 1 && here[0]["name"] == "pi2" && here[0]["reaches"] == 42, "{printed}");

    let (_, stderr) = expect(run_recover(&program, &user, &survivor.addr, &["--yes", "home"]), 2);
    assert!(stderr.contains("that is not the cluster's name (it is called attic)"), "{stderr}");

    let (_, stderr) = expect(run_recover(&program, &user, &survivor.addr, &[]), 2);
    assert!(stderr.contains("REACH") && stderr.contains("add --yes"), "{stderr}");
}

#[test]
fn a_node_that_holds_less_than_another_is_recovered_only_on_demand() {
    let (user, survivor) = (User::new("behind"), survivor());
    let program = install_with_description(&user, &create_data_dir(&user, 41, "127.0.0.1:1"));
    let (stdout, stderr) = expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic"]), 5);
    assert!(
        stdout.is_empty()
            && stderr.contains("pi1 has a longer log (42@3) than the node of this machine (41@3)"),
        "{stderr}"
    );
    expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic", "--even-if-behind"]), 0);
}

#[test]
fn the_term_counts_before_the_index() {
    let (user, survivor) = (User::new("term"), survivor());
    let program = install_with_description(&user, &create_data_dir(&user, 42, "127.0.0.1:1"));
    for (term, index, code) in [(2, 900, 0), (4, 7, 5), (3, 43, 5), (3, 42, 0)] {
        let mut identity = survivor.state.identity.lock().unwrap();
        identity.reach_term = Some(term);
        identity.reach_index = Some(index);
        drop(identity);
        expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic"]), code);
    }
}

#[test]
fn an_unknown_reach_is_never_taken_for_enough() {
    let (user, survivor) = (User::new("unknown"), survivor());
    let intact = create_data_dir(&user, 42, "127.0.0.1:1");
    let assert_refused = |reach: &str, message: &str, code_if_forced| {
        let program = install_with_description(&user, &intact.replace("reach_index = 42", reach));
        let (stdout, stderr) = expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic"]), 5);
        assert!(
            stdout.is_empty() && stderr.contains(message) && !stderr.contains("No reachable"),
            "{stderr}"
        );
        expect(
            run_recover(&program, &user, &survivor.addr, &["--yes", "attic", "--even-if-behind"]),
            code_if_forced,
        );
    };

    assert_refused("", "recover on pi1; or add --even-if-behind", 0);
    assert_refused("reaches_nowhere = true", "reaches nowhere", 0);
    assert_refused("reach_index = 42\nrecovery_lost_values = 2", "lacks 2 values that pi1 may have", 0);
    assert_refused("recovery_obstacle = 'no database'", "my data/blobs/", 5);

    // A node with a damaged database reports no reach.
    let mut identity = survivor.state.identity.lock().unwrap();
    (identity.database_damaged, identity.reach_term, identity.reach_index) = (true, None, None);
    drop(identity);
    assert_refused("reach_index = 42", "unknown how far the data of pi1 reaches", 0);
}

#[test]
fn a_node_that_is_behind_is_named_for_the_values_that_it_may_have() {
    let (user, survivor) = (User::new("lacking"), survivor());
    let description = create_data_dir(&user, 43, "127.0.0.1:1")
        .replace("reach_index = 43", "reach_index = 43\nrecovery_lost_values = 2");
    let program = install_with_description(&user, &description);
    let (_, stderr) = expect(run_recover(&program, &user, &survivor.addr, &["--yes", "attic"]), 0);
    assert!(stderr.contains("may have the values that this one lacks: pi1\n"), "{stderr}");
}

#[test]
fn a_member_that_turns_us_away_blocks_but_a_blank_card_does_not() {
    let (user, other) = (User::new("away"), another_cluster("attic"));
    let program = install_with_description(&user, &create_data_dir(&user, 42, &other.addr));
    let (_, stderr) =
        expect(run_recover(&program, &user, "127.0.0.1:1", &["--yes", "attic", "--even-if-behind"]), 5);
    assert!(stderr.contains("recover there, or switch it off"), "{stderr}");

    let mut identity = other.state.identity.lock().unwrap();
    identity.node_id += 1;
    identity.cluster_id.clear();
    identity.cluster_name = "rusty-kv".into();
    identity.members.clear();
    drop(identity);
    expect(run_recover(&program, &user, "127.0.0.1:1", &["--yes", "attic"]), 0);
}

#[test]
fn a_member_that_hangs_up_is_not_taken_for_dead() {
    let user = User::new("hangs-up");
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || listener.incoming().for_each(drop));

    let program = install_with_description(&user, &create_data_dir(&user, 42, &address));
    let (_, stderr) = expect(run_recover(&program, &user, "127.0.0.1:1", &["--yes", "attic"]), 5);
    assert!(stderr.contains("recover there, or switch it off"), "{stderr}");
}

#[test]
fn addresses_given_by_hand_do_not_hide_a_majority_that_answers() {
    let (user, leader) = (User::new("hidden"), leader());
    // Another voter answers as well, but only the leader names its address.
    let _follower = follower_of(&leader);
    let program = install_with_description(&user, &create_data_dir(&user, 42, &leader.addr));
    let foreign = another_cluster("attic");
    for addr in ["127.0.0.1:1", &foreign.addr] {
        let (_, stderr) = expect(run_recover(&program, &user, addr, &["--yes", "attic"]), 5);
        assert!(stderr.contains("the cluster has a leader, pi1"), "{stderr}");
    }
}

#[test]
fn running_node_and_missing_directory_fail_first() {
    let user = User::new("runs");
    let program = install_with_description(&user, "data_dir = '/d'\ntrouble = 'in_use'\nmessage = 'locked'");
    let (_, stderr) = expect(run_recover(&program, &user, "127.0.0.1:1", &["--yes", "attic"]), 7);
    assert!(stderr.contains("there is no directory my data") && !stderr.contains("REACH"), "{stderr}");
    let (_, stderr) = expect(run_recover(&program, &user, "127.0.0.1:1", &[]), 2);
    assert!(stderr.contains("there is no directory my data") && stderr.contains("--data-dir"), "{stderr}");

    std::fs::create_dir(user.home.join("my data")).unwrap();
    let (_, stderr) = expect(run_recover(&program, &user, "127.0.0.1:1", &["--yes", "attic"]), 3);
    assert!(stderr.contains("/d is in use") && !stderr.contains("REACH"), "{stderr}");
}

#[test]
fn a_cluster_that_has_a_leader_is_not_recovered() {
    let (user, leader) = (User::new("alive"), leader());
    let follower = follower_of(&leader);
    let args = ["--addr", &follower.addr, "cluster", "recover", "--accept-loss", "--yes", "home"];
    let (_, stderr) = expect(user.run(&args), 5);
    assert!(
        stderr.contains("the cluster has a leader, pi1, and 2 of 3 voters answer")
            && stderr.contains("member replace"),
        "{stderr}"
    );
}

#[test]
fn a_recovery_shows_what_is_left_and_hands_over_to_the_node() {
    let (user, survivor) = (User::new("recover"), survivor());
    let program = install_client(&user);
    std::fs::create_dir(user.home.join("my data")).unwrap();
    let run = |name: &str, path: &str| {
        let args = [
            "--addr",
            &survivor.addr,
            "cluster",
            "recover",
            "--accept-loss",
            "--even-if-behind",
            "--yes",
            name,
            "--data-dir",
            "my data",
        ];
        let mut command = Command::new(&program);
        command
            .args(args)
            .env_clear()
            .env("HOME", &user.home)
            .env("PATH", path)
            .current_dir(&user.home)
            .output()
            .unwrap()
    };

    let (_, stderr) = expect(run("hoem", ""), 2);
    assert!(stderr.contains("that is not the cluster's name (it is called home)"), "{stderr}");

    let (_, stderr) = expect(run("home", ""), 7);
    for part in [
        "pi1",
        "42",
        "does not answer",
        "only these nodes hold is lost, acknowledged or not: pi2, pi3 (one of them may be the node of this machine",
        "unknown, this machine (stopped)",
        "Do this on the node that reaches furthest: pi1",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
    assert!(stderr.contains("type: rusty-kvd --recover-accept-loss home --data-dir 'my data'"), "{stderr}");

    let elsewhere = user.home.join("sbin");
    install_fake_daemon(elsewhere.clone(), "echo found in PATH: \"$@\"\nexit 65");
    let (stdout, stderr) = expect(run("home", elsewhere.to_str().unwrap()), 65);
    assert_eq!(
        String::from_utf8(stdout).unwrap(),
        "found in PATH: --recover-accept-loss home --data-dir my data\n"
    );
    assert!(stderr.contains("exited with code 65"), "{stderr}");

    install_fake_daemon(program.parent().unwrap().to_path_buf(), "echo beside: $#");
    let (stdout, _) = expect(run("home", elsewhere.to_str().unwrap()), 0);
    assert_eq!(String::from_utf8(stdout).unwrap(), "beside: 4\n");
}
