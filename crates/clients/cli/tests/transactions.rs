//! `txn`, which changes several keys at once, and `set --ttl`, which gives a value a time to live.

use serde_json::{Value, json};

use crate::common::fake::{Fake, Order, redirect};
use crate::common::{User, expect};

#[test]
fn a_transaction_from_stdin_takes_effect_once_though_its_answer_was_lost() {
    let (user, node) = (User::new("txn"), Fake::start());
    node.insert(b"anna", b"10");
    node.order([Order::LoseAnswer]);

    let text = b"if anna value 10\nif b\xffn absent\nset anna 7\nset b\xffn ' 3'\n";
    let args = ["--addr", &node.addr, "txn", "-"];
    let (stdout, stderr) = expect(user.run_with_input(&args, text), 0);
    assert!(stdout.is_empty() && stderr.starts_with("committed: 2 sets, 0 deletes; revision "), "{stderr}");
    assert_eq!((node.value(b"anna").unwrap(), node.value(b"b\xffn").unwrap()), (b"7".into(), b" 3".into()));
    node.assert_calls(&["transact", "transact"]);
    assert_eq!(node.distinct_stamps().len(), 1, "all attempts are the same write");

    let args = [&args[..], &["-o", "json"]].concat();
    let (stdout, stderr) = expect(user.run_with_input(&args, text), 1);
    let printed: Value = serde_json::from_slice(&stdout).unwrap();
    assert_eq!(printed, json!({"result": "condition_false", "line": 1, "key": "anna"}));
    assert!(stderr.contains("nothing is changed: line 1 does not hold for anna"), "{stderr}");

    let (stdout, _) = expect(user.run_with_input(&args, b"delete anna"), 0);
    assert_eq!(serde_json::from_slice::<Value>(&stdout).unwrap()["result"], "done");
    assert_eq!(node.value(b"anna"), None);
}

#[test]
fn files_from_windows() {
    let (user, node) = (User::new("txn-saved"), Fake::start());
    let run =
        |text: &[u8], code| expect(user.run_with_input(&["--addr", &node.addr, "txn", "-"], text), code).1;

    let text = "\u{feff}if Köln value 10\r\nset Köln 7\r\n";
    for saved in [text.into(), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()] {
        node.insert("Köln".as_bytes(), b"10");
        run(&saved, 0);
        assert_eq!(node.value("Köln".as_bytes()).unwrap(), b"7");
    }

    assert!(run("if “Köln” absent\nset Köln 0".as_bytes(), 2).contains("line 1 has a curly quote"));
    assert!(run(b"set K\xf6ln 0", 2).contains("line 1 is not UTF-8"));
    assert!(run(b"set 'K\xf6ln' 0", 0).contains("warning: line 1 is not UTF-8"));
    assert_eq!(node.value("Köln".as_bytes()).unwrap(), b"7");
}

#[test]
fn what_is_no_transaction_is_not_sent() {
    let (user, node) = (User::new("txn-wrong"), Fake::start());
    let run =
        |text: &[u8], code| expect(user.run_with_input(&["--addr", &node.addr, "txn", "-"], text), code).1;

    assert!(run(b"set a 1\n\nset b", 2).starts_with("rusty-kv: line 3: "));
    assert!(
        run(&[b"set a ", &[b'x'; 65_537][..]].concat(), 5).starts_with("rusty-kv: line 1: the value has")
    );
    let (_, stderr) = expect(user.run(&["--addr", &node.addr, "txn", "missing"]), 7);
    assert!(stderr.contains("cannot read missing"), "{stderr}");
    assert!(node.calls().is_empty());
}

#[test]
fn a_value_with_a_time_to_live_is_small_and_goes_to_the_leader() {
    let (user, node, leader) = (User::new("ttl"), Fake::start(), Fake::start());
    node.order([redirect(&leader)]);
    let addr = &node.addr;
    let set = |words: &[&str], code| expect(user.run(&[&["--addr", addr, "set"], words].concat()), code).1;

    assert!(set(&["code", "4711", "--ttl", "90s"], 0).starts_with("stored code for 90s: revision 1"));
    assert_eq!(leader.value(b"code").unwrap(), b"4711");

    let stderr =
        expect(user.run(&["--addr", &leader.addr, "set", "code", "1", "--ttl", "1500ms", "--if-absent"]), 1)
            .1;
    assert!(stderr.contains("code is left as it is: the key has revision 1"), "{stderr}");

    expect(user.run(&["--addr", &leader.addr, "set", "other", "1", "--ttl", "1500ms"]), 0);
    let ttls_s = leader.state.ttls_s.lock().unwrap().clone();
    assert_eq!(ttls_s, [(b"code".to_vec(), 90), (b"other".to_vec(), 2)].into());

    std::fs::write(user.home.join("large"), vec![7; 65_537]).unwrap();
    let calls = node.calls().len();
    assert!(set(&["picture", "--file", "large", "--ttl", "1d"], 5).contains("at most 64 KiB"));
    assert!(set(&["code", "4711", "--ttl", "90"], 2).contains("unit"));
    assert_eq!(node.calls().len(), calls);
}
