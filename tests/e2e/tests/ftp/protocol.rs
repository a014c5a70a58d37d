//! FTP line by line: incomplete uploads replace nothing, and the session survives errors.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use e2e::web::AccessKey;
use e2e::{Cluster, Discovery, Noise, free_ports};
use rustix::net::{SendFlags, send, sockopt::set_socket_linger};

use super::picture;

const TIMEOUT: Duration = Duration::from_secs(60);
const ORIGINAL: &[u8] = b"the complete file";

/// An FTP control connection to the first node. Its methods panic at an unexpected reply code.
pub struct Ftp(BufReader<TcpStream>);

impl Ftp {
    fn connect(cluster: &Cluster) -> Ftp {
        Ftp(BufReader::new(connect(cluster.nodes[0].ftp.expect("it serves FTP"))))
    }

    pub fn login(cluster: &Cluster, key: &AccessKey) -> Ftp {
        let mut ftp = Ftp::connect(cluster);
        ftp.expect(220);
        ftp.command("SIZE a", 530);
        ftp.command(&format!("USER {}", key.id), 331);
        ftp.command(&format!("PASS {}", key.secret), 230);
        ftp
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).unwrap();
    }

    /// Reads a reply, asserts that it has this code, and returns its last line.
    #[track_caller]
    pub fn expect(&mut self, code: u16) -> String {
        let mut lines = self.0.by_ref().lines().map(Result::unwrap);
        let last = lines.find(|line| !line.starts_with(' ') && line.as_bytes()[3] == b' ');
        let last = last.expect("the node has closed the connection");
        assert!(last.starts_with(&code.to_string()), "instead of {code}: {last}");
        last
    }

    #[track_caller]
    pub fn command(&mut self, line: &str, code: u16) -> String {
        self.send(format!("{line}\r\n").as_bytes());
        self.expect(code)
    }

    /// Opens a passive data connection, sends the command `line`, and returns the data connection.
    #[track_caller]
    pub fn transfer(&mut self, line: &str, code: u16) -> TcpStream {
        let data = connect(self.command("EPSV", 229).split('|').nth(3).unwrap().parse().unwrap());
        self.command(line, code);
        data
    }

    #[track_caller]
    pub fn upload(&mut self, line: &str, bytes: &[u8]) {
        self.upload_ending(line, bytes, 226);
    }

    /// Uploads `bytes`, and expects `code` as the final reply.
    #[track_caller]
    pub fn upload_ending(&mut self, line: &str, bytes: &[u8], code: u16) {
        self.transfer(line, 150).write_all(bytes).unwrap();
        self.expect(code);
    }

    #[track_caller]
    fn commands(&mut self, dialogue: &[(&str, u16)]) {
        for (line, code) in dialogue {
            self.command(line, *code);
        }
    }

    #[track_caller]
    pub fn download(&mut self, line: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.transfer(line, 150).read_to_end(&mut bytes).unwrap();
        self.expect(226);
        bytes
    }

    /// Disconnects during an upload, and waits until the node has ended the session.
    pub fn leave(mut self, data: TcpStream) {
        self.0.get_ref().shutdown(Shutdown::Write).unwrap();
        drop(data);
        self.0.read_to_end(&mut Vec::new()).unwrap();
    }
}

/// Closes the socket with a TCP reset.
pub fn reset(socket: TcpStream) {
    set_socket_linger(&socket, Some(Duration::ZERO)).unwrap();
}

fn connect(port: u16) -> TcpStream {
    let socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.set_nodelay(true).unwrap();
    socket
}

