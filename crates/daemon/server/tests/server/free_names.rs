//! A camera's picture is not refused because its name exists, and replaces nothing. It is stored under a
//! *free name*: the requested one, with a part of the picture's hash added.

use std::net::SocketAddr;

use store::{AccessKey, AccessRole, fixture::access_key};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use crate::{
    cluster::{Cluster, key, retry},
    shutdown::exchange,
};

const NAME: &str = "cams/02-30-00.jpg";

/// Starts a cluster with HTTP, FTP, and an access key that may only add. The keys [`NAME`] and
/// `cams/notes.txt` hold `summer`.
async fn start() -> Cluster {
    let cluster = Cluster::start_with(|config| {
        config.network.http = Some(([127, 0, 0, 2], config.port).into());
        config.network.ftp = Some(([127, 0, 0, 3], config.port).into());
    })
    .await;

    let key = AccessKey { allow_http: true, ..access_key(AccessRole::Add, "") };
    retry(async || cluster.admin(0).create_bucket("cams").await).await.unwrap();
    retry(async || cluster.admin(0).add_access_key(key.clone()).await).await.unwrap();
    for name in [NAME, "cams/notes.txt"] {
        cluster.write(0, name, b"summer").await.unwrap();
    }
    cluster
}

/// Returns the file name that a picture with these bytes gets because `NAME` is taken.
fn free_name(bytes: &str) -> String {
    format!("02-30-00-{}.jpg", &blake3::hash(bytes.as_bytes()).to_hex()[..8])
}

/// Asserts that `NAME` is unchanged, and that the bucket has gained exactly `pictures`, under free names.
async fn assert_stored(cluster: &Cluster, pictures: &[&str]) {
    assert_eq!(cluster.read(1, NAME).await.unwrap(), b"summer");
    for bytes in pictures {
        assert_eq!(cluster.read(1, &format!("cams/{}", free_name(bytes))).await.unwrap(), bytes.as_bytes());
    }

    let list = async || cluster.admin(1).view(|view| view.list(b"cams/", b"", 100, usize::MAX)).await;
    assert_eq!(retry(list).await.unwrap().len(), 2 + pictures.len());
}

#[tokio::test]
async fn unsigned_put_gets_a_free_name() {
    let cluster = start().await;
    let put = async |name: &str, header: &str, body: &str| {
        let mut http = TcpStream::connect(cluster.node(0).config().network.http.unwrap()).await.unwrap();
        // The credentials are `id:secret`.
        let request = format!(
            "PUT /{name} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic aWQ6c2VjcmV0\r\n{header}\
             Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        http.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        http.read_to_string(&mut response).await.unwrap();
        response
    };

    let path = format!("/cams/{}", free_name("winter"));
    for _ in 0..2 {
        let response = put(NAME, "", "winter").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
        assert!(response.contains(&format!("location: {path}\r\n")), "{response}");
        assert!(response.ends_with(&format!("stored as {path}\n")), "{response}");
    }

    for (name, header, body, status) in [
        (NAME, "", "summer", "200"),
        (NAME, "", "", "403"),
        (NAME, "If-None-Match: *\r\n", "spring", "412"),
        ("cams/notes.txt", "", "spring", "403"),
    ] {
        let response = put(name, header, body).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{name} {header} {body}: {response}");
    }
    assert_stored(&cluster, &["winter"]).await;
}

/// An FTP client of node 0. Each request asserts that its final reply begins with `code`, and returns that
/// reply.
struct Ftp {
    control: BufReader<TcpStream>,
    address: SocketAddr,
}

impl Ftp {
    async fn command(&mut self, command: &str, code: &str) -> String {
        exchange(&mut self.control, &format!("{command}\r\n"), code).await
    }

    async fn log_in(cluster: &Cluster) -> Ftp {
        let address = cluster.node(0).config().network.ftp.unwrap();
        let control = BufReader::new(TcpStream::connect(address).await.unwrap());
        let mut ftp = Ftp { control, address };
        exchange(&mut ftp.control, "", "220").await;
        ftp.command("USER id", "331").await;
        ftp.command("PASS secret", "230").await;
        ftp
    }

    async fn stor(&mut self, name: &str, bytes: &str, code: &str) -> String {
        self.send("STOR", name, bytes, code).await
    }

    /// Uploads `bytes` over a passive data connection. `verb` is STOR or APPE.
    async fn send(&mut self, verb: &str, name: &str, bytes: impl AsRef<[u8]>, code: &str) -> String {
        let port: u16 = self.command("EPSV", "229").await.split('|').nth(3).unwrap().parse().unwrap();
        let mut data = TcpStream::connect((self.address.ip(), port)).await.unwrap();
        self.command(&format!("{verb} /{name}"), "150").await;
        data.write_all(bytes.as_ref()).await.unwrap();
        data.shutdown().await.unwrap();
        exchange(&mut self.control, "", code).await
    }
}

#[tokio::test]
async fn stor_and_rnto_get_a_free_name() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;

    for _ in 0..2 {
        let reply = ftp.stor(NAME, "in winter", "226").await;
        assert!(reply.contains(&free_name("in winter")), "{reply}");
        ftp.command(&format!("SIZE /{NAME}"), "213 9").await;
        ftp.stor("cams/tmp", "renamed", "226").await;
        ftp.command("RNFR /cams/tmp", "350").await;
        let reply = ftp.command(&format!("RNTO /{NAME}"), "250").await;
        assert!(reply.contains(&free_name("renamed")), "{reply}");
    }

    assert!(!ftp.stor(NAME, "summer", "226").await.contains("stored as"));
    ftp.command(&format!("DELE /{NAME}"), "250").await;

    assert!(ftp.stor("cams/notes.txt", "spring", "226").await.contains("stored as notes-"));
    ftp.command("DELE /cams/notes.txt", "250").await;
    assert_eq!(cluster.read(1, "cams/notes.txt").await.unwrap(), b"summer");
    assert_stored(&cluster, &["in winter", "renamed"]).await;
}

