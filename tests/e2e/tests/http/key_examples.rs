//! The lines that `rusty-kv key new` prints work as they are pasted.

use std::fs;
use std::os::unix::fs::symlink;

use e2e::web::Program;
use e2e::{Cluster, Discovery, binary};

use super::files::{assert_same, export_authority, write};

/// Programs that the lines call.
const PROGRAMS: [&str; 4] = ["curl", "rclone", "restic", "aws"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn printed_commands_work() {
    let cluster = Cluster::new("http-recipes", 1, Discovery::Mdns).serving_http().closed().await;
    let home = cluster.path().join("user");
    write(&home.join("picture.jpg"), 1, 300_000);
    write(&home.join("photos/2.jpg"), 2, 300_000);
    export_authority(&cluster, &home.join("rusty-kv-ca.pem"));
    cluster.bucket("photos").await;

    // The command line has its login in the cluster's directory.
    symlink(binary("client"), cluster.path().join("rusty-kv")).unwrap();
    let mut folders = PROGRAMS.map(|name| Program::find(name, &home).folder()).to_vec();
    folders.extend([cluster.path().display().to_string(), std::env::var("PATH").unwrap_or_default()]);
    let shell = Program::at("sh", &home)
        .with("HOME", &cluster.path().to_string_lossy())
        .with("PATH", &folders.join(":"))
        .with("RESTIC_PASSWORD", "garden");

    // Creates an access key, runs the printed lines, and returns them.
    let paste = |args: &[&str]| {
        let printed = String::from_utf8(cluster.command(&[&["key", "new"], args].concat()).stdout).unwrap();
        let lines: Vec<&str> = printed.lines().skip_while(|line| !line.starts_with("curl ")).collect();

        // Without an access key, some programs would look for one elsewhere in the network.
        let export = lines.iter().position(|line| line.starts_with("export AWS_ACCESS_KEY_ID="));
        let first = lines.iter().position(|line| line.starts_with("restic ") || line.starts_with("aws "));
        assert!(
            export.is_some() && export < first,
            "the access key is not exported before restic and aws run: {printed}"
        );

        let script = lines.join("\n");
        shell.run_ok(&["-ec", &script]);
        script
    };

    let script = paste(&["laptop"]);
    for name in PROGRAMS {
        assert!(script.lines().any(|line| line.starts_with(&format!("{name} "))), "no {name}: {script}");
    }
    assert!(!script.contains("http://"), "{script}");
    assert!(cluster.cli(&["bucket", "create", "restic"], 0).contains("it has no trash"));

    assert!(!paste(&["viewer", "--role", "read", "--prefix", "photos/"]).contains("http://"));
    assert!(!paste(&["old", "--allow-http"]).contains("https://"));

    for (key, file) in [("photos/picture.jpg", "picture.jpg"), ("photos/2.jpg", "photos/2.jpg")] {
        let back = home.join("back.jpg");
        fs::remove_file(&back).unwrap_or_default();
        cluster.cli(&["download", key, &back.to_string_lossy()], 0);
        assert_same(&back, &home.join(file));
    }
    cluster.cli(&["get", "restic/laptop/config"], 0);
    cluster.assert_no_panics();
}

/// rclone creates no bucket, and `bucket create` says if an existing one has no trash.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn no_bucket_lacks_its_trash_unnoticed() {
    let cluster = Cluster::new("http-recipe-trash", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    write(&home.join("photos/1.jpg"), 1, 1_000);
    let rclone = Program::find("rclone", &home);
    cluster.bucket("other").await;
    export_authority(&cluster, &home.join("rusty-kv-ca.pem"));

    let printed = cluster.cli(&["key", "new", "laptop", "--prefix", "photos/"], 0);
    let lines: Vec<&str> = printed.lines().filter(|line| line.starts_with("rclone ")).collect();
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
