//! The main loop of the address service: `rusty-kvd --hold-address DIR`, run by rusty-kv-address.service.
//!
//! The service supervises keepalived, which moves the cluster's shared address between the boards. It:
//! - idles while no address is set, and starts over whenever the address or the VRRP router id changes;
//! - starts keepalived only once an interface is in the address's subnet, the node is up, and no device
//!   outside the cluster answers for the address, however long that takes;
//! - reloads keepalived when the board's own address changes, or on the holder that of another member;
//! - starts over when the interface changes, and fails when keepalived exits or freezes;
//! - shows the status "standing by" only once keepalived's VRRP process has been seen to work;
//! - never ends with the address assigned. In case the process is killed, the unit's `ExecStopPost` runs the
//!   commands in `RELEASE_FILE`.

use std::{
    collections::BTreeSet,
    io,
    net::Ipv4Addr,
    path::{self, Path, PathBuf},
    pin::pin,
    process::ExitCode,
    time::Duration,
};

use config::Config;
use node::{
    cluster::live_settings::AddressService,
    net::subnet::{self, InterfaceAddress},
};
use sd_notify::NotifyState;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    time::{MissedTickBehavior, interval, sleep, timeout},
};

use super::{
    assignment::{self, Assignment},
    checks::{self, HealthChecks},
    ip,
    keepalived::{self, Keepalived},
    members, plan,
    report::{self, NodeState},
    socket::NodeSocket,
};

/// The file with the commands for `ip -batch` that remove the address.
const RELEASE_FILE: &str = "release";
const TICK: Duration = Duration::from_secs(1);
/// keepalived counts as frozen after this many ticks in a row without running. It should run twice a tick.
const FROZEN_TICKS: u32 = 4;
/// The pause between ARP checks while another device has the address.
const ARP_PAUSE: Duration = Duration::from_secs(2);
const IDLE: &str = "idle: no shared address is set";
const NODE_DOWN: &str = "the node is down, belongs to no cluster, or was not restarted with this address";

/// The service's state while it competes for one shared address.
struct AddressHolder {
    shared: Ipv4Addr,
    router_id: u8,
    /// The directory for keepalived's files and `RELEASE_FILE`.
    dir: PathBuf,
    socket: NodeSocket,
    /// Publishes the service's state to the node.
    service: watch::Sender<AddressService>,
    checks: watch::Receiver<HealthChecks>,
    /// The addresses of the other members, as the node reported them last.
    members: watch::Receiver<BTreeSet<Ipv4Addr>>,
    /// The last line for `systemctl status`.
    status: String,
}

/// Runs the address service, with its files in `dir`, until SIGTERM, SIGINT or a failure.
pub fn hold(config: &Config, dir: &Path) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(run(config, dir))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::error!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Competes for each address that is assigned in turn, until a signal stops the service.
async fn run(config: &Config, dir: &Path) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut stopped = pin!(async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    });

    // The path appears unescaped in keepalived's configuration.
    let dir = path::absolute(dir)?;
    if !dir.to_str().is_some_and(subnet::is_plain) {
        return Err(io::Error::other(format!(
            "{dir:?} may have only letters, digits, '/', '.', '_' and '-'"
        )));
    }

    tokio::spawn(async {
        loop {
            let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            sleep(TICK).await;
        }
    });

    let service = watch::Sender::new(AddressService::Waiting);
    let mut assignments = assignment::follow(config, service.subscribe());
    let mut is_stopped = false;
    while !is_stopped {
        keepalived::replace(&dir, RELEASE_FILE, "")?;
        service.send_replace(AddressService::Waiting);

        let current = *assignments.borrow();
        let stopped_or_reassigned = async {
            tokio::select! {
                () = &mut stopped => is_stopped = true,
                Ok(_) = assignments.wait_for(|new| *new != current) => {}
            }
        };
        if let Some(assignment) = current {
            hold_until(AddressHolder::new(config, assignment, &dir, service.clone()), stopped_or_reassigned)
                .await?;
        } else {
            log::info!("{IDLE}");
            let _ = sd_notify::notify(&[NotifyState::Status(IDLE)]);
            stopped_or_reassigned.await;
        }
    }
    Ok(())
}

