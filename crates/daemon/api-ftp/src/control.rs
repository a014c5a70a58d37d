//! The control connection: commands in, replies out.
//!
//! It is also read during a transfer, to notice ABOR. Other commands wait until the transfer has its reply,
//! so replies are always in the order of their commands.

use std::{future::pending, io, net::SocketAddr, time::Duration};

use rustix::net::sockopt::set_socket_oobinline;
use tokio::{
    io::{AsyncWriteExt as _, Interest},
    net::TcpStream,
    time::{Instant, sleep_until, timeout},
};

use crate::{
    command::{Command, Decoder, Request},
    error::FtpError,
};

const READ_BYTES: usize = 4 << 10;
/// A client that sends commands faster than this is read more slowly.
const RATE_MAX_BYTES_PER_S: u64 = 128 << 10;
/// How many commands may wait for the end of a transfer. More abort it, because an ABOR behind them would go
/// unseen.
const QUEUED_MAX: usize = 1_024;
/// How long sending a reply, a listing or a download may stall because the client does not read.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the end of an upload waits for the rest of a line that may become ABOR.
const PARTIAL_ABORT_TIMEOUT: Duration = Duration::from_millis(500);

pub struct Reply {
    pub code: u16,
    /// One or more lines, separated by line feeds.
    text: String,
}

impl Reply {
    pub fn new(code: u16, text: impl Into<String>) -> Reply {
        Reply { code, text: text.into() }
    }

    /// Returns the reply as it is sent. Inner lines begin with a space, so that none can be mistaken for the
    /// last line.
    fn encode(&self) -> String {
        let code = self.code;
        let lines = self.text.lines().collect::<Vec<_>>();
        match &lines[..] {
            [first, inner @ .., last] => {
                let inner: String = inner.iter().map(|line| format!(" {line}\r\n")).collect();
                format!("{code}-{first}\r\n{inner}{code} {last}\r\n")
            }
            _ => format!("{code} {}\r\n", self.text.trim_end()),
        }
    }
}

impl From<FtpError> for Reply {
    fn from(error: FtpError) -> Reply {
        Reply::new(error.code, error.reply.map_or(error.why, Into::into))
    }
}

pub struct ControlConnection {
    socket: TcpStream,
    decoder: Decoder,
    /// Whether the client has closed the connection, or reading has failed. Commands may still be queued.
    is_closed: bool,
    /// The clock of the rate limit: when the bytes read so far would have arrived at `RATE_MAX_BYTES_PER_S`.
    due: Instant,
}

impl ControlConnection {
    pub fn new(socket: TcpStream) -> io::Result<ControlConnection> {
        // A transfer has two replies. Nagle's algorithm would delay the second until the client has
        // acknowledged the first.
        socket.set_nodelay(true)?;
        // Clients send a part of ABOR as urgent data, which would otherwise be missing from the stream.
        set_socket_oobinline(&socket, true)?;
        Ok(ControlConnection { socket, decoder: Decoder::default(), is_closed: false, due: Instant::now() })
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.socket.peer_addr()
    }

