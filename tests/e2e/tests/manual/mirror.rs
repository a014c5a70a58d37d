//! docs/mirror.md, with one version of rclone on the board, and the other on the computer that reads the copy back.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::web::Running;
use e2e::{Cluster, Discovery, eventually, fetched, in_sandbox};
use rustix::process::Signal;

use super::firewall::Firewall;
use super::page::Page;
use super::pictures::{self, Pictures};
use super::remotes::{Kind, Remote};
use super::terminal::Terminal;
use crate::keys::{LIMIT_S, ready_client};

const DEBIAN_RCLONE: &str = "rclone/unpacked/usr/bin/rclone";
const RECENT_RCLONE: &str = "rclone-recent/bin/rclone";
const EXAMPLE_PASSWORD: &str = "a long password of your own";
/// A password as a generator makes it. Without `--obscure`, all passwords of this kind give the same key.
const GENERATED: &str = "q7Hd2LmZ0xWc9TbR4nVy6K";
const STRANGERS: &str = "AAAAAAAAAAAAAAAAAAAAAA";
const ALBUMS: [&str; 2] = ["photos", "kept"];
const SKIPPED: &[&str] = &[
    "apt install rclone",
    "journalctl ",
    "grep 'weak key'",
    // A variant of step 1 that needs a mounted disk.
    "create away alias",
    // The page quotes the unit, whose own command is run.
    "rusty-kv mirror cams/ --to",
    // `three_boards_deliver_behind_ufw_limit` runs these.
    "mirror check offsite",
    "sleep 30",
];

