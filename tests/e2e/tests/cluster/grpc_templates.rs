//! Requests as `grpcurl -msg-template` prints them: every nested message is there, and full of zeros.

use bytes::Bytes;
use e2e::{Cluster, Discovery, Failure, Kv, Noise};
use proto::v1::keys_client::KeysClient;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{self, Reason};

const ZEROS: Option<v1::Session> = Some(v1::Session { id: 0, opened: 0, serial: 0 });

async fn upload(kv: &Kv, value: Bytes, end: Option<End>) -> Result<(), Failure> {
    let header = Header { key: "docs/file".into(), session: ZEROS, ..Default::default() };
    let parts = [Part::Header(header), Part::Chunk(value)].into_iter().chain(end.map(Part::End));
    let requests = Vec::from_iter(parts.map(|part| v1::UploadRequest { part: Some(part) }));
    kv.service().upload(tokio_stream::iter(requests)).await?;
    Ok(())
}

fn copy(from: &'static str, to: &'static str) -> v1::CopyRequest {
    v1::CopyRequest { from: from.into(), to: to.into(), session: ZEROS, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn writes_take_effect_at_every_node() {
    let cluster = Cluster::new("template-writes", 3, Discovery::Peers).with_slow_timing().formed().await;
    cluster.cli(&["--timeout", "60s", "bucket", "create", "docs"], 0);
    for node in 0..3 {
        let kv = cluster.kv(node);
        let set = v1::SetRequest { key: "a".into(), value: "1".into(), session: ZEROS, ..Default::default() };
        kv.service().set(set).await.unwrap();
        assert_eq!(kv.get(b"a").await.unwrap().unwrap(), "1");

        let write = v1::transact_request::Write { key: "a".into(), value: Some("2".into()), ttl_s: 0 };
        let transact = v1::TransactRequest { writes: vec![write], session: ZEROS, ..Default::default() };
        KeysClient::new(kv.channel()).transact(transact).await.unwrap();
        assert_eq!(kv.get(b"a").await.unwrap().unwrap(), "2");

        let delete = v1::DeleteRequest { key: "a".into(), session: ZEROS, ..Default::default() };
        kv.service().delete(delete).await.unwrap();
        assert_eq!(kv.get(b"a").await.unwrap(), None);

        for bytes in [900, 200_000] {
            uploads_copies_and_moves(&kv, node as u64 + 1, bytes).await;
        }
    }
    cluster.assert_no_panics();
}

async fn uploads_copies_and_moves(kv: &Kv, seed: u64, bytes: u64) {
    let value = Noise::new(seed, bytes).into_bytes();
    assert_eq!(upload(kv, value.clone(), None).await.unwrap_err().reason, Reason::Truncated);
    assert_eq!(kv.digest(b"docs/file").await.unwrap(), None);
    upload(kv, value, Some(End::default())).await.unwrap();

    let outdated = kv.service().copy(v1::CopyRequest { revision: 1, ..copy("docs/file", "copy") }).await;
    assert_eq!(Failure::from(outdated.unwrap_err()).reason, Reason::Changed);
    kv.service().copy(copy("docs/file", "copy")).await.unwrap();
    kv.service().copy(copy("docs/file", "docs/copy")).await.unwrap();
    let rename = v1::CopyRequest { is_move: true, ..copy("docs/file", "docs/moved") };
    assert!(kv.service().copy(rename.clone()).await.unwrap().into_inner().moved);

    // The source is gone now, which must leave the targets as they are.
    for request in [rename, copy("docs/file", "copy")] {
        assert_eq!(Failure::from(kv.service().copy(request).await.unwrap_err()).reason, Reason::Changed);
    }
    for key in ["copy", "docs/copy", "docs/moved"] {
        assert_eq!(
            kv.digest(key.as_bytes()).await.unwrap(),
            Some((bytes, Noise::new(seed, bytes).hash())),
            "{key}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn errors_name_the_field() {
    let cluster = Cluster::new("template-errors", 1, Discovery::Alone).formed().await;
    let kv = cluster.kv(0);

    let empty_condition = v1::CopyRequest { condition: Some(v1::Condition::default()), ..copy("a", "b") };
    for (request, field) in
        [(copy("", "b"), "`from`"), (copy("a", ""), "`to`"), (empty_condition, "`condition`")]
    {
        let status = kv.service().copy(request).await.unwrap_err();
        assert!(status.message().contains(field), "{status}");
    }

    let failure = upload(&kv, "1".into(), Some(End { hash: "short".into() })).await.unwrap_err();
    assert!(failure.message.contains("`hash`"), "{failure:?}");
}
