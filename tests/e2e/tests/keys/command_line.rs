//! The commands `locks`, `watch --exec --values`, `txn` with a time to live, and `download --prefix`; and what the
//! command line says about a wrong port, a used token, and a camera's own folder.

use std::fs;

use e2e::web::Program;
use e2e::{Cluster, Discovery, binary, eventually, token_in};
use serde_json::Value;

async fn alone(test: &str) -> (Cluster, Program) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
    super::ready_client(&cluster).await;
    let cli = Program::cli(&cluster, cluster.path());
    (cluster, cli)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn locks_lists_holders_and_waiters_at_a_follower() {
    let cluster = Cluster::of_three("locks-list").await;
    super::ready_client(&cluster).await;
    let follower = &cluster.nodes[cluster.followers(cluster.settled().await)[0]];
    let cli = Program::at(binary("client"), cluster.path()).with("RUSTY_KV_ADDR", &follower.address());
    assert_eq!(cli.run_ok(&["locks"]), "");

    let mut programs = Vec::new();
    for count in 1..=3 {
        programs.push(cli.start(&["lock", "backup", "--", "sleep", "600"]));
        let listed = async || cli.run_ok(&["locks"]);
        eventually(30, "it is listed", listed, |table| table.lines().count() == 1 + count).await;
    }

    let listed = async || serde_json::from_str::<Value>(&cli.run_ok(&["locks", "--json"])).unwrap();
    let lock = eventually(30, "both wait", listed, |lock| lock["waiters"][1].is_string()).await;
    for (who, program) in
        [&lock["holder"], &lock["waiters"][0], &lock["waiters"][1]].into_iter().zip(&programs)
    {
        assert!(who.as_str().unwrap().ends_with(&format!("(process {})", program.pid())), "{lock}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_watch_hands_over_values_and_marks_an_expiry() {
    let (cluster, cli) = alone("watch-values").await;
    let script = r#"echo "$RUSTY_KV_KEY=${RUSTY_KV_VALUE-unset}" >>values"#;
    let watch = cli.start(&["watch", "lamp/", "--from", "1", "--json", "--values", "--exec", script]);

    fs::write(cluster.path().join("zero"), [b'a', 0]).unwrap();
    fs::write(cluster.path().join("large"), vec![b'a'; (64 << 10) + 1]).unwrap();
    fs::write(cluster.path().join("steps"), "set lamp/hall '$(on) \"' --ttl 1s\nset lamp/porch ''\n")
        .unwrap();
    cli.run_ok(&["upload", "lamp/zero", "zero"]);
    cli.run_ok(&["upload", "lamp/large", "large"]);
    cli.run_ok(&["txn", "steps"]);

    let expected = "lamp/zero=unset\nlamp/large=unset\nlamp/hall=$(on) \"\nlamp/porch=\nlamp/hall=unset\n";
    let values = async || fs::read_to_string(cluster.path().join("values")).unwrap_or_default();
    eventually(60, "each command has run", values, |values| values == expected).await;
    let [changes, _] = watch.printed();
    assert!(changes.trim_end().ends_with(r#""cause":"expired"}"#), "{changes}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_prefix_downloads_one_day() {
    let (cluster, cli) = alone("download-day").await;
    let names = ["2027-01-04", "2027-01-04-evening/2.jpg", "2027-01-04T10.jpg", "2027-01-05T10.jpg"];
    for name in names {
        cli.run_ok(&["set", &format!("cams/garden/{name}"), name]);
    }

    cli.run_ok(&["download", "--prefix", "cams/garden/2027-01-04", "day"]);
    let downloaded = names.map(|name| fs::read_to_string(cluster.path().join("day").join(name)).ok());
    assert_eq!(downloaded, [0, 1, 2, 3].map(|index| (index < 3).then(|| names[index].to_owned())));
    for target in [&[][..], &["-"]] {
        cli.run(&[&["download", "--prefix", "cams/garden/2"], target].concat())
            .assert_failure("name the folder");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_a_cameras_own_folder_needs_no_warning() {
    let (cluster, cli) = alone("camera-warning").await;
    cli.run_ok(&["camera", "add", "front"]);
    fs::write(cluster.path().join("1.jpg"), "a picture").unwrap();
    let warns = |key| cli.run(&["upload", key, "1.jpg"]).assert_success().err.contains("deletes its files");
    assert_eq!(["cams/front/1.jpg", "cams/frontier/1.jpg"].map(warns), [false, true]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_wrong_port_and_a_used_token_are_named() {
    let cluster =
        Cluster::new("wrong-port", 1, Discovery::Mdns).serving_http().serving_metrics().closed().await;
    let node = &cluster.nodes[0];
    let token = token_in(&cluster.cli(&["token", "new", "--client", "--uses", "1"], 0));
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    let cli = Program::at(binary("client"), &home);

    for is_logged_in in [false, true] {
        for address in [node.http_address(), node.metrics_address()] {
            for command in [&["get", "a"][..], &["status"], &["login", &token]] {
                let args = [&["--addr", &address, "--timeout", "1s"], command].concat();
                cli.run(&args).assert_failure("is not the node's port");
            }
        }

        let login = cli.run(&["--addr", &node.address(), "login", &token]);
        if is_logged_in {
            login.assert_failure("token new --client` makes another");
        } else {
            login.assert_success();
        }
    }
}
