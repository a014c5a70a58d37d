//! A card that loses power: a separate ext4 file system that loses all unsynced data in a power cut. Needs
//! root.
//!
//! A cut shuts the file system down before its journal is flushed, as pulling the plug does. The data that
//! the kernel still held is discarded when the card is mounted again. The file system never syncs by itself,
//! which would hide a missing sync: its journal commits only on request, and renaming a file over another
//! does not flush it.
//!
//! Cards are mounted in their own mount namespace. A program that creates a mount namespace, such as a
//! container or another test, copies every mount that it sees. As long as one copy exists, a file system that
//! was shut down stays alive and would be mounted again in that state.
//!
//! Cards that lie about syncs are not simulated. Everything that reached the loop device is kept, whether or
//! not a flush followed.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::files::files_below;
use crate::output::run_tool;
use crate::prerequisites::{require_root, required};

/// A simulated memory card: an ext4 image on a loop device.
#[derive(Debug)]
pub struct Card {
    image: PathBuf,
    /// The mount point in the holder's namespace.
    mount: PathBuf,
    /// The top directory, held open so that a cut takes one call. `None` while the card has no power.
    top: Option<File>,
    is_frozen: bool,
    /// The process that keeps the card's mount namespace alive.
    holder: Child,
}

const MOUNT_OPTIONS: &str = "loop,commit=300,noauto_da_alloc";
const INODES: &str = "32768";
const JOURNAL_MIB: &str = "size=32";
/// How long unmounting is retried. The kernel may still be busy with the resources of a killed process.
const UMOUNT_LIMIT_MS: u64 = 20_000;
const POLL_MS: u64 = 5;
/// The script of the holder, which ends with the test, however the test ends. The holder runs in its own
/// process group, so that it survives even a SIGKILL of the test and can clean up.
const HOLDER: &str = r#"echo ready; cat >/dev/null; fsfreeze --unfreeze "$1"; umount -l "$1""#;

impl Card {
    /// Creates and mounts a blank card of at most `bytes`.
    pub fn insert(dir: &Path, name: &str, bytes: u64) -> Card {
        require_root();
        let (image, mount) = (dir.join(format!("{name}.img")), dir.join(name));
        File::create(&image)
            .and_then(|file| file.set_len(bytes))
            .and_then(|()| fs::create_dir(&mount))
            .expect("the scratch directory is writable");

        // Initializes everything now, so that no background work runs later.
        let eager_init = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        run_tool(
            Command::new(required("mkfs.ext4"))
                .args(["-q", "-m", "0", "-N", INODES, "-J", JOURNAL_MIB, "-E", eager_init])
                .arg(&image),
        )
        .expect("the image can be formatted");

        let holder = spawn_holder(&mount);
        let mut card = Card { image, mount, top: None, is_frozen: false, holder };
        card.mount().expect("the image can be mounted");
        card
    }

    /// The path for processes that were started with [`enter`](Card::enter).
    pub fn path(&self) -> &Path {
        &self.mount
    }