#[test]
#[ignore = "end-to-end"]
fn debians_rclone_sends() {
    let passwords = [GENERATED, "four plain words here", r#"it's $5, "a=b" #1; \n %s!"#];
    follow_page(DEBIAN_RCLONE, RECENT_RCLONE, passwords);
}

#[test]
#[ignore = "end-to-end"]
fn recent_rclone_sends() {
    let passwords = ["Grüße aus 東京", "correct-horse-battery-staple", GENERATED];
    follow_page(RECENT_RCLONE, DEBIAN_RCLONE, passwords);
}

/// The nine mirrors of three boards reach the server from one address, as they do through a router.
#[test]
#[ignore = "end-to-end"]
fn three_boards_deliver_behind_ufw_limit() {
    const PICTURES: u64 = 300;

    let rclone = fetched(DEBIAN_RCLONE, "keys");
    in_sandbox(async || {
        let cluster = super::cluster("manual-limit", 1).await;
        let page = Page::read("mirror.md");
        let remote = Remote::start(Kind::Sftp, &page).await;
        let owner =
            Owner { page: &page, cluster, sender: rclone.clone(), reader: rclone, pictures: Pictures::new() };
        let board = owner.board(&remote, GENERATED);
        board.follow("create offsite crypt");
        board.run("rusty-kv camera add front");

        let firewall = Firewall::before_port(22).await;
        connect_through(&firewall, &board);
        let mirrors = [(); 3].map(|()| (start_mirror(&board), start_album_mirrors(&board)));

        for number in 0..PICTURES {
            let bytes = if number == 0 { 13 << 20 } else { [30_000, 90_000][number as usize % 2] };
            pictures::write_one(&board.path(&format!("camera/{}/{number}.jpg", number / 10)), number, bytes);
            if number % 10 == 9 {
                board.run("rusty-kv sync camera cams/front/; rm -r camera/*; sleep 2");
            }
        }

        for waiting in mirrors.iter().flat_map(|(_, albums)| albums) {
            assert!(!waiting.printed().concat().contains("bucket"), "{:?}", waiting.printed());
        }
        store_albums(&board);
        let listed = async || board.run("sleep 1; rusty-kv -o json mirror list");
        let is_done = |listed: &String| {
            listed.matches(r#""behind_s":0"#).count() == 3 && listed.matches("verified_ms").count() == 3
        };
        eventually(3 * LIMIT_S, "all three copies are complete", listed, is_done).await;
        println!("to send: {:?}", firewall.counts());

        let before = firewall.counts().accepted;
        let checked = board.run("rusty-kv mirror check offsite");
        assert!(checked.contains("300 files read back, 0 sent, 0 missing"), "{checked}");
        println!("with the check: {:?}", firewall.counts());
        assert!(firewall.counts().accepted - before <= 8);

        drop(mirrors);
        let computer = owner.computer(&remote, GENERATED);
        let firewall = Firewall::before_port(22).await;
        connect_through(&firewall, &computer);
        for part in ["create copy crypt", "sleep 30", "copy copy: pictures", "lsf"] {
            computer.follow(part);
        }
        println!("to get everything back: {:?}", firewall.counts());
        assert_eq!(firewall.counts().refused, 0);
        assert_eq!(pictures::read(&computer.path("pictures")), board.stored("cams/"));
        assert_eq!(pictures::read(&computer.path("albums/kept")), board.stored("kept/"));
    });
}

fn connect_through(firewall: &Firewall, terminal: &Terminal) {
    let port = firewall.port;
    terminal.run(&format!("sed -i 's/^nas.example.com/[&]:{port}/' /etc/rusty-kv/mirror/known_hosts"));
    terminal.run(&format!("remotes config update away port={port}"));
}

#[test]
#[ignore = "end-to-end"]
fn server_that_forbids_renames_gets_all_pictures() {
    const RESTRICTION: &str = r#"command="internal-sftp -P rename,posix-rename,remove""#;

    for rclone in [DEBIAN_RCLONE, RECENT_RCLONE].map(|rclone| fetched(rclone, "keys")) {
        in_sandbox(async || {
            let cluster = super::cluster("manual-renames", 1).await;
            let page = Page::read("mirror.md");
            let remote = Remote::start(Kind::Sftp, &page).await;
            let owner = Owner {
                page: &page,
                cluster,
                sender: rclone.clone(),
                reader: rclone,
                pictures: Pictures::new(),
            };

            let board = owner.board(&remote, GENERATED);
            board.run(&format!("sed -i 's/^/{RESTRICTION} /' /run/me/.ssh/authorized_keys"));
            board.follow("create offsite crypt");
            board.run("rusty-kv camera add front");
            let pictures = board.store("cams/", 0);
            let mirror = start_mirror(&board);

            let computer = owner.computer(&remote, GENERATED);
            computer.follow("create copy crypt");
            fetch(&computer, &pictures, &mirror).await;
            let parts = computer.run("remotes -q lsf copy:.rusty-kv-mirror-parts");
            assert_eq!(parts.lines().count(), 1, "only the first file is sent twice: {parts}");
        });
    }
}

/// Follows the whole page for each kind of remote, each with one of the passwords. `sender` and `reader` are
/// the versions of rclone on the board and on the computer.
fn follow_page(sender: &str, reader: &str, passwords: [&str; 3]) {
    let [sender, reader] = [sender, reader].map(|rclone| fetched(rclone, "keys"));
    in_sandbox(async || {
        let cluster = super::cluster("manual-mirror", 1).await;
        let page = Page::read("mirror.md").with_section("upgrading.md", "Replace a weak key");
        let board = Terminal::on_board(&page, &cluster.nodes[0]);
        board.run("rusty-kv camera add front");
        let pictures = board.store("cams/", 0);
        store_albums(&board);

        let owner = Owner { page: &page, cluster, sender, reader, pictures };
        for (kind, password) in Kind::ALL.into_iter().zip(passwords) {
            println!("{kind:?}, with the password {password}");
            let mut remote = Remote::start(kind, &page).await;
            owner.mirrors_and_reads_back(&mut remote, password).await;
            if kind == Kind::Garage {
                owner.replaces_weak_key(&remote).await;
            }
        }

        fill_new_cluster(&page).await;
        page.assert_all_used_but(SKIPPED);
    });
}

struct Owner<'a> {
    page: &'a Page,
    cluster: Cluster,
    sender: PathBuf,
    reader: PathBuf,
    pictures: Pictures,
}

impl Owner<'_> {
    async fn mirrors_and_reads_back(&self, remote: &mut Remote<'_>, password: &str) {
        let mut board = self.board(remote, password);
        board.follow("create offsite crypt");
        remote.name_albums_at(&mut board);
        // The settings still work after they were copied, as to another board.
        board.follow(">mirror.tar");
        assert_eq!(board.run("stat -c %a mirror.tar"), "600\n");
        board.run("rm -r /etc/rusty-kv/mirror");
        board.follow("-xf mirror.tar");
        let mirror = start_mirror(&board);
        let album_mirrors = start_album_mirrors(&board);

        remote.allow_reading();
        let mut computer = self.computer(remote, password);
        computer.follow("create copy crypt");
        fetch(&computer, &self.pictures, &mirror).await;

        remote.name_albums_at(&mut computer);
        computer.substitute("sleep 30", "");
        for (name, mirror) in ALBUMS.into_iter().zip(album_mirrors) {
            let expected = board.stored(&format!("{name}/"));
            fetch_to(&computer, "lsf", &format!("albums/{name}"), &expected, &mirror).await;
            mirror.signal(Signal::TERM);
            mirror.end().assert_success();
            board.run(&format!("rusty-kv mirror remove {name}"));
        }

        assert!(board.follow("mirror list").contains("offsite"));
        end_mirror(&board, mirror);

        if password == GENERATED {
            let stranger = self.computer(remote, STRANGERS);
            for form in ["copy", "old"] {
                stranger.follow(&format!("create {form} crypt"));
                stranger.attempt(&format!("copy {form}: pictures"));
            }
            assert_eq!(pictures::read(&stranger.path("pictures")), Pictures::new());
        }
    }

    async fn replaces_weak_key(&self, remote: &Remote<'_>) {
        // The recipe of 0.4.0, and a picture that only the copy still has.
        let mut board = self.board(remote, GENERATED);
        board
            .run(&format!("remotes config create offsite crypt remote=away:annas/weak password={GENERATED}"));
        pictures::write_one(&board.path("sent/front/0.jpg"), 9, 1_000);
        board.run("remotes copy sent offsite: --s3-no-check-bucket");
        let mut expected = pictures::read(&board.path("sent"));

        let settings = board.run("remotes config dump");
        board.follow("create offsite crypt");
        assert_eq!(board.run("remotes config dump"), settings, "the setup has changed an existing key");

        let mut computer = self.computer(remote, GENERATED);
        computer.substitute("annas/cams/", "annas/weak/");
        for part in ["create old crypt", "copy old:", "create offsite2", "copy pictures", "check pictures"] {
            computer.follow(part);
        }

        let mut computer = self.computer(remote, GENERATED);
        for terminal in [&mut board, &mut computer] {
            terminal.substitute("offsite", "offsite2");
            terminal.substitute("annas/cams/", "annas/cams2/");
            terminal.substitute(EXAMPLE_PASSWORD, "a new password");
        }

        board.follow("create offsite crypt");
        let mirror = start_mirror(&board);
        computer.follow("create copy crypt");
        expected.extend(self.pictures.clone());
        fetch(&computer, &expected, &mirror).await;
        end_mirror(&board, mirror);
    }

    /// Opens a terminal on the board, deletes earlier mirror settings, and follows step 1 (naming the
    /// remote).
    fn board(&self, remote: &Remote, password: &str) -> Terminal<'_> {
        let mut board = Terminal::on_board(self.page, &self.cluster.nodes[0]);
        board.install("rclone", &self.sender);
        board.run("rm -rf /etc/rusty-kv/mirror");
        board.follow("install -d");
        board.define("alias remotes='sudo rclone");
        remote.name_at(&mut board);
        choose_password(&mut board, password);
        board
    }

    /// Opens a terminal on a computer that has nothing from the boards, and follows step 1.
    fn computer(&self, remote: &Remote, password: &str) -> Terminal<'_> {
        let mut computer = Terminal::new(self.page);
        computer.install("rclone", &self.reader);
        computer.follow("mkdir -m 700 settings");
        computer.define("alias remotes='rclone");
        computer.substitute("/etc/rusty-kv/mirror", "settings");
        remote.name_at(&mut computer);
        choose_password(&mut computer, password);
        computer
    }
}

