//! Tests the commands for buckets, access keys, the web page and the HTTPS certificate authority, on a fake
//! node.

use serde_json::{Value, json};

use crate::common::fake::{Fake, Order};
use crate::common::{User, expect};
use proto::v1::AccessRole;

/// Runs a command against `node`, and asserts its exit code. Returns stdout and stderr.
fn run(user: &User, node: &Fake, words: &[&str], code: i32) -> (String, String) {
    let (stdout, stderr) = expect(user.run(&[words, &["--addr", &node.addr]].concat()), code);
    (String::from_utf8(stdout).unwrap(), stderr)
}

/// Runs a command with `-o json`, and parses the one object that it prints.
fn json_of(user: &User, node: &Fake, words: &[&str], code: i32) -> Value {
    let (stdout, _) = run(user, node, &[words, &["-o", "json"]].concat(), code);
    serde_json::from_str(&stdout).unwrap()
}

#[test]
fn buckets_are_created_once_listed_by_name_and_deleted_only_when_they_are_empty() {
    let (user, node) = (User::new("buckets"), Fake::start());
    let (stdout, stderr) = run(&user, &node, &["bucket", "list"], 0);
    assert!(stdout.is_empty() && stderr.contains("rusty-kv bucket create"), "{stderr}");

    for (name, result) in [("cams", "done"), ("cams", "unchanged"), ("backup", "done")] {
        let created = json_of(&user, &node, &["bucket", "create", name], 0);
        assert_eq!(created, json!({"result": result, "name": name}));
    }
    assert_eq!(run(&user, &node, &["bucket", "list"], 0).0, "backup\ncams\n");

    node.insert(b"cams/1.jpg", b"v");
    let (_, stderr) = run(&user, &node, &["bucket", "delete", "cams"], 5);
    assert_eq!(stderr, format!("rusty-kv: {}: the bucket cams is not empty\n", node.addr));
    run(&user, &node, &["bucket", "delete", "backup"], 0);
    let listed = json_of(&user, &node, &["bucket", "list"], 0);
    assert_eq!(listed, json!({"name": "cams", "created": "2026-12-31T23:59:59Z"}));
    let (_, stderr) = run(&user, &node, &["bucket", "delete", "backup"], 1);
    assert!(stderr.contains("no bucket backup"), "{stderr}");
}

#[test]
fn a_new_access_key_is_data_and_what_it_is_for_is_said_beside_it() {
    let (user, node) = (User::new("key"), Fake::start());
    node.state.objects.lock().unwrap().addresses = vec!["192.168.1.5:50080".into()];
    let (stdout, stderr) = run(&user, &node, &["key", "new", "camera", "--prefix", "cams"], 0);
    assert!(stdout.starts_with("id      RK0\nsecret  S3cret\ncurl --fail-with-body --cacert "), "{stdout}");
    assert!(stdout.contains(" https://192.168.1.5:50080/cams/\n"), "{stdout}");
    assert!(stderr.contains("rusty-kv ca export > rusty-kv-ca.pem"), "{stderr}");
    assert!(stderr.contains("rusty-kv bucket create cams") && !stderr.contains("S3cret"), "{stderr}");

    let made = json_of(&user, &node, &["key", "new", "viewer", "--role", "read"], 0);
    assert_eq!(made, json!({"id": "RK1", "secret": "S3cret", "role": "read", "prefix": ""}));
    let keys = node.state.objects.lock().unwrap().keys.clone();
    assert_eq!((keys[0].role(), &keys[0].prefix[..]), (AccessRole::Write, &b"cams/"[..]));

    let (listed, _) = run(&user, &node, &["key", "list"], 0);
    assert!(listed.contains("viewer") && !listed.contains("S3cret"), "{listed}");

    run(&user, &node, &["key", "revoke", "RK0"], 0);
    run(&user, &node, &["key", "revoke", "RK0"], 1);
    let left = json_of(&user, &node, &["key", "list"], 0);
    let expected = json!({"id": "RK1", "name": "viewer", "role": "read", "prefix": "", "allow_http": false});
    assert_eq!(left, expected, "a date by a wrong clock is not shown");
}

