//! Half a JPEG is stored, but is not the newest picture, however it arrives.

use store::{Condition, Metadata};

use crate::cluster::{Cluster, key, retry};

/// Returns the outline of a JPEG: a scan of `scan_bytes`, the end marker, and trailing bytes.
fn jpeg(scan_bytes: usize) -> Vec<u8> {
    [&b"\xff\xd8\xff\xda\0\x02"[..], &vec![7; scan_bytes], b"\xff\xd9 and a trailer"].concat()
}

#[tokio::test]
async fn half_a_jpeg_is_not_the_newest_on_any_write_path() {
    let cluster = Cluster::start().await;
    let at = cluster.roles().await.1[0];
    retry(async || cluster.admin(at).create_bucket("cams").await).await.unwrap();
    let (small, large) = (jpeg(100), jpeg(300_000));
    for camera in ["set", "small", "large", "copy"] {
        cluster.write(at, &format!("cams/{camera}/1.jpg"), &large).await.unwrap();
    }

    let half = &small[..50];
    let set = async || cluster.admin(at).set(key("cams/set/2.jpg"), half.to_vec(), Condition::Always).await;
    retry(set).await.unwrap();
    cluster.write(at, "cams/small/2.jpg", half).await.unwrap();
    cluster.write(at, "cams/large/2.jpg", &large[..200_000]).await.unwrap();
    let copy_with_new_headers = async || {
        let (store, to) = (cluster.admin(at), key("cams/copy/2.jpg"));
        let source = store.copy_source(&key("cams/large/2.jpg"), &to).await?;
        store.copy(&source, to, Condition::Always, Metadata::written(store::now())).await
    };
    retry(copy_with_new_headers).await.unwrap();

    for camera in ["set", "small", "large", "copy"] {
        let newest = async || cluster.admin(at).newest(format!("cams/{camera}/")).await;
        assert_eq!(retry(newest).await.unwrap().unwrap().key, format!("cams/{camera}/1.jpg"));
        let repaired = format!("cams/{camera}/2.jpg");
        cluster.write(at, &repaired, &small).await.unwrap();
        assert_eq!(retry(newest).await.unwrap().unwrap().key, repaired);
    }
}
