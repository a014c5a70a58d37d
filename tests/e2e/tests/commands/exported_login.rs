//! The manual's Python examples reach a closed cluster with the files of `login export`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::UNIX_EPOCH;

use e2e::web::Program;
use e2e::{Cluster, Discovery, binary, eventually, token_in};
use serde_json::Value;

use crate::keys::{LIMIT_S, python};

const LOCK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/lock.py");
const WATCH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/watch.py");
const DAY_S: u64 = 86_400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn python_examples_reach_a_closed_cluster() {
    let cluster = Cluster::new("exported-login", 1, Discovery::Mdns).closed().await;
    let address = cluster.nodes[0].address();
    let home = cluster.path().join("program");
    fs::create_dir(&home).unwrap();
    let python = python(&home);
    let user = Program::at(binary("client"), &home);
    user.run_ok(&["login", &token_in(&cluster.cli(&["token", "new", "--client"], 0))]);

    fs::write(home.join("key.pem"), "another key").unwrap();
    user.run(&["login", "export", "."]).assert_failure("is not from an export");
    assert_eq!(fs::read_to_string(home.join("key.pem")).unwrap(), "another key");

    let printed = user.run_ok(&["login", "export", "tls"]);
    let server_name = fs::read_to_string(home.join("tls/server-name")).unwrap();
    assert!(printed.contains(&server_name), "{printed}");

    // A later export replaces the files, with the renewed login.
    fs::set_permissions(home.join("tls/key.pem"), fs::Permissions::from_mode(0o644)).unwrap();
    cluster.cli(&["ca", "rotate"], 0);
    let export = async || {
        let printed = user.run_ok(&["-o", "json", "login", "export", "tls"]);
        (printed, fs::read_to_string(home.join("tls/ca.pem")).unwrap().matches("-BEGIN ").count())
    };
    let (printed, _) = eventually(LIMIT_S, "both CAs are exported", export, |(_, cas)| *cas == 2).await;

    let expires_ms = serde_json::from_str::<Value>(&printed).unwrap()["expires_ms"].as_u64().unwrap();
    let days_left = (expires_ms / 1_000 - UNIX_EPOCH.elapsed().unwrap().as_secs()) / DAY_S;
    assert!((36_499..=36_500).contains(&days_left), "{printed}");
    for name in ["ca.pem", "cert.pem", "key.pem"] {
        let mode = fs::metadata(home.join("tls").join(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }

    let lock = [LOCK, &address, "shared", "echo", "held"];
    python.run(&lock).assert_failure("RUSTY_KV_TLS");
    let python = python.with("RUSTY_KV_TLS", "tls");
    assert_eq!(python.run_ok(&lock).trim(), "held");

    let watch = python.start(&[WATCH, "w/", &address]);
    // The example prints nothing when its watch begins, so write until it reports a change.
    let write = async || {
        user.run_ok(&["set", "w/beat", "1"]);
        watch.printed().concat()
    };
    eventually(LIMIT_S, "the change is printed", write, |text| text.contains("put w/beat")).await;
    watch.kill_with_children();

    user.run_ok(&["logout"]);
    let revoked = python.run(&lock);
    assert!(!revoked.status.success() && revoked.out.is_empty(), "{revoked:?}");
}
