//! An attacker that sends false mDNS messages: it announces nodes that belong to others or do not exist, and
//! says that existing nodes have gone.

use std::net::Ipv4Addr;
use std::time::Duration;

use mdns_sd::{ServiceDaemon, ServiceInfo};

use super::AttackHost;

const SERVICE_TYPE: &str = "_rusty-kv._tcp.local.";

const PAUSE: Duration = Duration::from_millis(5);

/// An mDNS daemon on the attacker's host, which stops when it is dropped.
pub struct Spoofer {
    daemon: ServiceDaemon,
}

impl Spoofer {
    pub async fn on(attack_host: &AttackHost) -> Spoofer {
        Spoofer {
            daemon: attack_host.run(|| async { ServiceDaemon::new().expect("an engine starts") }).await,
        }
    }

    /// Announces that node `id` is at `address`, with these properties in its TXT record.
    pub fn announce(&self, id: u64, address: Ipv4Addr, port: u16, record: &[(&str, String)]) {
        let instance = format!("{id:016x}");
        let info = ServiceInfo::new(
            SERVICE_TYPE,
            &instance,
            &format!("rusty-kv-{instance}.local."),
            address.to_string(),
            port,
            record,
        );
        let mut info = info.expect("it can be said");
        info.set_requires_probe(false);

        // Retry while the daemon's queue is full: the queue is short, and sending takes time.
        while let Err(busy) = self.daemon.register(info.clone()) {
            assert!(matches!(busy, mdns_sd::Error::Again), "{busy}");
            std::thread::sleep(PAUSE);
        }
    }

    /// Announces that node `id`, which this spoofer has announced before, has gone.
    pub fn say_goodbye(&self, id: u64) {
        let reply = self.daemon.unregister(&format!("{id:016x}.{SERVICE_TYPE}")).expect("the engine runs");
        let _status = reply.recv_timeout(Duration::from_secs(2));
    }
}

impl Drop for Spoofer {
    fn drop(&mut self) {
        let _reply = self.daemon.shutdown();
    }
}