pub async fn one_node(test: &str) -> (Cluster, AccessKey) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_ftp().formed().await;
    cluster.bucket("cams").await;
    let key = cluster.access_key("camera", &["--prefix", "cams/"]).await;
    (cluster, key)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn aborted_upload_stores_nothing() {
    let (cluster, key) = one_node("ftp-abort").await;
    let mut ftp = Ftp::login(&cluster, &key);
    ftp.upload("STOR clip", ORIGINAL);

    for (command, bytes) in [("STOR clip", 10), ("STOR clip", 300_000), ("APPE new", 10), ("STOU", 10)] {
        let begin = |ftp: &mut Ftp| {
            let mut data = ftp.transfer(command, 150);
            data.write_all(&vec![7; bytes]).unwrap();
            data
        };
        let aborted = |ftp: &mut Ftp| [426, 226].map(|code| ftp.expect(code));

        // ABOR as urgent data, as Python's ftplib sends it. The data connection stays open.
        let _data = begin(&mut ftp);
        send(ftp.0.get_ref(), b"ABOR\r\n", SendFlags::OOB).unwrap();
        aborted(&mut ftp);

        // ABOR arrives right before the end of the data, and after another command.
        let data = begin(&mut ftp);
        ftp.send(b"NOOP\r\nABOR\r\n");
        drop(data);
        for code in [426, 200, 226] {
            ftp.expect(code);
        }

        // Only the Telnet signals arrive before the end of the data.
        let data = begin(&mut ftp);
        send(ftp.0.get_ref(), b"\xff\xf4\xff", SendFlags::OOB).unwrap();
        drop(data);
        ftp.expect(426);
        ftp.send(b"\xf2ABOR\r\n");
        ftp.expect(226);

        reset(begin(&mut ftp));
        ftp.expect(426);

        // The client aborts, and leaves at once.
        let mut leaving = Ftp::login(&cluster, &key);
        let data = begin(&mut leaving);
        leaving.send(b"ABOR\r\n");
        leaving.leave(data);

        assert_eq!(ftp.download("RETR clip"), ORIGINAL, "{command}");
        assert_eq!(ftp.download("NLST"), b"clip\r\n", "{command}");
    }
    cluster.assert_no_panics();
}

