//! Looks for the shared address on this board and, by ARP, on others, and removes it from this board. Changes
//! go through `ip` of iproute2, on which keepalived's package depends.

use std::{io, net::Ipv4Addr, time::Duration};

use node::net::subnet::assigned;
use tokio::{
    process::Command,
    time::{sleep, timeout},
};

const IP_TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses before each look at the ARP cache. The kernel sends three requests, a second apart, and one
/// pause ends shortly after each.
const ARP_PAUSES: [Duration; 3] =
    [Duration::from_millis(300), Duration::from_secs(1), Duration::from_millis(1_200)];

/// Whether this board has the shared address.
pub fn is_held(shared: Ipv4Addr) -> bool {
    assigned().is_ok_and(|all| all.iter().any(|own| own.is_shared(shared)))
}

/// Returns the arguments of `ip` that remove the shared address. The command also succeeds if the address is
/// absent. `scope link` spares a tunnel that has the same address as its own.
pub fn removal(shared: Ipv4Addr, interface: &str) -> String {
    format!("address flush dev {interface} to {shared}/32 scope link")
}

/// Removes the shared address where a keepalived has left it behind.
pub async fn release(shared: Ipv4Addr) -> io::Result<()> {
    for own in assigned()?.iter().filter(|own| own.is_shared(shared)) {
        ip(&removal(shared, &own.interface)).await?;
    }
    Ok(())
}

/// Returns the MAC address of the host that answers ARP requests for `address`, or `None` if none does.
pub async fn arp(address: Ipv4Addr, interface: &str) -> io::Result<Option<String>> {
    // The cache may still have a host that is gone.
    ip(&format!("neighbour flush to {address} dev {interface}")).await?;
    ip(&format!("neighbour replace {address} dev {interface} use")).await?;

    for pause in ARP_PAUSES {
        sleep(pause).await;
        let entry = ip(&format!("neighbour show to {address} dev {interface}")).await?;
        if let Some(mac) = entry.split_whitespace().skip_while(|word| *word != "lladdr").nth(1) {
            return Ok(Some(mac.to_owned()));
        }
    }
    Ok(None)
}

/// Runs `ip` with space-separated arguments, and returns its standard output.
async fn ip(arguments: &str) -> io::Result<String> {
    let failed = |why: &str| io::Error::other(format!("`ip {arguments}` failed: {}", why.trim()));
    let running = Command::new("ip").args(arguments.split(' ')).kill_on_drop(true).output();
    let result = timeout(IP_TIMEOUT, running).await;
    let output = result.map_err(|_| failed("timeout"))?.map_err(|error| failed(&error.to_string()))?;

    if !output.status.success() {
        return Err(failed(&String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