/// Competes for one address until `stopped` resolves or an error occurs, and releases it at the end.
async fn hold_until(mut holder: AddressHolder, stopped: impl Future<Output = ()>) -> io::Result<()> {
    let mut stopped = pin!(stopped);
    let shared = holder.shared;
    ip::release(shared).await?;

    // Before the first results of the checks, a running node would be reported as down.
    let _ = timeout(TICK, holder.checks.wait_for(|checks| checks.state() != NodeState::Down)).await;

    loop {
        let own = tokio::select! {
            own = holder.wait_until_usable() => own?,
            () = &mut stopped => return Ok(()),
        };

        let mut keepalived = holder.start(&own)?;
        let outcome = tokio::select! {
            biased;
            () = &mut stopped => None,
            outcome = holder.supervise(&mut keepalived, own) => Some(outcome),
        };

        keepalived.stop().await;
        ip::release(shared).await?;

        let Some(outcome) = outcome else { return Ok(()) };
        if let Err(error) = outcome {
            holder.set_status(format!(
                "not taking {shared}: {error}; see `sudo journalctl -u rusty-kv-address`"
            ));
            return Err(error);
        }
    }
}

impl AddressHolder {
    fn new(
        config: &Config,
        assignment: Assignment,
        dir: &Path,
        service: watch::Sender<AddressService>,
    ) -> AddressHolder {
        let Assignment { address: shared, router_id } = assignment;
        let socket = NodeSocket { name: report::socket(config, shared), data_dir: config.data_dir.clone() };
        let checks = HealthChecks::spawn(socket.clone(), config.network.http.map(|http| http.port()));

        AddressHolder {
            shared,
            router_id,
            dir: dir.to_owned(),
            socket,
            service,
            checks,
            members: members::follow(config),
            status: String::new(),
        }
    }

    /// Waits until keepalived may start, and returns the board's own address in the shared one's subnet.
    /// Meanwhile the service's status names the obstacle.
    async fn wait_until_usable(&mut self) -> io::Result<InterfaceAddress> {
        let shared = self.shared;
        // A conflict is reported only when it is seen again: the address may just be moving, or this node may
        // have yet to find its peers.
        let mut has_seen_conflict = false;
        loop {
            let own = subnet::own_address(shared, &subnet::assigned()?);
            let (service, level, why, pause) = if !Path::new(keepalived::PROGRAM).exists() {
                let why = "keepalived is missing; run `sudo apt install keepalived`".to_owned();
                (AddressService::NoKeepalived, log::Level::Error, why, TICK)
            } else {
                match own {
                    Err(unusable) => (AddressService::Waiting, log::Level::Warn, unusable.to_string(), TICK),
                    Ok(_) if self.state() == NodeState::Down => {
                        (AddressService::Waiting, log::Level::Info, NODE_DOWN.into(), TICK)
                    }
                    Ok(own) => {
                        let Some(mac) = self.foreign_holder(&own.interface).await? else { return Ok(own) };
                        if !has_seen_conflict {
                            has_seen_conflict = true;
                            sleep(ARP_PAUSE).await;
                            continue;
                        }
                        let why = format!(
                            "another device has {shared} ({mac}), and is no member that this board reaches; \
                             choose a free address with `rusty-kv cluster set`"
                        );
                        (AddressService::Taken, log::Level::Error, why, ARP_PAUSE)
                    }
                }
            };

            self.service.send_replace(service);
            if self.set_status(format!("not taking {shared}: {why}")) {
                log::log!(level, "{}", self.status);
            }
            sleep(pause).await;
        }
    }

    /// Returns the MAC address of a device outside the cluster that has the address. `None` if no device
    /// answers ARP for it, or if a member holds it.
    async fn foreign_holder(&self, interface: &str) -> io::Result<Option<String>> {
        let Some(mac) = ip::arp(self.shared, interface).await? else { return Ok(None) };
        Ok((!checks::is_held_by_member(&self.socket).await).then_some(mac))
    }

