//! Starts and calls `rclone rcd`, a daemon that keeps its connection to the remote between requests.
//!
//! The daemon listens on loopback, requires a random password, and exits with this process, even if that is
//! killed.

use std::{fmt::Display, net::SocketAddr, process::Stdio, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use http::{Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    net::TcpStream,
    process::{Child, ChildStderr, Command},
    time::timeout,
};

use crate::terminal::text::clean;
use client::{Error, Kind};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const USER: &str = "mirror";
/// A shell script that runs its arguments until its stdin is closed, and then terminates its process group.
const SUPERVISOR: &str = r#""$@" & exec 2>&-; read -r _; kill 0"#;
/// The daemon's arguments. Retries are off, because they would be further logins. Timeouts are long, because
/// a large file may take days. Preallocation is off, because it would make a partial file look complete.
const OPTIONS: &str = "rcd --rc-addr=127.0.0.1:0 --rc-serve --rc-server-read-timeout=1000h --rc-server-write-timeout=1000h \
                       --rc-job-expire-duration=1s --low-level-retries=1 --no-check-dest --local-no-preallocate \
                       --stats=0 --log-level=NOTICE";

/// A running `rclone rcd`. Dropping it closes the supervisor's stdin, which stops the daemon.
pub struct Daemon {
    address: SocketAddr,
    authorization: String,
    _supervisor: Child,
}

impl Daemon {
    /// Starts a daemon with the program, arguments and environment of `rclone`, and with `more_options`. Waits
    /// until it listens.
    pub async fn start(rclone: &std::process::Command, more_options: &[&str]) -> Result<Daemon, Error> {
        let mut secret = [0; 16];
        getrandom::fill(&mut secret).map_err(daemon_error)?;
        let password = hex::encode(secret);

        let mut command = Command::new("/bin/sh");
        command.args(["-c", SUPERVISOR, "sh"]).arg(rclone.get_program()).args(rclone.get_args());
        command.args(OPTIONS.split_whitespace()).args(more_options);
        command.envs(rclone.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.env("RCLONE_RC_USER", USER).env("RCLONE_RC_PASS", &password);
        // Since 1.63, rclone has temporary names of its own, and fails where it may not rename them. Older versions
        // would reject the option, but ignore the variable.
        command.env("RCLONE_INPLACE", "true");
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).process_group(0);

        let mut supervisor = command.spawn().map_err(daemon_error)?;
        let log = supervisor.stderr.take().expect("it is piped");
        let address = timeout(START_TIMEOUT, announced_address(log)).await.map_err(daemon_error)??;

        // Check that a request without the password is refused. Otherwise every user of this machine could
        // read the copy.
        let mut daemon = Daemon { address, authorization: String::new(), _supervisor: supervisor };
        if daemon.request(Method::POST, "/rc/noop", "{}".into()).await?.status() != StatusCode::UNAUTHORIZED {
            return Err(daemon_error("it ignores RCLONE_RC_PASS; install another version"));
        }
        daemon.authorization = format!("Basic {}", STANDARD.encode(format!("{USER}:{password}")));
        Ok(daemon)
    }

    /// Calls an operation of rclone's remote control API. The outer error means that the daemon is unusable,
    /// and the inner one is rclone's message about this operation.
    pub async fn call(&self, operation: &str, mut parameters: Value) -> Result<Result<Value, String>, Error> {
        // Without a common group, rclone keeps separate statistics for each call.
        parameters["_group"] = USER.into();
        let response = self.request(Method::POST, &format!("/{operation}"), parameters.to_string()).await?;
        match body_of(response).await? {
            Ok(body) => serde_json::from_slice(&collect(body).await?).map(Ok).map_err(daemon_error),
            Err(why) => Ok(Err(why)),
        }
    }

    /// Starts to download the file `name` below the remote path `root`. The errors are as for `call`.
    pub async fn open(&self, root: &str, name: &str) -> Result<Result<Incoming, String>, Error> {
        let path = format!("/{}", utf8_percent_encode(&format!("[{root}]/{name}"), NON_ALPHANUMERIC));
        body_of(self.request(Method::GET, &path.replace("%2F", "/"), String::new()).await?).await
    }

    async fn request(&self, method: Method, path: &str, body: String) -> Result<Response<Incoming>, Error> {
        let stream = TcpStream::connect(self.address).await.map_err(daemon_error)?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(daemon_error)?;
        tokio::spawn(connection);

        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::HOST, self.address.to_string())
            .header(header::AUTHORIZATION, &self.authorization)
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::new(Bytes::from(body)));
        sender.send_request(request.map_err(daemon_error)?).await.map_err(daemon_error)
    }
}

/// Reads the log up to the line with the address, and discards the rest in the background.
async fn announced_address(log: ChildStderr) -> Result<SocketAddr, Error> {
    let mut lines = BufReader::new(log).lines();
    let mut last_line = String::new();
    while let Some(line) = lines.next_line().await.map_err(daemon_error)? {
        let address = line.split_once("http://").and_then(|(_, rest)| rest.split('/').next()?.parse().ok());
        if let Some(address) = address {
            tokio::spawn(
                async move { tokio::io::copy(&mut lines.into_inner(), &mut tokio::io::sink()).await },
            );
            return Ok(address);
        }
        last_line = line;
    }
    Err(daemon_error(clean(&last_line)))
}

/// Returns the body of a successful response, or else rclone's message as the inner error.
async fn body_of(response: Response<Incoming>) -> Result<Result<Incoming, String>, Error> {
    let status = response.status();
    if status.is_success() {
        return Ok(Ok(response.into_body()));
    }
    let details: Value = serde_json::from_slice(&collect(response.into_body()).await?).unwrap_or_default();
    Ok(Err(clean(details["error"].as_str().unwrap_or(status.as_str()))))
}

async fn collect(body: Incoming) -> Result<Bytes, Error> {
    Ok(body.collect().await.map_err(daemon_error)?.to_bytes())
}

fn daemon_error(why: impl Display) -> Error {
    Error::new(Kind::File, format!("cannot use rclone rcd: {why}"), "")
}
