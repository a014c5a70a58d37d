//! FTP line by line: incomplete uploads store nothing, and the session survives errors.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use e2e::web::AccessKey;
use e2e::{Cluster, Discovery, free_ports};
use rustix::net::{SendFlags, send, sockopt::set_socket_linger};

const TIMEOUT: Duration = Duration::from_secs(60);
const ORIGINAL: &[u8] = b"the complete file";

struct Ftp(BufReader<TcpStream>);

impl Ftp {
    fn login(cluster: &Cluster, key: &AccessKey) -> Ftp {
        let mut ftp = Ftp(BufReader::new(connect(cluster.nodes[0].ftp.expect("it serves FTP"))));
        ftp.expect(220);
        ftp.command("SIZE a", 530);
        ftp.command(&format!("USER {}", key.id), 331);
        ftp.command(&format!("PASS {}", key.secret), 230);
        ftp
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).unwrap();
    }

    /// Returns the last line of the reply.
    #[track_caller]
    fn expect(&mut self, code: u16) -> String {
        let mut lines = self.0.by_ref().lines().map(Result::unwrap);
        let last = lines.find(|line| !line.starts_with(' ') && line.as_bytes()[3] == b' ');
        let last = last.expect("the node has closed the connection");
        assert!(last.starts_with(&code.to_string()), "instead of {code}: {last}");
        last
    }

    #[track_caller]
    fn command(&mut self, line: &str, code: u16) -> String {
        self.send(format!("{line}\r\n").as_bytes());
        self.expect(code)
    }

    #[track_caller]
    fn transfer(&mut self, line: &str, code: u16) -> TcpStream {
        let data = connect(self.command("EPSV", 229).split('|').nth(3).unwrap().parse().unwrap());
        self.command(line, code);
        data
    }

    #[track_caller]
    fn upload(&mut self, line: &str, bytes: &[u8]) {
        self.transfer(line, 150).write_all(bytes).unwrap();
        self.expect(226);
    }

    #[track_caller]
    fn download(&mut self, line: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.transfer(line, 150).read_to_end(&mut bytes).unwrap();
        self.expect(226);
        bytes
    }
}

fn connect(port: u16) -> TcpStream {
    let socket = TcpStream::connect(("127.0.0.1", port)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.set_nodelay(true).unwrap();
    socket
}

async fn one_node(test: &str) -> (Cluster, AccessKey) {
    let cluster = Cluster::new(test, 1, Discovery::Alone).serving_ftp().formed().await;
    cluster.bucket("cams").await;
    let key = cluster.access_key("camera", &["--prefix", "cams/"]).await;
    (cluster, key)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `pictures`"]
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

        // As ftplib does it; the data connection stays open.
        let _data = begin(&mut ftp);
        send(ftp.0.get_ref(), b"ABOR\r\n", SendFlags::OOB).unwrap();
        aborted(&mut ftp);

        // Right before the end of the data, and after another command.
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

        let data = begin(&mut ftp);
        set_socket_linger(&data, Some(Duration::ZERO)).unwrap();
        drop(data);
        ftp.expect(426);

        // The control connection ends first.
        let mut leaving = Ftp::login(&cluster, &key);
        let data = begin(&mut leaving);
        leaving.0.get_ref().shutdown(Shutdown::Write).unwrap();
        drop(data);
        leaving.expect(426);

        assert_eq!(ftp.download("RETR clip"), ORIGINAL, "{command}");
        assert_eq!(ftp.download("NLST"), b"clip\r\n", "{command}");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `pictures`"]
async fn session_survives_failed_commands() {
    let (cluster, key) = one_node("ftp-session").await;
    let mut ftp = Ftp::login(&cluster, &key);
    let long = "A".repeat(20_000);
    for (line, code) in
        [("OPTS MLST type;", 501), ("CWD ", 501), (&long, 500), ("STOR a", 425), ("ABOR", 226)]
    {
        ftp.command(line, code);
    }
    ftp.command("MKD day", 257);
    ftp.command("CWD day/../day", 250);
    assert_eq!(ftp.command("PWD", 257), "257 \"/day\"");
    ftp.upload("APPE a", ORIGINAL);
    ftp.transfer("APPE a", 502);
    ftp.command("REST 4", 350);
    ftp.transfer("STOR a", 502);
    assert_eq!(ftp.download("RETR a"), ORIGINAL, "the offset was for one command");
    ftp.command("REST 4", 350);
    assert_eq!(ftp.download("RETR a"), ORIGINAL[4..]);

    ftp.command("RNFR a", 350);
    ftp.command("RNFR missing", 550);
    ftp.command("RNTO b", 503);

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
#[ignore = "run by the stage `pictures`"]
async fn role_add_changes_only_its_own_files() {
    let (cluster, owner) = one_node("ftp-own").await;
    let key = cluster.access_key("adder", &["--role", "add", "--prefix", "cams/"]).await;
    let (mut owner, mut ftp) = (Ftp::login(&cluster, &owner), Ftp::login(&cluster, &key));
    owner.upload("STOR theirs", ORIGINAL);
    ftp.upload("STOR a.tmp", b"first");
    ftp.upload("STOR a.tmp", b"second");
    for (to, code) in [("RNTO theirs", 550), ("RNTO a", 250)] {
        ftp.command("RNFR a.tmp", 350);
        ftp.command(to, code);
    }
    assert_eq!(owner.download("RETR a"), b"second");
    ftp.command("DELE theirs", 550);
    ftp.command("DELE a", 250);

    ftp.upload("STOR b", b"mine");
    owner.upload("STOR b", ORIGINAL);
    ftp.command("RNFR b", 350);
    ftp.command("RNTO stolen", 550);
    ftp.command("DELE b", 450);
    assert_eq!(owner.download("NLST"), b"b\r\ntheirs\r\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `pictures`"]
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
