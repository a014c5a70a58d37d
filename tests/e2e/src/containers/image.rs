//! The image of a newly flashed card: Debian, assembled on this machine from the packages that its own apt
//! sources offer.
//!
//! There is one image for each recipe, which the engine keeps. Boards start without any apt source, so they
//! cannot install packages from the network later.

use std::fs;
use std::process::{Command, Output};

use super::engine::Engine;
use crate::prerequisites::required;
use crate::scratch::Scratch;

/// The variants of the image.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Debian {
    Bookworm,
    /// Also has NetworkManager, as Raspberry Pi OS does, dnsmasq and ufw. None runs until a test starts it.
    Trixie,
    /// Reads `user-data` from `/boot/firmware`, as Raspberry Pi OS 13 does.
    TrixieWithCloudInit,
    /// Only the essential packages, apt and the user `pi`. It has no systemd, and does not boot.
    MinimalBookworm,
}

impl Debian {
    fn codename(self) -> &'static str {
        match self {
            Debian::Bookworm | Debian::MinimalBookworm => "bookworm",
            Debian::Trixie | Debian::TrixieWithCloudInit => "trixie",
        }
    }

    /// The packages, and the script that runs on the new file system.
    fn recipe(self) -> (String, String) {
        match self {
            Debian::Bookworm => (PACKAGES.into(), CUSTOMIZE.into()),
            Debian::Trixie => ([PACKAGES, NETWORK_PACKAGES].join(","), [CUSTOMIZE, NETWORK].concat()),
            Debian::MinimalBookworm => ("apt".into(), MINIMAL.into()),
            Debian::TrixieWithCloudInit => (CLOUD_INIT_PACKAGES.into(), [CUSTOMIZE, CLOUD_INIT].concat()),
        }
    }
}

/// The packages that Raspberry Pi OS also has, as far as the tests need them, some that many owners add,
/// keepalived for the shared address, and libfaketime, which lets programs see another year. (Ansible installs
/// packages through a Python module.)
const PACKAGES: &str = "systemd,systemd-sysv,dbus,openssh-server,sudo,ca-certificates,iproute2,procps,python3,python3-apt,python3-debian,\
    apt-utils,gpg,gpg-agent,needrestart,libfaketime,avahi-daemon,libnss-mdns,curl,keepalived";

