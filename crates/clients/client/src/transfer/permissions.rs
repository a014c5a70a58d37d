//! Gives a new file the owner, the mode and the POSIX access control list (ACL) of the file that it replaces.
//!
//! A user may not be permitted to copy all of that, and a share may not support it. The group bits are then
//! reduced, so that no group gains access.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use rustix::fs::{XattrFlags, fgetxattr, fremovexattr, fsetxattr, lgetxattr};
use rustix::io::Errno;

/// The bits for reading, writing and executing. The set-user-ID bit is not copied, because a user who may
/// change a program must not be able to give it the rights of its owner.
pub const PERMISSIONS: u32 = 0o777;
const GROUP_BITS: u32 = 0o070;
const OTHER_BITS: u32 = 0o007;
/// The buffer size for the names of a file's extended attributes, or for one value. Linux allows no more.
pub const ATTRIBUTES_BYTES: usize = 64 * 1024;
const ACL_ATTRIBUTE: &str = "system.posix_acl_access";

/// Copies the permissions of the regular file at `old_path` to `new`, as far as permitted. Follows no link.
/// `new` must have been created private, so that a refused step exposes nothing.
pub fn inherit(new: &File, old_path: &Path, old: &Metadata) -> io::Result<()> {
    let created = new.metadata()?;
    let has_group = created.gid() == old.gid() || is_permitted(fchown(new, None, Some(old.gid())))?;
    let has_acl = copy_acl(new, old_path, has_group)?;

    let mode = safe_mode(old.mode(), has_group, has_acl);
    if new.metadata()?.mode() & PERMISSIONS != mode {
        is_permitted(new.set_permissions(Permissions::from_mode(mode)))?;
    }

    // The owner comes last, because only the owner may take the other steps.
    if created.uid() != old.uid() {
        is_permitted(fchown(new, Some(old.uid()), None))?;
    }
    Ok(())
}

/// Gives `new` the ACL of the old file, or none if that has none. Returns whether both now agree.
fn copy_acl(new: &File, old_path: &Path, has_group: bool) -> io::Result<bool> {
    let mut acl = vec![0; ATTRIBUTES_BYTES];
    match lgetxattr(old_path, ACL_ATTRIBUTE, &mut acl[..]) {
        Ok(len) if has_group => {
            is_permitted(fsetxattr(new, ACL_ATTRIBUTE, &acl[..len], XattrFlags::empty()).map_err(Into::into))
        }
        // The ACL's entry for the file's group would apply to another group.
        Ok(_) => Ok(false),
        Err(Errno::NOTSUP | Errno::NOSYS) => Ok(true),
        // The new file may have got an ACL from its folder. If none can be read, there is none to remove.
        Err(Errno::NODATA) if fgetxattr(new, ACL_ATTRIBUTE, &mut acl[..]) == Err(Errno::NODATA) => Ok(true),
        Err(Errno::NODATA) => is_permitted(fremovexattr(new, ACL_ATTRIBUTE).map_err(Into::into)),
        Err(error) => is_permitted(Err(error.into())),
    }
}

/// Returns the mode for a new file that may lack the old one's group or ACL.
fn safe_mode(old_mode: u32, has_group: bool, has_acl: bool) -> u32 {
    let allowed_group_bits = if !has_acl {
        // With an ACL, the group bits are the upper limit of its entries, and not the group's rights.
        0
    } else if !has_group {
        // The members of the new group had the rights of everybody.
        (old_mode & OTHER_BITS) << 3
    } else {
        GROUP_BITS
    };
    old_mode & PERMISSIONS & (!GROUP_BITS | allowed_group_bits)
}

/// Returns whether a step was taken. A refusal by the system is no error, unlike a full or failing disk.
fn is_permitted(step: io::Result<()>) -> io::Result<bool> {
    let Err(error) = step else { return Ok(true) };
    match Errno::from_io_error(&error) {
        // `INVAL` is for an id that a container or a file server does not know.
        Some(Errno::NOTSUP | Errno::NOSYS | Errno::PERM | Errno::ACCESS | Errno::INVAL) => Ok(false),
        _ => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transfer::partial_file::PartialFile;

    /// An ACL in the kernel's format: the owner may write, the user 1235 may read, and the group may do nothing.
    fn acl() -> Vec<u8> {
        let entries: [(u16, u16, u32); 5] = [(1, 6, !0), (2, 4, 1235), (4, 0, !0), (16, 4, !0), (32, 0, !0)];
        let mut bytes = 2u32.to_le_bytes().to_vec();
        for (tag, rights, id) in entries {
            bytes.extend(tag.to_le_bytes().into_iter().chain(rights.to_le_bytes()).chain(id.to_le_bytes()));
        }
        bytes
    }

    /// Returns the mode and the ACL that a replacement of `old` gets.
    fn inherited(old: &Path) -> (u32, Option<Vec<u8>>) {
        let new = PartialFile::beside(old, true).unwrap();
        inherit(&new.file, old, &old.metadata().unwrap()).unwrap();
        let mut acl = [0; 100];
        let len = fgetxattr(&new.file, ACL_ATTRIBUTE, &mut acl[..]).ok();
        (new.file.metadata().unwrap().mode() & 0o7777, len.map(|len| acl[..len].to_vec()))
    }

    #[test]
    fn the_acl_is_that_of_the_old_file() {
        let dir = tempfile::tempdir().unwrap();
        let old = dir.path().join("old");
        File::create(&old).unwrap().set_permissions(Permissions::from_mode(0o4640)).unwrap();
        rustix::fs::setxattr(dir.path(), "system.posix_acl_default", &acl(), XattrFlags::empty()).unwrap();
        assert_eq!(inherited(&old), (0o640, None), "neither the folder's ACL nor the set-user-ID bit");

        rustix::fs::removexattr(dir.path(), "system.posix_acl_default").unwrap();
        rustix::fs::setxattr(&old, ACL_ATTRIBUTE, &acl(), XattrFlags::empty()).unwrap();
        assert_eq!(inherited(&old), (0o640, Some(acl())));
    }

    #[test]
    fn no_group_gains_from_a_lost_group_or_acl() {
        assert_eq!(safe_mode(0o664, true, true), 0o664);
        assert_eq!(safe_mode(0o664, false, true), 0o644);
        assert_eq!(safe_mode(0o640, false, true), 0o600);
        assert_eq!(safe_mode(0o664, true, false), 0o604);
    }

    #[test]
    fn a_full_disk_is_no_refusal() {
        assert!(!is_permitted(Err(Errno::PERM.into())).unwrap());
        assert!(is_permitted(Err(Errno::DQUOT.into())).is_err());
    }
}
