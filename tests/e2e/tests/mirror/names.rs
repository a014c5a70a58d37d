//! A file arrives even if the remote rejects its name, or reports its folder as missing in an unusual way.

use std::fs;
use std::path::PathBuf;

use e2e::{eventually, files_below};
use tokio::io::{self, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{Home, LIMIT_S, connections::intercept_remote, parts::serve_ftp, stop};

/// Forwards control connections to an FTP server that serves `root`, but announces MLSD, and answers it with 501
/// for a missing folder, as pyftpdlib does.
async fn forward_with_501(listener: TcpListener, server_port: u16, root: PathBuf) {
    while let Ok((client, _)) = listener.accept().await {
        let server = TcpStream::connect(("127.0.0.1", server_port)).await.unwrap();
        client.set_nodelay(true).and(server.set_nodelay(true)).unwrap();
        let root = root.clone();
        tokio::spawn(async move {
            let (from_client, mut to_client) = client.into_split();
            let (from_server, mut to_server) = server.into_split();
            let mut commands = BufReader::new(from_client).lines();
            let mut replies = BufReader::new(from_server).lines();
            loop {
                let (to, line) = tokio::select! {
                    Ok(Some(command)) = commands.next_line() => match command.strip_prefix("MLSD ") {
                        Some(folder) if !root.join(folder).is_dir() => {
                            (&mut to_client, "501 No such directory.".to_owned())
                        }
                        None if command == "FEAT" => {
                            (&mut to_client, "211-Features\r\n MLST type*;size*;\r\n211 End".to_owned())
                        }
                        _ => (&mut to_server, command),
                    },
                    Ok(Some(reply)) = replies.next_line() => (&mut to_client, reply),
                    else => return io::Result::Ok(()),
                };
                to.write_all(format!("{line}\r\n").as_bytes()).await?;
            }
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn new_folders_reach_an_ftp_server_that_answers_501() {
    let mut home = Home::new("mirror-501", 1).await;
    let remote = home.empty_folder();
    let (_server, port) = serve_ftp(&home, &remote).await;
    tokio::spawn(forward_with_501(intercept_remote(&home).await, port, remote.clone()));
    home.store("2027/01/05/a.jpg", 100);
    home.rclone.run(&["lsf", "--retries=1", "nas:annas"]).assert_failure("501 No such directory");

    let _mirror = home.mirror("nas:annas/cams", &[]);
    let picture = async || fs::read(remote.join("annas/cams/2027/01/05/a.jpg")).unwrap_or_default();
    let is_intact = |bytes: &Vec<u8>| *blake3::hash(bytes).as_bytes() == home.stored[0].hash;
    eventually(LIMIT_S, "the picture arrives", picture, is_intact).await;
    home.assert_caught_up().await;

    fs::remove_dir_all(remote.join("annas")).unwrap();
    home.cli.run(&["mirror", "check", "away"]).assert_failure("does not find the mirror's copy");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_rejected_names_are_changed_and_a_check_finds_them() {
    let mut home = Home::new("mirror-names", 1).await;
    let remote = home.empty_folder();
    home.encrypt(remote.to_str().unwrap());
    home.rclone.run_ok(&["touch", "secret:file"]);
    let (fits, long) = ("x".repeat(143), "y".repeat(144));
    for name in [&fits, &long, &format!("{long}z/a.jpg"), "file/b.jpg"] {
        home.store(name, 100);
    }

    let mirror = home.mirror("secret:", &[]);
    home.assert_caught_up().await;
    stop(mirror);
    let listing =
        home.rclone.run_ok(&["lsf", "-R", "--files-only", "--exclude=/.rusty-kv-mirror**", "secret:"]);
    assert!(listing.lines().count() == 5 && listing.lines().any(|name| name == fits), "{listing}");

    let file_count = files_below(&remote).len();
    let summary = home.cli.run(&["mirror", "check", "away", "--send"]).assert_success().err;
    assert!(summary.contains("4 files read back, 0 sent"), "{summary}");
    assert_eq!(files_below(&remote).len(), file_count);
}