/// Prepares the new file system. A flashed card has neither an identity nor an apt source, and its owner is
/// the user `pi`. The service's limits are set to values that a container allows. needrestart is not run
/// automatically, because it inspects every process after each call of apt.
const CUSTOMIZE: &str = r#"
set -eu
cd "$1"
: >etc/machine-id
rm -rf var/lib/dbus/machine-id etc/hostname etc/ssh/ssh_host_*
rm -rf etc/apt/sources.list etc/apt/sources.list.d/* etc/apt/apt.conf.d/99mmdebstrap etc/apt/apt.conf.d/99needrestart
mkdir -p etc/systemd/system/ssh.service.d etc/systemd/system/rusty-kv.service.d
printf '[Service]\nExecStartPre=\nExecStartPre=/usr/bin/ssh-keygen -A\n' >etc/systemd/system/ssh.service.d/flashed.conf
printf '[Service]\nLimitNOFILE=16384\nOOMScoreAdjust=0\n' >etc/systemd/system/rusty-kv.service.d/container.conf
chroot . useradd --create-home --shell /bin/bash --groups sudo pi
printf 'pi ALL=(ALL) NOPASSWD: ALL\n' >etc/sudoers.d/pi
"#;

const NETWORK_PACKAGES: &str = "network-manager,dnsmasq-base,ufw";

/// Disables NetworkManager, and keeps it from interfering once a test starts it: the engine configures the
/// interface, and owns /etc/resolv.conf and the host name.
const NETWORK: &str = r#"
chroot . systemctl disable NetworkManager.service NetworkManager-wait-online.service
printf '[main]\ndns=none\nhostname-mode=none\nno-auto-default=*\n' >etc/NetworkManager/conf.d/container.conf
"#;

const CLOUD_INIT_PACKAGES: &str =
    "systemd,systemd-sysv,dbus,openssh-server,sudo,ca-certificates,iproute2,procps,cloud-init";

/// Configures cloud-init. NoCloud is the only data source, so that cloud-init asks no metadata service.
/// Network and disks are left to the engine. The boot partition is a link to the board's own directory in
/// `GIVEN`.
const CLOUD_INIT: &str = r#"
cat >etc/cloud/cloud.cfg.d/99_board.cfg <<END
datasource_list: [NoCloud]
datasource: {NoCloud: {seedfrom: "file:///boot/firmware/"}}
network: {config: disabled}
growpart: {mode: "off"}
resize_rootfs: false
apt: {preserve_sources_list: true}
ssh_genkeytypes: [ed25519]
END
cat >etc/systemd/system/boot-partition.service <<'END'
[Unit]
DefaultDependencies=no
Before=cloud-init-main.service cloud-init-local.service
[Service]
Type=oneshot
ExecStart=-ln -sT /srv/given/%H /boot/firmware
[Install]
WantedBy=sysinit.target
END
chroot . systemctl enable boot-partition.service
"#;

/// Prepares the minimal image, whose init only keeps the container running.
const MINIMAL: &str = r#"
set -eu
cd "$1"
chroot . useradd --create-home pi
printf '#!/bin/sh\nexec sleep infinity\n' >sbin/init
chmod +x sbin/init
"#;

/// The image's start command. The engine mounts the control groups read-only, in this machine's layout, so
/// the command mounts them again in the layout with which Debian boots, before it runs init.
const START: &str = r#"CMD ["sh", "-c", "umount -R /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec /sbin/init"]"#;

/// Returns the name of the image, and builds the image if the engine lacks it. The name contains a hash of
/// the recipe, so a changed recipe gets a new image.
pub fn find_or_build(engine: &Engine, debian: Debian) -> String {
    let (packages, script) = debian.recipe();
    let recipe = blake3::hash([packages.as_str(), &script, START].concat().as_bytes()).to_hex();
    let name = format!("rusty-kv-board-{}:{}", debian.codename(), &recipe[..12]);
    if engine.ask(&["image", "inspect", &name]).is_ok() {
        return name;
    }

    let sources = sources(debian);
    let scratch = Scratch::new("board-image");
    let file = |name: &str| scratch.path().join(name).to_string_lossy().into_owned();
    let (customize, sources_file, tar) = (file("customize"), file("sources"), file("card.tar"));
    fs::write(&customize, script)
        .and_then(|()| fs::write(&sources_file, sources))
        .expect("the scratch directory is writable");

    let mut make = Command::new(required("mmdebstrap"));
    make.args(["--quiet", "--variant=apt", "--dpkgopt=force-unsafe-io"]).arg(format!("--include={packages}"));
    make.args(apt_options()).arg(format!("--customize-hook=sh {customize} \"$1\"")).args([
        debian.codename(),
        &tar,
        &sources_file,
    ]);
    assert_success(&make.output().unwrap_or_else(|error| panic!("mmdebstrap does not start: {error}")));

    assert_success(&engine.run(&[
        "import",
        "--change",
        "ENV container=docker",
        "--change",
        START,
        &tar,
        &name,
    ]));
    name
}

/// Panics if a step of the build has failed. A machine that gets this far has all prerequisites, so the fault
/// is in the recipe or the network.
#[track_caller]
fn assert_success(output: &Output) {
    assert!(
        output.status.success(),
        "the card's image cannot be made: {}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// The machine's own apt sources, with its release name replaced by the wanted one.
fn sources(debian: Debian) -> String {
    let format = "deb $(REPO_URI) $(CODENAME) $(COMPONENT)";
    let list = || {
        stdout_of("apt-get", &["indextargets", "--format", format, "Created-By: Packages", "Origin: Debian"])
    };
    let mut entries = list();
    if entries.is_empty() {
        // apt knows the origin of a source only after it has downloaded the package lists.
        stdout_of("apt-get", &["update"]);
        entries = list();
    }
    assert!(
        !entries.is_empty(),
        "boards are made of Debian's packages, and this machine's apt sources offer none"
    );

    let own_codename = stdout_of("sh", &["-c", ". /etc/os-release && echo $VERSION_CODENAME"]);
    entries.replace(own_codename.trim(), debian.codename())
}

/// Options for `mmdebstrap` that pass on this machine's apt settings: its proxies, and whether it checks the
/// age of package lists.
fn apt_options() -> Vec<String> {
    let wanted = ["Acquire::http", "Acquire::https", "Acquire::Check-Valid-Until", "Acquire::Check-Date"];
    let settings =
        stdout_of("apt-config", &[&["dump", "--no-empty", "--format", "%F \"%v\"%n"], &wanted[..]].concat());
    settings.lines().map(|option| format!("--aptopt={option}")).collect()
}

/// Runs a program, and returns its standard output, whatever its exit code.
fn stdout_of(program: &str, args: &[&str]) -> String {
    let output = Command::new(program)
        .args(args)
        .output()
        .unwrap_or_else(|error| panic!("{program} does not start: {error}"));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
