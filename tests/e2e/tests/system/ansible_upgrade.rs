//! `upgrade.yml` takes a cluster from the packages of the previous release to those under test. No write fails
//! meanwhile, and all data and credentials survive.

use std::path::Path;
use std::{env, fs, thread};

use e2e::ansible::{Controller, Recorder};
use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{copy_dir, eventually, token_in};
use serde_json::Value;

/// Names the directory with the previous release's packages.
const PREVIOUS_VARIABLE: &str = "RUSTY_KV_TEST_PREVIOUS";
const VERSION: &str = env!("CARGO_PKG_VERSION");
const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");
/// What the previous release's collection wrote.
const ANSIBLE_TOML: &str = "# Written by Ansible; changes made here are lost. Settings of this board alone belong \
    into a file of their own beside this one.\n\n[cluster]\nname = \"rusty-kv\"\n";
const CONFFILE: &str = "/etc/rusty-kv/rusty-kv.toml";

/// Small values, a value of a few KiB, and pictures, which are all stored differently.
const STORE: &str = r#"
mkdir -p data/front
for n in 1 2 3 4 5; do
    echo "$n" >"data/note$n"
    { cat photo.png; echo "$n"; } >"data/front/2025-01-0${n}_12-00-00.png"
done
head -c 9000 photo.png >data/medium
./old upload data/ --to cams/
./old set motto unchanged
"#;

/// The old command line uploads a new picture every second. The first failure ends the script.
const UPLOAD_UNTIL_STOPPED: &str = r#"
mkdir data/during
n=0
until [ -e stop ]; do
    n=$((n + 1))
    { cat photo.png; echo "during $n"; } >"data/during/$n.png"
    ./old --quiet upload "cams/during/$n.png" "data/during/$n.png"
    sleep 1
done
echo "$n"
"#;

