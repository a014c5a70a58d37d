//! A mirror sends several files at once by FTP, but needs no more connections than the server allows, and
//! closes the spare ones afterwards.

use std::sync::Arc;
use std::time::{Duration, Instant};

use e2e::{eventually, files_below};
use tokio::io::{self, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;

use super::{
    Home, LIMIT_S,
    parts::{PARTS, serve_ftp},
};

const PICTURES: usize = 4;
const CONNECTIONS_MAX: usize = 4;
/// Large enough to be streamed, beside the pictures.
const VIDEO_BYTES: u64 = 13 << 20;

/// Points the remote `nas:` at a new listener.
pub async fn intercept_remote(home: &Home) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = format!("port={}", listener.local_addr().unwrap().port());
    home.rclone.run_ok(&["config", "update", "nas", &port]);
    listener
}

/// Forwards control connections to an FTP server, but drops the renames of pictures, so that none finishes.
async fn forward_without_renames(listener: TcpListener, server_port: u16) {
    while let Ok((client, _)) = listener.accept().await {
        let server = TcpStream::connect(("127.0.0.1", server_port)).await.unwrap();
        let (from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = server.into_split();

        tokio::spawn(async move { io::copy(&mut from_server, &mut to_client).await });
        tokio::spawn(async move {
            let mut commands = BufReader::new(from_client).lines();
            while let Some(command) = commands.next_line().await? {
                if !(command.starts_with("RNTO") && command.ends_with(".jpg")) {
                    to_server.write_all(format!("{command}\r\n").as_bytes()).await?;
                }
            }
            io::Result::Ok(())
        });
    }
}

/// Forwards a control connection to an FTP server for each permit, and refuses others as vsftpd does.
async fn forward_limited(listener: TcpListener, server_port: u16, connections: Arc<Semaphore>) {
    while let Ok((mut client, _)) = listener.accept().await {
        let permit = connections.clone().try_acquire_owned();
        tokio::spawn(async move {
            let Ok(_permit) = permit else {
                return client.write_all(b"421 There are too many connections.\r\n").await;
            };
            let mut server = TcpStream::connect(("127.0.0.1", server_port)).await?;
            client.set_nodelay(true).and(server.set_nodelay(true))?;
            copy_bidirectional(&mut client, &mut server).await.map(drop)
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ftp_gets_several_files_at_once() {
    let mut home = Home::new("mirror-parallel", 1).await;
    let remote = home.empty_folder();
    let (_server, server_port) = serve_ftp(&home, &remote).await;
    tokio::spawn(forward_without_renames(intercept_remote(&home).await, server_port));
    for number in 0..PICTURES {
        home.store(&format!("{number}.jpg"), 1_000);
    }

    let mirror = home.mirror("nas:", &[]);
    let parts = async || files_below(&remote.join(PARTS)).len();
    eventually(LIMIT_S, "all pictures are on their way", parts, |count| *count == PICTURES).await;
    mirror.kill_with_children();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ftp_server_with_one_connection_gets_all_files() {
    let mut home = Home::new("mirror-limited", 1).await;
    let remote = home.empty_folder();
    let (_server, server_port) = serve_ftp(&home, &remote).await;
    tokio::spawn(forward_limited(intercept_remote(&home).await, server_port, Semaphore::new(1).into()));
    for number in 0..PICTURES {
        home.store(&format!("rome/{number}.jpg"), 1_000);
    }

    let _mirror = home.mirror("nas:", &[]);
    let pictures = async || files_below(&remote.join("rome")).len();
    eventually(LIMIT_S, "all pictures arrive", pictures, |count| *count == PICTURES).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn video_keeps_the_only_connection_beside_a_save_and_a_picture() {
    let mut home = Home::new("mirror-video", 1).await;
    let remote = home.empty_folder();
    let (_server, server_port) = serve_ftp(&home, &remote).await;
    tokio::spawn(forward_limited(intercept_remote(&home).await, server_port, Semaphore::new(1).into()));
    home.store("rome/1.jpg", 1_000);
    home.store("rome/2.mp4", VIDEO_BYTES);

    let _mirror = home.mirror("nas:", &["--bwlimit", "2M"]);
    let largest = async || files_below(&remote).iter().map(|(_, meta)| meta.len()).max();
    eventually(LIMIT_S, "the video is on its way", largest, |bytes| *bytes > Some(1_000)).await;
    home.store("rome/3.jpg", 1_000);

    let files = async || files_below(&remote.join("rome")).len();
    eventually(LIMIT_S, "all files arrive", files, |count| *count == 3).await;
    assert_eq!(files_below(&remote.join(PARTS)).len(), 0, "a transfer was cancelled");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn spare_ftp_connections_close_while_single_pictures_go_on() {
    let mut home = Home::new("mirror-spares", 1).await;
    let remote = home.empty_folder();
    let (_server, server_port) = serve_ftp(&home, &remote).await;
    let connections = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    tokio::spawn(forward_limited(intercept_remote(&home).await, server_port, connections.clone()));
    let open_connections = || CONNECTIONS_MAX - connections.available_permits();
    for number in 0..PICTURES {
        home.store(&format!("rome/{number}.jpg"), 1_000);
    }

    let _mirror = home.mirror("nas:", &[]);
    eventually(LIMIT_S, "the backlog opens connections", async || open_connections(), |open| *open > 1).await;
    let pictures = async || files_below(&remote.join("rome")).len();
    eventually(LIMIT_S, "the backlog arrives", pictures, |count| *count == PICTURES).await;

    // Each picture keeps rclone from becoming idle.
    let deadline = Instant::now() + Duration::from_secs(LIMIT_S);
    for number in 0.. {
        let name = format!("live/{number}.jpg");
        home.store(&name, 1_000);
        eventually(LIMIT_S, "a picture arrives", async || remote.join(&name).exists(), |exists| *exists)
            .await;
        if open_connections() <= 1 {
            break;
        }
        assert!(Instant::now() < deadline, "{} connections stay open", open_connections());
    }
}
