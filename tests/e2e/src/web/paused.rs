//! An upload whose sender pauses, as a slow one does, for as long as the test likes.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{Endpoint, Request, Response};

/// A PUT of which only the beginning has been sent.
pub struct PausedUpload {
    socket: TcpStream,
    request: Request,
    rest: Bytes,
}

impl Endpoint {
    /// Begins to upload `value`, and sends its first `sent_bytes`.
    pub async fn begin_put(&self, path: &str, value: Bytes, sent_bytes: usize) -> io::Result<PausedUpload> {
        let request = self.request("PUT", path).body(value.clone()).with_unsigned_body().signed(&self.key);
        let mut socket = TcpStream::connect(&self.address).await?;
        socket.write_all(request.head().as_bytes()).await?;
        socket.write_all(&value[..sent_bytes]).await?;
        Ok(PausedUpload { socket, request, rest: value.slice(sent_bytes..) })
    }
}

impl PausedUpload {
    /// Waits for the node's response, without sending more.
    pub async fn response(&mut self) -> io::Result<Response> {
        timeout(self.request.timeout, Response::read(BufReader::new(&mut self.socket), "PUT")).await?
    }

    /// Sends the rest, and returns the response.
    pub async fn finish(mut self) -> io::Result<Response> {
        self.socket.write_all(&self.rest).await?;
        self.response().await
    }

    /// Like `finish`, with a pause after each `step_bytes`.
    pub async fn finish_slowly(mut self, step_bytes: usize, pause: Duration) -> io::Result<Response> {
        while self.rest.len() > step_bytes {
            self.socket.write_all(&self.rest.split_to(step_bytes)).await?;
            sleep(pause).await;
        }
        self.finish().await
    }
}
