//! A laptop has logins to the cluster at home and to that of the parents, and only one of them is in reach.

use std::fs;

use e2e::{Cluster, Discovery, client, expect_exit, token_in};

async fn cluster_with_bucket(test: &str) -> Cluster {
    let cluster = Cluster::new(test, 1, Discovery::Mdns).closed().await;
    cluster.cli(&["bucket", "create", "photos"], 0);
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn sync_stays_with_its_cluster() {
    let (mut home, parents) = (cluster_with_bucket("own").await, cluster_with_bucket("parents").await);
    let laptop = home.path().join("laptop");
    let run = |args: &[&str], code| expect_exit(&client(&laptop, args), code);
    let log_in = |cluster: &Cluster| {
        let token = token_in(&cluster.cli(&["token", "new", "--client"], 0));
        run(&["--addr", &cluster.addresses(), "login", &token], 0);
    };
    let sync = |folder: &str, flags: &[&str], code| {
        run(&[&["sync", laptop.join(folder).to_str().unwrap(), "photos/"], flags].concat(), code)
    };
    for folder in ["mine", "new", "copy"] {
        fs::create_dir_all(laptop.join(folder)).unwrap();
        fs::write(laptop.join(folder).join("1.jpg"), folder).unwrap();
    }

    log_in(&home);
    assert!(!sync("mine", &["--delete"], 0).contains("using cluster"));
    home.nodes[0].kill();
    log_in(&parents);
    parents.cli(&["set", "photos/1.jpg", "copy"], 0);

    // Another command says which cluster it has chosen, if it changes data.
    let chosen = format!("using cluster \"{}\"", parents.name());
    assert!(run(&["set", "photos/wedding.jpg", "theirs"], 0).contains(&chosen));
    assert!(!run(&["list"], 0).contains(&chosen));

    // Neither a folder of the other cluster nor an unknown one changes anything.
    let before = parents.cli(&["list", "--long"], 0);
    let refusal = sync("mine", &["--delete"], 3);
    assert!(refusal.contains(home.name()), "{refusal}");
    sync("new", &["--dry-run"], 0);
    assert!(sync("new", &["--delete"], 2).contains("nothing was changed"));
    // Nor does a folder whose photograph the parents have too.
    assert!(sync("copy", &["--delete"], 2).contains("nothing was changed"));
    assert_eq!(parents.cli(&["list", "--long"], 0), before);

    // A sync without --delete records the folder's cluster, and so does a flag, which is needed only once.
    sync("copy", &[], 0);
    sync("copy", &["--delete"], 0);
    sync("new", &["--delete", "--cluster", parents.name()], 0);
    fs::write(laptop.join("new/1.jpg"), "edited").unwrap();
    sync("new", &["--delete"], 0);

    // A flag changes no record, and a default address is no flag.
    sync("mine", &["--addr", &parents.addresses()], 0);
    let defaults = laptop.join(".config/rusty-kv/client.toml");
    fs::write(&defaults, format!("addr = '{}'", parents.addresses())).unwrap();
    sync("mine", &["--timeout", "2s"], 3);
    fs::remove_file(defaults).unwrap();

    // A damaged record is not a missing one, although the cluster in reach now has the folder's file.
    let records = fs::read_dir(laptop.join(".local/state/rusty-kv/sync-clusters")).unwrap();
    let paths = records.map(|record| record.unwrap().path());
    let records: Vec<_> = paths.map(|path| (fs::read(&path).unwrap(), path)).collect();
    records.iter().for_each(|(_, path)| fs::write(path, "damaged").unwrap());
    let before = parents.cli(&["list", "--long"], 0);
    assert!(sync("mine", &["--delete"], 2).contains("cannot be read"));
    assert_eq!(parents.cli(&["list", "--long"], 0), before);
    records.iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());

    let logout = refusal.rsplit_once("rusty-kv ").unwrap().1.split_whitespace();
    run(&logout.chain(["--timeout", "1s"]).collect::<Vec<_>>(), 0);
    sync("mine", &["--delete"], 0);
}