#[test]
fn rotation_prints_the_secret_and_survives_a_lost_response() {
    let (user, node) = (User::new("key-rotate"), Fake::start());
    run(&user, &node, &["key", "new", "backup"], 0);
    node.order([Order::Obey, Order::Obey, Order::LoseAnswer]);
    let (stdout, stderr) = run(&user, &node, &["key", "rotate", "backup"], 0);
    assert!(stdout.starts_with("id      RK0\nsecret  N3w") && !stderr.contains("N3w"), "{stdout}{stderr}");
    let requests = node.state.objects.lock().unwrap().rotation_requests.clone();
    assert_eq!(requests, [requests[0]; 2], "the retry is the same request");

    run(&user, &node, &["key", "new", "front", "--role", "add", "--prefix", "cams/front/"], 0);
    let (stdout, _) = run(&user, &node, &["key", "rotate", "front"], 0);
    assert!(stdout.starts_with("user        RK1\npassword    N3w3\n"), "{stdout}");
    let rotated = json_of(&user, &node, &["key", "rotate", "RK1"], 0);
    assert_eq!(rotated["upload_url"], "http://RK1:N3w4@pi1:50080/cams/front/");
    assert_eq!(json_of(&user, &node, &["key", "rotate", "yard"], 1)["result"], "absent");

    let (reader, unread) = std::io::pipe().unwrap();
    drop(reader);
    let lost =
        user.command(&["--addr", &node.addr, "key", "rotate", "backup"]).stdout(unread).output().unwrap();
    assert!(expect(lost, 7).1.contains("was rotated"));

    let (piped, _) = run(&user, &node, &["key", "list"], 0);
    assert!(piped.starts_with("ID   ROLE   HTTP  PREFIX       NAME\n"), "{piped}");
}

#[test]
fn an_ipv6_address_at_which_nothing_listens_is_explained() {
    let (user, node) = (User::new("ipv6"), Fake::start());
    let listening = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind(([127, 0, 0, 1], 0).into()).unwrap();

    for (socket, is_refused) in [(listening.local_addr(), false), (refusing.local_addr(), true)] {
        // This form of IPv6 address also works on a machine whose loopback has only IPv4.
        let port = socket.unwrap().port();
        node.state.objects.lock().unwrap().addresses = vec![format!("[::ffff:127.0.0.1]:{port}")];
        for args in [&["key", "new", "phone"][..], &["page"]] {
            let (_, stderr) = run(&user, &node, args, 0);
            let advice = format!("`network.http` to \"[::]:{port}\"");
            assert_eq!(stderr.contains(&advice), is_refused, "{args:?}: {stderr}");
        }
    }
}

#[test]
fn key_new_explains_missing_http() {
    let (user, node) = (User::new("no-http"), Fake::start());
    let (stdout, stderr) = run(&user, &node, &["key", "new", "camera", "--prefix", "/cams"], 0);
    assert!(stdout.contains(" https://HOST:PORT/cams/\n"), "{stdout}");
    assert!(stderr.contains("--http ADDRESS") && stderr.contains("network.http"), "{stderr}");
}

#[test]
fn a_lost_answer_repeats_bucket_create_but_not_key_new() {
    let (user, node) = (User::new("lost-key"), Fake::start());
    node.order([Order::LoseAnswer]);
    run(&user, &node, &["bucket", "create", "cams"], 0);
    node.assert_calls(&["create_bucket", "create_bucket", "list_buckets"]);

    node.order([Order::Obey, Order::LoseAnswer]);
    let (stdout, stderr) = run(&user, &node, &["key", "new", "camera"], 4);
    assert!(stdout.is_empty() && stderr.contains("rusty-kv key list"), "{stderr}");
    assert_eq!(node.state.objects.lock().unwrap().keys.len(), 1);
}

#[test]
fn the_authority_for_https_is_exported_as_a_file_that_programs_read() {
    let (user, node) = (User::new("ca-export"), Fake::start());
    let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    let (stdout, stderr) = run(&user, &node, &["ca", "export"], 0);
    assert_eq!(stdout, pem);
    assert!(stderr.contains("no quorum"), "the fake never confirms its root: {stderr}");
    assert_eq!(json_of(&user, &node, &["ca", "export"], 0), json!({"certificate": pem}));
}

