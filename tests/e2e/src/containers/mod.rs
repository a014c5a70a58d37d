//! Complete boards: containers that run Debian with systemd, apt and sshd, on their own network inside this
//! machine. Needs root and a container engine.
//!
//! - Each is like a board whose card was just flashed: it has its own identity, a user `pi` who may do
//!   everything with `sudo`, and no apt source.
//! - Boards reach each other, also by multicast, and this machine, but nothing else. Files that a test puts
//!   into [`Testbed::given`] appear on all boards at [`GIVEN`].
//! - The containers, the network and an engine that was started for them end with the test, however it ends.
//!   The journals of a failed test are kept.
//!
//! Limits of these tests: a container may not be allowed to raise limits, so a drop-in of the image relaxes
//! the service's LimitNOFILE and OOMScoreAdjust. IPAddressDeny may have no effect, nor may limits that depend
//! on the kernel's control groups, such as those on memory. A killed container loses the memory of its
//! processes, but nothing that they had written; cards that lose unsynced data are simulated elsewhere.

mod board;
mod cleanup;
mod engine;
mod image;
mod product;
mod release;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::binaries::{binary, dist_dir};
use crate::output::{output_text, run_tool};
use crate::prerequisites::{require_root, required};
use crate::scratch::Scratch;

pub use board::Board;
pub use image::Debian;
pub use product::ProductContainers;
pub use release::repack;

use engine::Engine;

/// Where boards see the files that the test gives them, read-only.
pub const GIVEN: &str = "/srv/given";
/// The length of the part of a network's id that is in the name of its bridge.
const SHORT_ID_CHARS: usize = 12;

/// A set of boards with a network.
#[derive(Debug)]
pub struct Testbed {
    // Declared first, so that the engine ends before the directory that is mounted into the boards is
    // removed.
    engine: Engine,
    scratch: Scratch,
    /// The name of the network. The names of all containers begin with it.
    name: String,
    image: String,
    /// Loop devices, by the name of their board.
    disks: BTreeMap<String, String>,
}

impl Testbed {
    /// Creates the network, without any board.
    pub fn set_up(test: &str, debian: Debian) -> Testbed {
        require_root();
        let mut engine = Engine::find_or_start();
        let image = image::find_or_build(&engine, debian);

        let scratch = Scratch::new(test);
        let name = scratch.path().file_name().expect("it has a name").to_string_lossy().into_owned();
        fs::create_dir(scratch.path().join("given")).expect("the scratch directory is writable");

        create_network(&mut engine, &name);
        // Removes the containers that are still running if the test is killed.
        engine.defer(&format!(
            "docker ps --all --quiet --filter label={name} | xargs --no-run-if-empty \
                                    docker rm --force --volumes"
        ));
        Testbed { engine, scratch, name, image, disks: BTreeMap::new() }
    }

    /// The directory whose contents all boards see.
    pub fn given(&self) -> PathBuf {
        self.scratch.path().join("given")
    }

    /// Makes an apt repository of the stage's packages, which replaces the previous one. A
    /// board uses it if it has the file `apt/rusty-kv.sources` from the given directory among its sources.
    pub fn publish(&self) {
        self.publish_from(&dist_dir());
    }

    /// Publishes the same programs as a new version, which replaces the previous ones.
    pub fn publish_as(&self, version: &str) {
        self.publish_changed(version, |_| {});
    }

    /// Publishes a new version after `change` has modified the unpacked files of each package.
    pub fn publish_changed(&self, version: &str, change: impl Fn(&Path)) {
        let packages = self.scratch.path().join(version);
        repack(&packages, version, change);
        self.publish_from(&packages);
    }

    /// Makes the boards' apt repository from the packages in this directory.
    fn publish_from(&self, packages: &Path) {
        let (repository, keys) = (self.given().join("apt"), self.scratch.path().join("keys"));
        let mut make = Command::new(binary("xtask"));
        make.arg("repo").arg("--packages").arg(packages).arg("--out").arg(repository).arg("--keys").arg(keys);
        let output = make.arg("--url").arg(format!("file://{GIVEN}/apt")).output().expect("it starts");
        assert!(output.status.success(), "no repository: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Makes an empty ext4 file system, which the board of this name will have as `/dev/sda1`.
    pub fn add_disk(&mut self, board: &str, bytes: u64) {
        let image = self.scratch.path().join(format!("{board}.img"));
        File::create(&image).and_then(|file| file.set_len(bytes)).expect("the scratch directory is writable");
        run_tool(Command::new(required("mkfs.ext4")).arg("-q").arg(&image))
            .expect("the image can be formatted");

        let losetup = Command::new("losetup").args(["--find", "--show"]).arg(&image).output();
        let losetup = losetup.expect("losetup starts");
        assert!(losetup.status.success(), "{}", output_text(&losetup));
        let device = String::from_utf8_lossy(&losetup.stdout).trim().to_owned();
        self.engine.defer(&format!("losetup --detach {device}"));
        self.disks.insert(board.into(), device);
    }

    /// Starts a board with this host name and a new card.
    pub fn board(&self, name: &str) -> Board<'_> {
        Board::switch_on(self, name)
    }
}

/// Creates a network with multicast, which is removed when the test ends. The network is internal: nothing is
/// forwarded to other networks.
fn create_network(engine: &mut Engine, name: &str) {
    engine.defer(&format!("docker network rm {name}"));
    let id = engine.ask(&["network", "create", "--internal", name]).expect("a network can be made");

    let bridge = format!("br-{}", &id[..SHORT_ID_CHARS]);
    // The engine's own rules drop every packet that is not addressed to this network, and therefore mDNS.
    let rule = format!("DOCKER-USER --in-interface {bridge} --out-interface {bridge} --jump ACCEPT");
    engine.defer(&format!("iptables --wait --delete {rule}"));
    let insert = Command::new("iptables")
        .args(["--wait", "--insert"])
        .args(rule.split(' '))
        .output()
        .expect("every engine needs iptables");
    assert!(
        insert.status.success(),
        "multicast cannot be allowed: {}",
        String::from_utf8_lossy(&insert.stderr)
    );
}
