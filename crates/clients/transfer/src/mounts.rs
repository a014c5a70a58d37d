//! The mount points of this machine, and which of them cannot be relied on to hold their usual disk.
//!
//! Each command has its own policy. Those that write a copy refuse a missing disk ([`check_listed`]), `sync`
//! keeps the keys of its files ([`MountTracker`]), and `capture` continues and moves its pictures when the
//! disk is back ([`depth`]).
//!
//! A disk is *listed* if it has a line in /etc/fstab. Its mount point is *bare* while nothing is mounted
//! there.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use client::{Error, Kind};

use crate::quote::quote;

const MOUNTINFO_PATH: &str = "/proc/self/mountinfo";
const FSTAB_PATH: &str = "/etc/fstab";
/// The directories in which desktops create `USER/LABEL` when a disk is plugged in, and remove it with the
/// disk.
const REMOVABLE_ROOTS: [&str; 2] = ["/media", "/run/media"];
/// The directories in which disks are mounted by hand and by desktops, without a line in /etc/fstab.
const USUAL_MOUNT_ROOTS: [&str; 3] = ["/mnt", "/media", "/run/media"];

/// A snapshot of the system's mounts, by mount point.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MountTable(BTreeMap<PathBuf, MountKind>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum MountKind {
    /// An ordinary mount, identified by its mount id and device number.
    Disk(Vec<u8>),
    /// An automounter mounts the disk on access, and the access fails if the disk is missing.
    OnDemand,
}

/// Follows the mount table while a command runs.
pub struct MountTracker {
    last: MountTable,
    /// The mount points that were bare at the start, or were mounted or unmounted since.
    unreliable: BTreeSet<PathBuf>,
}

impl MountTable {
    /// Reads the current mounts. The table is empty if the system does not show them.
    pub fn read() -> MountTable {
        MountTable::parse(&fs::read(MOUNTINFO_PATH).unwrap_or_default())
    }

    /// Parses mountinfo, whose lines are `ID PARENT DEVICE ROOT POINT OPTIONS... - TYPE ...`. Later mounts
    /// cover earlier ones, except that an automounter's mount point stays `OnDemand`.
    fn parse(text: &[u8]) -> MountTable {
        let mut table = BTreeMap::new();
        for fields in rows(text) {
            let [id, _, device, _, point, rest @ ..] = &fields[..] else { continue };
            let is_on_demand = rest.windows(2).any(|pair| pair[0] == b"-" && pair[1] == b"autofs");
            let mount =
                if is_on_demand { MountKind::OnDemand } else { MountKind::Disk([*id, *device].join(&b' ')) };

            let point = unescape(point);
            if table.get(&point) != Some(&MountKind::OnDemand) {
                table.insert(point, mount);
            }
        }
        MountTable(table)
    }

    /// Keeps only the mounts at and below this absolute path.
    pub fn below(self, folder: &Path) -> MountTable {
        self.filter(|point| point.starts_with(folder))
    }

    pub fn filter(mut self, is_wanted: impl Fn(&Path) -> bool) -> MountTable {
        self.0.retain(|point, _| is_wanted(point));
        self
    }

    /// Reads the mounts again, and returns the first of these mount points that no longer has the same disk.
    pub fn first_unmounted(&self) -> Option<&PathBuf> {
        if self.0.is_empty() {
            return None;
        }
        let now = MountTable::read();
        self.points().find(|point| now.0.get(*point) != self.0.get(*point))
    }

    pub fn points(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.keys()
    }

    /// Whether a [resolved](resolve) path is where disks are usually mounted, but on none of them.
    pub fn lacks_unlisted_disk(&self, path: &Path) -> bool {
        !self.0.is_empty() && USUAL_MOUNT_ROOTS.iter().any(|top| self.lacks_disk(Path::new(top), path))
    }

    /// Returns the bare mount point whose disk a resolved path belongs on, if there is one.
    fn bare_point_of(&self, path: &Path, fstab: &[u8]) -> Option<PathBuf> {
        self.bare_points(mount_points(fstab)).into_iter().find(|point| self.lacks_disk(point, path))
    }

    /// Whether `path` is below `top`, with nothing mounted from there down to it.
    fn lacks_disk(&self, top: &Path, path: &Path) -> bool {
        path.starts_with(top) && !self.points().any(|point| point.starts_with(top) && path.starts_with(point))
    }

    /// Returns those of the mount points at which nothing is mounted.
    fn bare_points(&self, points: Vec<PathBuf>) -> BTreeSet<PathBuf> {
        points
            .into_iter()
            // Without a table nothing is known, and in a chroot `/` is not listed.
            .filter(|point| !self.0.is_empty() && point.parent().is_some())
            // A mounted path is not resolved, because its server may hang.
            .filter(|point| !self.0.contains_key(point))
            .map(|point| resolve(&point))
            .filter(|point| !self.0.contains_key(point))
            .collect()
    }
}

