//! An administrator's computer with Ansible, and the boards that it sets up over SSH with the playbooks of
//! the collection.
//!
//! `cargo xtask test ansible` has installed Ansible and the collection in the target directory, and has made
//! the packages. The user's own settings of SSH and Ansible are neither read nor changed.

mod recorder;
mod run;

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Map, Value as Json, json};

use crate::binaries::target_dir;
use crate::containers::{Board, GIVEN, Testbed};
use crate::scratch::Scratch;

pub use recorder::Recorder;
pub use run::PlaybookRun;

/// The computer that runs Ansible, with the hosts that it manages.
///
/// The boards are in the group `rusty_kv`, and the laptop is in `rusty_kv_clients`. After changing either,
/// call [`write_inventory`](Controller::write_inventory).
pub struct Controller<'a> {
    // Declared first, so that the boards are dropped before their testbed.
    pub boards: Vec<Board<'a>>,
    pub laptop: Option<Board<'a>>,
    /// The board that serves packages to the others, once the playbook `publish` has run. If it is `None`,
    /// the boards find the packages in a local directory.
    pub repository: Option<&'static str>,
    /// Whether the laptop is also in the group `rusty_kv_capture`.
    pub laptop_captures: bool,
    testbed: &'a Testbed,
    home: Scratch,
}

impl<'a> Controller<'a> {
    /// Creates a controller with a new SSH key and no boards.
    pub fn new(testbed: &'a Testbed) -> Controller<'a> {
        let home = Scratch::new("controller");
        let keygen_status = Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-f"])
            .arg(home.path().join("key"))
            .status();
        assert!(keygen_status.expect("ssh-keygen starts").success());

        Controller {
            boards: Vec::new(),
            laptop: None,
            repository: None,
            laptop_captures: false,
            testbed,
            home,
        }
    }

    /// Creates a controller with the blank boards `pi1` to `pi3` and a laptop, all in the inventory.
    pub async fn with_three_boards_and_laptop(testbed: &'a Testbed) -> Controller<'a> {
        let mut controller = Controller::new(testbed);
        controller.boards = controller.flash(&["pi1", "pi2", "pi3"]).await;
        controller.laptop = controller.flash(&["laptop"]).await.pop();
        controller.write_inventory();
        controller
    }

    /// Starts boards with newly flashed cards, to which the owner of this controller can log in as `pi`.
    pub async fn flash(&self, names: &[&str]) -> Vec<Board<'a>> {
        let boards: Vec<Board<'a>> = names.iter().map(|name| self.testbed.board(name)).collect();
        for board in &boards {
            board.booted().await;
            board.exec(&["install", "-d", "-o", "pi", "-m", "700", "/home/pi/.ssh"], 0);
            board.write(
                "/home/pi/.ssh/authorized_keys",
                &fs::read(self.home.path().join("key.pub")).expect("it was made with the key"),
            );
        }
        boards
    }

    /// Writes the inventory of the current boards.
    pub fn write_inventory(&self) {
        let hosts = |boards: &mut dyn Iterator<Item = &Board<'a>>| -> Json {
            boards
                .map(|board| (board.name.clone(), json!({"ansible_host": board.address()})))
                .collect::<Map<_, _>>()
                .into()
        };
        let capture_host = if self.laptop_captures { self.laptop.as_ref() } else { None };
        let mut inventory = json!({
            "all": {"vars": {"ansible_user": "pi", "ansible_python_interpreter": "auto_silent", "ansible_pipelining": true, "ansible_ssh_timeout": 60}},
            "rusty_kv": {"hosts": hosts(&mut self.boards.iter())},
            "rusty_kv_clients": {"hosts": hosts(&mut self.laptop.iter())},
            "rusty_kv_capture": {"hosts": hosts(&mut capture_host.into_iter())},
        });

        match self.repository {
            Some(name) => inventory["rusty_kv_repository"] = json!({"hosts": {name: {}}}),
            None => {
                self.testbed.publish();
                let key = fs::read_to_string(self.testbed.given().join("apt/rusty-kv.asc"))
                    .expect("a repository publishes its key");
                inventory["all"]["vars"]["repo_url"] = format!("file://{GIVEN}/apt").into();
                inventory["all"]["vars"]["repo_key"] = key.into();
            }
        }

        fs::write(self.home.path().join("inventory.json"), inventory.to_string())
            .expect("the scratch directory is writable");
    }