#[tokio::test]
async fn rename_within_a_bucket_is_one_entry() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    let revision = async |name: &str| {
        retry(async || cluster.admin(0).existing(&key(name)).await).await.unwrap().unwrap().meta.modified
    };

    ftp.stor("cams/0", "bytes", "226").await;
    let mut revisions = Vec::new();
    for n in 0..10 {
        ftp.command(&format!("RNFR /cams/{n}"), "350").await;
        ftp.command(&format!("RNTO /cams/{}", n + 1), "250").await;
        revisions.push(revision(&format!("cams/{}", n + 1)).await);
    }

    // The nodes' own entries may come between some of them.
    assert!(revisions.windows(2).any(|pair| pair[1] == pair[0] + 1), "{revisions:?}");
    ftp.command("SIZE /cams/9", "550").await;
}

#[tokio::test]
async fn file_in_pieces_is_stored_whole_and_once() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    for pieces in [&["in ", "", "win", "ter"][..], &["in w", "inter"], &["sum", "mer"]] {
        ftp.stor(NAME, pieces[0], "226").await;
        for piece in &pieces[1..] {
            ftp.send("APPE", NAME, piece, "226").await;
        }
    }
    assert_stored(&cluster, &["in winter"]).await;

    // An existing file stays, even if an upload begins with the same bytes and then grows.
    ftp.stor(NAME, "in winter", "226").await;
    ftp.send("APPE", NAME, " too", "226").await;
    assert_stored(&cluster, &["in winter", "in winter too"]).await;
}

#[tokio::test]
async fn large_file_keeps_its_free_name_while_it_grows() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    let beginning = "x".repeat(64 << 10);
    let mut files = Vec::new();

    // More files begin alike than one hash has free names.
    for piece in ["1", "2", "3", "4", "5"] {
        ftp.stor(NAME, &beginning, "226").await;
        let reply = ftp.send("APPE", NAME, piece, "226").await;
        assert_eq!(ftp.send("APPE", NAME, "end", "226").await, reply);
        let name = reply.split_whitespace().last().unwrap();
        files.push((format!("cams/{name}"), format!("{beginning}{piece}end")));
    }

    files.push((NAME.into(), "summer".into()));
    for (name, bytes) in files {
        assert!(cluster.read(1, &name).await.unwrap() == bytes.as_bytes(), "{name}");
    }
}

