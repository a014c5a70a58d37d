//! Every command in the table of `e2e::long_running` sleeps when idle, outlives its certificate, and never hangs.

use std::fs;
use std::time::{Duration, Instant};

use client::admission::local_status;
use e2e::long_running::{Started, start_all};
use e2e::web::Program;
use e2e::{
    Cluster, Discovery, FakeClock, Namespace, Node, binary, eventually, expect_exit, free_ports, token_in,
};
use rustix::process::Signal;
use tokio::time::sleep;

use crate::keys::{LIMIT_S, TIMEOUT};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
/// A command that still runs after this time has renewed its lock.
const LEASE: Duration = Duration::from_secs(30);
/// Long enough for a jump in time to be noticed. A node notices a new cluster time within 5 s, and each
/// command has a shorter timer.
const NOTICE: Duration = Duration::from_secs(6);
const SAMPLES: u32 = 200;
const SAMPLE_PERIOD: Duration = Duration::from_millis(97);
const WAKEUPS_MAX_PER_S: u64 = 30;

/// Who runs the commands.
#[derive(Clone, Copy)]
enum User {
    /// On the first board, with a certificate for a day.
    Root,
    /// With a login of its own, and without `--addr`.
    LoggedIn,
}

/// A closed cluster of three at which all commands run.
struct Site {
    commands: Vec<Started>,
    root: Program,
    node_clocks: Vec<FakeClock>,
    command_clock: FakeClock,
    cluster: Cluster,
}

impl Site {
    async fn new(test: &str, user: User) -> Site {
        let mut cluster = Cluster::new(test, 3, Discovery::Mdns).with_slow_timing();
        let dir = cluster.path().join("commands");
        let command_clock = FakeClock::new(&dir);
        let mut node_clocks = Vec::new();
        for node in &mut cluster.nodes {
            let clock = FakeClock::new(&dir.join(&node.name));
            node.env.extend(clock.env());
            node_clocks.push(clock);
        }
        let cluster = cluster.closed().await;

        let root = Program::at(binary("client"), &dir)
            .with("RUSTY_KV_SOCKET", &cluster.nodes[0].socket().to_string_lossy());
        let mut site = Site { commands: Vec::new(), root, node_clocks, command_clock, cluster };
        site.transfer_to(0).await;

        let mut count = 0;
        let next_user = || {
            count += 1;
            site.with_clock(match user {
                User::Root => site.root.clone(),
                User::LoggedIn => site.log_in(&format!("user{count}")),
            })
        };
        site.commands = start_all(&dir, &site.root, next_user).await;
        site
    }

    fn with_clock(&self, program: Program) -> Program {
        self.command_clock.env().iter().fold(program, |program, (name, value)| program.with(name, value))
    }

    fn log_in(&self, name: &str) -> Program {
        let dir = self.cluster.path().join("commands");
        let home = dir.join(name);
        fs::create_dir_all(&home).unwrap();
        let user = Program::at(binary("client"), &dir).with("HOME", &home.to_string_lossy());
        let token = token_in(&self.root.run_ok(&["token", "new", "--client", "--role", "admin"]));
        user.run_ok(&["--addr", &self.cluster.addresses(), "login", &token]);
        user
    }

    async fn as_root(&self, args: &[&str]) {
        eventually(LIMIT_S, &args.join(" "), async || self.root.run(args), |run| run.status.success()).await;
    }

    async fn transfer_to(&self, index: usize) {
        self.as_root(&["leader", "transfer", &self.cluster.nodes[index].name]).await;
    }

    async fn cluster_time_s(&self) -> u64 {
        local_status(&self.cluster.nodes[0].socket(), TIMEOUT).await.unwrap().cluster_time_s
    }

    /// Advances the cluster time. The time passes on `follower`, which then leads and writes it to the log.
    /// On a leader, the jump would end all leases.
    async fn pass_time(&self, follower: usize, seconds: u64) {
        let end_s = self.cluster_time_s().await + seconds;
        self.node_clocks[follower].advance(seconds);
        self.transfer_to(follower).await;
        eventually(LIMIT_S, "the time is in the log", || self.cluster_time_s(), |now_s| *now_s >= end_s)
            .await;
        sleep(NOTICE).await;
    }

    /// Lets some hours pass for the commands, without giving them work.
    async fn idle_for_hours(&self) {
        for _ in 0..3 {
            self.command_clock.advance(HOUR_S);
            sleep(NOTICE).await;
        }
    }

    async fn assert_all_work(&mut self) {
        for command in &mut self.commands {
            command.assert_works().await;
        }
    }

    /// Restarts the nodes one by one, and asserts that every command still works. This forces new
    /// connections, and certificates are checked only when a connection begins.
    async fn assert_all_survive_new_connections(&mut self) {
        for index in 0..self.cluster.nodes.len() {
            self.cluster.nodes[index].stop(Signal::TERM);
            self.cluster.nodes[index].start();
            self.as_root(&["wait", "--healthy"]).await;
            self.assert_all_work().await;
        }

        sleep(LEASE).await;
        self.assert_all_work().await;
    }

