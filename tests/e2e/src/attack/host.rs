//! The machine from which an attack is made.

use std::net::Ipv4Addr;

use tokio::runtime;
use tokio::task::spawn_blocking;

use crate::lan::{Board, Namespace};

/// Lower priority than the nodes, but not so low that other work on this machine starves the attack.
const NICENESS: i32 = 10;

/// A board on the LAN that belongs to an attacker.
#[derive(Clone)]
pub struct AttackHost {
    pub network: Namespace,
    pub address: Ipv4Addr,
}

impl AttackHost {
    pub fn on(board: &Board) -> AttackHost {
        AttackHost { network: board.network.clone(), address: board.address }
    }

    /// Runs `work` in the network of this board, on its own thread. Its sockets and tasks end with it.
    pub async fn run<T: Send + 'static, F: Future<Output = T>>(
        &self,
        work: impl FnOnce() -> F + Send + 'static,
    ) -> T {
        let network = self.network.clone();
        let inside = move || {
            let _ = rustix::process::nice(NICENESS);
            let runtime =
                runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts");
            runtime.block_on(work())
        };

        let result = spawn_blocking(move || network.run(inside)).await;
        result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Gives this host `count` more addresses in its /24 network, and returns them. They are consecutive, and
    /// `first` is the last byte of the first one.
    pub fn take_addresses(&self, first: u8, count: u8) -> Vec<Ipv4Addr> {
        let [a, b, c, _] = self.address.octets();
        let addresses: Vec<Ipv4Addr> =
            (first..first + count).map(|last| Ipv4Addr::new(a, b, c, last)).collect();
        let commands: String =
            addresses.iter().map(|address| format!("addr add {address}/24 dev eth0\n")).collect();
        self.network.ip(&commands).expect("an interface takes addresses");
        addresses
    }
}
