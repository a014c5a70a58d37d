//! What the command line shows a new owner: the boards' addresses, the missing steps, and how a phone logs in.

use std::fs;

use e2e::web::{Program, Request};
use e2e::{Cluster, client, eventually, expect_exit, on_lan, output_text, token_in};
use serde_json::{Value, json};

fn object(cluster: &Cluster, args: &[&str]) -> Value {
    let output = cluster.command(&[&["-o", "json"], args].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{args:?}: {}", output_text(&output)))
}

fn step_names(examination: &Value) -> Value {
    examination["missing_steps"].as_array().unwrap().iter().map(|step| step["name"].clone()).collect()
}

/// Waits until the cluster has reached the feature level at which logins are recorded.
async fn await_features(cluster: &Cluster) {
    let list = async || cluster.command(&["login", "list"]);
    eventually(30, "logins are recorded", list, |output| output.status.success()).await;
}

/// Asserts that root on the first board sees every node's LAN address, although it reaches its own node over
/// loopback.
fn assert_shows_lan_addresses(cluster: &Cluster) {
    for args in [&["status"][..], &["member", "list"]] {
        let shown = expect_exit(&cluster.nodes[0].local_cli(args), 0);
        assert!(cluster.nodes.iter().all(|node| shown.contains(&node.address())), "{shown}");
    }
}

#[test]
#[ignore = "end-to-end"]
fn single_board_shows_its_address_and_what_it_lacks() {
    on_lan(1, async |lan| {
        let mut cluster = Cluster::on_lan("lan-single", &lan.boards);
        cluster.close(1).await;
        await_features(&cluster).await;
        assert_shows_lan_addresses(&cluster);

        let all = [
            "three boards",
            "shared address",
            "camera",
            "phone",
            "notification",
            "heartbeat",
            "backup",
            "off-site copy",
        ];
        assert_eq!(step_names(&object(&cluster, &["doctor"])), json!(all));
        let shown = output_text(&cluster.nodes[0].local_cli(&["doctor"]));
        assert!(shown.ends_with("next: set up a mirror (mirror.md in the manual)\n"), "{shown}");
        println!("{shown}");

        let limited = ["token", "new", "--client", "--prefix", "holiday/"];
        let token = token_in(&cluster.cli(&limited, 0));
        let (home, addresses) = (cluster.path().join("limited"), cluster.addresses());
        fs::create_dir(&home).unwrap();
        expect_exit(&client(&home, &["--addr", &addresses, "login", &token]), 0);
        let seen = client(&home, &["--addr", &addresses, "-o", "json", "doctor"]).stdout;
        let names = step_names(&serde_json::from_slice(&seen).unwrap());
        assert_eq!(
            names,
            json!(["three boards", "shared address", "backup"]),
            "the rest is hidden from this login"
        );

        cluster.cli(&["camera", "add", "front"], 0);
        cluster.cli(&["page", "--device", "phone"], 0);
        cluster.cli(&["notify", "heartbeat", "http://127.0.0.1:9/alive"], 0);
        cluster.cli(&["backup", &cluster.path().join("backup").to_string_lossy()], 0);
        let missing = async || step_names(&object(&cluster, &["doctor"]));
        let left = json!(["three boards", "shared address", "notification", "off-site copy"]);
        eventually(30, "a heartbeat is no notification", &missing, |names| *names == left).await;

        cluster.cli(&["notify", "add", "http://127.0.0.1:9/"], 0);
        let left = json!(["three boards", "shared address", "off-site copy"]);
        eventually(30, "five steps are done", &missing, |names| *names == left).await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn each_phone_has_its_own_access_key() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-phones", &lan.boards);
        cluster.close(3).await;
        await_features(&cluster).await;
        assert_shows_lan_addresses(&cluster);
        cluster.bucket("photos").await;

        let anna = object(&cluster, &["page", "--device", "anna"]);
        let ben = object(&cluster, &["page", "--device", "ben", "--read-only"]);
        let root = cluster.path().join("root.pem");
        fs::write(&root, cluster.command(&["ca", "export"]).stdout).unwrap();
        let openssl = Program::at("openssl", cluster.path());
        let hashed =
            openssl.run_ok(&["x509", "-noout", "-sha256", "-fingerprint", "-in", &root.to_string_lossy()]);
        let fingerprint = hashed.trim().split_once('=').unwrap().1;
        assert_eq!(anna["fingerprint"], fingerprint);

        let shown = cluster.cli(&["page", "--key", "anna"], 0);
        assert!(shown.contains(fingerprint) && shown.contains("browser warns"), "{shown}");
        println!("{shown}");
        let address =
            anna["certificate_page"].as_str().unwrap().strip_prefix("http://").unwrap().trim_end_matches('/');
        Request::new(address, "GET", "").send().await.unwrap().expect("200");

        // `send` returns the HTTP status of a request by a phone, which keeps its cookie in a file.
        let curl = Program::at("curl", cluster.path());
        let send = |phone: &str, path: &str, more: &[&str]| {
            let jar = cluster.path().join(phone).to_string_lossy().into_owned();
            let (url, root) = (format!("https://{address}/{path}"), root.to_string_lossy());
            let always = ["-s", "-o", "/dev/null", "-w", "%{http_code}", "-H", "sec-fetch-site: same-origin"];
            curl.run_ok(&[&always[..], &["--cacert", &root, "-b", &jar, "-c", &jar, &url], more].concat())
        };
        for (phone, made) in [("anna", &anna), ("ben", &ben)] {
            let pass = made["links"][0].as_str().unwrap().split_once("#pass=").unwrap().1;
            assert_eq!(
                send(phone, "-/login", &["-X", "POST", "-H", &format!("authorization: Bearer {pass}")]),
                "200"
            );
        }

        let upload = |phone, key| send(phone, &format!("-/upload?key={key}"), &["--data-binary", "picture"]);
        assert_eq!([upload("anna", "photos/1"), upload("ben", "photos/2")], ["200", "403"]);

        assert!(cluster.cli(&["login", "revoke", "anna"], 1).ends_with(" key revoke anna\n"));
        let login = object(&cluster, &["login", "list"]);
        let hint = cluster.cli(&["key", "revoke", login["name"].as_str().unwrap()], 1);
        assert!(hint.contains(" login revoke "), "{hint}");

        assert_eq!(send("anna", "photos/1", &[]), "200");
        cluster.cli(&["key", "revoke", "anna"], 0);
        assert!(["401", "403"].contains(&send("anna", "photos/1", &[]).as_str()));
        assert_eq!(send("ben", "photos/1", &[]), "200");
        cluster.assert_no_panics();
    });
}
