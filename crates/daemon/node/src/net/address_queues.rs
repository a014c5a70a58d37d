//! Limits how much each remote address may do at a time. Further work of that address waits for its turn.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, Weak},
};

use tokio::sync::Semaphore;

/// A semaphore for each address that holds a permit or waits for one.
#[derive(Debug)]
pub struct AddressQueues {
    permits_max: usize,
    /// Unused entries are removed when another one is added.
    by_address: Mutex<BTreeMap<IpAddr, Weak<Semaphore>>>,
}

impl AddressQueues {
    pub fn new(permits_max: usize) -> AddressQueues {
        AddressQueues { permits_max, by_address: Mutex::default() }
    }

    /// Returns the permits of an address; `None` for loopback, which has no limit, because a proxy on this
    /// board speaks for many clients.
    pub fn of(&self, address: IpAddr) -> Option<Arc<Semaphore>> {
        let address = address.to_canonical();
        if address.is_loopback() {
            return None;
        }

        let mut by_address = self.by_address.lock().unwrap();
        Some(by_address.get(&address).and_then(Weak::upgrade).unwrap_or_else(|| {
            by_address.retain(|_, permits| permits.strong_count() > 0);
            let permits = Arc::new(Semaphore::new(self.permits_max));
            by_address.insert(address, Arc::downgrade(&permits));
            permits
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_remembered_only_while_it_holds_a_permit() {
        let queues = AddressQueues::new(1);
        let permits_of = |address: &str| queues.of(address.parse().unwrap()).unwrap();
        let held = permits_of("192.168.1.7").try_acquire_owned().unwrap();
        assert_eq!(permits_of("::ffff:192.168.1.7").available_permits(), 0);

        drop(held);
        permits_of("192.168.1.8");
        assert_eq!(queues.by_address.lock().unwrap().len(), 1);
    }
}