impl MountTracker {
    /// Starts tracking, from the current mounts and /etc/fstab.
    pub fn read() -> MountTracker {
        MountTracker::new(MountTable::read(), &fs::read(FSTAB_PATH).unwrap_or_default())
    }

    fn new(table: MountTable, fstab: &[u8]) -> MountTracker {
        MountTracker { unreliable: table.bare_points(mount_points(fstab)), last: table }
    }

    /// Treats further mount points like those of /etc/fstab: the bare ones become unreliable.
    pub fn expect_disks(&mut self, points: Vec<PathBuf>) {
        self.unreliable.extend(self.last.bare_points(points));
    }

    /// Marks every mount point that differs between the last table and `now` as unreliable, for good.
    pub fn update(&mut self, now: MountTable) {
        let changed = self
            .last
            .points()
            .chain(now.points())
            .filter(|point| self.last.0.get(*point) != now.0.get(*point));
        self.unreliable.extend(changed.cloned());
        self.last = now;
    }

    /// Returns the unreliable mount point at or above a missing path, if there is one. The path must be
    /// absolute and free of links.
    pub fn unreliable_for(&self, missing: &Path) -> Option<PathBuf> {
        let known = missing.ancestors().find(|point| self.unreliable.contains(*point));
        known.or_else(|| self.is_removable(missing).then_some(missing)).map(PathBuf::from)
    }

    /// Whether `path` looks like a mount point that a desktop creates, such as `/media/USER/LABEL`.
    fn is_removable(&self, path: &Path) -> bool {
        let Some(parent) = path.parent() else { return false };
        let is_user = |name| name == "root" || Path::new("/home").join(name).is_dir();
        REMOVABLE_ROOTS.iter().any(|base| parent.parent() == Some(Path::new(base)))
            && !self.last.0.contains_key(parent)
            && parent.file_name().is_some_and(is_user)
    }
}

/// Fails if `dir`, which need not exist, belongs on a disk of /etc/fstab that is not mounted. A copy there
/// would fill the system's disk, and be hidden when the right disk comes back.
pub fn check_listed(dir: &Path) -> Result<(), Error> {
    let dir = resolve(dir);
    let fstab = fs::read(FSTAB_PATH).unwrap_or_default();
    let Some(point) = MountTable::read().bare_point_of(&dir, &fstab) else { return Ok(()) };

    let message = format!("the disk of {} is not mounted at {}", dir.display(), point.display());
    let next = format!(
        "plug it in and run `sudo mount {}`; if it is no longer used, remove its line from /etc/fstab",
        quote(&point.display().to_string())
    );
    Err(Error::new(Kind::File, message, next))
}

/// Returns how many directories are above the mount point of `path`, which must be on `device`.
pub fn depth(path: &Path, device: u64) -> io::Result<usize> {
    let is_on_other_disk = |dir: &&Path| fs::metadata(dir).is_ok_and(|dir| dir.dev() != device);
    Ok(fs::canonicalize(path)?.ancestors().filter(is_on_other_disk).count())
}

/// Makes a path absolute, and resolves the links in the part of it that exists.
pub fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.into());
    let resolved = path
        .ancestors()
        .find_map(|ancestor| Some(ancestor.canonicalize().ok()?.join(path.strip_prefix(ancestor).ok()?)));
    resolved.map_or(path, |resolved| resolved.components().collect())
}

/// Returns the absolute paths in the second column of /etc/fstab.
fn mount_points(fstab: &[u8]) -> Vec<PathBuf> {
    let entries = rows(fstab).filter(|fields| fields.len() > 1 && !fields[0].starts_with(b"#"));
    entries.map(|fields| unescape(fields[1])).filter(|point| point.is_absolute()).collect()
}

/// Splits a table into lines, and each line into its fields.
fn rows(text: &[u8]) -> impl Iterator<Item = Vec<&[u8]>> {
    let lines = text.split(|byte| *byte == b'\n');
    lines.map(|line| line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty()).collect())
}

