//! A node that loses the leadership finishes an upload with a session, unless it cannot store it.

use e2e::{Cluster, Discovery, Failure, HungSync, Kv, Noise, SmallDisk, eventually};
use proto::UPLOAD_ID_METADATA;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::uploads_client::UploadsClient;
use proto::v1::{self, Outcome, Reason, WriteResult};
use rustix::process::Signal;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::make_leader;

const CHUNK_BYTES: u64 = 200_000;
/// More than a node buffers on the way to its disk.
const CHUNKS: u64 = 10;
const UPLOAD_ID: u64 = 7;

/// An upload to the key `video`, which must not exist yet, whose first chunk has arrived.
pub struct RunningUpload {
    parts: mpsc::UnboundedSender<v1::UploadRequest>,
    response: JoinHandle<Result<v1::UploadResponse, Failure>>,
}

impl RunningUpload {
    /// Begins the first write of a session that was `opened` at this index.
    pub async fn begin(kv: &Kv, opened: u64) -> RunningUpload {
        let (parts, stream) = mpsc::unbounded_channel();
        let mut request = tonic::Request::new(UnboundedReceiverStream::new(stream));
        request.metadata_mut().insert(UPLOAD_ID_METADATA, UPLOAD_ID.into());
        let mut service = kv.service();
        let response = tokio::spawn(async move { Ok(service.upload(request).await?.into_inner()) });

        let upload = RunningUpload { parts, response };
        upload.send(Part::Header(Header {
            key: "video".into(),
            condition: Some(v1::Condition { when: Some(v1::condition::When::Absent(true)) }),
            session: Some(v1::Session { id: 1, opened, serial: 1 }),
            ..Default::default()
        }));
        upload.send(Part::Chunk(value().into_bytes().slice(..CHUNK_BYTES as usize)));

        let received_bytes = async || {
            let question = v1::UploadProgressRequest { upload_id: UPLOAD_ID };
            UploadsClient::new(kv.channel()).upload_progress(question).await.unwrap().get_ref().received_bytes
        };
        eventually(20, "the node reports the chunk", received_bytes, |bytes| *bytes > CHUNK_BYTES).await;
        upload
    }

    /// Sends the rest, and returns the response.
    pub async fn finish(self) -> Result<v1::UploadResponse, Failure> {
        let bytes = value().into_bytes();
        for chunk in bytes.chunks(CHUNK_BYTES as usize).skip(1) {
            self.send(Part::Chunk(bytes.slice_ref(chunk)));
        }
        self.send(Part::End(End { hash: value().hash().to_vec().into() }));
        self.response.await.unwrap()
    }

    fn send(&self, part: Part) {
        let _the_response_says_why = self.parts.send(v1::UploadRequest { part: Some(part) });
    }
}

fn value() -> Noise {
    Noise::new(1, CHUNKS * CHUNK_BYTES)
}

/// Forms the cluster, and makes node 0 its leader.
async fn start(cluster: Cluster) -> (Cluster, [Kv; 3]) {
    let cluster = cluster.with_slow_timing().formed().await;
    let nodes = [0, 1, 2].map(|index| cluster.kv(index));
    make_leader(&nodes, 0).await;
    eventually(20, "the leader accepts writes", || nodes[0].set(b"first", "1"), Result::is_ok).await.unwrap();
    (cluster, nodes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn upload_is_relayed_with_the_stamp_of_its_client() {
    let (cluster, nodes) = start(Cluster::new("deposed-upload", 3, Discovery::Peers)).await;

    // No session can have been opened at this index, so it counts as expired. The node must not open another.
    let upload = RunningUpload::begin(&nodes[0], u64::MAX).await;
    make_leader(&nodes, 1).await;
    let failure = upload.finish().await.unwrap_err();
    assert_eq!((failure.outcome, failure.reason), (Outcome::NotExecuted, Reason::SessionExpired));
    assert_eq!(nodes[1].digest(b"video").await.unwrap(), None);

    let upload = RunningUpload::begin(&nodes[1], 1).await;
    make_leader(&nodes, 0).await;
    make_leader(&nodes, 2).await;
    let response = upload.finish().await.unwrap();
    assert_eq!(response.result(), WriteResult::Done);
    assert_eq!(nodes[0].digest(b"video").await.unwrap(), Some((CHUNKS * CHUNK_BYTES, value().hash())));

    // With any other stamp, the repeated write would find its condition false.
    assert_eq!(RunningUpload::begin(&nodes[2], 1).await.finish().await.unwrap(), response);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn hung_card_redirects() {
    let mut cluster = Cluster::new("deposed-hung", 3, Discovery::Peers);
    let card = HungSync::new(cluster.path(), "blobs/");
    cluster.nodes[0].env.extend(card.env());
    let (_cluster, nodes) = start(cluster).await;

    let upload = RunningUpload::begin(&nodes[0], 1).await;
    make_leader(&nodes, 1).await;
    card.begin();
    assert_eq!(upload.finish().await.unwrap_err().reason, Reason::NotLeader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn full_card_redirects() {
    let mut cluster = Cluster::new("deposed-full", 3, Discovery::Peers);
    let card = SmallDisk::mount(cluster.path(), "card", 320 << 20);
    cluster.nodes[0].set_data_dir(&card.path().join("data"));
    let (_cluster, nodes) = start(cluster).await;

    let upload = RunningUpload::begin(&nodes[0], 1).await;
    make_leader(&nodes, 1).await;
    card.fill_but(8 << 20);
    let is_low = async || nodes[0].status().await.unwrap().room_low;
    eventually(20, "the node has noticed", is_low, |is_low| *is_low).await;
    assert_eq!(upload.finish().await.unwrap_err().reason, Reason::NotLeader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn node_that_is_cut_off_sends_its_client_away() {
    let (cluster, nodes) = start(Cluster::new("deposed-cut-off", 3, Discovery::Peers)).await;
    let upload = RunningUpload::begin(&nodes[0], 1).await;
    make_leader(&nodes, 1).await;

    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    let leader_id = async || nodes[0].status().await.unwrap().leader_id;
    eventually(30, "it knows no leader", leader_id, |id| *id == 0).await;
    // Waiting for a quorum would end later than the client's own time limit.
    assert_eq!(upload.finish().await.unwrap_err().reason, Reason::NoLeader);
}