/// Lists the keys that `STORE` wrote, with their revisions and hashes.
const LIST: &str = "./old -o json list | grep -e cams/front -e cams/note -e cams/medium -e motto";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn previous_release_is_upgraded_under_load() {
    upgrade(Debian::Trixie).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn previous_release_is_upgraded_on_debian_12() {
    upgrade(Debian::Bookworm).await;
}

async fn upgrade(debian: Debian) {
    let Some(previous) = env::var_os(PREVIOUS_VARIABLE) else {
        panic!("set {PREVIOUS_VARIABLE} to a directory with the previous release's packages");
    };

    let testbed = Testbed::set_up("upgrade", debian);
    copy_dir(Path::new(&previous), &testbed.given().join("previous"));
    fs::copy(PHOTO, testbed.given().join("photo.png")).unwrap();
    let controller = Controller::with_three_boards_and_laptop(&testbed).await;
    let (boards, laptop) = (&controller.boards, controller.laptop.as_ref().unwrap());

    form(boards, laptop);
    // Buckets need a feature level, which becomes active a moment after the last member has joined.
    let is_ready = |status: &Value| {
        status["can_lose"] == 1 && status["feature_level"] == status["members"][0]["feature_level"]
    };
    let before = eventually(60, "three voters", async || status(&boards[0]), is_ready).await;

    let installed = controller.versions();
    // Until the next release gets its number, apt would see nothing to upgrade.
    if of_members(&before, "version") == [VERSION; 3] {
        testbed.publish_as("99.0.0");
    }

    boards[0].exec(&["rusty-kv", "bucket", "create", "cams", "--keep", "30d"], 0);
    let key = json(&boards[0], &["key", "new", "viewer", "--role", "read", "--allow-http"]);
    let credentials = format!("{}:{}", key["id"].as_str().unwrap(), key["secret"].as_str().unwrap());
    let keep = json(&boards[0], &["bucket", "list"])["keep_s"].clone();
    assert!(keep.is_number());
    laptop.shell(STORE);
    let listed = laptop.shell(LIST);

    let recorder = Recorder::start(&controller, "upgrade from the previous release").await;
    let (run, pictures) = thread::scope(|scope| {
        let uploads = scope.spawn(|| laptop.shell(UPLOAD_UNTIL_STOPPED));
        let run = controller.play("upgrade", &[]);
        laptop.shell("touch stop");
        (run.assert_success(), uploads.join().expect("no upload fails"))
    });

    let level = |status: &Value| status["feature_level"].as_u64().unwrap();
    let is_current = |status: &Value| level(status) >= level(&before) && is_ready(status);
    let after = eventually(30, "the feature level is set", async || status(&boards[0]), is_current).await;
    assert_eq!(recorder.verify().await, [""; 0], "writes failed");
    println!(
        "{} pictures were uploaded; feature level {} to {}",
        pictures.trim(),
        level(&before),
        level(&after)
    );

    assert!(controller.versions().iter().all(|version| !installed.contains(version)), "{installed:?}");
    assert_eq!(of_members(&after, "version"), [VERSION; 3]);
    assert_eq!(of_members(&after, "node_id"), of_members(&before, "node_id"));
    assert_eq!(laptop.shell("rusty-kv --version").trim(), format!("rusty-kv {VERSION}"));

    // The playbook would have replaced a login that no longer works.
    assert!(!run.steps_that_changed().iter().any(|step| step.contains("Make a token")), "{}", run.text);
    assert_eq!(laptop.shell(LIST), listed);
    laptop.shell("rusty-kv download cams/ copy && diff -r data copy");
    assert_eq!(json(&boards[0], &["bucket", "list"])["keep_s"], keep);
    for board in boards {
        assert_eq!(board.property("rusty-kv-address", "ActiveState"), "active");
        board.shell(&format!(
            "curl -fsS -u {credentials} -o latest http://127.0.0.1:50080/cams/front/latest
             {{ cat {GIVEN}/photo.png; echo 5; }} | cmp - latest"
        ));
    }
    boards[1].exec(&["grep", "^# edited", CONFFILE], 0);
}

/// Leaves the machines as the previous release's `site.yml` did, in a fraction of its time.
fn form(boards: &[Board<'_>], laptop: &Board<'_>) {
    let install = |name: &str| {
        format!("sudo RUSTY_KV_RESTART=no dpkg -i {GIVEN}/previous/{name}_*_$(dpkg --print-architecture).deb")
    };
    for board in boards {
        board.shell(&[install("rusty-kv-cli"), install("rusty-kv")].join("\n"));
        board.write("/etc/rusty-kv/conf.d/50-ansible.toml", ANSIBLE_TOML.as_bytes());
    }

    // dpkg stops to ask about an edited file that the new package changes too, unless it is told what to do.
    boards[1].shell(&format!("echo '# edited' | sudo tee -a {CONFFILE}"));
    boards.iter().for_each(|board| drop(board.exec(&["systemctl", "restart", "rusty-kv"], 0)));

    let token = token_in(&boards[0].exec(&["rusty-kv", "cluster", "create"], 0));
    for board in &boards[1..] {
        board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    }

    let token = token_in(&boards[0].exec(&["rusty-kv", "token", "new", "--client"], 0));
    laptop.shell(&install("rusty-kv-cli"));
    laptop.shell(&format!("cp /usr/bin/rusty-kv old; cp {GIVEN}/photo.png .; ./old login {token}"));
}

fn status(board: &Board<'_>) -> Value {
    json(board, &["status"])
}

fn json(board: &Board<'_>, args: &[&str]) -> Value {
    let output = board.run(&[&["rusty-kv", "-o", "json"], args].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{args:?}: {output:?}"))
}

/// One field of each member, sorted.
fn of_members(status: &Value, field: &str) -> Vec<String> {
    let members = status["members"].as_array().unwrap().iter();
    let mut values: Vec<String> = members.map(|member| member[field].as_str().unwrap().into()).collect();
    values.sort();
    values
}
