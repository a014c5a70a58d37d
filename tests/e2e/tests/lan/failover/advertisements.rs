//! The holder advertises by multicast and by unicast, and either is enough for the cluster to have one holder.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use e2e::{Advertisement, eventually};
use tokio::time::sleep;

use super::{BOARDS, LIMIT_S, Site, with_site};

/// More than twice the time for which a board waits for a silent holder.
const LOSS_TIME: Duration = Duration::from_secs(4);
const TAKEOVER: &str = "Entering MASTER STATE";

#[test]
#[ignore = "end-to-end"]
fn unicast_is_enough_also_after_all_leases_change() {
    with_site("lan-unicast", async |mut site| {
        start_all(&mut site).await;
        knows_all_addresses(&site).await;
        keeps_holder(&site, Advertisement::Multicast).await;

        // With the new lease added first, the boards never leave the subnet, so keepalived is not restarted.
        for (index, board) in site.lan.boards[..BOARDS].iter_mut().enumerate() {
            let promote = || fs::write("/proc/sys/net/ipv4/conf/eth0/promote_secondaries", "1");
            board.network.run(promote).unwrap();
            let old = std::mem::replace(&mut board.address, Ipv4Addr::new(10, 77, 0, 23 - index as u8));
            let commands = format!("addr add {}/24 dev eth0\naddr del {old}/24 dev eth0\n", board.address);
            board.network.ip(&commands).unwrap();
            site.cluster.nodes[index].host = board.address.to_string();
        }
        site.cluster.settled().await;
        knows_all_addresses(&site).await;
        keeps_holder(&site, Advertisement::Multicast).await;

        for service in &site.services {
            assert_eq!(service.count_logged("starting keepalived"), 1);
        }
    });
}

/// A firewall may admit only multicast, and boards of 0.9.0 neither send nor hear anything else.
#[test]
#[ignore = "end-to-end"]
fn multicast_is_enough() {
    with_site("lan-multicast", async |mut site| {
        lose(&site, Some(Advertisement::Unicast));
        start_all(&mut site).await;
        keeps_holder(&site, Advertisement::Unicast).await;

        lose(&site, Some(Advertisement::Unicast));
        site.cut_power(site.holder().await);
        site.holder().await;
    });
}

async fn start_all(site: &mut Site) {
    site.start_services().await;
    for service in &site.services {
        service.logged("Entering BACKUP STATE", LIMIT_S).await;
    }
}

/// Waits until each board's keepalived has the board's own address, and the holder's those of all boards.
async fn knows_all_addresses(site: &Site) {
    let has_address = |configured: usize, board: usize| {
        let dir = site.services[configured].args.last().expect("it follows --hold-address");
        let text = fs::read_to_string(Path::new(dir).join("keepalived.conf")).unwrap();
        text.split([' ', ',', '\n']).any(|word| word == site.lan.boards[board].address.to_string())
    };
    let is_current = async || {
        let holder = site.holder().await;
        (0..BOARDS).all(|board| has_address(board, board) && has_address(holder, board))
    };
    eventually(LIMIT_S, "keepalived has the current addresses", is_current, |is_current| *is_current).await;
}

/// Waits until the elections are over, and checks that no board takes the address while `lost` ones are dropped.
async fn keeps_holder(site: &Site, lost: Advertisement) {
    let takeovers = || site.services.iter().map(|service| service.count_logged(TAKEOVER)).sum::<usize>();
    let is_calm = async || {
        let before = takeovers();
        sleep(LOSS_TIME).await;
        takeovers() == before
    };
    eventually(LIMIT_S, "the elections are over", is_calm, |is_calm| *is_calm).await;

    let holder = site.holder().await;
    let before = takeovers();
    lose(site, Some(lost));
    sleep(LOSS_TIME).await;
    assert_eq!((site.holders(), takeovers()), (vec![holder], before));
    lose(site, None);
}

fn lose(site: &Site, lost: Option<Advertisement>) {
    for board in &site.lan.boards {
        board.conditions().lost_advertisements = lost;
    }
}
