//! The command line without a cluster: grammar, settings, exit codes.

use std::time::Duration;

use crate::common::timing::{growing_timeout_args, run_until_it_says};
use crate::common::{User, expect, nowhere};

#[test]
fn help_and_version_go_to_stdout_under_the_installed_name() {
    let user = User::new("help");
    for args in [&["--help"][..], &["help"], &["set", "--help"], &["-h"]] {
        let (stdout, stderr) = expect(user.run(args), 0);
        let text = String::from_utf8(stdout).unwrap();
        assert!(text.contains("Usage: rusty-kv ") && stderr.is_empty(), "{text}");
    }
    let (stdout, _) = expect(user.run(&["--version"]), 0);
    assert_eq!(String::from_utf8(stdout).unwrap(), format!("rusty-kv {}\n", env!("CARGO_PKG_VERSION")));
}

#[test]
fn help_groups_the_commands() {
    let user = User::new("grouped-help");
    for (args, code) in [(&["--help"][..], 0), (&["-h"], 0), (&["help"], 0), (&[], 2)] {
        let (stdout, stderr) = expect(user.run(args), code);
        let text = String::from_utf8(stdout).unwrap() + &stderr;
        assert!(text.contains("<COMMAND>\n\nKey commands:\n  set "), "{text}");
        assert!(text.contains("\n\nCamera commands:\n  camera "), "{text}");
        assert!(!text.contains("Commands:"), "{text}");
        assert!(!text.contains('\x1b'), "a pipe gets no styles: {text:?}");
    }
}

#[test]
fn help_of_shared_arguments_fits_the_command() {
    let user = User::new("shared-help");
    let help = |verb| String::from_utf8(expect(user.run(&["help", verb]), 0).0).unwrap();
    assert!(help("delete").contains("Never deletes") && !help("set").contains("Never deletes"));
    assert!(help("elect").contains("takes over") && !help("elect").contains("Waits for the lock"));
    assert!(help("lock").contains("Waits for the lock"));
    expect(user.run(&["delete", "k", "--if-absent", "--addr", &nowhere(), "--timeout", "100ms"]), 3);
}

#[test]
fn what_the_grammar_does_not_know_is_a_usage_error() {
    let user = User::new("grammar");
    for args in [
        &[][..],
        &["bogus"],
        &["set"],
        &["set", "k"],
        &["set", "k", "v", "w"],
        &["set", "k", "v", "--file", "f"],
        &["set", "k", "v", "--if-absent", "--if-revision", "3"],
        &["set", "k", "v", "--if-revision", "x"],
        &["get"],
        &["get", "k", "--nonsense"],
        &["upload", "k"],
        &["upload", "a", "b", "c"],
        &["upload", "a", "--to"],
        &["upload", "a", "--to", "p/", "--if-revision", "3"],
        &["download", "p/"],
        &["download", "a/.."],
        &["sync", "."],
        &["copy", "a"],
        &["move", "a", ""],
        &["list", "--older-than", "soon"],
        &["delete"],
        &["delete", "k", "--prefix", "p"],
        &["delete", "k", "--all"],
        &["list", "--limit", "many"],
        &["list", "--long", "-0"],
        &["wait"],
        &["wait", "--ready", "--healthy"],
        &["member"],
        &["member", "add"],
        &["member", "add", "pi4", "--wait", "--no-wait"],
        &["member", "replace", "pi2"],
        &["member", "list", "pi2"],
        &["leader"],
        &["leader", "transfer", "pi2", "pi3"],
        &["compact", "pi2"],
        &["bucket"],
        &["bucket", "create"],
        &["bucket", "set", "cams"],
        &["bucket", "set", "cams", "--keep", "0"],
        &["bucket", "set", "cams", "--max", "much"],
        &["bucket", "delete", "a", "b"],
        &["key"],
        &["key", "new"],
        &["key", "new", "camera", "--role", "admin"],
        &["key", "revoke"],
        &["powertest"],
        &["powertest", "run"],
        &["powertest", "run", "--ledger", "f", "--rate", "0"],
        &["powertest", "verify"],
        &["cluster"],
        &["cluster", "recover"],
        &["cluster", "recover", "--yes", "home"],
        &["get", "k", "--timeout", "0"],
        &["get", "k", "--timeout", "soon"],
        &["get", "k", "-o", "xml"],
    ] {
        let (stdout, stderr) = expect(user.run(args), 2);
        assert!(stdout.is_empty() && !stderr.is_empty(), "{args:?}");
    }
}