    /// The path for other processes, such as the test.
    pub fn seen_from_outside(&self) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{}", self.holder.id(), self.mount.display()))
    }

    /// The words to put before a command so that it sees the card.
    pub fn enter(&self) -> Vec<String> {
        vec!["nsenter".into(), format!("--mount=/proc/{}/ns/mnt", self.holder.id()), "--".into()]
    }

    /// Counters of reads, writes and flushes. If they do not change between two calls, nobody is using the
    /// card.
    pub fn activity(&self) -> String {
        fs::read_to_string(format!("/sys/block/{}/stat", self.device()))
            .expect("a block device has statistics")
    }

    /// Every file and its length in bytes, as processes see them.
    pub fn files(&self) -> BTreeMap<PathBuf, u64> {
        files_below(&self.seen_from_outside()).into_iter().map(|(path, meta)| (path, meta.len())).collect()
    }

    /// Makes everything that was written so far durable.
    pub fn sync(&self) {
        rustix::fs::syncfs(self.top.as_ref().expect("a card that is in")).expect("it can be synced");
    }

    /// Cuts the power: from now on nothing reaches the card.
    pub fn cut(&mut self) {
        let top = self.top.take().expect("a card that is in");
        shut_down(&top).unwrap_or_else(|error| panic!("{}: {error}", self.mount.display()));
        self.thaw();
    }

    /// Blocks every write, until [`thaw`](Card::thaw) or a cut.
    pub fn freeze(&mut self) {
        self.assert_mounted();
        run_tool(self.command_inside("fsfreeze").arg("--freeze").arg(&self.mount)).expect("it can be frozen");
        self.is_frozen = true;
    }

    /// Lets writes continue. Does nothing unless the card is frozen.
    pub fn thaw(&mut self) {
        if std::mem::take(&mut self.is_frozen) {
            run_tool(self.command_inside("fsfreeze").arg("--unfreeze").arg(&self.mount))
                .expect("it was frozen");
        }
    }

    /// Reports an error to the file system, which then refuses every write until the power is cut and
    /// restored.
    pub fn turn_read_only(&self) {
        self.assert_mounted();
        run_tool(self.command_inside("mount").args(["-o", "remount,errors=remount-ro"]).arg(&self.mount))
            .expect("it is mounted");
        fs::write(format!("/sys/fs/ext4/{}/trigger_fs_error", self.device()), "a test")
            .expect("root may report an error");
    }

    /// Asserts that the card is mounted and has power. Without a mounted card, a command on the mount point
    /// would affect the machine's own disk.
    fn assert_mounted(&self) {
        assert!(self.top.is_some() && self.device().starts_with("loop"), "{self:?}");
    }

    /// Restores the power after a cut. All processes that used the card must have ended.
    pub fn restore(&mut self) {
        self.umount().and_then(|()| self.mount()).unwrap_or_else(|error| panic!("{error}"));
    }

    fn mount(&mut self) -> Result<(), String> {
        run_tool(
            self.command_inside("mount")
                .args(["-t", "ext4", "-o", MOUNT_OPTIONS])
                .arg(&self.image)
                .arg(&self.mount),
        )?;

        let top = File::open(self.seen_from_outside()).map_err(|error| error.to_string())?;
        rustix::fs::syncfs(&top)
            .map_err(|error| format!("{} cannot be synced after mounting: {error}", self.mount.display()))?;
        self.top = Some(top);
        Ok(())
    }

    fn umount(&mut self) -> Result<(), String> {
        self.top = None;
        let end = Instant::now() + Duration::from_millis(UMOUNT_LIMIT_MS);
        loop {
            match run_tool(self.command_inside("umount").arg(&self.mount)) {
                Err(_) if Instant::now() < end => std::thread::sleep(Duration::from_millis(POLL_MS)),
                result => return result,
            }
        }
    }

    /// Builds a command that runs `program` in the card's mount namespace.
    fn command_inside(&self, program: &str) -> Command {
        let enter = self.enter();
        let mut command = Command::new(&enter[0]);
        command.args(&enter[1..]).arg(program);
        command
    }

    /// The name of the device, such as `loop3`.
    fn device(&self) -> String {
        let number = fs::metadata(self.seen_from_outside()).expect("it is mounted").dev();
        let link = fs::read_link(about_device(number));
        link.expect("a mounted device is known")
            .file_name()
            .expect("it has a name")
            .to_string_lossy()
            .into_owned()
    }
}

/// The sysfs directory of the block device with this number.
pub fn about_device(number: u64) -> PathBuf {
    format!("/sys/dev/block/{}:{}", rustix::fs::major(number), rustix::fs::minor(number)).into()
}

impl Drop for Card {
    fn drop(&mut self) {
        self.top = None;
        // The holder unmounts the card and exits when its input closes.
        drop(self.holder.stdin.take());
        let _ = self.holder.wait();
    }
}

/// Starts the holder in a new mount namespace, and waits until the namespace exists.
fn spawn_holder(mount: &Path) -> Child {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--propagation", "private", "sh", "-c", HOLDER, "holder"]).arg(mount);
    let spawned =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).process_group(0).spawn();
    let mut holder = spawned.unwrap_or_else(|error| panic!("unshare does not start: {error}"));

    let mut ready = String::new();
    let read = BufReader::new(holder.stdout.take().expect("piped")).read_line(&mut ready);
    if !read.is_ok_and(|bytes| bytes > 0) {
        panic!("a mount namespace needs root: unshare ended with {:?}", holder.wait());
    }
    holder
}

/// Shuts down the file system of `top` without flushing its journal, by `EXT4_IOC_SHUTDOWN`
/// (linux/fs/ext4/ext4.h).
#[allow(unsafe_code)]
pub fn shut_down(top: impl AsFd) -> io::Result<()> {
    const SHUTDOWN: rustix::ioctl::Opcode = 0x8004_587d;
    const NO_LOG_FLUSH: u32 = 2;
    // SAFETY: the kernel reads one u32 at the pointer and does not keep the pointer. On file systems other
    // than ext4 the call returns an error.
    unsafe { rustix::ioctl::ioctl(top, rustix::ioctl::Setter::<SHUTDOWN, u32>::new(NO_LOG_FLUSH)) }?;
    Ok(())
}