    /// Kills all nodes, applies `meanwhile` to each, and starts them again. Each command must keep working or
    /// exit with its `exit_at_restart` code.
    async fn restart_all(&mut self, meanwhile: fn(&mut Node)) {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
        self.cluster.nodes.iter_mut().for_each(meanwhile);
        self.cluster.start();
        sleep(LEASE).await;

        for mut command in std::mem::take(&mut self.commands) {
            if command.works().await {
                self.commands.push(command);
            } else {
                let code = command.spec.exit_at_restart;
                command.assert_exits(code).await;
            }
        }
    }

    /// Kills all nodes, and recovers the cluster from the first. Each command must exit with its
    /// `exit_at_recovery` code, or keep working if it has none.
    async fn recover(&mut self) {
        self.cluster.nodes.iter_mut().for_each(Node::kill);
        let data = self.cluster.nodes[0].data_dir().to_string_lossy();
        let name = self.cluster.name();
        let mut recover = e2e::client_command(self.cluster.path(), &["--addr", &self.cluster.addresses()]);
        recover.args(["cluster", "recover", "--accept-loss", "--yes", name, "--data-dir", &data]);
        expect_exit(&recover.env("RUSTY_KV_CLUSTER_NAME", name).output().unwrap(), 0);
        self.cluster.nodes[0].start();
        sleep(LEASE).await;

        for mut command in std::mem::take(&mut self.commands) {
            if let Some(code) = command.spec.exit_at_recovery {
                command.assert_exits(Some(code)).await;
            } else {
                command.assert_works().await;
                self.commands.push(command);
            }
        }
    }
}

/// Runs a test in a network with only loopback, because commands search for the cluster on all interfaces.
fn at_site(name: &str, user: User, test: impl AsyncFnOnce(&mut Site) + Send) {
    Namespace::create().run(|| {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async { test(&mut Site::new(name, user).await).await });
    });
}

#[test]
#[ignore = "end-to-end"]
fn commands_sleep_when_idle() {
    at_site("long-idle", User::Root, async |site| {
        let begun = Instant::now();
        let wakeups_before: Vec<u64> = site.commands.iter().map(Started::wakeups).collect();
        let mut asleep = vec![0; site.commands.len()];
        for _ in 0..SAMPLES {
            sleep(SAMPLE_PERIOD).await;
            for (count, command) in asleep.iter_mut().zip(&site.commands) {
                *count += u32::from(command.is_asleep());
            }
        }

        for (index, command) in site.commands.iter().enumerate() {
            let rate = command.wakeups().saturating_sub(wakeups_before[index]) / begun.elapsed().as_secs();
            let seen = format!(
                "{}: {rate} wakeups a second, asleep {} of {SAMPLES} times",
                command.spec.name, asleep[index]
            );
            println!("{seen}");
            assert!(rate <= WAKEUPS_MAX_PER_S && asleep[index] > SAMPLES / 2, "{seen}");
        }

        site.assert_all_work().await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn commands_of_root_outlive_a_day() {
    at_site("long-day", User::Root, async |site| {
        site.pass_time(1, 17 * HOUR_S).await;
        site.idle_for_hours().await;
        // As if their board had been cut off, the commands get no chance to renew their certificates in time.
        site.pass_time(2, 3 * DAY_S).await;
        site.assert_all_survive_new_connections().await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn logins_outlive_a_year() {
    at_site("long-year", User::LoggedIn, async |site| {
        let [unused, laptop] = ["unused", "laptop"].map(|name| site.log_in(name));
        let old_watch = site.with_clock(laptop.clone()).start(&["watch", "none/", "--from", "0"]);
        eventually(LIMIT_S, "it watches", async || old_watch.printed(), |[out, _]| out.contains("current"))
            .await;

        let logins = site.cluster.path().join("commands/laptop/.config/rusty-kv/logins");
        fs::remove_dir_all(&logins).unwrap();
        site.log_in("laptop");
        let stored_id = || client::Logins::at(logins.clone()).load()[0].id();
        let new_id = stored_id();

        // A new authority makes the running commands renew their logins.
        site.as_root(&["ca", "rotate"]).await;
        site.idle_for_hours().await;
        assert_eq!(stored_id(), new_id, "renewing the old login must not replace the new one");

        site.pass_time(2, 370 * DAY_S).await;
        unused.run_ok(&["set", "season", "summer"]);
        site.assert_all_survive_new_connections().await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn commands_go_on_or_exit_after_all_boards_restart() {
    at_site("long-restart", User::Root, async |site| site.restart_all(|_| {}).await);
}

#[test]
#[ignore = "end-to-end"]
fn commands_find_boards_that_restart_at_new_addresses() {
    at_site("long-moved", User::LoggedIn, async |site| {
        site.restart_all(|node| [node.port] = free_ports()).await
    });
}

#[test]
#[ignore = "end-to-end"]
fn commands_go_on_or_exit_after_a_recovery() {
    for user in [User::Root, User::LoggedIn] {
        at_site("long-recover", user, async |site| site.recover().await);
    }
}
