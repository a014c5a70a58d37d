//! HTTP/2 frames written by hand over TLS, for traffic that no library sends.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use crate::http2::{PREFACE, SETTINGS, encode, string};
use crate::tls::TlsClient;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// A send that takes longer is given up: a receiver that stops reading has limited what an attacker can cost
/// it.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// A TLS connection to a node, on which the caller writes raw frames.
pub struct Wire {
    stream: TlsStream<TcpStream>,
}

impl Wire {
    /// Connects, and sends the HTTP/2 preface and empty settings.
    pub async fn open(tls: &TlsClient, node: &str) -> io::Result<Wire> {
        let session =
            timeout(CONNECT_TIMEOUT, async { tls.handshake(TcpStream::connect(node).await?).await }).await;
        let mut wire = Wire { stream: session.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))? };
        wire.send(&[PREFACE, &encode(SETTINGS, 0, 0, &[])].concat()).await?;
        Ok(wire)
    }

    /// Sends `bytes`. Fails if the node has closed the connection, or after `SEND_TIMEOUT`.
    pub async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let sent = timeout(SEND_TIMEOUT, async {
            self.stream.write_all(bytes).await?;
            self.stream.flush().await
        });
        sent.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Waits until the node sends something or closes the connection. Consumes one byte, if there is one.
    pub async fn readable(&mut self) {
        let _data_or_end = self.stream.read(&mut [0; 1]).await;
    }

    /// Returns whether the node has closed the connection. Discards everything that the node has sent so far.
    pub async fn is_ended(&mut self) -> bool {
        let mut buffer = [0; 4_096];
        loop {
            match timeout(Duration::ZERO, self.stream.read(&mut buffer)).await {
                Err(_) => return false,
                Ok(Ok(0) | Err(_)) => return true,
                Ok(Ok(_)) => {}
            }
        }
    }
}

/// Encodes a filler header field, which is named after `number` and has a value of `bytes` bytes.
pub fn header(number: u64, bytes: usize) -> Vec<u8> {
    let name = format!("x-{number:08x}");
    let mut field = vec![0x00, name.len() as u8];
    field.extend_from_slice(name.as_bytes());
    string(&mut field, &vec![b'x'; bytes]);
    field
}