    /// Waits for the next request. Returns `None` once the connection is closed and no request is queued.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<Request> {
        while self.decoder.queued().len() == 0 && !self.is_closed {
            self.receive().await;
        }
        self.decoder.pop()
    }

    /// Sends a reply. Fails only if the client has stopped reading.
    ///
    /// Other errors are ignored, so that a client that left without waiting for replies still has its
    /// commands executed, such as the rename after an upload.
    pub async fn reply(&mut self, reply: &Reply) -> io::Result<()> {
        match send(&mut self.socket, reply.encode().as_bytes()).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(error),
            _ => Ok(()),
        }
    }

    /// Runs a part of a transfer, and drops it if the client aborts. A closed control connection does not
    /// abort: some cameras close it while their picture is still in flight.
    pub async fn abortable<T>(
        &mut self,
        work: impl Future<Output = Result<T, FtpError>>,
    ) -> Result<T, FtpError> {
        let aborted = async {
            while !self.has_abort() {
                if self.is_closed { pending().await } else { self.receive().await }
            }
        };

        tokio::select! {
            biased;
            () = aborted => Err(FtpError::aborted()),
            result = work => result,
        }
    }

    /// Fails if any input that has reached this board by now aborts the transfer. A partial ABOR counts too,
    /// unless it becomes another command within `PARTIAL_ABORT_TIMEOUT`.
    pub async fn check_not_aborted(&mut self) -> Result<(), FtpError> {
        // Read directly from the kernel: the runtime may learn of events on the two connections in any order.
        let mut buffer = [0; READ_BYTES];
        // The bound keeps an endless line from blocking this loop.
        for _ in 0..QUEUED_MAX {
            if self.is_closed || self.has_abort() {
                break;
            }
            match read(&self.socket, &mut buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                read => self.feed_decoder(&buffer[..read.unwrap_or(0)]),
            }
        }

        // Wait for the rest of a partial line, because ALLO and APPE begin like ABOR.
        let rest = async {
            while self.decoder.has_partial_abort() && !self.is_closed && !self.has_abort() {
                self.receive().await;
            }
        };
        let _ = timeout(PARTIAL_ABORT_TIMEOUT, rest).await;

        if self.has_abort() || self.decoder.has_partial_abort() { Err(FtpError::aborted()) } else { Ok(()) }
    }

    /// Returns whether the client is still connected, or sent QUIT before it left.
    pub fn is_client_here(&self) -> bool {
        !self.is_closed || self.decoder.queued().any(|command| *command == Command::Quit)
    }

    /// Returns whether the queue aborts a transfer: it contains ABOR, or is too long.
    fn has_abort(&self) -> bool {
        let mut queued = self.decoder.queued();
        queued.len() > QUEUED_MAX || queued.any(|command| *command == Command::Abor)
    }

    /// Waits for more bytes, subject to the rate limit, and decodes them.
    async fn receive(&mut self) {
        // Allow a burst of one second's worth of bytes.
        if self.due > Instant::now() + Duration::from_secs(1) {
            sleep_until(self.due).await;
        }

        let mut buffer = [0; READ_BYTES];
        // A read stops short at urgent data. `AsyncRead` would conclude that no more is there, and wait.
        let read = self.socket.async_io(Interest::READABLE, || read(&self.socket, &mut buffer)).await;
        self.feed_decoder(&buffer[..read.unwrap_or(0)]);
    }

    /// Decodes received bytes, and counts them against the rate limit. Empty `bytes` mean that the connection
    /// has ended or failed.
    fn feed_decoder(&mut self, bytes: &[u8]) {
        self.is_closed = bytes.is_empty();
        self.decoder.push(bytes);

        let cost = Duration::from_micros(bytes.len() as u64 * 1_000_000 / RATE_MAX_BYTES_PER_S);
        self.due = self.due.max(Instant::now()) + cost;
    }
}

/// Reads without blocking, whether or not the runtime considers the socket readable.
fn read(socket: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    Ok(rustix::io::read(socket, buffer)?)
}

/// Writes all bytes to a control or data connection. Times out if the client has stopped reading.
pub async fn send(socket: &mut TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        timeout(SEND_TIMEOUT, socket.write_buf(&mut bytes)).await??;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{io::Write as _, net};

    use rustix::net::SendFlags;
    use tokio::net::TcpListener;

    use super::*;

    async fn connected() -> (net::TcpStream, ControlConnection) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (client, ControlConnection::new(listener.accept().await.unwrap().0).unwrap())
    }

    /// Sends ABOR as ftplib, BSD's ftp and lftp do. Only the last byte of an urgent send is urgent data.
    #[tokio::test]
    async fn urgent_abort_ends_a_transfer() {
        for (urgent, rest) in [
            (&b"ABOR\r\n"[..], &b""[..]),
            (b"\xff\xf4\xff", b"\xf2ABOR\r\n"),
            (b"NOOP\r\n\xff\xf4\xff\xf2", b"ABOR\r\n"),
        ] {
            let (mut client, mut control) = connected().await;
            rustix::net::send(&client, urgent, SendFlags::OOB).unwrap();
            client.write_all(rest).unwrap();

            let result = timeout(Duration::from_secs(60), control.abortable::<()>(pending())).await;
            assert_eq!(result.expect("ABOR was not seen").unwrap_err().code, 426);
        }
    }

    #[tokio::test]
    async fn last_check_reads_the_socket() {
        for (sent, is_aborted) in [("NOOP\r\n", false), ("ABOR\r\n", true), ("AB", true)] {
            let (mut client, mut control) = connected().await;
            client.write_all(sent.as_bytes()).unwrap();
            control.socket.peek(&mut [0]).await.unwrap();
            assert_eq!(control.check_not_aborted().await.is_err(), is_aborted, "{sent}");
        }
    }

    #[tokio::test]
    async fn split_command_is_no_abort() {
        let (mut client, mut control) = connected().await;
        client.write_all(b"A").unwrap();
        control.socket.peek(&mut [0]).await.unwrap();

        let rest = async { client.write_all(b"LLO 7\r\n").unwrap() };
        let (result, ()) = tokio::join!(biased; control.check_not_aborted(), rest);
        result.unwrap();
    }

    #[test]
    fn multiline_reply() {
        assert_eq!(Reply::new(211, "a\n211 b\nEnd").encode(), "211-a\r\n 211 b\r\n211 End\r\n");
        assert_eq!(Reply::new(200, "OK").encode(), "200 OK\r\n");
    }
}