#[test]
fn https_rotation_says_what_devices_need() {
    let (user, node) = (User::new("ca-rotate-https"), Fake::start());
    assert!(run(&user, &node, &["ca", "rotate", "--https"], 2).1.contains("--yes"));
    let (_, stderr) = run(&user, &node, &["ca", "rotate", "--https", "--yes"], 0);
    assert!(stderr.contains("trust the new root") && stderr.contains("ca export"), "{stderr}");
    assert_eq!(json_of(&user, &node, &["ca", "rotate", "--https", "-y"], 0), json!({"result": "done"}));
    run(&user, &node, &["ca", "rotate", "--https", "--finish"], 2);
}

#[test]
fn examples_for_reading_use_a_bucket_that_deletes() {
    let (user, node) = (User::new("key-read"), Fake::start());
    run(&user, &node, &["bucket", "create", "cams", "--keep", "7d"], 0);
    let (stdout, stderr) = run(&user, &node, &["key", "new", "viewer", "--role", "read"], 0);
    assert!(stdout.contains("/cams/") && !stderr.contains("no such bucket"), "{stdout}{stderr}");
}

#[test]
fn the_link_to_the_page_is_the_only_data() {
    let (user, node) = (User::new("page"), Fake::start());
    node.state.objects.lock().unwrap().addresses = vec!["pi1:50080".into(), "pi2:50080".into()];
    let (stdout, stderr) = run(&user, &node, &["page"], 0);
    assert_eq!(stdout, "https://pi1:50080/-/in#RKPAGE\n");
    assert!(stderr.contains("within 10 min") && stderr.contains("https://pi2:50080/"), "{stderr}");

    let made = json_of(&user, &node, &["page", "--key", "RK7"], 0);
    assert_eq!(made["id"], "RK7");
    assert_eq!(made["links"].as_array().unwrap().len(), 2);
}

#[test]
fn page_says_how_to_trust_the_certificate() {
    let (user, node) = (User::new("page-trust"), Fake::start());
    node.state.objects.lock().unwrap().addresses = vec!["pi1:50080".into()];
    let made = json_of(&user, &node, &["page"], 0);
    assert_eq!(made["certificate_page"], "http://pi1:50080/");

    let (_, stderr) = run(&user, &node, &["page"], 0);
    for part in
        ["browser warns", "open http://pi1:50080/ ", made["fingerprint"].as_str().unwrap(), "compare it"]
    {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
}

#[test]
fn a_device_needs_a_free_name_and_keeps_none_without_a_link() {
    let (user, node) = (User::new("page-device"), Fake::start());
    node.state.objects.lock().unwrap().addresses = vec!["pi1:50080".into()];
    let keys = || node.state.objects.lock().unwrap().keys.clone();
    node.order([Order::Obey, Order::Obey, Order::Answer(tonic::Status::invalid_argument("no page"))]);
    run(&user, &node, &["page", "--device", "anna"], 5);
    assert_eq!(keys(), []);

    let (stdout, stderr) = run(&user, &node, &["page", "--device", "anna"], 0);
    assert_eq!(stdout, "https://pi1:50080/-/in#RK0\n");
    assert!(stderr.contains("`rusty-kv key revoke anna`"), "{stderr}");

    let (_, stderr) = run(&user, &node, &["page", "--device", "Anna", "--read-only"], 5);
    assert!(stderr.ends_with("rusty-kv page --key anna\n"), "{stderr}");
    run(&user, &node, &["page", "--device", "page"], 5);
    for name in ["--device=anna ", "--device=-x", "--device=a\nb"] {
        run(&user, &node, &["page", name], 2);
    }

    run(&user, &node, &["page", "--read-only"], 2);
    run(&user, &node, &["page", "--read-only", "--key", "anna"], 2);
    run(&user, &node, &["page", "--device", "ben", "--key", "anna"], 2);
    assert_eq!(keys().len(), 1);
}
