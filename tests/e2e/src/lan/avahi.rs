//! Debian's avahi-daemon, the mDNS daemon that most boards run beside our nodes, on one board of a LAN.
//!
//! It runs from the unpacked package with its own /run and without D-Bus, so that it does not disturb an
//! avahi-daemon of the machine itself.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::Board;
use crate::prerequisites::fetched;

/// Starts the daemon with a private /run and our own user and group files. `$1` is the directory with the
/// configuration files, `$2` the library path, and `$3` the program.
const SCRIPT: &str = r#"
mount -t tmpfs tmpfs /run && mount --bind "$1/passwd" /etc/passwd && mount --bind "$1/group" /etc/group || exit 1
export LD_LIBRARY_PATH="$2"
exec "$3" --no-drop-root --no-chroot --no-rlimits --file "$1/avahi.conf"
"#;
/// The time limit for resolving a host. It is long, because the daemon itself reports after 5 s that nobody
/// has answered.
const ANSWER_TIMEOUT_S: u64 = 15;

/// A running avahi-daemon, which is killed on drop.
#[derive(Debug)]
pub struct Avahi {
    process: Child,
    log: PathBuf,
}

impl Avahi {
    /// Starts the daemon, which gives the board the name `name`.local. Its files are put below `dir`.
    pub fn start(board: &Board, name: &str, dir: &Path) -> Avahi {
        let dir = dir.join(format!("avahi-{name}"));
        fs::create_dir_all(&dir).expect("the scratch directory is writable");
        let write = |file: &str, text: String| {
            fs::write(dir.join(file), text).expect("the scratch directory is writable")
        };
        let with_line =
            |file: &str, line: &str| format!("{}{line}\n", fs::read_to_string(file).unwrap_or_default());
        write("passwd", with_line("/etc/passwd", "avahi:x:65533:65533::/:/bin/false"));
        write("group", with_line("/etc/group", "avahi:x:65533:"));
        write("avahi.conf", format!("[server]\nhost-name={name}\nenable-dbus=no\n"));

        let log = dir.join("log");
        let log_file =
            File::options().create(true).append(true).open(&log).expect("the scratch directory is writable");
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", SCRIPT, "sh"])
            .arg(&dir)
            .arg(library_path())
            .arg(program())
            .stdin(Stdio::null());
        command.stdout(log_file.try_clone().expect("a second handle")).stderr(log_file);
        let process = board.network.run(|| command.spawn()).expect("it starts");

        Avahi { process, log }
    }

    /// Returns whether the daemon has completed its startup.
    pub fn is_up(&self) -> bool {
        self.log_text().contains("Server startup complete")
    }

    /// Asks the daemon for a host's address, as a program on the same board would. The error is the daemon's
    /// answer, or the reason why there was none.
    pub fn resolve(&self, host: &str) -> Result<Ipv4Addr, String> {
        let daemon_root = PathBuf::from(format!("/proc/{}/root", self.process.id()));
        let socket = daemon_root.join("run/avahi-daemon/socket");
        let ask = || -> std::io::Result<String> {
            let mut stream = UnixStream::connect(&socket)?;
            stream.set_read_timeout(Some(Duration::from_secs(ANSWER_TIMEOUT_S)))?;
            stream.write_all(format!("RESOLVE-HOSTNAME-IPV4 {host}\n").as_bytes())?;
            let mut line = String::new();
            BufReader::new(stream).read_line(&mut line)?;
            Ok(line)
        };

        let answer = ask().map_err(|error| error.to_string())?;
        // A successful answer begins with `+` and ends with the address.
        let address = answer.strip_prefix('+').and_then(|answer| answer.split_whitespace().last());
        address.and_then(|address| address.parse().ok()).ok_or(answer)
    }

    pub fn log_text(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Avahi {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn program() -> PathBuf {
    fetched("avahi/unpacked/usr/sbin/avahi-daemon", "lan")
}

/// Returns the daemon's `LD_LIBRARY_PATH`. It lists all subdirectories of the package's library directories,
/// one of which is named after the architecture.
fn library_path() -> String {
    let roots = ["usr/lib", "lib"].map(|root| fetched("avahi/unpacked", "lan").join(root));
    let dirs = roots
        .iter()
        .flat_map(|root| fs::read_dir(root).into_iter().flatten().flatten())
        .map(|entry| entry.path());
    dirs.map(|dir| dir.to_string_lossy().into_owned()).collect::<Vec<_>>().join(":")
}