fn choose_password(terminal: &mut Terminal, password: &str) {
    terminal.substitute(EXAMPLE_PASSWORD, &password.replace('\'', r"'\''"));
}

/// Follows step 3, which starts the cameras' mirror.
fn start_mirror(board: &Terminal) -> Running {
    board.follow("PREFIX=cams/");
    // Add a byte order mark and CRLF line ends, as an editor on Windows does.
    board.run(r"sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' /etc/rusty-kv/mirror/offsite.conf");
    let enable = board.page.command("systemctl enable --now");
    board.start_unit(enable.rsplit(' ').next().unwrap())
}

fn store_albums(board: &Terminal) {
    for (seed, name) in (1..).zip(ALBUMS) {
        board.run(&format!("rusty-kv bucket create {name}"));
        board.store(&format!("{name}/"), 10 * seed);
    }
}

/// Follows step 4, which starts a mirror for each of `ALBUMS`.
fn start_album_mirrors(board: &Terminal) -> [Running; 2] {
    let printed = board.run(&board.page.command("PREFIX=$bucket/").replace("sudo systemctl", "echo"));
    // On a further board the remotes exist already, so the page's loop only prints their names.
    let is_repeated = printed.lines().eq(ALBUMS.map(|name| format!("{name}:")));
    ALBUMS.map(|name| {
        let unit = format!("rusty-kv-mirror@{name}");
        assert!(is_repeated || printed.contains(&format!("enable --now {unit}\n")), "{printed}");
        board.start_unit(&unit)
    })
}

