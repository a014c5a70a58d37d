//! Tells the address service the IPv4 addresses of the other members, to which keepalived sends its unicast
//! advertisements.
//!
//! The node answers each connection with four bytes for each address, and closes it. The service asks once a
//! second, and keeps the last list while the node is down.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use config::Config;
use node::{Node, net};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
    time::{sleep, timeout},
};

use super::socket::{self, NodeSocket};

/// The pause between two requests, and also the time limit of each.
const REQUEST_PERIOD: Duration = Duration::from_secs(1);
/// The most addresses of one member: those of a cable and of Wi-Fi. Further ones are usually old leases.
const ADDRESSES_PER_MEMBER_MAX: usize = 2;
/// The most addresses that the service accepts. Each costs two packets a second.
const ADDRESSES_MAX: usize = 32;

fn socket_name(config: &Config) -> String {
    format!("\0rusty-kv/{}/members", config.port)
}

/// Runs the node's side of the protocol until the node stops.
pub async fn serve(node: Arc<Node>) {
    let answer_all = async {
        let listener = socket::bind(&socket_name(node.config())).await;
        loop {
            let (mut service, _) = net::accept(|| listener.accept()).await;
            // The list fits into the socket's buffer, so a caller that does not read delays nobody.
            let _ = service.write_all(&encode(addresses_by_member(&node))).await;
        }
    };

    tokio::select! {
        () = answer_all => {}
        () = node.stopped() => {}
    }
}

/// Returns the IP addresses of each other member, the preferred one first.
fn addresses_by_member(node: &Node) -> Vec<Vec<IpAddr>> {
    let Some(member) = node.member() else { return Vec::new() };
    let addresses_of = |id| node.book().addresses_of(id).iter().filter_map(|address| address.ip()).collect();
    member.engine.status().membership.members().filter(|id| *id != node.id()).map(addresses_of).collect()
}

fn encode(addresses_by_member: Vec<Vec<IpAddr>>) -> Vec<u8> {
    let octets = |address| match address {
        IpAddr::V4(address) => Some(address.octets()),
        IpAddr::V6(_) => None,
    };
    let preferred =
        |addresses: Vec<_>| addresses.into_iter().filter_map(octets).take(ADDRESSES_PER_MEMBER_MAX);
    addresses_by_member.into_iter().flat_map(preferred).flatten().collect()
}

/// Spawns the service's side of the protocol, which runs as long as the returned channel has a reader. The
/// addresses in it have not been validated.
pub(super) fn follow(config: &Config) -> watch::Receiver<BTreeSet<Ipv4Addr>> {
    let socket = NodeSocket { name: socket_name(config), data_dir: config.data_dir.clone() };
    let (sender, receiver) = watch::channel(BTreeSet::new());

    tokio::spawn(async move {
        while !sender.is_closed() {
            let request = async { read_addresses(socket.connect().await?).await };
            if let Ok(Ok(addresses)) = timeout(REQUEST_PERIOD, request).await {
                sender.send_replace(addresses);
            }
            sleep(REQUEST_PERIOD).await;
        }
    });

    receiver
}

/// Reads the node's answer, and ignores what follows the first `ADDRESSES_MAX` addresses.
async fn read_addresses(node: impl AsyncRead + Unpin) -> io::Result<BTreeSet<Ipv4Addr>> {
    let mut bytes = Vec::new();
    node.take((ADDRESSES_MAX * size_of::<Ipv4Addr>()) as u64).read_to_end(&mut bytes).await?;
    Ok(bytes
        .chunks(size_of::<Ipv4Addr>())
        .filter_map(|octets| <[u8; 4]>::try_from(octets).ok())
        .map(Ipv4Addr::from)
        .collect())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use super::*;

    fn host(number: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 0, number as u8)
    }

    #[tokio::test]
    async fn only_the_preferred_ipv4_addresses_of_a_member_are_sent() {
        let leases = (0..=ADDRESSES_PER_MEMBER_MAX).map(|number| IpAddr::from(host(number)));
        let bytes = encode(vec![[Ipv6Addr::LOCALHOST.into()].into_iter().chain(leases).collect()]);

        let expected: BTreeSet<_> = (0..ADDRESSES_PER_MEMBER_MAX).map(host).collect();
        assert_eq!(read_addresses(&bytes[..]).await.unwrap(), expected);
    }

    #[tokio::test]
    async fn a_long_or_truncated_list_is_cut() {
        let bytes = encode((0..=ADDRESSES_MAX).map(|number| vec![host(number).into()]).collect());
        assert_eq!(read_addresses(&bytes[..]).await.unwrap().len(), ADDRESSES_MAX);
        assert_eq!(read_addresses(&bytes[..7]).await.unwrap(), BTreeSet::from([host(0)]));
    }
}
