//! Runs the commands of "Get your pictures out" in docs/backup.md.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::time::{Duration, UNIX_EPOCH};

use e2e::{Cluster, binary, require_root, web::Program};

const PAGE: &str = include_str!("../../../../docs/backup.md");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn each_way_gives_the_files_with_their_times() {
    require_root();
    let mut cluster = Cluster::closed_of_three("out").await;
    let home = cluster.path().to_owned();
    let card = cluster.nodes[0].data_dir().to_str().unwrap().to_owned();

    let section = PAGE.split("\n## ").find(|section| section.starts_with("Get your pictures out"));
    let section = section
        .expect("the page has this heading")
        .replace("sudo ", "env ")
        .replace("/mnt/usb/home", "usb")
        .replace("/mnt/card/var/lib/rusty-kv", &card);
    let blocks: Vec<&str> = section.split("```").filter_map(|block| block.strip_prefix("sh\n")).collect();
    let [from_cluster, from_backup, start_node, from_card, all_from_card] = blocks[..] else {
        panic!("{blocks:?}")
    };

    fs::create_dir(home.join("bin")).unwrap();
    symlink(binary("client"), home.join("bin/rusty-kv")).unwrap();
    symlink(binary("server"), home.join("bin/rusty-kvd")).unwrap();
    let shell = || Program::at("/bin/sh", &home).with("PATH", "bin:/usr/bin:/bin").with("USER", "root");
    let on_board = shell().with("RUSTY_KV_SOCKET", &format!("{card}/control.sock"));

    let taken = UNIX_EPOCH + Duration::from_millis(1_600_000_000_250);
    let pictures = [("small.jpg", vec![1; 1_000]), ("large.jpg", vec![2; 300_000])];
    for (name, bytes) in &pictures {
        fs::write(home.join(name), bytes).unwrap();
        File::open(home.join(name)).unwrap().set_modified(taken).unwrap();
    }
    let take_pictures_from = |folder: &str| {
        for (name, bytes) in &pictures {
            let path = home.join(folder).join(name);
            assert!(fs::read(&path).unwrap() == *bytes, "{name}");
            assert_eq!(path.metadata().unwrap().modified().unwrap(), taken, "{name}");
        }
        fs::remove_dir_all(home.join("pictures")).unwrap();
    };

    on_board.run_ok(&["-ec", "rusty-kv upload small.jpg large.jpg --to cams/; rusty-kv backup usb"]);
    on_board.run_ok(&["-ec", from_cluster]);
    take_pictures_from("pictures");

    cluster.converged().await;
    cluster.blobs_replicated(60).await;
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    shell().run_ok(&["-ec", from_backup]);
    take_pictures_from("pictures/cams");

    // With this default, the computer's disk counts as full.
    let nearly_full = shell().with("RUSTY_KV_STORAGE_LOW_MARK_MIB", "1048576");
    let (prepare, start) = start_node.trim_end().rsplit_once('\n').unwrap();
    let _node = nearly_full.start(&["-ec", &format!("{prepare}\nexec {start}")]);
    let until_started = "for _ in $(seq 60); do sh -ec \"$0\" && exit; sleep 1; done; exit 1";
    shell().run_ok(&["-c", until_started, from_card]);
    take_pictures_from("pictures");

    shell().run_ok(&["-ec", all_from_card]);
    take_pictures_from("pictures/cams");
}
