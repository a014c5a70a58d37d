//! Plain HTTP and FTP from another computer: a board asks for no secret that it would refuse.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use e2e::web::{AccessKey, Request};
use e2e::{Cluster, on_lan};

/// Sends USER and PASS without waiting to be asked, and returns the two replies.
fn ftp_login(address: &str, key: &AccessKey) -> [String; 2] {
    let mut control = TcpStream::connect(address).unwrap();
    control.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    write!(control, "USER {}\r\nPASS {}\r\nQUIT\r\n", key.id, key.secret).unwrap();

    let mut replies = String::new();
    control.read_to_string(&mut replies).unwrap();
    [1, 2].map(|number| replies.lines().nth(number).unwrap_or_default().to_owned())
}

#[test]
#[ignore = "end-to-end"]
fn only_a_cameras_secret_is_asked_for_and_an_exposed_one_is_to_be_rotated() {
    on_lan(1, async |lan| {
        let mut cluster = Cluster::on_lan("lan-unencrypted", &lan.boards);
        cluster.set("RUSTY_KV_NETWORK_FTP", "0.0.0.0:50021");
        cluster.close(1).await;
        let [http, ftp] = [50080, 50021].map(|port| format!("{}:{port}", lan.boards[0].address));
        let owner = cluster.access_key("owner", &[]).await;
        let camera =
            cluster.access_key("door", &["--role", "add", "--prefix", "cams/door", "--allow-http"]).await;

        for (path, status) in [("cams/door/1.jpg", 401), ("cams/nobody/1.jpg", 401), ("photos/1.jpg", 403)] {
            assert_eq!(Request::new(&http, "GET", path).send().await.unwrap().status, status, "{path}");
        }
        let [user, password] = ftp_login(&ftp, &camera);
        assert!(user.starts_with("331") && password.starts_with("230"), "{user} {password}");

        let [user, password] = ftp_login(&ftp, &owner);
        assert!(user.starts_with("530") && !user.contains("key rotate"), "{user}");
        assert!(password.starts_with("530") && password.contains("key rotate"), "{password}");
        let refusal = Request::new(&http, "GET", "photos/1.jpg").with_password(&owner).send().await.unwrap();
        assert!(refusal.status == 403 && refusal.text().contains("key rotate"), "{refusal}");

        let log = cluster.nodes[0].log_text();
        assert!(log.contains("sent a secret unencrypted") && !log.contains(&owner.secret), "{log}");
    });
}