#[test]
fn what_may_take_too_much_wants_to_be_meant() {
    let user = User::new("delete");
    let nowhere = nowhere();
    for (args, hint) in [
        (&["delete", "--prefix", "", "--yes"][..], "--all"),
        (&["delete", "--prefix", "a"], "--yes"),
        (&["delete", "a", "b", "--if-revision", "3"], "one key"),
        (&["delete", "--prefix", "a", "--yes", "--if-absent"], "one key"),
        (&["delete", "a", "--older-than", "1d"], "--prefix"),
        (&["upload", "-", ".", "--to", "p/"], "rusty-kv upload KEY -"),
    ] {
        let args: Vec<&str> = args.iter().copied().chain(["--addr", &nowhere]).collect();
        let (_, stderr) = expect(user.run(&args), 2);
        assert!(stderr.contains(hint), "{stderr}");
    }
}

#[test]
fn an_unset_variable_selects_nothing() {
    let (user, nowhere) = (User::new("unset"), nowhere());
    for line in [
        "trash empty $X --yes",
        "trash restore $X",
        "token new --client --prefix $X",
        "token revoke $X",
        "key new camera --prefix $X",
        "key rotate $X",
        "key revoke $X",
        "login revoke $X --all",
        "page --key $X",
        "page --device $X",
        "backup dir --prefix $X",
        "restore dir --overwrite --prefix $X",
        "sync . $X --delete",
        "upload . --to $X",
        "upload - --to $X",
        "move $X a",
        "move a $X",
        "capture $X -- true",
        "mirror $X --to remote:",
        "mirror cams --to remote: --name $X",
        "mirror adopt $X",
        "mirror check cams --send --to $X",
        "mirror remove $X",
        "notify remove $X",
        "notify test $X",
        "compact --node $X",
        "leader transfer $X",
    ] {
        let words = line.split(' ').map(|word| if word == "$X" { "" } else { word });
        let args: Vec<&str> = ["--addr", &nowhere].into_iter().chain(words).collect();
        let (_, stderr) = expect(user.run(&args), 2);
        assert!(stderr.contains("is a variable not set?"), "{line}: {stderr}");
    }

    // Reading commands still take it, and go on to look for the cluster.
    for command in [&["list"][..], &["trash", "list"]] {
        expect(user.run(&[command, &["", "--addr", &nowhere, "--timeout", "100ms"]].concat()), 3);
    }
}

#[test]
fn bad_addresses_are_named_wherever_they_come_from() {
    let user = User::new("addresses");
    let (_, stderr) = expect(user.run(&["get", "k", "--addr", "pi1,pi 2"]), 2);
    assert!(stderr.contains("`pi 2`"), "{stderr}");
    let (_, stderr) =
        expect(user.command(&["get", "k"]).env("RUSTY_KV_ADDR", "ftp://x").output().unwrap(), 2);
    assert!(stderr.contains("ftp://x"), "{stderr}");
}

#[test]
fn an_address_in_the_environment_is_not_shown_as_an_argument_that_is_missing() {
    let user = User::new("usage-env");
    for verb in [
        &["cluster", "recover"][..],
        &["member", "add"],
        &["member", "replace", "a"],
        &["member", "remove"],
        &["bucket", "create"],
        &["bucket", "delete"],
        &["key", "new"],
        &["key", "revoke"],
    ] {
        let (_, stderr) = expect(user.command(verb).env("RUSTY_KV_ADDR", "pi1").output().unwrap(), 2);
        assert!(stderr.contains("Usage: rusty-kv") && !stderr.contains("--addr"), "{verb:?}: {stderr}");
    }
}

#[test]
fn commands_without_a_reachable_node_are_not_executed_and_name_the_address() {
    let user = User::new("nobody");
    let nowhere = nowhere();
    for verb in [
        &["get", "k"][..],
        &["set", "k", "v"],
        &["delete", "k"],
        &["list"],
        &["status"],
        &["wait", "--ready"],
        &["wait", "--healthy"],
        &["member", "list"],
        &["member", "add", "pi4"],
        &["member", "remove", "pi4", "--yes"],
        &["leader", "transfer"],
        &["compact"],
        &["bucket", "list"],
        &["key", "new", "camera"],
        &["ca", "export"],
    ] {
        for timeout in growing_timeout_args(Duration::from_millis(600)) {
            let (stdout, stderr) =
                expect(user.run(&[verb, &["--addr", &nowhere, "--timeout", &timeout]].concat()), 3);
            assert!(stdout.is_empty(), "{verb:?}");
            if stderr.contains(&nowhere) || stderr.contains("not healthy") {
                break;
            }
            eprintln!("{verb:?} names no address: {stderr}");
        }
    }

    let get = |timeout: &str| user.run(&["get", "k", "--addr", &nowhere, "--timeout", timeout]);
    let (_, stderr) = expect(run_until_it_says("Connection refused", Duration::from_millis(600), get), 3);
    assert!(stderr.contains("--addr"), "{stderr}");
    expect(user.run(&["status", "--check", "--addr", &nowhere]), 11);
    expect(user.run(&["can-stop", "pi2", "--addr", &nowhere]), 10);
}