    /// Runs a playbook of the collection until it ends.
    pub fn play(&self, name: &str, extra_args: &[&str]) -> PlaybookRun {
        PlaybookRun::of(self.playbook(name, extra_args))
    }

    /// Runs a playbook until it begins the `nth` task (counted from 1) whose name contains `step`. Then kills
    /// the playbook, as if the controller had gone to sleep.
    pub fn interrupt(&self, name: &str, extra_args: &[&str], step: &str, nth: usize) {
        let mut playbook = self
            .playbook(name, extra_args)
            .process_group(0)
            .stdout(Stdio::piped())
            .spawn()
            .expect("Ansible starts");

        let lines = BufReader::new(playbook.stdout.take().expect("piped")).lines().map_while(Result::ok);
        let begins_step = |line: &String| line.starts_with("TASK [") && line.contains(step);
        assert!(
            lines.filter(begins_step).nth(nth - 1).is_some(),
            "{name} has ended before it could be interrupted"
        );

        let group = Pid::from_child(&playbook);
        kill_process_group(group, Signal::KILL).expect("it is ours");
        playbook.wait().expect("it was killed");
    }

    /// Runs a shell command in `dir`, with Ansible but without the collection. SSH knows the boards as
    /// `NAME.local`.
    pub fn shell(&self, dir: &Path, line: &str) -> PlaybookRun {
        let mut hosts = String::new();
        for board in &self.boards {
            // Skip the shared address, which is a /32: a connection to it hangs when the address moves.
            let listing = board.exec(&["ip", "-4", "-brief", "address", "show", "eth0"], 0);
            let mut addresses = listing.split_whitespace().filter_map(|word| word.split_once('/'));
            let (own_address, _) = addresses.find(|(_, bits)| *bits != "32").expect("a board has an address");
            hosts += &format!("Host {}.local\n  HostName {own_address}\n", board.name);
        }
        let ssh_config = self.home().join("ssh_config");
        fs::write(&ssh_config, hosts).expect("the scratch directory is writable");

        let mut command = self.command(Path::new("sh"), &ssh_config);
        command.arg("-c").arg(format!("PATH=$0:$PATH; {line}")).arg(target_dir().join("ansible/venv/bin"));
        command.current_dir(dir).env("ANSIBLE_COLLECTIONS_PATH", self.home().join("no-collections"));
        PlaybookRun::of(command)
    }

    /// Builds the command that runs a playbook of the collection against the inventory.
    fn playbook(&self, name: &str, extra_args: &[&str]) -> Command {
        let ansible = target_dir().join("ansible");
        let mut command = self.command(&ansible.join("venv/bin/ansible-playbook"), Path::new("none"));
        command
            .arg(format!("rusty_kv.cluster.{name}"))
            .arg("--inventory")
            .arg(self.home().join("inventory.json"))
            .args(extra_args);
        command.env("ANSIBLE_COLLECTIONS_PATH", ansible.join("collections"));
        command
    }

    /// Builds a command that runs `program` in the environment of the controller's user.
    fn command(&self, program: &Path, ssh_config: &Path) -> Command {
        let home = self.home();
        let ssh = format!(
            "-F {} -o ControlMaster=auto -o ControlPersist=60s -o StrictHostKeyChecking=accept-new -o \
             UserKnownHostsFile={}",
            ssh_config.display(),
            home.join("known_hosts").display()
        );

        let mut command = Command::new(program);
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", home)
            .env("LC_ALL", "C.UTF-8");
        command.env("ANSIBLE_PRIVATE_KEY_FILE", home.join("key"));
        command.env("ANSIBLE_SSH_ARGS", ssh).env("ANSIBLE_NOCOLOR", "true");
        command.stdin(Stdio::null());
        command
    }

    /// The home directory of the controller's user, which contains the logins.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// The process ids of the nodes, which change when a node is restarted.
    pub fn processes(&self) -> Vec<String> {
        self.boards.iter().map(|board| board.property("rusty-kv", "MainPID")).collect()
    }

    /// The version of the package that is installed on each board.
    pub fn versions(&self) -> Vec<String> {
        let show = ["dpkg-query", "--show", "--showformat", "${Version}", "rusty-kv"];
        self.boards.iter().map(|board| board.exec(&show, 0)).collect()
    }
}