fn end_mirror(board: &Terminal, mirror: Running) {
    board.page.command("systemctl disable --now rusty-kv-mirror@offsite");
    mirror.signal(Signal::TERM);
    mirror.end().assert_success();
    board.follow("mirror remove");
}

async fn fetch(computer: &Terminal<'_>, expected: &Pictures, mirror: &Running) {
    fetch_to(computer, "copy copy: pictures", "pictures", expected, mirror).await;
}

/// Repeats the page's command until it has fetched exactly these pictures.
async fn fetch_to(
    computer: &Terminal<'_>,
    command: &str,
    folder: &str,
    expected: &Pictures,
    mirror: &Running,
) {
    let copy = async || {
        // An earlier attempt may have fetched half a file from a server that forbids renames.
        computer.run(&format!("rm -rf {folder}"));
        let finished = computer.attempt(command);
        let fetched = pictures::read(&computer.path(folder));
        if finished.status.success() && fetched == *expected {
            return Ok(());
        }
        Err(format!("{fetched:?}; rclone: {}; the mirror: {}", finished.err, mirror.printed().concat()))
    };
    eventually(LIMIT_S, "the pictures come back", copy, Result::is_ok).await.unwrap();
}

/// Fills a new cluster from a copy that is larger than its card. Each camera's last picture must be there,
/// and new ones must be accepted.
async fn fill_new_cluster(page: &Page) {
    const PICTURE_BYTES: u64 = 2_500_000;
    const DAYS: u64 = 25;
    const CAMERAS: [&str; 2] = ["front", "yard"];

    fs::create_dir("/run/card").unwrap();
    Terminal::new(page).run("mount -t tmpfs -o size=100m card /run/card");
    let mut cluster = Cluster::new("manual-new", 1, Discovery::Alone).with_usual_marks();
    cluster.nodes[0].set_data_dir(Path::new("/run/card"));
    let cluster = cluster.closed().await;
    ready_client(&cluster).await;
    let board = Terminal::on_board(page, &cluster.nodes[0]);

    let mut seeds = 0..;
    for day in 1..=DAYS {
        for camera in CAMERAS {
            let path = board.path(&format!("pictures/{camera}/{day}.jpg"));
            pictures::write_one(&path, seeds.next().unwrap(), PICTURE_BYTES);
        }
    }

    for name in ALBUMS {
        pictures::write_one(
            &board.path(&format!("albums/{name}/rome/1.jpg")),
            seeds.next().unwrap(),
            100_000,
        );
    }

    board.follow("sync albums/");
    board.follow("bucket create cams");
    board.follow("sync pictures cams/");
    for camera in CAMERAS {
        board.run(&format!("rusty-kv download cams/{camera}/{DAYS}.jpg {camera}.jpg"));
        board.run(&format!("cmp {camera}.jpg pictures/{camera}/{DAYS}.jpg"));
    }

    board.run("rusty-kv stat photos/rome/1.jpg kept/rome/1.jpg; rusty-kv camera add front");
    for seed in seeds.take(8) {
        pictures::write_one(&board.path("new.jpg"), seed, PICTURE_BYTES);
        let upload =
            async || board.start(&format!("rusty-kv upload cams/front/new-{seed}.jpg new.jpg")).end();
        eventually(LIMIT_S, "a new picture is stored", upload, |upload| upload.status.success()).await;
    }
}
