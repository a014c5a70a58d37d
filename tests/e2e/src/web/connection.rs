//! A connection that is kept alive for many requests, as browsers and busy clients do.

use std::io;

use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{Request, Response};

/// A keep-alive connection. It connects at the first request, and again after an error or when the node has
/// closed the connection.
#[derive(Debug, Default)]
pub struct Connection(Option<BufReader<TcpStream>>);

impl Connection {
    pub async fn send(&mut self, request: &Request) -> io::Result<Response> {
        timeout(request.timeout, self.exchange(request)).await?
    }

    async fn exchange(&mut self, request: &Request) -> io::Result<Response> {
        // The socket is put back only after a complete response, so an error or a timeout closes it.
        let mut socket = match self.0.take() {
            Some(socket) => socket,
            None => {
                let socket = TcpStream::connect(&request.address).await?;
                socket.set_nodelay(true)?;
                BufReader::new(socket)
            }
        };

        let mut bytes = request.head().replace("connection: close\r\n", "").into_bytes();
        for chunk in &request.body {
            bytes.extend_from_slice(chunk);
        }
        socket.write_all(&bytes).await?;

        let response = Response::read(&mut socket, request.method).await?;
        if response.header("connection") != Some("close") {
            self.0 = Some(socket);
        }
        Ok(response)
    }
}
