//! Receivers of notifications on loopback: a small webhook, and a real ntfy server.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use e2e::{eventually, free_ports, installed, output_text, target_dir};
use serde_json::Value;
use tokio::net::TcpStream as AsyncStream;

/// A secret in every receiver's URL, which must not appear in any log.
pub const SECRET: &str = "s3cr3t";

/// An HTTP server that records its requests. It serves one at a time, until the test process ends.
pub struct Webhook {
    pub url: String,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
struct Shared {
    /// The HTTP status of the next responses. With `None`, requests are left unanswered.
    status: Option<u16>,
    /// The bodies of all requests, with the status that each got. A GET has `null`.
    requests: Vec<(Option<u16>, Value)>,
}

impl Webhook {
    /// Starts a webhook on loopback that responds with `status`, or not at all if that is `None`.
    pub fn start(status: Option<u16>) -> Webhook {
        Webhook::start_at(Ipv4Addr::LOCALHOST, status)
    }

    pub fn start_at(address: Ipv4Addr, status: Option<u16>) -> Webhook {
        let listener = TcpListener::bind((address, 0)).unwrap();
        let url = format!("http://user:{SECRET}@{}/{SECRET}", listener.local_addr().unwrap());
        let shared = Arc::new(Mutex::new(Shared { status, requests: Vec::new() }));

        let server = shared.clone();
        std::thread::spawn(move || {
            let mut unanswered = Vec::new();
            for mut stream in listener.incoming().flatten() {
                let Some(body) = read_request(&stream) else { continue };
                let mut server = server.lock().unwrap();
                let status = server.status;
                server.requests.push((status, body));
                match status {
                    // The node may have been killed.
                    Some(status) => drop(write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n")),
                    None => unanswered.push(stream),
                }
            }
        });

        Webhook { url, shared }
    }

    /// Sets the status of all later responses.
    pub fn respond(&self, status: u16) {
        self.shared.lock().unwrap().status = Some(status);
    }

    /// Returns the number of requests so far, whatever their responses were.
    pub fn attempts(&self) -> usize {
        self.shared.lock().unwrap().requests.len()
    }

    /// Returns the bodies of the requests that got status 200.
    pub fn accepted(&self) -> Vec<Value> {
        let shared = self.shared.lock().unwrap();
        shared
            .requests
            .iter()
            .filter(|(status, _)| *status == Some(200))
            .map(|(_, body)| body.clone())
            .collect()
    }
}

/// Reads one HTTP request and returns its body, or `null` if that is not JSON. Returns `None` if the request
/// cannot be read completely.
fn read_request(stream: &TcpStream) -> Option<Value> {
    // A board that loses power does not close its connection.
    stream.set_read_timeout(Some(std::time::Duration::from_secs(3))).ok()?;

    let (mut reader, mut length) = (BufReader::new(stream), 0);
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
        match line.to_lowercase().trim() {
            "" => break,
            line => {
                length = line.strip_prefix("content-length: ").map_or(Some(length), |n| n.parse().ok())?
            }
        }
    }

    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    Some(serde_json::from_slice(&body).unwrap_or_default())
}

/// A running ntfy server with a self-signed certificate for 127.0.0.1. It is killed when dropped.
pub struct Ntfy {
    /// The HTTPS URL of a topic.
    pub url: String,
    pub certificate: PathBuf,
    http_port: u16,
    process: Child,
}

impl Ntfy {
    pub async fn start(dir: &Path) -> Ntfy {
        // Other programs are called `ntfy`, too.
        let is_server = |program: &PathBuf| {
            let help = Command::new(program).args(["serve", "--help"]).output();
            help.is_ok_and(|help| output_text(&help).contains("--listen-https"))
        };
        let program =
            [target_dir().join("ntfy/bin/ntfy")].into_iter().chain(installed("ntfy")).find(is_server);
        let program = program.expect("the ntfy server is missing; run `cargo xtask test alerts`");

        let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=ntfy \
                       -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE \
                       -keyout ntfy.key -out ntfy.pem";
        let made = Command::new("openssl").args(request.split(' ')).current_dir(dir).output().unwrap();
        assert!(made.status.success(), "{}", output_text(&made));

        let [http_port, https_port] = free_ports();
        let config = format!(
            "listen-http: 127.0.0.1:{http_port}\nlisten-https: 127.0.0.1:{https_port}\n\
             key-file: ntfy.key\ncert-file: ntfy.pem\nvisitor-request-limit-exempt-hosts: 127.0.0.1\n"
        );
        std::fs::write(dir.join("ntfy.yml"), config).unwrap();

        let mut command = Command::new(program);
        command.args(["serve", "--config", "ntfy.yml"]).current_dir(dir).env_clear().stderr(Stdio::null());
        let url = format!("https://127.0.0.1:{https_port}/{SECRET}");
        let ntfy =
            Ntfy { url, certificate: dir.join("ntfy.pem"), http_port, process: command.spawn().unwrap() };

        for port in [http_port, https_port] {
            eventually(20, "ntfy listens", || AsyncStream::connect(("127.0.0.1", port)), Result::is_ok)
                .await
                .unwrap();
        }
        ntfy
    }

    /// Returns the messages that have been published to the topic.
    pub fn messages(&self) -> Vec<Value> {
        let (mut stream, mut response) =
            (TcpStream::connect(("127.0.0.1", self.http_port)).unwrap(), String::new());
        write!(stream, "GET /{SECRET}/json?poll=1 HTTP/1.0\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();

        response
            .split_once("\r\n\r\n")
            .unwrap()
            .1
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }
}

impl Drop for Ntfy {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Whether a webhook's message warns that its sender could not record the alert, and may never resolve it.
pub fn is_unrecorded(body: &Value) -> bool {
    body["message"].as_str().unwrap().contains("no `resolved` may follow")
}
