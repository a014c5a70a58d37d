//! Free TCP ports on loopback.

use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::lan::Namespace;

/// The lowest port that is handed out. All ports are below 32768, where Linux begins to assign ports to
/// outgoing connections. Such a connection could otherwise use a node's port just when the node restarts.
const FIRST: u16 = 21_000;
const COUNT: u16 = 11_000;
/// The distance between the first ports of processes with consecutive ids. It has no common divisor with
/// [`COUNT`].
const STRIDE: u64 = 4_201;

/// Returns free ports that differ from all others that this process was given.
pub fn free_ports<const N: usize>() -> [u16; N] {
    std::array::from_fn(|_| free_port())
}

/// Returns the next port that can be bound at the moment. The port is not reserved.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);

    // Test binaries that start together have nearly the same ids, and must not choose the same ports.
    let start = (u64::from(std::process::id()) * STRIDE % u64::from(COUNT)) as u16;
    for _ in 0..COUNT {
        let port = FIRST + (start + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT) % COUNT;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
    panic!("no free port on loopback");
}

/// Runs a test whose nodes need fixed ports in a network namespace that reserves them. On the host's network,
/// an outgoing connection may take such a port and block it for a minute after closing. If the machine allows
/// no namespace, the test runs on the host's network anyway.
pub fn with_fixed_ports(ports: RangeInclusive<u16>, test: impl FnOnce() + Send) {
    match Namespace::new() {
        Ok(network) => reserve(network, ports).run(test),
        Err(error) => {
            println!("this test shares its ports with the rest of the machine: {error}");
            test();
        }
    }
}

/// A new network with only loopback, in which no outgoing connection gets one of these ports. Needs root.
pub fn network_reserving(ports: RangeInclusive<u16>) -> Namespace {
    reserve(Namespace::create(), ports)
}

/// Keeps the kernel from assigning these ports to outgoing connections in `network`.
fn reserve(network: Namespace, ports: RangeInclusive<u16>) -> Namespace {
    let reserved = format!("{}-{}", ports.start(), ports.end());
    network
        .run(|| std::fs::write("/proc/sys/net/ipv4/ip_local_reserved_ports", reserved))
        .expect("root may reserve ports");
    network
}
