//! Invalid input from clients: each case gets a clear error, no data is lost, and no node panics.

use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use e2e::calls::{Calls, get, set};
use e2e::{Cluster, Discovery, Failure, Kv, call_raw, eventually, within};
use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{self, Outcome, Reason, UploadRequest};
use tonic::Code;

const KEY_MAX_BYTES: usize = 4096;
const INLINE_MAX_BYTES: usize = 64 * 1024;
const MIB: u64 = 1024 * 1024;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn invalid_requests() {
    let cluster = Cluster::new("bad-requests", 3, Discovery::Peers).with_slow_timing().formed().await;
    let leader = cluster.settled().await;
    let kv = cluster.kv(leader);
    kv.set(b"key", "value").await.unwrap();

    assert_appends_nothing(&kv, async || send_invalid_requests(&kv).await).await;
    assert_eq!(kv.get(b"key").await.unwrap().as_deref(), Some(&b"value"[..]));

    // The largest permitted keys and values work, with any bytes.
    let longest: Vec<u8> = (0..KEY_MAX_BYTES).map(|byte| byte as u8).collect();
    for key in [&b"\0"[..], &longest] {
        kv.set(key, vec![0xff; INLINE_MAX_BYTES]).await.unwrap();
        assert_eq!(kv.get(key).await.unwrap().map(|value| value.len()), Some(INLINE_MAX_BYTES));
    }
    cluster.assert_no_panics();
}

