//! A photograph keeps its EXIF time however it is stored.

use store::{Access, Condition, Error, Metadata, fixture::photograph, gallery::GalleryFile};

use crate::cluster::{Cluster, key, retry};

const EXIF: &str = "2025:07:13 10:15:42";
const SHOWN: &str = "2025-07-13T10:15:42";

/// Returns the time that the gallery of node `at` shows for a file.
async fn shown_time(cluster: &Cluster, at: usize, name: &'static str) -> String {
    let file = move |view: store::View<'_>| -> Result<_, Error> {
        GalleryFile::of(view, name.as_bytes(), &view.head(&key(name))?)
    };
    retry(async || cluster.admin(at).view(file).await).await.unwrap().unwrap().time.unwrap().to_string()
}

/// Stores `name` by a multipart upload with a single part. Each of `attempts` replaces that part in turn.
async fn upload_in_parts(cluster: &Cluster, at: usize, name: &str, attempts: &[&[u8]]) -> Result<(), Error> {
    let store = cluster.admin(at);
    let id = store.begin_multipart(key(name), Metadata::default()).await?;

    for bytes in attempts {
        let upload = store.multipart(Access::Add, &id, &key(name)).await?;
        let mut part = store.upload_part(&upload, 1, None).await?;
        part.write(bytes.to_vec().into()).await?;
        store.put_part(&upload, 1, part.finish(None).await?).await?;
    }

    let upload = store.multipart(Access::Add, &id, &key(name)).await?;
    let parts = store.parts(&upload, 0, 1).await?;
    store.complete_multipart(&upload, &parts, parts[0].hash, [0; 16], Condition::Always).await.map(drop)
}

#[tokio::test]
async fn exif_time_is_stored_on_every_write_path() {
    let cluster = Cluster::start().await;
    let at = cluster.roles().await.1[0];
    retry(async || cluster.admin(at).create_bucket("cams").await).await.unwrap();
    let small = photograph(EXIF, 100);
    let large = photograph(EXIF, 300_000);

    let set = async || cluster.admin(at).set(key("cams/set.jpg"), small.clone(), Condition::Always).await;
    retry(set).await.unwrap();
    cluster.write(at, "cams/small.jpg", &small).await.unwrap();
    cluster.write(at, "cams/large.jpg", &large).await.unwrap();
    retry(async || upload_in_parts(&cluster, at, "cams/parts.jpg", &[&large]).await).await.unwrap();
    let copy_with_new_headers = async || {
        let store = cluster.admin(at);
        let to = key("cams/copy.jpg");
        let source = store.copy_source(&key("cams/large.jpg"), &to).await?;
        store.copy(&source, to, Condition::Always, Metadata::default()).await
    };
    retry(copy_with_new_headers).await.unwrap();

    for name in ["cams/set.jpg", "cams/small.jpg", "cams/large.jpg", "cams/parts.jpg", "cams/copy.jpg"] {
        assert_eq!(shown_time(&cluster, at, name).await, SHOWN, "{name}");
    }

    cluster.write(at, "cams/large.jpg", b"replaced").await.unwrap();
    retry(async || upload_in_parts(&cluster, at, "cams/parts.jpg", &[&large, b"replaced"]).await)
        .await
        .unwrap();
    for name in ["cams/large.jpg", "cams/parts.jpg"] {
        assert_ne!(shown_time(&cluster, at, name).await, SHOWN, "{name}");
    }
}