    /// Starts keepalived. `RELEASE_FILE` is written first, so that it is ready before the address is taken.
    fn start(&self, own: &InterfaceAddress) -> io::Result<Keepalived> {
        let interface = own.interface.as_str();
        log::info!(address:% = self.shared, interface; "starting keepalived");
        keepalived::replace(&self.dir, RELEASE_FILE, &(ip::removal(self.shared, interface) + "\n"))?;
        Keepalived::start(&self.dir, &self.configuration(own), self.state())
    }

    fn configuration(&self, own: &InterfaceAddress) -> String {
        let members = self.members.borrow();
        plan::configuration(
            self.shared,
            self.router_id,
            own,
            &members,
            &self.dir,
            self.state().serves_reads(),
        )
    }

    /// Passes the node's state on to keepalived, and keeps the service's status up to date. `configured` is
    /// the board's own address in keepalived's configuration. Returns when its interface is no longer the right
    /// one, and fails if keepalived exits or freezes.
    async fn supervise(
        &mut self,
        keepalived: &mut Keepalived,
        mut configured: InterfaceAddress,
    ) -> io::Result<()> {
        let shared = self.shared;
        let interface = configured.interface.clone();
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut wakeups = None;
        let mut idle_ticks = 0;
        let mut has_worked = false;

        loop {
            keepalived.set_state(self.state())?;
            tokio::select! {
                status = keepalived.exited() => {
                    return Err(io::Error::other(format!("keepalived has ended ({})", status?)));
                }
                Ok(()) = self.checks.changed() => continue,
                _ = ticks.tick() => {}
            }

            let assigned = subnet::assigned()?;
            let own = match subnet::own_address(shared, &assigned) {
                Ok(own) if own.interface == interface => own,
                _ => return Ok(()),
            };
            let is_held = assigned.iter().any(|own| own.is_shared(shared));
            let state = self.state();

            // Detect a frozen keepalived. While the node is down and the address is released, keepalived has
            // nothing to do, so those ticks do not count.
            let last_wakeups = wakeups;
            let should_run = is_held || state != NodeState::Down;
            wakeups = keepalived.wakeups();
            idle_ticks =
                if should_run && wakeups.is_some() && wakeups == last_wakeups { idle_ticks + 1 } else { 0 };
            has_worked |= last_wakeups.is_some() && wakeups > last_wakeups;
            if idle_ticks >= FROZEN_TICKS {
                return Err(io::Error::other("keepalived is frozen"));
            }

            // A reload restarts the wait for a silent holder. A board that stands by sends nothing, so it is
            // reloaded only to listen at a new address.
            if is_held || has_worked && own != configured {
                keepalived.reconfigure(self.configuration(&own))?;
                configured = own;
            }

            let is_ready = is_held || has_worked && state != NodeState::Down;
            self.service.send_replace(if is_ready { AddressService::Ready } else { AddressService::Waiting });
            self.set_status(if is_held {
                format!("holding {shared} on {interface}")
            } else if state == NodeState::Down {
                format!("not taking {shared}: {NODE_DOWN}")
            } else if !has_worked {
                format!("not taking {shared}: keepalived is starting")
            } else if state == NodeState::ReadOnly {
                format!("standing by for {shared} on {interface}; this board cannot store uploads")
            } else if state == NodeState::Incomplete {
                format!("standing by for {shared} on {interface}; some cameras would fail here")
            } else {
                format!("standing by for {shared} on {interface}")
            });
        }
    }

    fn state(&self) -> NodeState {
        self.checks.borrow().state()
    }

    /// Sets the line that `systemctl status` shows. Returns whether it has changed.
    fn set_status(&mut self, status: String) -> bool {
        let is_new = status != self.status;
        if is_new {
            let _ = sd_notify::notify(&[NotifyState::Status(&status)]);
            self.status = status;
        }
        is_new
    }
}