async fn send_invalid_requests(kv: &Kv) {
    for key in [vec![], vec![b'k'; KEY_MAX_BYTES + 1]] {
        rejected(kv.set(&key, "value").await, Reason::KeySize);
        rejected(kv.delete(&key).await, Reason::KeySize);
        rejected(kv.get(&key).await, Reason::KeySize);
        rejected(kv.digest(&key).await, Reason::KeySize);
        rejected(upload(kv, vec![header(&key), chunk(b"value"), end(b"value")]).await, Reason::KeySize);
    }
    rejected(kv.set(b"key", vec![0; INLINE_MAX_BYTES + 1]).await, Reason::ValueSize);

    // A message that exceeds the size limit, and bytes that are not a message. Both are refused before our
    // code sees them.
    let huge = kv
        .service()
        .set(v1::SetRequest { key: "key".into(), value: vec![0; 4 << 20].into(), ..Default::default() })
        .await;
    assert_eq!(huge.expect_err("too large").code(), Code::OutOfRange);
    for path in [
        "/rustykv.v1.Kv/Set",
        "/rustykv.v1.Kv/Get",
        "/rustykv.v1.Kv/Calls",
        "/rustykv.v1.Kv/Upload",
        "/rustykv.v1.Raft/Identify",
        "/rustykv.v1.Raft/Converse",
        "/rustykv.v1.Raft/Relay",
    ] {
        let error =
            call_raw(kv.channel(), path, Bytes::from_static(&[0x0a, 0xff, 0xff, 0xff, 0xff, 0x7f, 1, 2, 3]))
                .await
                .expect_err(path);
        assert!(
            !matches!(error.code(), Code::Ok | Code::Unknown) && !error.message().is_empty(),
            "{path}: {error:?}"
        );
    }

    let error =
        call_raw(kv.channel(), "/rustykv.v1.Kv/Dance", Bytes::new()).await.expect_err("no such method");
    assert_eq!(error.code(), Code::Unimplemented);

    let large = vec![7; 100_000];
    let uploads: [(Vec<UploadRequest>, Outcome, Reason); 7] = [
        (vec![], Outcome::NotExecuted, Reason::Truncated),
        (vec![header(b"key"), chunk(&large)], Outcome::NotExecuted, Reason::Truncated),
        (vec![header(b"key"), chunk(&large), end(b"other")], Outcome::Rejected, Reason::HashMismatch),
        (vec![header(b"key"), chunk(b"small"), end(b"other")], Outcome::Rejected, Reason::HashMismatch),
        (vec![chunk(&large), end(&large)], Outcome::Rejected, Reason::Malformed),
        (vec![header(b"key"), header(b"key"), end(b"")], Outcome::Rejected, Reason::Malformed),
        (vec![header(b"key"), chunk(&vec![0; 300 << 10])], Outcome::Rejected, Reason::Malformed),
    ];
    for (number, (parts, outcome, reason)) in uploads.into_iter().enumerate() {
        let failure = upload(kv, parts).await.expect_err("nothing to store");
        assert_eq!(
            (failure.outcome, failure.reason),
            (outcome, reason),
            "upload {number}: {}",
            failure.message
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn invalid_batched_calls() {
    let cluster = Cluster::new("bad-calls", 3, Discovery::Peers).with_slow_timing().formed().await;
    let leader = cluster.settled().await;
    let kv = cluster.kv(leader);
    kv.set(b"key", "value").await.unwrap();

    // Each call is refused separately, and the stream continues.
    let mut calls = Calls::open(&kv).await.unwrap();
    let invalid = [
        (Some(set(b"", "value")), Reason::KeySize),
        (Some(set(&[b'k'; KEY_MAX_BYTES + 1], "value")), Reason::KeySize),
        (Some(set(b"key", vec![0; INLINE_MAX_BYTES + 1])), Reason::ValueSize),
        (Some(get(b"")), Reason::KeySize),
        (Some(Call::Delete(v1::DeleteRequest::default())), Reason::KeySize),
        (
            Some(Call::Set(v1::SetRequest {
                key: "key".into(),
                condition: Some(v1::Condition::default()),
                ..Default::default()
            })),
            Reason::Malformed,
        ),
        (None, Reason::Malformed),
    ];
    assert_appends_nothing(&kv, async || {
        for (tag, (call, reason)) in (u64::MAX - 10..).zip(invalid.clone()) {
            calls.send(tag, call).await.unwrap();
            let (answered, answer) = calls.next().await.unwrap();
            assert_eq!(answered, tag);
            rejected(answer, reason);
        }
    })
    .await;

    // Several calls with the same tag are all answered with that tag.
    for value in ["a", "b", "c"] {
        calls.send(7, Some(set(b"tag", value))).await.unwrap();
    }
    for _ in 0..3 {
        let (tag, answer) = calls.next().await.unwrap();
        assert!(tag == 7 && matches!(answer, Ok(Answer::Set(_))), "{answer:?}");
    }

    // A message that exceeds the size limit: earlier calls are answered, then the stream ends.
    calls.send(1, Some(set(b"key", "last"))).await.unwrap();
    calls.send(2, Some(set(b"key", vec![0; 1 << 20]))).await.unwrap();
    assert!(matches!(calls.next().await, Ok((1, Ok(Answer::Set(_))))));
    assert_eq!(calls.next().await.expect_err("the stream ends").code(), Code::OutOfRange);
    assert_eq!(kv.get(b"key").await.unwrap().as_deref(), Some(&b"last"[..]));

    // More calls than may be in progress: the node accepts them as earlier ones complete.
    let Calls { requests, answers } = Calls::open(&kv).await.unwrap();
    let sender = tokio::spawn(async move {
        for tag in 0..5_000 {
            let call = if tag % 2 == 0 { set(&long_key(tag % 100), "value") } else { get(&long_key(0)) };
            requests.send(v1::CallRequest { tag, call: Some(call) }).await.unwrap();
        }
    });
    let mut seen = vec![false; 5_000];
    let mut answers = Calls { requests: tokio::sync::mpsc::channel(1).0, answers };
    for _ in 0..5_000 {
        let (tag, answer) = answers.next().await.unwrap();
        answer.unwrap();
        assert!(!std::mem::replace(&mut seen[tag as usize], true), "{tag} was answered twice");
    }
    sender.await.unwrap();

    // The client has closed its side of the stream, so the node closes its side, too.
    assert!(answers.answers.message().await.unwrap().is_none());
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn clients_that_never_read() {
    const STREAMS: u64 = 32;
    /// An upper limit for the calls that a node accepts from one stream, plus those that flow control holds
    /// in transit.
    const TAKEN_MAX: u64 = 30_000;

    let cluster = Cluster::of_three("bad-readers").await;
    let leader = cluster.settled().await;
    let kv = cluster.kv(leader);
    kv.set(&long_key(0), vec![7; INLINE_MAX_BYTES]).await.unwrap();
    let before = cluster.nodes[leader].memory().peak;

    let mut deaf = Vec::new();
    for number in 0..STREAMS {
        let calls = Calls::open(&kv).await.unwrap();
        // Half of the clients write, the others read large values.
        let call = move |tag: u64| {
            if number % 2 == 0 { get(&long_key(0)) } else { set(&key(tag % 100), vec![1; 10_000]) }
        };
        let sent = Arc::new(AtomicU64::new(0));
        let counted = sent.clone();
        let requests = calls.requests.clone();
        let sender = tokio::spawn(async move {
            for tag in 0..u64::MAX {
                requests.send(v1::CallRequest { tag, call: Some(call(tag)) }).await.unwrap();
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        deaf.push((calls, sender, sent));
    }

    // The clients are blocked one after the other, because they do not read their answers.
    let total = || deaf.iter().map(|(_, _, sent)| sent.load(Ordering::Relaxed)).sum::<u64>();
    let mut counted = u64::MAX;
    let still = || {
        let grew = std::mem::replace(&mut counted, total()) != counted;
        async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            grew
        }
    };
    eventually(60, "the node takes no more from them", still, |grew| !grew).await;
    println!("{} calls taken from {STREAMS} clients that read no answer", total());
    assert!(total() < STREAMS * TAKEN_MAX);

    // All other clients are served, and the memory used for these clients is limited.
    let others = cluster.client(Duration::from_secs(20)).await;
    for number in 0..100 {
        others.set(&key(number), "value", None).await.unwrap();
    }
    let grown = cluster.nodes[leader].memory().peak - before;
    println!("the leader grew by {} MiB", grown / MIB);
    assert!(grown < STREAMS * 3 * MIB, "{} MiB for {STREAMS} streams", grown / MIB);

    for (calls, sender, _) in deaf {
        sender.abort();
        drop(calls);
    }
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn silent_connections_are_closed() {
    const CONNECTIONS_MAX: usize = 16;
    let mut cluster = Cluster::new("bad-callers", 3, Discovery::Peers);
    for node in &mut cluster.nodes {
        node.env.push(("RUSTY_KV_LIMITS_MAX_CONNECTIONS".into(), CONNECTIONS_MAX.to_string()));
    }
    cluster.start();
    let leader = cluster.settled().await;

    let address = cluster.nodes[leader].address();
    let silent: Vec<TcpStream> =
        (0..2 * CONNECTIONS_MAX).map(|_| TcpStream::connect(&address).expect("the node listens")).collect();

    // The node closes the connections beyond the limit at once, and the others after they have been silent
    // for a while.
    let hung_up = tokio::task::spawn_blocking(move || {
        for mut caller in silent {
            caller.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            if let Err(error) = caller.read_to_end(&mut Vec::new()) {
                assert_eq!(
                    error.kind(),
                    io::ErrorKind::ConnectionReset,
                    "the connection stays open: {error}"
                );
            }
        }
    });
    within(60, "the node hangs up", hung_up).await.unwrap();

    eventually(
        20,
        "a fresh client is served",
        || async { cluster.kv(leader).set(b"key", "value").await },
        Result::is_ok,
    )
    .await
    .unwrap();
    cluster.converged().await;
    cluster.assert_no_panics();
}

/// Asserts that the request was rejected for this reason, with a message.
#[track_caller]
pub(super) fn rejected<T: std::fmt::Debug>(answer: Result<T, Failure>, reason: Reason) {
    let failure = answer.expect_err("it makes no sense");
    assert_eq!((failure.outcome, failure.reason), (Outcome::Rejected, reason), "{}", failure.message);
    assert!(!failure.message.is_empty());
}

/// Checks that the log has no entry between a write before the requests and one after them. A new cluster appends a few
/// entries of its own, so this may take several rounds. A request that reaches the log does so in every round.
async fn assert_appends_nothing(kv: &Kv, mut send_requests: impl AsyncFnMut()) {
    within(10, "refused requests stay out of the log", async {
        loop {
            let before = append_marker(kv).await;
            send_requests().await;
            if append_marker(kv).await == before + 1 {
                return;
            }
        }
    })
    .await;
}

/// Writes a key, and returns the index of that log entry.
async fn append_marker(kv: &Kv) -> u64 {
    let request = v1::SetRequest { key: "marker".into(), ..Default::default() };
    let response = kv.service().set(request).await.unwrap().into_inner();
    response.meta.expect("the key exists").modify_revision
}

fn header(key: &[u8]) -> UploadRequest {
    UploadRequest {
        part: Some(Part::Header(Header { key: Bytes::copy_from_slice(key), ..Header::default() })),
    }
}

fn chunk(bytes: &[u8]) -> UploadRequest {
    UploadRequest { part: Some(Part::Chunk(Bytes::copy_from_slice(bytes))) }
}

/// The end of an upload of `bytes`.
fn end(bytes: &[u8]) -> UploadRequest {
    UploadRequest {
        part: Some(Part::End(End { hash: Bytes::copy_from_slice(blake3::hash(bytes).as_bytes()) })),
    }
}

async fn upload(kv: &Kv, parts: Vec<UploadRequest>) -> Result<v1::UploadResponse, Failure> {
    let mut service = kv.service();
    let response = tokio::time::timeout(Duration::from_secs(20), service.upload(tokio_stream::iter(parts)))
        .await
        .expect("an answer in time");
    Ok(response?.into_inner())
}

fn key(number: u64) -> Vec<u8> {
    format!("key/{number}").into_bytes()
}

/// Keys so long that flow control blocks the sender. With smaller messages, each in its own frame, the HTTP/2
/// library would end the connection once too many are unread.
fn long_key(number: u64) -> Vec<u8> {
    format!("key/{number:0300}").into_bytes()
}
