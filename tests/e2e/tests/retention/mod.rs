//! Buckets that keep their pictures for a limited time: expired pictures are deleted, and nothing else is,
//! whatever happens to the boards meanwhile.

mod eviction;
mod failed_uploads;
mod full_disks;
mod one_card;
mod stalled_voter;
mod working_space;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use e2e::web::Program;
use e2e::{Cluster, Discovery, Noise};
use rustix::process::Signal;
use serde_json::Value;

use crate::http::aws::BOTO3_CLIENT;

/// The shortest retention, because it is counted in minutes.
const KEEP: Duration = Duration::from_secs(60);
/// The time limit for the first pictures to expire. Pictures do not age while there is no leader.
const GONE_BY: Duration = Duration::from_secs(480);
/// The number of pictures that must expire before the test ends.
const OLD: usize = 10;
const PAUSE: Duration = Duration::from_secs(3);
/// When the leader is killed. Like `ALL_STOP`, it counts from the first upload.
const LEADER_DIES: Duration = Duration::from_secs(40);
const ALL_STOP: Duration = Duration::from_secs(70);
const DAY_S: u64 = 86_400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn only_expired_pictures_are_deleted() {
    let mut cluster = Cluster::new("pictures-keep", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("camera", &[]).await;
    cluster.bucket("cams").await;
    cluster.bucket("docs").await;
    let endpoints = cluster.endpoints(&key);
    endpoints[0].put("docs/1", "stays").await.unwrap().expect("200");
    cluster.cli(&["set", "camshaft", "stays too"], 0);
    cluster.cli(&["bucket", "set", "cams", "--keep", "60s"], 0);

    let start = Instant::now();
    let (mut stored, mut number) = (BTreeMap::<String, Instant>::new(), 0);
    let (mut leader_died, mut all_stopped) = (false, false);
    let mut gone = Vec::new();
    while gone.len() < OLD {
        assert!(start.elapsed() < GONE_BY, "{} pictures are gone after {:?}: {gone:?}", gone.len(), GONE_BY);

        // Every second picture is small enough for the Raft log.
        let (name, bytes) = (format!("{number:04}.jpg"), if number % 2 == 0 { 90_000 } else { 20_000 });
        // The earliest time at which the picture can have been written.
        stored.insert(name.clone(), Instant::now());
        let picture = Noise::new(number, bytes).into_bytes();
        endpoints[1].put(&format!("cams/{name}"), picture).await.unwrap().expect("200");
        number += 1;

        let leader = cluster.settled().await;
        if !leader_died && start.elapsed() >= LEADER_DIES {
            leader_died = true;
            cluster.nodes[leader].kill();
            cluster.settled().await;
            cluster.nodes[leader].start();
            cluster.settled().await;
        } else if !all_stopped && start.elapsed() >= ALL_STOP {
            all_stopped = true;
            for node in &mut cluster.nodes {
                assert!(node.stop(Signal::TERM).status.success(), "{} did not end well", node.name);
            }
            cluster.start();
            cluster.settled().await;
        }

        let listed = endpoints[2].list("cams", "").await.unwrap();
        let missing: Vec<String> = stored.keys().filter(|name| !listed.contains(name)).cloned().collect();
        for name in missing {
            let age = stored.remove(&name).expect("just seen").elapsed();
            assert!(age >= KEEP, "{name} went after {age:?}");
            gone.push((name, age));
        }
        tokio::time::sleep(PAUSE).await;
    }

    println!("after {:.0?}: {gone:.0?}", start.elapsed());
    assert!(leader_died && all_stopped, "nothing has happened to the boards");
    // The pictures were deleted in the order of their uploads.
    assert!(gone.iter().map(|(name, _)| name).is_sorted(), "{gone:?}");
    let bucket = bucket(&cluster, "cams");
    assert!(bucket["deleted_objects"].as_u64() >= Some(OLD as u64), "{bucket}");
    assert_eq!(endpoints[0].get("docs/1").await.unwrap().expect("200").text(), "stays");
    assert_eq!(cluster.command(&["get", "camshaft"]).stdout, b"stays too");
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn s3_lifecycle_sets_retention() {
    let cluster = Cluster::new("pictures-rules", 3, Discovery::Peers).serving_http();
    let python = Program::find("python", cluster.path());
    let cluster = cluster.formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    cluster.cli(&["bucket", "set", "cams", "--keep", "30d", "--max", "20GiB"], 0);

    let url = format!("http://{}", cluster.nodes[0].http_address());
    python.with_key(&key).run_ok(&[BOTO3_CLIENT, "rules", &url, "cams"]);

    let bucket = bucket(&cluster, "cams");
    assert_eq!(bucket["keep_s"].as_u64(), Some(90 * DAY_S), "{bucket}");
    assert_eq!(bucket["max_bytes"].as_u64(), Some(20 << 30), "another rule was changed: {bucket}");
    cluster.assert_no_panics();
}

/// A bucket as `bucket list` prints it.
fn bucket(cluster: &Cluster, name: &str) -> Value {
    let listed = cluster.command(&["bucket", "list", "-o", "json"]);
    assert!(listed.status.success(), "{listed:?}");
    let listed = String::from_utf8(listed.stdout).expect("JSON is UTF-8");
    let mut buckets =
        listed.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line is an object"));
    buckets.find(|bucket| bucket["name"] == name).expect("it was made")
}