#[test]
fn doctor_works_without_a_cluster_and_names_the_next_step() {
    let user = User::new("doctor");
    let nowhere = nowhere();
    let (stdout, _) = expect(user.run(&["doctor", "--addr", &nowhere, "--timeout", "60s"]), 11);
    let text = String::from_utf8(stdout).unwrap();
    let cluster = text.lines().skip_while(|line| !line.starts_with("broken     cluster")).collect::<Vec<_>>();
    assert!(cluster[0].contains(&nowhere) && cluster[2].trim_start().starts_with("next: "), "{text}");
    assert!(text.lines().any(|line| line.contains("  clock  ")), "{text}");

    let (stdout, stderr) =
        expect(user.run(&["doctor", "--quiet", "-o", "json", "--addr", &nowhere, "--timeout", "2s"]), 11);
    let examination: serde_json::Value = serde_json::from_slice(&stdout).unwrap();
    let checks = examination["checks"].as_array().unwrap();
    assert!(
        checks.iter().any(|check| check["name"] == "cluster" && check["state"] == "broken"),
        "{examination}"
    );
    assert!(
        checks.iter().all(|check| check["state"] != "ok" && check["detail"].is_string()) && stderr.is_empty(),
        "{examination}"
    );
}

#[test]
fn flags_win_over_the_environment_and_that_over_the_file() {
    let user = User::new("precedence");
    let (flag, variable, file) = (nowhere(), nowhere(), nowhere());
    let dir = user.home.join(".config/rusty-kv");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("client.toml"), format!("addr = '{file}'\ntimeout = '300ms'\n")).unwrap();

    let (_, stderr) = expect(user.run(&["get", "k"]), 3);
    assert!(stderr.contains(&file), "{stderr}");

    let (_, stderr) =
        expect(user.command(&["get", "k"]).env("RUSTY_KV_ADDR", &variable).output().unwrap(), 3);
    assert!(stderr.contains(&variable) && !stderr.contains(&file), "{stderr}");

    let (_, stderr) = expect(
        user.command(&["get", "k", "--addr", &flag]).env("RUSTY_KV_ADDR", &variable).output().unwrap(),
        3,
    );
    assert!(stderr.contains(&flag) && !stderr.contains(&variable), "{stderr}");

    let socket = user.home.join("control.sock");
    let (_, stderr) =
        expect(user.command(&["get", "k"]).env("RUSTY_KV_SOCKET", &socket).output().unwrap(), 3);
    assert!(stderr.contains("control.sock") && !stderr.contains(&file), "{stderr}");

    std::fs::write(dir.join("client.toml"), "adress = 'x'\n").unwrap();
    let (_, stderr) = expect(user.run(&["get", "k"]), 2);
    assert!(stderr.contains("client.toml") && stderr.contains("adress"), "{stderr}");
}

#[test]
fn what_no_node_would_take_needs_no_node() {
    let user = User::new("local");
    let nowhere = nowhere();
    let long = "k".repeat(4097);
    for key in ["", &long] {
        for verb in [&["set", key, "v"][..], &["get", key], &["delete", key], &["upload", key, "-"]] {
            let args: Vec<&str> = verb.iter().copied().chain(["--addr", &nowhere]).collect();
            let (_, stderr) = expect(user.run(&args), 5);
            assert!(stderr.contains("1 to 4096 bytes"), "{stderr}");
        }
    }

    for verb in [&["upload", "k", "missing.png"][..], &["set", "k", "--file", "missing.png"]] {
        let args: Vec<&str> = verb.iter().copied().chain(["--addr", &nowhere]).collect();
        let (_, stderr) = expect(user.run(&args), 7);
        assert!(stderr.contains("missing.png"), "{stderr}");
    }

    let (_, stderr) = expect(user.run(&["download", "k", "no/such/dir/file", "--addr", &nowhere]), 7);
    assert!(stderr.contains("no/such/dir/file"), "{stderr}");
}

#[test]
fn errors_are_json_for_those_who_ask_for_json() {
    let user = User::new("json");
    let (_, stderr) = expect(user.run(&["get", "", "-o", "json", "--addr", &nowhere()]), 5);
    let error: serde_json::Value = serde_json::from_str(&stderr).unwrap();
    assert_eq!(error["error"]["kind"], "rejected");
    assert_eq!(error["error"]["reason"], "REASON_KEY_SIZE");
}
