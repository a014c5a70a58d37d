//! One board: a container with its own storage, in which the test can run commands as root.

use std::fs;
use std::io::Write;
use std::net::Ipv4Addr;
use std::process::{Output, Stdio};

use super::{GIVEN, Testbed};
use crate::deadline::eventually;
use crate::output::output_text;

/// The limit for booting, for which systemd usually needs a second or two.
const BOOT_LIMIT_S: u64 = 60;
/// The board's network interface, which has the same name as on a Raspberry Pi.
const INTERFACE: &str = "eth0";
/// The permissions that systemd needs in a container, and the signal that stops it.
const SYSTEMD_OPTIONS: &[&str] = &[
    "--cap-add=SYS_ADMIN",
    "--cap-add=NET_ADMIN",
    "--cap-add=SYS_PTRACE",
    "--security-opt=seccomp=unconfined",
    "--security-opt=apparmor=unconfined",
    "--cgroupns=private",
    "--tmpfs=/run",
    "--stop-signal=SIGRTMIN+3",
];

/// A board's container, which is removed with its storage when this is dropped.
#[derive(Debug)]
pub struct Board<'a> {
    pub name: String,
    testbed: &'a Testbed,
    container: String,
}

impl<'a> Board<'a> {
    /// Starts a container with the host name `name`, without waiting for it to boot.
    pub(super) fn switch_on(testbed: &'a Testbed, name: &str) -> Board<'a> {
        let container = format!("{}-{name}", testbed.name);
        let given = format!("--volume={}:{GIVEN}:ro", testbed.given().display());
        let label = format!("--label={}", testbed.name);
        let network = format!("--network={}", testbed.name);
        let run_args =
            ["run", "--detach", "--name", &container, "--hostname", name, &label, &network, &given];
        let disk = testbed.disks.get(name).map(|device| format!("--device={device}:/dev/sda1"));

        testbed
            .engine
            .ask(&[&run_args, SYSTEMD_OPTIONS, disk.as_deref().as_slice(), &[&testbed.image]].concat())
            .expect("a container can be started");
        Board { name: name.into(), testbed, container }
    }

    /// Waits until all services that start at boot are up.
    pub async fn booted(&self) {
        let state = async || self.run(&["systemctl", "is-system-running"]);
        eventually(BOOT_LIMIT_S, &format!("{} has booted", self.name), state, |state| {
            state.stdout == b"running\n"
        })
        .await;
    }

    /// Runs a command as root.
    pub fn run(&self, words: &[&str]) -> Output {
        self.testbed.engine.run(&[&["exec", &self.container], words].concat())
    }

    /// Runs a command, checks its exit code, and returns all its output.
    #[track_caller]
    pub fn exec(&self, words: &[&str], code: i32) -> String {
        let output = self.run(words);
        let printed = output_text(&output);
        assert_eq!(output.status.code(), Some(code), "{}: {words:?}: {printed}", self.name);
        printed
    }

    /// Runs a script as the user `pi` in a login shell, and returns all its output. Every command must
    /// succeed.
    #[track_caller]
    pub fn shell(&self, script: &str) -> String {
        self.exec(&["runuser", "--login", "pi", "--shell", "/bin/sh", "-c", &format!("set -e\n{script}")], 0)
    }

    /// Installs a package from the repository that the testbed has published.
    #[track_caller]
    pub fn install(&self, package: &str) {
        self.exec(&["cp", &format!("{GIVEN}/apt/rusty-kv.sources"), "/etc/apt/sources.list.d"], 0);
        self.exec(&["apt-get", "update"], 0);
        self.exec(&["apt-get", "install", "--yes", package], 0);
    }

    /// Creates or overwrites a file as root.
    pub fn write(&self, path: &str, content: &[u8]) {
        let mut command = self.testbed.engine.command(&[
            "exec",
            "--interactive",
            &self.container,
            "sh",
            "-c",
            r#"cat >"$1""#,
            "sh",
            path,
        ]);

        let mut cat = command.stdin(Stdio::piped()).spawn().expect("it has started before");
        cat.stdin.take().expect("piped").write_all(content).expect("the board reads");
        assert!(cat.wait().expect("it ends").success(), "{}: {path} cannot be written", self.name);
    }

    /// A property of a systemd unit, as printed by `systemctl show --property`.
    pub fn property(&self, unit: &str, property: &str) -> String {
        self.exec(&["systemctl", "show", "--value", "--property", property, unit], 0).trim().to_owned()
    }

    /// The current IP address. If the board has several, returns all of them, separated by spaces.
    pub fn address(&self) -> String {
        self.exec(&["hostname", "--all-ip-addresses"], 0).trim().to_owned()
    }

    /// Kills all processes of the board at once. Everything that they had written is kept.
    pub fn cut_power(&self) {
        self.testbed.engine.ask(&["kill", &self.container]).expect("a running container can be killed");
    }

    /// Starts the board again after `cut_power`. The board may get another address.
    pub fn restore_power(&self) {
        self.testbed.engine.ask(&["start", &self.container]).expect("a killed container can be started");
    }

    /// Changes the address, as DHCP may do, to one in any /24 network. The old address is gone at once.
    pub fn move_to(&self, address: Ipv4Addr) {
        let script = r#"ip address flush dev "$1" && ip address add "$2/24" broadcast + dev "$1" && ip route add default dev "$1""#;
        self.exec(&["sh", "-c", script, "sh", INTERFACE, &address.to_string()], 0);
    }
}

impl Drop for Board<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let journal = self.run(&["journalctl", "--no-pager", "--output=short-precise"]).stdout;
            let _ = fs::write(self.testbed.scratch.path().join(format!("{}.journal", self.name)), journal);
        }
        let _ = self.testbed.engine.ask(&["rm", "--force", "--volumes", &self.container]);
    }
}
