//! Standard streams that are closed, full, or abandoned by their reader.

use crate::common::fake::{Fake, member};
use crate::common::{User, expect};
use proto::v1::{MemberKind, Role};

#[test]
fn a_closed_stdin_is_no_empty_value() {
    let (user, node) = (User::new("closed-in"), Fake::start());
    node.insert(b"k", b"the only copy");

    let readers = ["set k -", "upload k -", "set k --file /dev/stdin", "upload k /dev/fd/0", "login -"];
    for line in readers.into_iter().chain(["cluster join -"]) {
        let (_, stderr) = expect(user.shell(&node.addr, &format!("rusty-kv {line} <&-")), 7);
        assert!(stderr.contains("Bad file descriptor"), "{line}: {stderr}");
        assert_eq!(node.value(b"k").unwrap(), b"the only copy", "{line}");
    }

    expect(user.shell(&node.addr, "rusty-kv set k - </dev/null"), 0);
    assert_eq!(node.value(b"k").unwrap(), b"", "an empty one is asked for");
}

#[test]
fn data_that_nobody_gets_is_no_success() {
    let (user, node) = (User::new("full"), Fake::start());
    node.insert(b"k", b"v");
    node.insert(b"large", &[7; 100_000]);

    let of_values =
        ["get k", "get large", "-o json get k", "-o json get large", "download large /dev/stdout"];
    let others = ["download k -", "list", "-o json list", "-o json set k v", "status", "help", "--version"];
    for line in of_values.into_iter().chain(others) {
        for (output, why) in [(">/dev/full", "No space left"), (">&-", "Bad file descriptor")] {
            let (_, stderr) = expect(user.shell(&node.addr, &format!("rusty-kv {line} {output}")), 7);
            assert!(stderr.contains("cannot write") && stderr.contains(why), "{line} {output}: {stderr}");
        }
    }
}

#[test]
fn a_reader_that_has_seen_enough_ends_it_quietly() {
    let (user, node) = (User::new("head"), Fake::start());
    for number in 0..20_000_u32 {
        node.insert(format!("a rather long name of a key {number:08}").as_bytes(), b"");
    }
    node.insert(b"z", &[b'z'; 3_000_000]);

    for line in ["list", "list --long", "-o json list", "get z", "-o json get z", "download z /dev/stdout"] {
        let line = format!("rusty-kv {line} | head -c 5; exit ${{PIPESTATUS[0]}}");
        let (stdout, stderr) = expect(user.shell(&node.addr, &line), 0);
        assert!(stdout.len() == 5 && stderr.is_empty(), "{line}: {stderr}");
    }
}

#[test]
fn delete_finishes_although_stdout_has_no_reader() {
    let (user, node) = (User::new("deaf"), Fake::start());
    for key in [b"a", b"b", b"c"] {
        node.insert(key, b"v");
    }

    // Descriptor 3 is a pipe whose reader has exited.
    let without_reader = "exec 3> >(true); wait $!; rusty-kv -o json delete a b c >&3";
    expect(user.shell(&node.addr, without_reader), 0);
    node.assert_calls(&["delete", "delete", "delete"]);
    assert!(node.state.data.lock().unwrap().is_empty());
}

#[test]
fn a_check_answers_by_its_exit_code_whoever_reads_the_rest() {
    let (user, node) = (User::new("check"), Fake::start());
    {
        let mut identity = node.state.identity.lock().unwrap();
        identity.leader_id = identity.node_id;
        identity.set_role(Role::Leader);
        identity.members = vec![member(identity.node_id, "pi1", MemberKind::Voter, &node.addr)];
    }
    let check = |line: &str, output: &str| {
        // Descriptor 3 is a pipe whose reader has exited.
        let line = format!("exec 3> >(true); wait $!; rusty-kv {line} {output}");
        user.shell(&node.addr, &line).status.code().unwrap()
    };

    for output in [">&3", ">&-", ">/dev/null"] {
        assert_eq!(check("status --check", output), 0, "{output}");
        assert_eq!(check("-o json wait --healthy", output), 0, "{output}");
    }
    assert_eq!(check("status --check", ">/dev/full"), 7);

    let silent = [(8, "pi8"), (9, "pi9")].map(|(id, name)| member(id, name, MemberKind::Voter, ""));
    node.state.identity.lock().unwrap().members.extend(silent);
    let expected = check("status --check", ">/dev/null");
    assert!([10, 11].contains(&expected), "{expected}");
    for output in [">&3", ">&-", ">/dev/full"] {
        assert_eq!(check("status --check", output), expected, "{output}");
        assert_eq!(check("-o json can-stop pi8", output), 10, "{output}");
    }
}
