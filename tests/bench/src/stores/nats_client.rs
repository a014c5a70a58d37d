//! Speaks enough of the NATS protocol to create a JetStream stream, and to write and read keys in it.

use std::{
    collections::HashMap,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use bytes::Bytes;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, oneshot},
    time::timeout,
};

use crate::VALUE_BYTES;

const STREAM: &str = "kv";
/// How many bytes of a key go into its NATS subject. Subjects must be printable, and in base64 these bytes
/// are as long as the other stores' keys.
const SUBJECT_KEY_BYTES: usize = 192;
/// The timeout of a request. A node that has no leader yet does not answer at all.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);

/// Creates the stream and returns its description.
pub async fn make_stream(address: &str) -> Result<Value, String> {
    let client = NatsClient::connect(address).await.map_err(|error| error.to_string())?;
    let stream = json!({
        "name": STREAM, "subjects": [format!("{STREAM}.>")], "storage": "file", "retention": "limits",
        "num_replicas": 3, "max_msgs_per_subject": 1,
    });
    let answer =
        client.request(&format!("$JS.API.STREAM.CREATE.{STREAM}"), stream.to_string().as_bytes()).await?;
    parse_answer(&answer)
}

/// Parses an answer of the JetStream API. Fails if the answer reports an error.
fn parse_answer(answer: &[u8]) -> Result<Value, String> {
    let answer: Value = serde_json::from_slice(answer).map_err(|error| error.to_string())?;
    if answer["error"].is_null() { Ok(answer) } else { Err(answer["error"].to_string()) }
}

/// A minimal NATS client: one connection, for any number of requests at a time.
#[derive(Clone)]
pub struct NatsClient {
    requests: mpsc::UnboundedSender<Request>,
}

struct Request {
    subject: String,
    body: Bytes,
    answer: oneshot::Sender<Bytes>,
}

/// The requests that wait for an answer, by the number at the end of their reply subject.
type PendingAnswers = Arc<Mutex<HashMap<u64, oneshot::Sender<Bytes>>>>;

impl NatsClient {
    pub async fn connect(address: &str) -> io::Result<NatsClient> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        let (reader, writer) = socket.into_split();

        let (requests, request_receiver) = mpsc::unbounded_channel();
        let pending = PendingAnswers::default();
        let (pings, ping_receiver) = mpsc::unbounded_channel();
        tokio::spawn(read_answers(BufReader::new(reader), pending.clone(), pings));
        tokio::spawn(write_requests(writer, request_receiver, ping_receiver, pending));
        Ok(NatsClient { requests })
    }

    async fn request(&self, subject: &str, body: &[u8]) -> Result<Bytes, String> {
        let (answer, answered) = oneshot::channel();
        let request = Request { subject: subject.into(), body: Bytes::copy_from_slice(body), answer };
        self.requests.send(request).map_err(|_| "the connection has ended")?;
        let answered = timeout(ANSWER_LIMIT, answered).await.map_err(|_| "no answer")?;
        answered.map_err(|_| "the connection has ended".into())
    }

    pub async fn put(&self, key: &[u8], value: &[u8]) -> Result<(), String> {
        parse_answer(&self.request(&subject(key), value).await?).map(drop)
    }

    pub async fn get(&self, key: &[u8]) -> Result<(), String> {
        let query = json!({ "last_by_subj": subject(key) }).to_string();
        let answer = self.request(&format!("$JS.API.STREAM.MSG.GET.{STREAM}"), query.as_bytes()).await?;
        if answer.len() > VALUE_BYTES {
            Ok(())
        } else {
            parse_answer(&answer).and_then(|_| Err("an answer without a value".into()))
        }
    }
}

fn subject(key: &[u8]) -> String {
    format!("{STREAM}.{}", BASE64_URL_SAFE_NO_PAD.encode(&key[..SUBJECT_KEY_BYTES.min(key.len())]))
}

/// Sends the connection's requests and answers its pings, until all clients are dropped. Batches all queued
/// requests into one write, as NATS's own clients do.
async fn write_requests(
    mut writer: OwnedWriteHalf,
    mut request_receiver: mpsc::UnboundedReceiver<Request>,
    mut ping_receiver: mpsc::UnboundedReceiver<()>,
    pending: PendingAnswers,
) -> io::Result<()> {
    // Answers go to inboxes that no other connection listens to.
    let own_port = writer.local_addr()?.port();
    let mut text = format!("CONNECT {{\"verbose\":false,\"headers\":false}}\r\nSUB inbox{own_port}.* 1\r\n")
        .into_bytes();

    let mut number = 0_u64;
    loop {
        writer.write_all(&text).await?;
        text.clear();

        let mut next = tokio::select! {
            request = request_receiver.recv() => match request {
                Some(request) => Some(request),
                None => return Ok(()),
            },
            _ = ping_receiver.recv() => {
                text.extend_from_slice(b"PONG\r\n");
                None
            }
        };

        while let Some(Request { subject, body, answer }) = next {
            number += 1;
            pending.lock().unwrap().insert(number, answer);
            text.extend_from_slice(
                format!("PUB {subject} inbox{own_port}.{number} {}\r\n", body.len()).as_bytes(),
            );
            text.extend_from_slice(&body);
            text.extend_from_slice(b"\r\n");
            next = request_receiver.try_recv().ok();
        }
    }
}

/// Passes each answer to its request, and each ping to the writer, until the connection ends. An answer is
/// the line `MSG <subject> <subscription> [reply-to] <bytes>`, followed by that many bytes.
async fn read_answers(
    mut reader: BufReader<OwnedReadHalf>,
    pending: PendingAnswers,
    pings: mpsc::UnboundedSender<()>,
) -> io::Result<()> {
    let mut line = String::new();
    while reader.read_line(&mut line).await? > 0 {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        match words[..] {
            ["PING"] => drop(pings.send(())),
            ["MSG", subject, .., bytes] => {
                let mut body = vec![0; bytes.parse::<usize>().map_err(io::Error::other)? + "\r\n".len()];
                reader.read_exact(&mut body).await?;
                let number = subject.rsplit('.').next().and_then(|number| number.parse().ok());
                if let Some(answer) = number.and_then(|number: u64| pending.lock().unwrap().remove(&number)) {
                    let _ = answer.send(body.into());
                }
            }
            ["-ERR", ..] => eprintln!("NATS: {}", line.trim()),
            _ => {}
        }
        line.clear();
    }

    // Dropping the senders fails all pending requests.
    pending.lock().unwrap().clear();
    Ok(())
}
