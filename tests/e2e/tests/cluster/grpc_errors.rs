//! Errors carry details that the gRPC libraries of other languages can read.

use dial::Channel;
use e2e::{Cluster, Discovery};
use proto::details;
use proto::v1::kv_client::KvClient;
use proto::v1::{DownloadRequest, Outcome, Reason, SetRequest};
use tonic::transport::Endpoint;
use tonic::{Code, Status};

/// The errors of an invalid call and of an invalid stream.
async fn refusals(mut service: KvClient<Channel>) -> [Status; 2] {
    let call = service.set(SetRequest::default()).await.expect_err("it has no key");
    let stream = service.download(DownloadRequest::default()).await.expect_err("it has no key");
    [call, stream]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn error_details_are_readable() {
    let mut cluster = Cluster::new("details", 1, Discovery::Alone);
    cluster.start();
    cluster.settled().await;

    let endpoint = Endpoint::from_shared(format!("http://{}", cluster.nodes[0].address())).unwrap();
    let ours = KvClient::new(dial::plain(endpoint).await.unwrap());
    // The programs of the first release identify themselves only by the name of the library.
    let old = KvClient::new(dial::checked(cluster.kv(0).channel()));

    for (service, is_standard) in [(ours, true), (old, false)] {
        for status in refusals(service).await {
            let detail = details::read(status.details()).expect("each error of a node has its detail");
            assert_eq!(
                (status.code(), detail.outcome(), detail.reason()),
                (Code::InvalidArgument, Outcome::Rejected, Reason::KeySize)
            );
            let standard = details::standard(Code::InvalidArgument as i32, status.message(), &detail);
            let expected = if is_standard { standard } else { details::bare(&detail) };
            assert_eq!(status.details(), expected);
        }
    }
    cluster.assert_no_panics();
}
