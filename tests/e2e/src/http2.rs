//! HTTP/2 frame by frame, for traffic that no library would send. Nothing is answered automatically, not even
//! a ping.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

// Frame types (RFC 9113, section 6).
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
pub const CONTINUATION: u8 = 9;

/// A flag of SETTINGS and PING.
pub const ACK: u8 = 1;
/// A flag of DATA and HEADERS.
pub const END_STREAM: u8 = 1;
/// A flag of HEADERS and CONTINUATION.
pub const END_HEADERS: u8 = 4;

// Error codes of RST_STREAM and GOAWAY (RFC 9113, section 7).
pub const PROTOCOL_ERROR: u32 = 1;
pub const FLOW_CONTROL_ERROR: u32 = 3;
pub const REFUSED_STREAM: u32 = 7;
pub const FRAME_SIZE_ERROR: u32 = 6;
pub const ENHANCE_YOUR_CALM: u32 = 11;

/// The size of a frame's header: length (3 bytes), type, flags, and stream id (4 bytes).
const HEAD_BYTES: usize = 9;
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub kind: u8,
    pub flags: u8,
    pub stream: u32,
    pub payload: Vec<u8>,
}

/// The client's end of a connection without TLS.
#[derive(Debug)]
pub struct Http2Connection {
    socket: TcpStream,
}

impl Frame {
    /// The error code of an RST_STREAM or GOAWAY frame.
    pub fn reason(&self) -> u32 {
        let at = if self.kind == GOAWAY { 4 } else { 0 };
        u32::from_be_bytes(self.payload[at..at + 4].try_into().expect("a reason has four bytes"))
    }

    /// Whether these headers begin a response with HTTP status 200, whatever gRPC status it contains.
    pub fn is_ok(&self) -> bool {
        // 0x88 is `:status: 200`, entry 8 of HPACK's static table.
        self.kind == HEADERS && self.payload.first() == Some(&0x88)
    }
}

/// Returns the SETTINGS frame of a client that accepts no data in any response.
pub fn deaf() -> Frame {
    // SETTINGS_INITIAL_WINDOW_SIZE: 0.
    frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 0])
}

impl Http2Connection {
    /// Connects, and sends the preface and empty settings.
    pub async fn open(address: &str) -> io::Result<Http2Connection> {
        let mut socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        socket.write_all(&[PREFACE, &encode(SETTINGS, 0, 0, &[])].concat()).await?;
        Ok(Http2Connection { socket })
    }

    /// Sends all frames in one write.
    pub async fn send(&mut self, frames: &[Frame]) -> io::Result<()> {
        let encoded =
            frames.iter().map(|frame| encode(frame.kind, frame.flags, frame.stream, &frame.payload));
        self.socket.write_all(&encoded.collect::<Vec<_>>().concat()).await
    }

    /// The next frame; `None` once the other end has closed the connection.
    pub async fn next(&mut self) -> Option<Frame> {
        let mut head = [0; HEAD_BYTES];
        self.socket.read_exact(&mut head).await.ok()?;
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        self.socket.read_exact(&mut payload).await.ok()?;
        let stream = u32::from_be_bytes(head[5..].try_into().expect("four bytes"));
        Some(Frame { kind: head[3], flags: head[4], stream, payload })
    }

    /// The next frame of one of these kinds; `None` if the connection closes first. Panics after ten seconds.
    pub async fn next_of(&mut self, kinds: &[u8]) -> Option<Frame> {
        let next_match = async {
            loop {
                let frame = self.next().await?;
                if kinds.contains(&frame.kind) {
                    return Some(frame);
                }
            }
        };

        timeout(Duration::from_secs(10), next_match)
            .await
            .unwrap_or_else(|_| panic!("neither a frame of {kinds:?} nor an end"))
    }
}

pub fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Frame {
    Frame { kind, flags, stream, payload: payload.to_vec() }
}

/// The header block of a gRPC call. With `list_bytes`, another header fills the list up to this size, as
/// HTTP/2 counts it (RFC 9113, section 6.5.2).
pub fn headers(path: &str, list_bytes: Option<usize>) -> Vec<u8> {
    let mut block = Vec::new();
    // HTTP/2 counts each field as its name, its value and 32 bytes of overhead.
    let mut size = 0;

    // Indexed fields: method POST, scheme http.
    block.extend([0x83, 0x86]);
    size += ":method".len() + "POST".len() + 32 + ":scheme".len() + "http".len() + 32;

    // Literals with an indexed name (path, authority), then literals with their own names.
    for (index, name, value) in [(4, ":path", path), (1, ":authority", "a")] {
        block.push(index);
        string(&mut block, value.as_bytes());
        size += name.len() + value.len() + 32;
    }
    let mut add = |name: &str, value: &[u8]| {
        block.push(0);
        string(&mut block, name.as_bytes());
        string(&mut block, value);
        size += name.len() + value.len() + 32;
    };
    add("content-type", b"application/grpc");
    add("te", b"trailers");

    if let Some(list_bytes) = list_bytes {
        // Add the field with an empty value to count its overhead, and then replace that value.
        add("x", &[]);
        let rest = list_bytes - size;
        block.truncate(block.len() - 1);
        string(&mut block, &vec![b'x'; rest]);
    }
    block
}

/// Appends a string to a header block, as HPACK encodes it: the length, then the bytes.
pub fn string(block: &mut Vec<u8>, bytes: &[u8]) {
    // The length is an integer with a prefix of seven bits (RFC 7541, section 5.1).
    let mut rest = bytes.len();
    if rest < 127 {
        block.push(rest as u8);
    } else {
        block.push(127);
        rest -= 127;
        while rest >= 128 {
            block.push((rest % 128 + 128) as u8);
            rest /= 128;
        }
        block.push(rest as u8);
    }

    block.extend_from_slice(bytes);
}

/// Returns the bytes of a frame: its header, then the payload.
pub(crate) fn encode(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("frames are small").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
