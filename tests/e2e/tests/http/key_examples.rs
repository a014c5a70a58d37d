//! The lines that `rusty-kv key new` prints work as they are pasted.

use std::fs;

use e2e::web::Program;
use e2e::{Cluster, Discovery};

use super::files::{assert_same, export_authority, write};

/// Programs that the lines call.
const PROGRAMS: [&str; 4] = ["curl", "rclone", "restic", "aws"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn printed_commands_work() {
    let cluster = Cluster::new("http-recipes", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    write(&home.join("picture.jpg"), 1, 300_000);
    write(&home.join("photos/2.jpg"), 2, 300_000);
    let mut folders = Vec::new();
    for name in PROGRAMS {
        folders.push(Program::find(name, &home).folder());
    }
    cluster.bucket("photos").await;

    let output = cluster.command(&["key", "new", "laptop"]);
    let printed = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<&str> = printed.lines().skip_while(|line| !line.starts_with("curl ")).collect();
    println!("{}", lines.join("\n"));
    for name in PROGRAMS {
        let is_there = lines.iter().any(|line| line.starts_with(&format!("{name} ")));
        assert!(is_there, "no line for {name}: {printed}{}", String::from_utf8_lossy(&output.stderr));
    }

    // Without an access key, some programs would look for one elsewhere in the network.
    let export = lines.iter().position(|line| line.starts_with("export AWS_ACCESS_KEY_ID="));
    let first = lines.iter().position(|line| line.starts_with("restic ") || line.starts_with("aws "));
    assert!(
        export.is_some() && export < first,
        "the access key is not exported before restic and aws run: {printed}"
    );

    export_authority(&cluster, &home.join("rusty-kv-ca.pem"));
    let path = std::env::var("PATH").unwrap_or_default();
    let shell = Program::at("sh", &home)
        .with("PATH", &format!("{}:{path}", folders.join(":")))
        .with("RESTIC_PASSWORD", "garden");
    shell.run_ok(&["-ec", &lines.join("\n")]);

    for (key, file) in [("photos/picture.jpg", "picture.jpg"), ("photos/2.jpg", "photos/2.jpg")] {
        let back = home.join("back.jpg");
        fs::remove_file(&back).unwrap_or_default();
        cluster.cli(&["download", key, &back.to_string_lossy()], 0);
        assert_same(&back, &home.join(file));
    }
    cluster.cli(&["get", "restic/laptop/config"], 0);
    cluster.assert_no_panics();
}

/// A bucket that rclone created would have no trash, so a later `rclone sync` would delete files for good.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn no_bucket_lacks_its_trash_unnoticed() {
    let cluster = Cluster::new("http-recipe-trash", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    write(&home.join("photos/1.jpg"), 1, 1_000);
    let rclone = Program::find("rclone", &home);
    cluster.bucket("other").await;

    let printed = cluster.cli(&["key", "new", "laptop", "--prefix", "photos/"], 0);
    let lines: Vec<&str> = printed.lines().filter(|line| line.starts_with("rclone c")).collect();
    let script = ["-ec", &lines.join("\n")];
    let shell = Program::at("sh", &home).with("PATH", &format!("{}:/usr/bin:/bin", rclone.folder()));
    let create = || cluster.cli(&["bucket", "create", "photos"], 0);

    shell.run(&script).assert_failure("NoSuchBucket");
    assert!(create().contains("stays in the trash"));
    shell.run_ok(&script);
    assert!(!create().contains("no trash"));

    cluster.cli(&["bucket", "set", "photos", "--trash", "off", "--yes"], 0);
    assert!(create().contains("it has no trash"));
}