/// Decodes the octal escapes in a path. Both mountinfo and fstab write a space as `\040`.
fn unescape(mut field: &[u8]) -> PathBuf {
    let mut path = Vec::new();
    while let [first, rest @ ..] = field {
        let digits =
            if *first == b'\\' { rest.get(..3).and_then(|digits| str::from_utf8(digits).ok()) } else { None };
        let escaped = digits.and_then(|digits| u8::from_str_radix(digits, 8).ok());
        path.push(escaped.unwrap_or(*first));
        field = if escaped.is_some() { &rest[3..] } else { rest };
    }
    OsString::from_vec(path).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "20 1 179:2 / / rw shared:1 - ext4 /dev/root rw\n";
    const USB: &str = "31 20 8:1 / /mnt/my\\040disk rw - vfat /dev/sda1 rw\n";
    const AUTO: &str = "32 20 0:40 / /mnt/nas rw - autofs systemd-1 rw\n";
    const NAS: &str = "33 32 0:41 / /mnt/nas rw - nfs4 nas:/ rw\n";

    fn table(lines: &[&str]) -> MountTable {
        MountTable::parse(lines.concat().as_bytes())
    }

    /// The unreliable mount point for a missing path, as text.
    fn point(mounts: &MountTracker, missing: &str) -> Option<String> {
        mounts.unreliable_for(Path::new(missing)).map(|point| point.display().to_string())
    }

    #[test]
    fn a_listed_disk_must_be_mounted() {
        let fstab =
            b"# a /srv/old ext4\r\nb / ext4\n/swap none swap\n\n  c\t/mnt/my\\040disk/ ext4 nofail\r\n";
        for dir in ["/mnt/my disk", "/mnt/my disk/home"].map(Path::new) {
            assert_eq!(table(&[ROOT]).bare_point_of(dir, fstab), Some("/mnt/my disk".into()));
            assert_eq!(table(&[ROOT, USB]).bare_point_of(dir, fstab), None);
        }
        for dir in ["/mnt/my disk2", "/srv/old/home", "/home/pi/backup"] {
            assert_eq!(table(&[ROOT]).bare_point_of(Path::new(dir), fstab), None, "{dir}");
        }
    }

    #[test]
    fn a_folder_below_mnt_needs_a_disk() {
        for (dir, lacks_disk) in [("/mnt/usb/home", true), ("/mnt/my disk/home", false), ("/srv/home", false)]
        {
            assert_eq!(table(&[ROOT, USB]).lacks_unlisted_disk(Path::new(dir)), lacks_disk, "{dir}");
        }
    }

    #[test]
    fn links_are_resolved() {
        let top = tempfile::tempdir().unwrap();
        let usb = top.path().canonicalize().unwrap().join("usb");
        let link = top.path().join("link");
        fs::create_dir(&usb).unwrap();
        std::os::unix::fs::symlink("usb", &link).unwrap();
        let fstab = format!("a {} ext4", link.display());
        assert_eq!(table(&[ROOT]).bare_point_of(&resolve(&link.join("home")), fstab.as_bytes()), Some(usb));
    }

    #[test]
    fn configured_but_not_mounted() {
        let fstab = b"#a /mnt/old ext4\nb / ext4\nc\t/mnt/my\\040disk/ vfat nofail\nd none swap\n";
        let mounts = MountTracker::new(table(&[ROOT]), fstab);
        assert!(point(&mounts, "/mnt/my disk/a/1.jpg").is_some());
        assert_eq!(point(&mounts, "/mnt/my disk2/1.jpg").or(point(&mounts, "/mnt/old/1.jpg")), None);
        assert_eq!(point(&MountTracker::new(table(&[ROOT, USB]), fstab), "/mnt/my disk/1.jpg"), None);
        assert_eq!(point(&MountTracker::new(table(&[]), fstab), "/mnt/my disk/1.jpg"), None);
    }

    #[test]
    fn an_expected_disk_counts_like_a_listed_one() {
        let mut mounts = MountTracker::new(table(&[ROOT, USB]), b"");
        mounts.expect_disks(vec!["/mnt/my disk".into(), "/mnt/card".into()]);
        assert_eq!(point(&mounts, "/mnt/card/a/1.jpg").as_deref(), Some("/mnt/card"));
        assert_eq!(point(&mounts, "/mnt/my disk/1.jpg").or(point(&mounts, "/mnt/1.jpg")), None);
    }

    #[test]
    fn a_change_is_remembered() {
        let mut mounts = MountTracker::new(table(&[ROOT, USB, AUTO]), b"");
        mounts.update(table(&[ROOT, AUTO, NAS]));
        // Another disk may get the same numbers.
        mounts.update(table(&[ROOT, USB, AUTO]));
        assert_eq!(point(&mounts, "/mnt/my disk/1.jpg").as_deref(), Some("/mnt/my disk"));
        assert_eq!(point(&mounts, "/mnt/nas/1.jpg").or(point(&mounts, "/srv/1.jpg")), None);
    }

    #[test]
    fn desktops_remove_mount_points() {
        let mounts = MountTracker::new(table(&[ROOT]), b"");
        let stick = ["/media", "root", "STICK"].join("/");
        assert!(point(&mounts, &stick).is_some());
        assert_eq!(point(&mounts, &format!("{stick}/day")).or(point(&mounts, "/media/no user/day")), None);
    }
}
