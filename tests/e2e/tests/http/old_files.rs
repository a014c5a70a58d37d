//! A full bucket with `delete-oldest` refuses the old files that a tool sends again, and no others.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use e2e::{Cluster, Discovery};
use tokio::time::{sleep, timeout};

const DAY_S: u64 = 86_400;
const PICTURE_BYTES: usize = 100_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn old_files_do_not_evict_newer_ones() {
    let cluster = Cluster::new("http-old-files", 1, Discovery::Alone).serving_http().formed().await;
    let key = cluster.access_key("garden", &[]).await;
    cluster.cli(&["bucket", "create", "cams", "--max", "250kB", "--when-full", "delete-oldest", "--yes"], 0);
    let endpoint = &cluster.endpoints(&key)[0];

    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let dated = |method, name: &str, mtime_s: u64| {
        endpoint.request(method, &format!("cams/{name}")).header("x-amz-meta-mtime", &mtime_s.to_string())
    };
    let put = |name, mtime_s| dated("PUT", name, mtime_s).body(vec![0; PICTURE_BYTES]);
    let send = async |request| endpoint.send(request).await.unwrap();
    let old_s = now_s - 30 * DAY_S;

    send(put("first", now_s - 2 * DAY_S)).await.expect("200");
    let in_parts = send(dated("POST", "old-in-parts", old_s).query("uploads", "")).await.text();
    let upload_id = in_parts.split("UploadId>").nth(1).unwrap().trim_end_matches("</");
    let part =
        endpoint.request("PUT", "cams/old-in-parts").query("uploadId", upload_id).query("partNumber", "1");
    let etag = send(part.body(vec![0; PICTURE_BYTES])).await.header("etag").unwrap().to_owned();
    send(put("old-with-room", old_s)).await.expect("200");

    // Nothing is refused until the leader has indexed the new bucket.
    let multipart_is_refused = async {
        while send(dated("POST", "old", old_s).query("uploads", "")).await.status != 409 {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(Duration::from_secs(20), multipart_is_refused).await.unwrap();
    send(put("old", old_s)).await.expect("409 OlderThanBucket");
    let parts = format!(
        "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    );
    let complete = endpoint.request("POST", "cams/old-in-parts").query("uploadId", upload_id).body(parts);
    assert!(send(complete).await.text().contains("OlderThanBucket"));

    send(dated("POST", "yesterday", now_s - DAY_S).query("uploads", "")).await.expect("200");
    send(dated("PUT", "copy", old_s).header("x-amz-copy-source", "cams/old-with-room")).await.expect("200");
    send(put("clock-never-set", DAY_S)).await.expect("200");
    send(put("new", now_s)).await.expect("200");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_camera_whose_clock_is_behind_is_not_stopped() {
    let cluster = Cluster::new("http-stale-clock", 1, Discovery::Alone).serving_http().formed().await;
    let writer = cluster.access_key("rclone", &[]).await;
    let camera = cluster.access_key("camera", &["--role", "add"]).await;
    cluster.cli(&["bucket", "create", "cams", "--max", "150kB", "--when-full", "delete-oldest", "--yes"], 0);
    let endpoint = &cluster.endpoints(&writer)[0];

    // A board with a synchronized clock refuses signatures that are much older.
    let camera_time = || SystemTime::now() - Duration::from_secs(600);
    let dated = |method, name: &str, taken_at: SystemTime| {
        let mtime_s = taken_at.duration_since(UNIX_EPOCH).unwrap().as_secs();
        endpoint.request(method, &format!("cams/{name}")).header("x-amz-meta-mtime", &mtime_s.to_string())
    };
    let put = |name, taken_at| dated("PUT", name, taken_at).body(vec![0; PICTURE_BYTES]);
    let begin = |name, taken_at| dated("POST", name, taken_at).query("uploads", "");
    endpoint.send(put("first", SystemTime::now())).await.unwrap().expect("200");

    // Nothing is refused until the leader has indexed the new bucket.
    let old_file_is_refused = async {
        while endpoint.send(begin("old", camera_time())).await.unwrap().status != 409 {
            sleep(Duration::from_millis(200)).await;
        }
    };
    timeout(Duration::from_secs(20), old_file_is_refused).await.unwrap();

    let now = camera_time();
    begin("clip", now).signed(&camera).send().await.unwrap().expect("200");
    begin("clip", now).signed_at(&writer, now).send().await.unwrap().expect("200");
    put("picture", now).signed_at(&writer, now).send().await.unwrap().expect("200");
}
