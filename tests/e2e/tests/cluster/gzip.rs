//! gRPC requests may be compressed with gzip, and then have the same size limits.

use e2e::{Cluster, Discovery};
use proto::v1::SetRequest;
use proto::v1::kv_client::KvClient;
use tonic::Code;
use tonic::codec::CompressionEncoding;
use tonic::transport::Endpoint;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn compressed_requests_are_accepted_within_the_limits() {
    let cluster = Cluster::new("gzip", 1, Discovery::Alone).formed().await;
    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.nodes[0].address())).unwrap();
    let channel = dial::plain(endpoint).await.unwrap();
    let mut kv = KvClient::new(channel).send_compressed(CompressionEncoding::Gzip);
    let set =
        |bytes| SetRequest { key: "a".into(), value: vec![b'x'; bytes].into(), ..SetRequest::default() };

    kv.set(set(60_000)).await.unwrap();

    // On the wire, this is far below the limit of a message.
    let error = kv.set(set(1 << 20)).await.unwrap_err();
    assert_eq!(error.code(), Code::ResourceExhausted, "{error:?}");
    assert_eq!(cluster.cli(&["get", "a"], 0).trim_end(), "x".repeat(60_000));
    cluster.assert_no_panics();
}
