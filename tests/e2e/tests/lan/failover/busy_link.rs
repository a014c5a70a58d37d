//! A busy link neither refuses pictures nor moves the shared address. A board that is at fault still yields it.

use std::fs;
use std::time::Duration;

use e2e::cameras::HTTP_PORT;
use e2e::web::{Endpoint, Request};
use e2e::{HungSync, Noise, SlowLink, eventually};
use tokio::time::{sleep, timeout};

use super::{A_WHILE, SHARED, Site, with_site};

const HOLDER: usize = 0;
const LEADER: usize = 1;
/// A round trip of this length is longer than an election timeout, and two are longer than 5 s.
const BUSY_DELAY: Duration = Duration::from_millis(2_600);
/// A board at fault yields well within this time. If it were excused, it would take 30 s or for ever.
const YIELD_LIMIT_S: u64 = 20;

/// Gives the boards their roles. Returns the endpoint at the shared address.
async fn arrange(site: &mut Site) -> Endpoint {
    site.cluster.bucket("cams").await;
    let key = site.cluster.access_key("camera", &["--allow-http"]).await;
    site.services[HOLDER].start();
    assert_eq!(site.holder().await, HOLDER);
    site.transfer_leadership(LEADER).await;

    for other in site.cluster.followers(HOLDER) {
        site.services[other].start();
        site.services[other].logged("Entering BACKUP STATE", super::LIMIT_S).await;
    }
    assert_eq!((site.holder().await, site.cluster.settled().await), (HOLDER, LEADER));
    Endpoint { address: format!("{SHARED}:{HTTP_PORT}"), key }
}

/// Returns a request that a camera sends once.
fn picture(shared: &Endpoint, bytes: u64) -> Request {
    let body = Noise::new(fastrand::u64(..), bytes).into_bytes();
    shared.request("PUT", "cams/picture").body(body).with_password(&shared.key)
}

/// Lets the queue in front of a board fill up.
async fn delay_frames_to(site: &Site, board: usize) {
    for step in 1..=10 {
        site.lan.boards[board].conditions().delay = BUSY_DELAY * step / 10;
        sleep(Duration::from_millis(500)).await;
    }
}

/// Sends pictures that give up after two seconds, until the holder has yielded.
async fn assert_yields(site: &Site, shared: &Endpoint, picture_bytes: u64) {
    let send_and_look = async || {
        let picture = picture(shared, picture_bytes);
        let _ = tokio::join!(timeout(Duration::from_secs(2), picture.send()), sleep(Duration::from_secs(1)));
        site.holders()
    };
    eventually(YIELD_LIMIT_S, "the holder yields", send_and_look, |all| all.len() == 1 && all[0] != HOLDER)
        .await;
}

#[test]
#[ignore = "end-to-end"]
fn holder_behind_a_full_queue_stores_pictures_until_it_is_cut_off() {
    with_site("lan-busy", async |mut site| {
        let shared = arrange(&mut site).await;
        delay_frames_to(&site, HOLDER).await;
        sleep(A_WHILE).await;
        assert_eq!(site.holders(), [HOLDER]);
        picture(&shared, 1_000).send().await.unwrap().expect("200");
        assert_eq!(site.holders(), [HOLDER]);

        // The read barrier ends with the leader's silence, and not after its 30 s.
        let own = Endpoint { address: site.cluster.nodes[HOLDER].http_address(), ..shared };
        let request = Request { timeout: Duration::from_secs(25), ..picture(&own, 1_000) };
        let cut_off = async {
            sleep(BUSY_DELAY).await;
            for other in site.cluster.followers(HOLDER) {
                site.lan.cut(other, HOLDER);
            }
        };
        let (response, ()) = tokio::join!(request.send(), cut_off);
        assert_eq!(response.unwrap().status, 503);
    });
}

#[test]
#[ignore = "end-to-end"]
fn video_that_crawls_to_the_peers_moves_no_address() {
    with_site("lan-crawl", async |mut site| {
        let shared = arrange(&mut site).await;
        for other in site.cluster.followers(HOLDER) {
            site.lan.boards[other].conditions().link = Some(SlowLink::new(1_000_000));
        }

        // The video needs 20 s for that link, which is longer than an upload may hang.
        picture(&shared, 2_400_000).send().await.unwrap().expect("200");
        assert_eq!(site.holders(), [HOLDER]);
    });
}

/// The pictures still flow to the peers, and the log is idle.
#[test]
#[ignore = "end-to-end"]
fn holder_yields_if_its_card_hangs_under_pictures_alone() {
    with_site("lan-hung-blobs", async |mut site| {
        let card = HungSync::new(site.cluster.path(), "blobs/");
        site.cluster.nodes[HOLDER].kill();
        site.cluster.nodes[HOLDER].env.extend(card.env());
        site.cluster.nodes[HOLDER].start();
        site.cluster.settled().await;
        let shared = arrange(&mut site).await;

        card.begin();
        assert_yields(&site, &shared, 300_000).await;
        card.end();
    });
}

/// The streams of Raft stay up, and the pictures flow to the other follower.
#[test]
#[ignore = "end-to-end"]
fn holder_yields_if_it_cannot_connect_to_the_leader() {
    with_site("lan-no-connect", async |mut site| {
        site.lan.boards.iter().for_each(|board| board.disable_ipv6());
        site.cluster.settled().await;
        let shared = arrange(&mut site).await;

        // The holder's new connections come from ports to which the next leader sends nothing.
        let next_leader = 2;
        let use_other_ports = || fs::write("/proc/sys/net/ipv4/ip_local_port_range", "62000 65000");
        site.transfer_leadership(HOLDER).await;
        site.cluster.settled().await;
        site.lan.boards[HOLDER].network.run(use_other_ports).unwrap();
        let rule = "rule add from 0.0.0.0/0 ipproto tcp dport 62000-65000 blackhole\n";
        site.lan.boards[next_leader].network.ip(rule).unwrap();
        site.transfer_leadership(next_leader).await;

        assert_yields(&site, &shared, 300_000).await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn holder_yields_while_it_awaits_a_snapshot() {
    with_site("lan-snapshot", async |mut site| {
        let shared = arrange(&mut site).await;
        let others = site.cluster.followers(HOLDER);
        others.iter().for_each(|index| site.kill_service(*index));

        // The holder misses entries that leave the log, and its link needs over a minute for the snapshot.
        site.lan.boards[HOLDER].conditions().unplugged = true;
        let client = site.cluster.client_at_node(LEADER, Duration::from_secs(super::LIMIT_S)).await;
        for number in 0..100 {
            Noise::new(number, 50_000).store(&client, &format!("image/{number}")).await;
        }
        site.cluster.cli(&["compact", "--node", &site.cluster.nodes[LEADER].name], 0);
        site.lan.boards[HOLDER].conditions().link = Some(SlowLink::new(500_000));
        site.lan.boards[HOLDER].conditions().unplugged = false;
        site.cluster.nodes[HOLDER].logged("fetching a snapshot", super::LIMIT_S).await;

        others.iter().for_each(|index| site.start_service(*index));
        assert_yields(&site, &shared, 1_000).await;
    });
}