#[tokio::test]
async fn next_video_replaces_none_whatever_its_name() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    ftp.stor("cams/a.tmp", "\0\0\0\x0eftyp first", "226").await;
    ftp.stor("cams/a.tmp", "\0\0\0\x0fftyp second", "226").await;
    assert_eq!(cluster.read(1, "cams/a.tmp").await.unwrap(), b"\0\0\0\x0eftyp first");
}

#[tokio::test]
async fn delete_before_each_picture_loses_none() {
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    let delete = format!("DELE /{NAME}");
    ftp.command(&delete, "550").await;
    ftp.stor(NAME, "first", "226").await;
    ftp.command(&delete, "250").await;
    ftp.command(&format!("SIZE /{NAME}"), "550").await;
    ftp.stor(NAME, "second", "226").await;

    let mut ftp = Ftp::log_in(&cluster).await;
    for (picture, code) in [("third", "550"), ("fourth", "250")] {
        ftp.stor("cams/tmp", picture, "226").await;
        ftp.command(&delete, code).await;
        ftp.command("RNFR /cams/tmp", "350").await;
        ftp.command(&format!("RNTO /{NAME}"), "250").await;
    }

    // Any other file is deleted.
    ftp.stor("cams/test.txt", "test", "226").await;
    ftp.command("DELE /cams/test.txt", "250").await;
    assert_stored(&cluster, &["first", "second", "third", "fourth"]).await;
}

#[tokio::test]
async fn delete_between_pictures_loses_none() {
    let cluster = start().await;
    let large = "x".repeat(100 << 10);
    let connections = [(NAME, ["first", "second"]), ("cams/tmp", [large.as_str(), "fourth"])];
    for (first_name, pictures) in connections {
        let mut ftp = Ftp::log_in(&cluster).await;
        for picture in pictures {
            ftp.stor(first_name, picture, "226").await;
            ftp.command(&format!("RNFR /{first_name}"), "350").await;
            ftp.command(&format!("RNTO /{NAME}"), "250").await;
            ftp.command(&format!("DELE /{NAME}"), "250").await;
        }
    }

    // The connection may end between the DELE and the next picture.
    let mut ftp = Ftp::log_in(&cluster).await;
    ftp.stor(NAME, "fifth", "226").await;
    ftp.command(&format!("DELE /{NAME}"), "250").await;
    assert_stored(&cluster, &["first", "second", &large, "fourth", "fifth"]).await;
}

#[tokio::test]
async fn jpeg_without_end_marker_is_stored_if_it_has_all_pixels() {
    const WITHOUT_EOI_MAX_BYTES: usize = 16 << 20;
    let cluster = start().await;
    let mut ftp = Ftp::log_in(&cluster).await;
    let file = thumbnails::encode(64, &[[200, 100, 50]; 64 * 64]);
    let whole = file.len() - 2;

    for (length, code) in [
        (whole - 1, "426"),
        (whole, "226"),
        (WITHOUT_EOI_MAX_BYTES, "226"),
        (WITHOUT_EOI_MAX_BYTES + 1, "426"),
    ] {
        let name = format!("cams/{length}.jpg");
        let mut sent = file[..whole].to_vec();
        sent.resize(length, 0);
        ftp.send("STOR", &name, &sent, code).await;
        let head = retry(async || cluster.admin(1).existing(&key(&name)).await).await.unwrap();
        assert_eq!(head.map(|head| head.hash()), (code == "226").then(|| blake3::hash(&sent).into()));
    }

    // The marker may be the last piece.
    ftp.send("STOR", "cams/pieces.jpg", &file[..whole - 9], "426").await;
    ftp.send("APPE", "cams/pieces.jpg", &file[whole - 9..whole], "226").await;
    ftp.send("APPE", "cams/pieces.jpg", &file[whole..], "226").await;
    assert_eq!(cluster.read(1, "cams/pieces.jpg").await.unwrap(), file);
}
