//! One request over a connection of its own. Nothing in it is checked or corrected, so tests can send what no
//! other client would. The methods that add an access key are in `signature`.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Response;

/// The default timeout. It is long, because a node repeats a write for half a minute before it says that the
/// outcome is unknown.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The size of the read buffer, which matches that of a node's writes.
const BUFFER_BYTES: usize = 64 * 1024;
/// The characters that S3 signatures require to be percent-encoded.
const QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const PATH: &AsciiSet = &QUERY.remove(b'/');

#[derive(Clone, Debug)]
pub struct Request {
    /// The node to ask, as `host:port`.
    pub address: String,
    pub method: &'static str,
    /// The percent-encoded path: `/`, bucket and key.
    pub path: String,
    /// The query parameters, with percent-encoded names and values.
    pub query: Vec<(String, String)>,
    /// The headers, with their names in lower case.
    pub headers: Vec<(String, String)>,
    /// The chunks of the body. Repeating a chunk takes no additional memory.
    pub body: Vec<Bytes>,
    /// The length that the request claims; `None` for the true one. If it claims more, the body ends early.
    pub claimed: Option<u64>,
    /// The timeout for the response.
    pub timeout: Duration,
    /// Whether a signature covers a short body.
    pub signs_body: bool,
}

impl Request {
    /// Creates an unsigned request. `path` is a bucket or `BUCKET/KEY`, not percent-encoded, or empty for the
    /// node itself.
    pub fn new(address: &str, method: &'static str, path: &str) -> Request {
        Request {
            address: address.into(),
            method,
            path: format!("/{}", utf8_percent_encode(path, PATH)),
            query: Vec::new(),
            headers: vec![("host".into(), address.into())],
            body: Vec::new(),
            claimed: None,
            timeout: TIMEOUT,
            signs_body: true,
        }
    }

    pub fn query(mut self, name: &str, value: &str) -> Request {
        let encode = |text| utf8_percent_encode(text, QUERY).to_string();
        self.query.push((encode(name), encode(value)));
        self
    }

    pub fn header(mut self, name: &str, value: &str) -> Request {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Appends a chunk to the body.
    pub fn body(mut self, body: impl Into<Bytes>) -> Request {
        self.body.push(body.into());
        self
    }

    /// Leaves the body out of the signature, as a presigned URL does.
    pub fn with_unsigned_body(self) -> Request {
        Request { signs_body: false, ..self }
    }

    /// Sends the request once, over a new connection.
    ///
    /// An error means that there was no complete answer. Only if the connection was refused is it certain
    /// that the node did nothing.
    pub async fn send(&self) -> io::Result<Response> {
        timeout(self.timeout, self.exchange()).await.unwrap_or_else(|_| {
            let message = format!("no answer to {} {} within {:?}", self.method, self.path, self.timeout);
            Err(io::Error::new(io::ErrorKind::TimedOut, message))
        })
    }

    async fn exchange(&self) -> io::Result<Response> {
        let mut socket = TcpStream::connect(&self.address).await?;
        socket.set_nodelay(true)?;
        let (incoming, mut outgoing) = socket.split();

        let sending = async {
            outgoing.write_all(self.head().as_bytes()).await?;
            for chunk in &self.body {
                outgoing.write_all(chunk).await?;
            }
            match self.claimed {
                Some(_) => outgoing.shutdown().await,
                None => Ok(()),
            }
        };
        let receiving = Response::read(BufReader::with_capacity(BUFFER_BYTES, incoming), self.method);

        tokio::pin!(sending, receiving);
        tokio::select! {
            // A refusal may come before everything is sent.
            response = &mut receiving => response,
            // If the node takes no more, it has answered, or the connection is lost.
            _ = &mut sending => receiving.await,
        }
    }

    /// Returns the request line and the headers, including the empty line that ends them.
    pub fn head(&self) -> String {
        let query: Vec<String> = self.query.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let query = if query.is_empty() { String::new() } else { format!("?{}", query.join("&")) };
        let headers: String =
            self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();

        let bytes = self.claimed.unwrap_or_else(|| self.body.iter().map(|chunk| chunk.len() as u64).sum());
        let length = match self.method {
            "PUT" | "POST" => format!("content-length: {bytes}\r\n"),
            _ => String::new(),
        };

        format!("{} {}{query} HTTP/1.1\r\n{headers}{length}connection: close\r\n\r\n", self.method, self.path)
    }
}