/// ffmpeg ends every file by closing both connections, and so does a client that is killed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn file_of_a_departed_client_gets_a_free_name() {
    let (cluster, key) = one_node("ftp-departed").await;
    let adder = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let mut owner = Ftp::login(&cluster, &key);
    owner.upload("STOR old.mkv", ORIGINAL);

    // Only the sending side is closed, so that the test can still read the reply.
    let depart = |mut ftp: Ftp, line: &str, bytes: &[u8], code| {
        let mut data = ftp.transfer(line, 150);
        data.write_all(bytes).unwrap();
        ftp.send(b"RNFR new.mkv\r\nRNTO renamed.mkv\r\n");
        ftp.0.get_ref().shutdown(Shutdown::Write).unwrap();
        drop(data);
        let reply = ftp.expect(code);
        ftp.expect(550);
        reply
    };

    for key in [&key, &adder] {
        let login = || Ftp::login(&cluster, key);
        for (stem, size) in [("old", 10), ("new", 10), ("new", 300_000)] {
            let reply = depart(login(), &format!("STOR {stem}.mkv"), &vec![7; size], 226);
            let (_, name) = reply.split_once("stored as ").unwrap();
            assert!(name.starts_with(&format!("{stem}-")) && name.ends_with(".mkv"), "{name}");
            assert!(owner.download(&format!("RETR {name}")) == vec![7; size]);
        }
        assert!(!depart(login(), "STOR old.mkv", ORIGINAL, 226).contains("stored as"));

        for (line, bytes, code, cause) in [
            ("STOR a.jpg", &picture(1, 100)[..50], 426, "truncated"),
            ("STOR a.mkv", b"", 426, "empty"),
            ("APPE a.mkv", b"piece", 426, "APPE"),
            (&format!("STOR {}", "n".repeat(1_024)), b"clip", 550, "too long"),
        ] {
            let reply = depart(login(), line, bytes, code);
            assert!(reply.contains(cause), "{reply}");
        }

        // The second round has sent the same bytes, and adds nothing.
        assert_eq!(owner.download("NLST").lines().count(), 4);
        assert_eq!(owner.download("RETR old.mkv"), ORIGINAL);
    }

    let mut resuming = Ftp::login(&cluster, &adder);
    resuming.upload("STOR pieces", ORIGINAL);
    resuming.command("REST 4", 350);
    depart(resuming, "STOR pieces", &[7; 100], 426);
    assert_eq!(owner.download("RETR pieces"), ORIGINAL);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn session_survives_failed_commands() {
    let (cluster, key) = one_node("ftp-session").await;
    let mut ftp = Ftp::login(&cluster, &key);

    let long = "A".repeat(20_000);
    for (line, code) in [("OPTS X", 501), ("CWD ", 501), (&long, 500), ("STOR a", 425), ("ABOR", 226)] {
        ftp.command(line, code);
    }

    ftp.command("MKD day", 257);
    ftp.command("CWD day/../day", 250);
    assert_eq!(ftp.command("PWD", 257), "257 \"/day\"");
    ftp.upload("APPE a", ORIGINAL);

    for failing in [("RETR a", 425), ("STOR a", 425), ("RETR", 501), ("REST x", 501), ("ABOR", 226)] {
        ftp.commands(&[("REST 4", 350), failing]);
        assert_eq!(ftp.download("RETR a"), ORIGINAL, "the offset outlives {failing:?}");
    }
    ftp.command("REST 4", 350);
    assert_eq!(ftp.download("RETR a"), ORIGINAL[4..]);

    for failing in [("RNFR missing", 550), ("RNFR", 501), ("RNTO", 501), (&format!("RNFR {long}"), 500)] {
        ftp.commands(&[("RNFR a", 350), failing, ("RNTO b", 503)]);
    }

    // A rejected download keeps the data port open. A rejected upload does not, because its bytes may have
    // been sent.
    let mut data = ftp.transfer("RETR missing", 550);
    ftp.command("RETR a", 150);
    assert_eq!(data.read_to_end(&mut Vec::new()).unwrap(), ORIGINAL.len());
    ftp.expect(226);
    for failing in [("STOR", 501), ("STOR a\tb", 553), ("PORT 1,2", 501), ("EPSV 2", 522)] {
        ftp.commands(&[("EPSV", 229), failing, ("STOR b", 425)]);
    }

    ftp.commands(&[("SIZE /day", 550), ("MDTM /day", 550), ("CWD a", 550), ("TYPE E", 504)]);
    ftp.transfer("MLSD a", 501);
    ftp.transfer("NLST *", 550);
    assert_eq!(ftp.command("OPTS MLST size;perm;", 200), "200 MLST OPTS size;");
    assert_eq!(ftp.download("MLSD"), b"size=17; a\r\n");
    ftp.commands(&[("EPSV ALL", 200), ("PASV", 503)]);

    // APPE does not replace a file that was stored meanwhile.
    let mut data = ftp.transfer("APPE c", 150);
    Ftp::login(&cluster, &key).upload("STOR day/c", ORIGINAL);
    data.write_all(b"more").unwrap();
    drop(data);
    ftp.expect(550);
    assert_eq!(ftp.download("RETR c"), ORIGINAL);

    // A camera that says goodbye before its file has ended.
    let mut data = ftp.transfer("STOR d", 150);
    ftp.send(b"QUIT\r\n");
    ftp.0.get_ref().shutdown(Shutdown::Write).unwrap();
    data.write_all(ORIGINAL).unwrap();
    drop(data);
    ftp.expect(226);
    ftp.expect(221);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn role_add_changes_only_its_own_files() {
    let (cluster, owner) = one_node("ftp-own").await;
    let key = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let (mut owner, mut ftp) = (Ftp::login(&cluster, &owner), Ftp::login(&cluster, &key));

    owner.upload("STOR theirs", ORIGINAL);
    ftp.upload("STOR a.tmp", b"first");
    ftp.upload("STOR a.tmp", b"second");
    ftp.commands(&[("RNFR a.tmp", 350), ("RNTO theirs", 250), ("RNFR theirs", 350), ("RNTO a", 250)]);
    assert_eq!(owner.download("RETR theirs"), ORIGINAL);
    assert_eq!(owner.download("RETR a"), b"second");
    ftp.command("DELE theirs", 550);
    ftp.command("DELE a", 250);

    ftp.upload("STOR b", b"mine");
    owner.upload("STOR b", ORIGINAL);
    ftp.command("RNFR b", 350);
    ftp.command("RNTO stolen", 550);
    ftp.command("DELE b", 450);
    ftp.upload_ending("APPE b", b"more", 550);
    assert_eq!(owner.download("NLST"), b"b\r\ntheirs\r\n");

    // Another login on the same connection.
    let other = cluster.access_key("other", &["--role", "add", "--prefix", "cams/"]).await;
    ftp.upload("STOR c", b"mine");
    ftp.commands(&[(&format!("USER {}", other.id), 331), ("DELE c", 530)]);
    ftp.commands(&[(&format!("PASS {}", other.secret), 230), ("DELE c", 550), ("REIN", 220), ("PWD", 530)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn grouping_does_not_change_replies() {
    let (cluster, key) = one_node("ftp-grouping").await;
    let login = format!("USER {}\r\nPASS {}\r\n", key.id, key.secret);
    let dialogue =
        format!("PASS x\r\n{login}\r\n\0PASS x\nALLO 9\r\nXYZ\r\nCWD\r\nCWD a\r\nRNTO b\r\nQUIT\r\n");

    for length in [1, 2, 7, dialogue.len()] {
        let mut ftp = Ftp::connect(&cluster);
        dialogue.as_bytes().chunks(length).for_each(|chunk| ftp.send(chunk));
        for code in [220, 503, 331, 230, 230, 200, 500, 501, 250, 503, 221] {
            ftp.expect(code);
        }
    }

    // A camera that leaves without reading the last replies.
    let mut ftp = Ftp::login(&cluster, &key);
    let mut data = ftp.transfer("STOR a.tmp", 150);
    ftp.send(b"NOOP\r\nSIZE a.tmp\r\nRNFR a.tmp\r\nRNTO a.jpg\r\nQUIT\r\n");
    drop(ftp);
    data.write_all(&picture(1, 100)).unwrap();
    drop(data);
    let listed = || async { Ftp::login(&cluster, &key).download("NLST") };
    e2e::eventually(30, "the picture is renamed", listed, |names| names == b"a.jpg\r\n").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn active_mode_connects_only_to_the_client() {
    let (cluster, key) = one_node("ftp-active").await;
    let mut ftp = Ftp::login(&cluster, &key);
    let [own, other] = ["127.0.0.1:0", "127.0.0.2:0"].map(|address| TcpListener::bind(address).unwrap());
    let [port, other_port] = [&own, &other].map(|listener| listener.local_addr().unwrap().port());

    ftp.commands(&[(&format!("PORT 127,0,0,1,{},{}", port >> 8, port & 0xff), 200), ("STOR a", 150)]);
    own.accept().unwrap().0.write_all(ORIGINAL).unwrap();
    ftp.expect(226);

    let extended = format!("EPRT |1|127.0.0.1|{port}|");
    ftp.commands(&[(&extended, 200), ("RETR a", 150)]);
    let mut bytes = Vec::new();
    own.accept().unwrap().0.read_to_end(&mut bytes).unwrap();
    ftp.expect(226);
    assert_eq!(bytes, ORIGINAL);

    ftp.commands(&[(&extended, 200), (&format!("EPRT |1|127.0.0.2|{other_port}|"), 504), ("RETR a", 425)]);

    // A port that is bound, but where nobody listens.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let closed_port = format!("EPRT |1|127.0.0.1|{}|", closed.local_addr().unwrap().port());
    ftp.commands(&[(&closed_port, 200), ("RETR a", 425), ("NOOP", 200)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn empty_folders_can_be_used() {
    let (cluster, key) = one_node("ftp-folders").await;
    Ftp::login(&cluster, &key).commands(&[
        ("MKD New folder", 257),
        ("RNFR New folder", 350),
        ("RNTO gate", 250),
    ]);

    let mut ftp = Ftp::login(&cluster, &key);
    ftp.command("CWD /gate", 250);
    assert_eq!(ftp.download("LIST"), b"");
    ftp.upload("STOR a", ORIGINAL);
    ftp.commands(&[
        ("CDUP", 250),
        ("RMD gate", 550),
        ("RMD gate/a", 550),
        ("RNFR gate", 350),
        ("RNTO b", 550),
    ]);
    ftp.commands(&[("DELE gate/a", 250), ("CWD gate", 250), ("RMD /gate", 250)]);

    // S3 clients mark a folder with an empty key that ends in a slash.
    cluster.cli(&["set", "cams/marked/", ""], 0);
    let reader = cluster.access_key("reader", &["--role", "read", "--prefix", "cams/"]).await;
    let mut reader = Ftp::login(&cluster, &reader);
    reader.commands(&[("CWD /gate", 550), ("CWD /marked", 250), ("RMD /marked", 550)]);
    ftp.command("RMD /marked", 250);
    reader.command("CWD /marked", 550);

    let everywhere = cluster.access_key("everywhere", &[]).await;
    Ftp::login(&cluster, &everywhere).commands(&[
        ("CWD /other", 550),
        ("CWD /other/a", 550),
        ("CWD /cams/a", 250),
    ]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn role_add_may_send_the_same_bytes_again() {
    let (cluster, owner) = one_node("ftp-again").await;
    let key = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let mut owner = Ftp::login(&cluster, &owner);

    // Values of these sizes are stored in the key's record, apart from it, and in a blob.
    for size in [5, 10_000, 300_000] {
        let (bytes, store) = (Noise::new(1, size).into_bytes().to_vec(), format!("STOR {size}"));
        Ftp::login(&cluster, &key).upload(&store, &bytes);
        let mut ftp = Ftp::login(&cluster, &key);
        ftp.upload(&store, &bytes);
        assert_eq!(ftp.command(&format!("SIZE {size}"), 213), format!("213 {size}"));

        // Whatever the session then does with its file, the older one stays.
        let delete = format!("DELE {size}");
        ftp.commands(&[(&delete, 250), (&delete, 550)]);
        for other in [&[][..], &bytes[..4], &vec![0; bytes.len()], &[&bytes[..], b"x"].concat()] {
            ftp.upload(&store, &bytes);
            ftp.upload(&store, other);
            ftp.command(&delete, 250);
        }

        ftp.upload(&store, &bytes);
        ftp.upload(&format!("APPE {size}"), b"more");
        ftp.command(&delete, 250);
        ftp.upload(&store, &bytes);
        ftp.commands(&[(&format!("RNFR {size}"), 350), ("RNTO copy", 250), ("DELE copy", 250)]);

        ftp.upload("STOR tmp", &bytes);
        ftp.commands(&[("RNFR tmp", 350), (&format!("RNTO {size}"), 250), (&delete, 250)]);
        owner.command("SIZE tmp", 550);
        assert!(owner.download(&format!("RETR {size}")) == bytes);
    }

    assert_eq!(owner.download("NLST"), b"10000\r\n300000\r\n5\r\n");

    // This name leaves no space for a suffix.
    let longest = format!("STOR {}", "n".repeat(1_024));
    for (bytes, code) in [(ORIGINAL, 226), (ORIGINAL, 226), (b"other", 550)] {
        Ftp::login(&cluster, &key).upload_ending(&longest, bytes, code);
    }

    for bytes in [&[][..], &[], ORIGINAL] {
        Ftp::login(&cluster, &key).upload("STOR marker", bytes);
    }
    owner.upload_ending("STOR marker", b"", 550);
    assert_eq!(owner.download("RETR marker"), ORIGINAL);
    Ftp::login(&cluster, &key).upload_ending("STOR empty.jpg", b"", 426);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn role_add_keeps_every_picture_of_one_name() {
    let (cluster, owner) = one_node("ftp-one-name").await;
    let key = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let mut ftp = Ftp::login(&cluster, &key);

    for name in ["webcam.jpg", "upload.tmp"] {
        for seed in 1..=3 {
            ftp.upload(&format!("STOR {name}"), &picture(seed, 100));
        }
        // Cleaning up after a failed upload must not delete the picture before it.
        reset(ftp.transfer(&format!("STOR {name}"), 150));
        ftp.expect(426);
        ftp.command(&format!("DELE {name}"), 550);
    }

    // Renaming a file to the free name that the node has already given it must succeed.
    ftp.transfer("STOR webcam.jpg", 150).write_all(&picture(4, 100)).unwrap();
    let reply = ftp.expect(226);
    let (_, free_name) = reply.split_once("stored as ").unwrap();
    ftp.commands(&[("RNFR webcam.jpg", 350), (&format!("RNTO {free_name}"), 250)]);

    assert_eq!(Ftp::login(&cluster, &owner).download("NLST").lines().count(), 7);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn own_file_can_be_continued() {
    let (cluster, owner) = one_node("ftp-continue").await;
    let key = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let (mut owner, mut ftp) = (Ftp::login(&cluster, &owner), Ftp::login(&cluster, &key));
    let clip = Noise::new(1, 400_000).into_bytes();

    ftp.upload("STOR clip", b"");
    ftp.upload("APPE clip", &clip[..100]);
    ftp.upload("APPE clip", &clip[100..200_000]);
    for (offset, end, code) in [(200_000, 300_000, 226), (10, 20, 554), (250_000, 400_000, 226)] {
        ftp.command(&format!("REST {offset}"), 350);
        ftp.upload_ending("STOR clip", &clip[offset..end], code);
    }
    ftp.command("REST 400001", 350);
    ftp.transfer("STOR clip", 554);
    owner.transfer("APPE clip", 550);

    // The rest of a new file must not be added to the old one.
    let _data = ftp.transfer("STOR clip", 150);
    ftp.command("ABOR", 426);
    ftp.expect(226);
    ftp.upload_ending("APPE clip", b"the rest", 550);
    assert!(owner.download("RETR clip") == clip[..]);

    // A JPEG is stored only with its last piece.
    let jpeg = picture(2, 300_000);
    ftp.upload_ending("STOR a.jpg", &jpeg[..100], 426);
    ftp.upload_ending("APPE a.jpg", &jpeg[100..200_000], 426);
    owner.command("SIZE a.jpg", 550);
    ftp.upload("APPE a.jpg", &jpeg[200_000..]);
    ftp.upload("APPE a.jpg", b"trailer");
    assert!(owner.download("RETR a.jpg") == [&jpeg[..], b"trailer"].concat());

    // After a lost piece, the client can only start over.
    ftp.upload_ending("APPE b.jpg", &jpeg[..100], 426);
    ftp.command("APPE b.jpg", 425);
    ftp.upload_ending("APPE b.jpg", &jpeg[200..], 550);
    ftp.upload_ending("APPE b.jpg", &jpeg[..100], 426);
    ftp.upload("APPE b.jpg", &jpeg);
    assert!(owner.download("RETR b.jpg") == jpeg);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rejections_are_logged_without_secrets() {
    let (cluster, key) = one_node("ftp-log").await;

    let mut ftp = Ftp::connect(&cluster);
    ftp.expect(220);
    ftp.commands(&[
        (&key.secret, 500),
        (&format!("USER {}", key.secret), 331),
        (&format!("PASS {}", key.id), 530),
    ]);
    ftp.commands(&[(&format!("USER {}", key.id), 331), ("PASS wrong", 530)]);

    let mut ftp = Ftp::login(&cluster, &key);
    for _ in 0..20 {
        ftp.commands(&[("AUTH TLS", 502), ("DELE missing", 550), ("CWD a\x1bb", 553)]);
    }

    let mut open: Vec<Ftp> = (0..62).map(|_| Ftp::connect(&cluster)).collect();
    open.iter_mut().for_each(|ftp| _ = ftp.expect(220));
    Ftp::connect(&cluster).expect(421);

    let node = &cluster.nodes[0];
    node.logged("too many connections", 30).await;
    for cause in
        ["Unknown command", "not the id of", "not the secret of", "TLS is not", "DELE missing", "CWD a"]
    {
        assert_eq!(node.count_logged(cause), 1, "{cause}: {}", node.log_text());
    }
    assert_eq!((node.count_logged(&key.secret), node.count_logged("a\x1bb")), (0, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn login_and_rename_need_a_quorum() {
    let mut cluster = Cluster::new("ftp-quorum", 3, Discovery::Peers).serving_ftp().formed().await;
    cluster.bucket("cams").await;
    let key = cluster.access_key("camera", &["--prefix", "cams/"]).await;
    let mut ftp = Ftp::login(&cluster, &key);
    ftp.upload("STOR a", ORIGINAL);
    ftp.commands(&[("RNFR a", 350), ("DELE a", 250), ("SIZE a", 550)]);
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());

    // Without a read barrier, the node would answer from its own state that there is no such file.
    ftp.command("RNTO b", 451);
    ftp.commands(&[(&format!("USER {}", key.id), 331), (&format!("PASS {}", key.secret), 421)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn download_waits_for_a_permit() {
    const PERMITS: usize = 24;
    let (cluster, key) = one_node("ftp-permits").await;
    let mut ftp = Ftp::login(&cluster, &key);
    // More than the buffers of a connection hold.
    ftp.upload("STOR large", &vec![7; 48 << 20]);

    let stall = |_| {
        let mut ftp = Ftp::login(&cluster, &key);
        (ftp.transfer("RETR large", 150), ftp)
    };
    let mut stalled: Vec<_> = (0..PERMITS).map(stall).collect();

    ftp.transfer("RETR large", 451);
    stalled.pop();
    ftp.transfer("RETR large", 150);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn http_and_ftp_requests_are_counted_once() {
    let mut cluster = Cluster::new("ftp-metrics", 1, Discovery::Alone).serving_http().serving_ftp();
    let [port] = free_ports();
    cluster.nodes[0].env.push(("RUSTY_KV_NETWORK_METRICS".into(), format!("127.0.0.1:{port}")));
    let cluster = cluster.formed().await;
    cluster.bucket("cams").await;
    let key = cluster.access_key("camera", &["--prefix", "cams/"]).await;

    let counts = || {
        let (mut socket, mut text) = (connect(port), String::new());
        socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: node\r\n\r\n").unwrap();
        socket.read_to_string(&mut text).unwrap();
        ["read", "upload", "write"].map(|request| {
            let series = format!("rusty_kv_request_duration_seconds_count{{request=\"{request}\"}} ");
            text.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse::<f64>().unwrap()
        })
    };
    let before = counts();

    let http = &cluster.endpoints(&key)[0];
    http.put("cams/a", ORIGINAL).await.unwrap().expect("200");
    http.get("cams/a").await.unwrap().expect("200");
    let mut ftp = Ftp::login(&cluster, &key);
    ftp.upload("STOR b", ORIGINAL);
    ftp.download("RETR b");
    ftp.download("LIST");
    ftp.command("DELE b", 250);

    let after = counts();
    let [reads, uploads, writes] = [0, 1, 2].map(|index| after[index] - before[index]);
    assert_eq!((reads, uploads), (2.0, 2.0));
    assert!((3.0..6.0).contains(&writes), "{writes} writes; the node may add one of its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn buckets_of_ftp_and_s3_clients_have_a_trash() {
    let cluster = Cluster::new("ftp-trash", 1, Discovery::Alone).serving_http().serving_ftp().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    let endpoint = cluster.endpoints(&key).remove(0);
    Ftp::login(&cluster, &key).command("MKD /by-ftp", 257);
    endpoint.put("by-s3", "").await.unwrap().expect("200");

    for name in ["by-ftp/a", "by-s3/a"] {
        endpoint.put(name, ORIGINAL).await.unwrap().expect("200");
        endpoint.send(endpoint.request("DELETE", name)).await.unwrap().expect("204");
        cluster.cli(&["trash", "restore", name], 0);
        assert_eq!(endpoint.get(name).await.unwrap().expect("200").body, ORIGINAL);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_listing_of_several_pages_has_each_entry_once() {
    const FILES: usize = 20_125;

    let cluster = Cluster::new("ftp-pages", 1, Discovery::Alone).serving_ftp().formed().await;
    cluster.bucket("cams").await;
    let mut names: Vec<String> = (0..FILES).map(|number| format!("{number:05}")).collect();
    let script = cluster.path().join("txn");
    for names in names.chunks(125) {
        let lines: String = names.iter().map(|name| format!("set cams/{name} picture\n")).collect();
        std::fs::write(&script, lines).unwrap();
        cluster.cli(&["txn", script.to_str().unwrap()], 0);
    }

    // The session's own folders: one that gets a file, which is on the last page, and an empty one.
    let mut ftp = Ftp::login(&cluster, &cluster.access_key("owner", &[]).await);
    ftp.commands(&[("MKD /cams/day", 257), ("MKD /cams/empty", 257), ("STAT /cams", 550)]);
    ftp.upload("STOR /cams/day/1", ORIGINAL);
    names.extend(["day".into(), "empty".into()]);

    let listed: Vec<String> =
        BufReader::new(ftp.transfer("NLST /cams", 150)).lines().map(Result::unwrap).collect();
    ftp.expect(226);
    assert!(listed == names, "{} of {} entries, the last {:?}", listed.len(), names.len(), listed.last());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_camera_cannot_take_the_name_latest() {
    let cluster = Cluster::new("ftp-latest", 1, Discovery::Alone).serving_http().serving_ftp().formed().await;
    let (endpoints, camera) = super::prepared(&cluster).await;

    let put = |bytes: Vec<u8>| endpoints[0].request("PUT", "cams/front/latest").body(bytes);
    for request in
        [put(picture(1, 100)), put(picture(2, 100_000)).header("if-none-match", "*"), put(Vec::new())]
    {
        let response = request.with_password(&camera).send().await.unwrap().expect("200");
        assert!(response.text().starts_with("stored as /cams/front/latest-"), "{response}");
    }
    put(picture(6, 100)).signed(&camera).send().await.unwrap().expect("200");
    let in_parts = endpoints[0].request("POST", "cams/front/latest").query("uploads", "");
    in_parts.signed(&camera).send().await.unwrap().expect("400 InvalidArgument");

    let mut ftp = Ftp::login(&cluster, &camera);
    ftp.upload("STOR latest", &picture(3, 100));
    ftp.upload("STOR part", &picture(4, 100));
    ftp.commands(&[("RNFR part", 350), ("RNTO latest", 250)]);

    let names = endpoints[0].list("cams", "").await.unwrap();
    assert!(names.len() == 6 && names.iter().all(|name| name.starts_with("front/latest-")), "{names:?}");
    put(picture(5, 100)).with_password(&endpoints[0].key).send().await.unwrap().expect("200");
    endpoints[0].get("cams/front/latest").await.unwrap().expect("200");
}
