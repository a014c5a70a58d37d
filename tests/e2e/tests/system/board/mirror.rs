//! The mirror's unit on three boards, with an encrypted folder on each as its remote.

use std::time::Instant;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, http_client};

use super::{LIMIT_S, form, install};

const UNIT: &str = "rusty-kv-mirror@offsite";
const SETTINGS: &[u8] =
    b"\xef\xbb\xbfPREFIX=cams/   # all cameras\r\n\r\nTO=secret:\r\nOPTIONS=\"--bwlimit 10M\"\r\n";
const RCLONE: &str = "rclone --config /etc/rusty-kv/mirror/rclone.conf";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn another_board_takes_over() {
    let rclone = http_client("rclone");
    let testbed = Testbed::set_up("board-mirror", Debian::Trixie);
    testbed.publish();
    std::fs::copy(rclone, testbed.given().join("rclone")).unwrap();
    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));
    for board in &boards {
        board.booted().await;
        install(board);
    }
    form(&boards).await;
    let create = async || boards[0].run(&["rusty-kv", "bucket", "create", "cams"]);
    eventually(LIMIT_S, "the bucket is created", create, |output| output.status.success()).await;

    let printed = boards[0].exec(&["rusty-kv", "mirror", "cams/", "--to", "secret:"], 7);
    assert!(printed.contains("apt install rclone"), "{printed}");
    boards[0].run(&["systemctl", "enable", "--now", UNIT]);
    let doctor = async || String::from_utf8(boards[0].run(&["rusty-kv", "doctor"]).stdout).unwrap();
    eventually(LIMIT_S, "doctor names the unit", doctor, |text| {
        text.contains("offsite.service cannot start")
    })
    .await;

    for board in &boards {
        board.shell(&format!(
            "sudo install {GIVEN}/rclone /usr/bin/ && sudo install -d -m 700 /etc/rusty-kv/mirror && \
             sudo {RCLONE} config create secret crypt remote=/srv/remote password=swordfish"
        ));
        board.write("/etc/rusty-kv/mirror/offsite.conf", SETTINGS);
        board.exec(&["systemctl", "enable", "--now", UNIT], 0);
    }

    let first = arrives(&boards.each_ref(), "1.jpg").await;
    let others: Vec<_> = boards.iter().filter(|board| board.name != first.name).collect();
    // The other boards take over only if they see the same copy.
    let copy = first.run(&["tar", "-cC", "/srv", "remote"]).stdout;
    std::fs::write(testbed.given().join("copy.tar"), copy).unwrap();
    for board in &others {
        board.shell(&format!("sudo tar -xC /srv -f {GIVEN}/copy.tar"));
    }

    first.cut_power();
    let second = arrives(&others, "2.jpg").await;
    assert!(second.exec(&["rusty-kv", "mirror", "list"], 0).contains(&second.name[..]));

    assert!(second.exec(&["rusty-kv", "mirror", "remove", "offsite"], 5).contains("stop it on every board"));
    for board in &others {
        board.exec(&["systemctl", "disable", "--now", UNIT], 0);
        assert_eq!(board.property(UNIT, "Result"), "success");
    }
    second.exec(&["rusty-kv", "mirror", "remove", "offsite"], 0);
}

/// Uploads a picture, and returns the board whose remote gets it.
async fn arrives<'a>(boards: &[&'a Board<'a>], name: &str) -> &'a Board<'a> {
    let start = Instant::now();
    boards[0].shell(&format!(
        "head -c 300000 /dev/urandom >/tmp/picture && sudo rusty-kv --timeout 60s upload cams/{name} /tmp/picture"
    ));
    let picture = boards[0].run(&["cat", "/tmp/picture"]).stdout;

    let has_it =
        |board: &&Board| board.run(&["sh", "-c", &format!("{RCLONE} cat secret:{name}")]).stdout == picture;
    let found =
        eventually(LIMIT_S, "a remote has it", async || boards.iter().position(has_it), Option::is_some)
            .await;
    println!("{name} is at the remote after {:.1?}", start.elapsed());
    boards[found.unwrap()]
}
