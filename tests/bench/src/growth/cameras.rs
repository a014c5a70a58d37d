//! The pictures of two cameras that each take one a minute. A picture's number determines its key and its bytes.

use std::{
    ops::Range,
    time::{Duration, Instant, UNIX_EPOCH},
};

use e2e::{
    Cluster, Noise,
    web::{AccessKey, Connection, Endpoint, utc},
};
use tokio::{task::JoinSet, time::sleep};

pub const BUCKET: &str = "cams";
pub const CAMERAS: [&str; 2] = ["front", "garden"];
/// The number of concurrent uploads: as many requests as a node serves at a time for one address.
pub const WRITERS: usize = 32;
/// 2023-01-01. The pictures must be from the past, because the picture index ignores times in the future.
const FIRST_PICTURE_UNIX_S: u64 = 1_672_531_200;
const SMALL_JPEG: &[u8] =
    include_bytes!("../../../../crates/daemon/thumbnails/tests/thumbnails/samples/restarts.jpg");
/// 1400 x 655 pixels, 150 KB.
const LARGE_JPEG: &[u8] = include_bytes!("../../../../docs/images/page.jpg");
const COMMENT_MARKER: [u8; 2] = [0xff, 0xfe];
const COMMENT_MAX_BYTES: usize = 60_000;
const UPLOAD_LIMIT: Duration = Duration::from_secs(600);
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Adds the cameras and their bucket. Returns an access key for everything.
pub async fn add(cluster: &Cluster) -> AccessKey {
    let key = cluster.access_key("bench", &[]).await;
    for camera in CAMERAS {
        cluster.cli(&["camera", "add", camera], 0);
    }
    key
}

/// Returns a valid JPEG of about this size, which differs for each number.
pub fn picture(number: u64, bytes: usize) -> Vec<u8> {
    with_noise(SMALL_JPEG, number, bytes - SMALL_JPEG.len())
}

/// Returns a JPEG with enough pixels that its thumbnail takes real work.
pub fn photograph(number: u64) -> Vec<u8> {
    with_noise(LARGE_JPEG, number, 32)
}

/// Returns `jpeg` with `bytes` random bytes inserted as comment segments, after its start marker.
fn with_noise(jpeg: &[u8], seed: u64, bytes: usize) -> Vec<u8> {
    let (start, rest) = jpeg.split_at(2);
    let mut file = start.to_vec();
    for comment in Noise::new(seed, bytes as u64).into_bytes().chunks(COMMENT_MAX_BYTES) {
        file.extend(COMMENT_MARKER);
        file.extend((comment.len() as u16 + 2).to_be_bytes());
        file.extend_from_slice(comment);
    }
    file.extend_from_slice(rest);
    file
}

/// Returns the picture's key, which names its camera and time. The cameras alternate.
fn key(number: u64) -> String {
    let cameras = CAMERAS.len() as u64;
    let time = utc(UNIX_EPOCH + Duration::from_secs(FIRST_PICTURE_UNIX_S + number / cameras * 60));
    let camera = CAMERAS[(number % cameras) as usize];
    format!("{BUCKET}/{camera}/{}.jpg", time.replace(['-', ':'], "").replace('T', "_"))
}

/// Uploads a picture under the key for `number`. Retries while the node is starting or busy.
pub async fn upload(endpoint: &Endpoint, connection: &mut Connection, number: u64, picture: Vec<u8>) {
    let request = endpoint.request("PUT", &key(number)).with_password(&endpoint.key).body(picture);

    let started_at = Instant::now();
    loop {
        match connection.send(&request).await {
            Ok(response) if response.status != 503 => {
                response.expect_one_of(&["200", "201", "204"]);
                return;
            }
            failed => assert!(started_at.elapsed() < UPLOAD_LIMIT, "{}: {failed:?}", request.path),
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Uploads the pictures with these numbers, each of about `bytes`, as fast as the node allows.
pub async fn upload_all(endpoint: &Endpoint, numbers: Range<u64>, bytes: usize) {
    let mut writers = JoinSet::new();
    for writer in 0..WRITERS {
        let (endpoint, numbers) = (endpoint.clone(), numbers.clone());
        writers.spawn(async move {
            let mut connection = Connection::default();
            for number in numbers.skip(writer).step_by(WRITERS) {
                upload(&endpoint, &mut connection, number, picture(number, bytes)).await;
            }
        });
    }
    writers.join_all().await;
}
