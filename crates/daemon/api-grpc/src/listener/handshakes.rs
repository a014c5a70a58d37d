//! TLS handshakes in progress, with callers that have not proven their identity yet.
//!
//! An honest caller finishes its handshake within milliseconds; an attacker connects and sends nothing. So a
//! new handshake is accepted even if the table is full: it displaces the oldest handshake from the address
//! that holds the most. Attackers at many addresses that never finish their handshakes therefore displace
//! each other.
//!
//! Invariants:
//! - there are never more than [`HANDSHAKES_MAX`] handshakes in progress, and never more than
//!   [`HANDSHAKES_PER_ADDRESS_MAX`] from one address, except from this board itself;
//! - a new handshake is always accepted.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
};

use tokio::sync::Notify;

/// The most handshakes in progress. Each costs a signature, about a millisecond on a small board.
pub const HANDSHAKES_MAX: usize = 64;
/// The most handshakes in progress from one address, other than loopback.
pub const HANDSHAKES_PER_ADDRESS_MAX: usize = 16;

/// A bounded table of handshakes in progress.
#[derive(Debug, Default)]
pub struct Handshakes {
    table: Arc<Mutex<HandshakeTable>>,
}

/// A handshake in progress; dropping it releases its slot.
#[derive(Debug)]
pub struct Handshake {
    number: u64,
    displaced: Arc<Notify>,
    table: Arc<Mutex<HandshakeTable>>,
}

#[derive(Debug, Default)]
struct HandshakeTable {
    last_number: u64,
    /// The address of each handshake, and the signal that displaces it. Keyed by number, so the oldest comes
    /// first.
    pending: BTreeMap<u64, (IpAddr, Arc<Notify>)>,
}

impl Handshakes {
    /// Registers a handshake from `address`, and displaces an older one if a limit is reached.
    pub fn begin(&self, address: IpAddr) -> Handshake {
        let address = address.to_canonical();
        let displaced = Arc::new(Notify::new());
        let mut table = self.table.lock().unwrap();

        let count_from_address = table.pending.values().filter(|(from, _)| *from == address).count();
        if count_from_address >= HANDSHAKES_PER_ADDRESS_MAX && !address.is_loopback() {
            table.displace_oldest_of(address);
        } else if table.pending.len() >= HANDSHAKES_MAX {
            let busiest_address = table.busiest_address();
            table.displace_oldest_of(busiest_address);
        }

        table.last_number += 1;
        let number = table.last_number;
        table.pending.insert(number, (address, displaced.clone()));
        Handshake { number, displaced, table: self.table.clone() }
    }
}

impl Handshake {
    /// Returns when a new handshake has displaced this one.
    pub async fn displaced(&self) {
        self.displaced.notified().await;
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.table.lock().unwrap().pending.remove(&self.number);
    }
}

impl HandshakeTable {
    /// Returns the address with the most handshakes; among equals, the one with the oldest handshake.
    fn busiest_address(&self) -> IpAddr {
        let mut ranks: BTreeMap<IpAddr, (usize, std::cmp::Reverse<u64>)> = BTreeMap::new();
        for (number, (address, _)) in &self.pending {
            ranks.entry(*address).or_insert((0, std::cmp::Reverse(*number))).0 += 1;
        }
        ranks
            .into_iter()
            .max_by_key(|(_, rank)| *rank)
            .map(|(address, _)| address)
            .expect("a full table is not empty")
    }

    fn displace_oldest_of(&mut self, address: IpAddr) {
        let oldest = self.pending.iter().find(|(_, (from, _))| *from == address).map(|(number, _)| *number);
        if let Some((_, displaced)) = oldest.and_then(|oldest| self.pending.remove(&oldest)) {
            displaced.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    fn address(number: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, number])
    }

    async fn is_displaced(handshake: &Handshake) -> bool {
        timeout(Duration::ZERO, handshake.displaced()).await.is_ok()
    }

    fn pending(handshakes: &Handshakes) -> usize {
        handshakes.table.lock().unwrap().pending.len()
    }

    #[tokio::test]
    async fn one_address_holds_so_many_and_displaces_its_own_oldest() {
        let handshakes = Handshakes::default();
        let camera = handshakes.begin(address(2));
        let flood: Vec<Handshake> =
            (0..HANDSHAKES_PER_ADDRESS_MAX).map(|_| handshakes.begin(address(1))).collect();
        for handshake in &flood {
            assert!(!is_displaced(handshake).await, "exactly so many");
        }

        let _mapped = handshakes.begin("::ffff:10.0.0.1".parse().unwrap());
        assert!(
            is_displaced(&flood[0]).await && !is_displaced(&flood[1]).await && !is_displaced(&camera).await
        );
        assert_eq!(pending(&handshakes), 1 + HANDSHAKES_PER_ADDRESS_MAX);

        drop(flood);
        assert_eq!(pending(&handshakes), 2);
    }

    #[tokio::test]
    async fn a_crowd_from_many_addresses_displaces_itself() {
        let handshakes = Handshakes::default();
        let camera = handshakes.begin(address(200));
        let mut crowd: Vec<Handshake> =
            (1..HANDSHAKES_MAX).map(|number| handshakes.begin(address((number % 32) as u8))).collect();
        assert_eq!(pending(&handshakes), HANDSHAKES_MAX);

        for _ in 0..10 {
            crowd.extend((0..32).map(|number| handshakes.begin(address(number))));
        }
        assert!(!is_displaced(&camera).await, "who came alone, and first, is let be");
        assert_eq!(pending(&handshakes), HANDSHAKES_MAX);

        let phone = handshakes.begin(address(201));
        assert!(!is_displaced(&phone).await && !is_displaced(&camera).await);

        let mut displaced = 0;
        for handshake in &crowd {
            displaced += usize::from(is_displaced(handshake).await);
        }
        assert_eq!(
            crowd.len() - displaced,
            HANDSHAKES_MAX - 2,
            "each displaced handshake made way for another"
        );
    }

    #[tokio::test]
    async fn this_board_itself_is_not_counted_by_address() {
        let handshakes = Handshakes::default();
        let local: Vec<Handshake> =
            (0..HANDSHAKES_MAX).map(|_| handshakes.begin([127, 0, 0, 1].into())).collect();
        assert!(!is_displaced(&local[0]).await);
        let _one_more = handshakes.begin([127, 0, 0, 1].into());
        assert!(is_displaced(&local[0]).await, "but there are only so many");
    }
}
