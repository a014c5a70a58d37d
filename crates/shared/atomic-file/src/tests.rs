use std::{
    fs::Permissions,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::PathBuf,
};

use tempfile::TempDir;

use super::*;

/// A directory with a file that contains `old`, and that everyone may read.
struct Fixture {
    dir: TempDir,
    path: PathBuf,
    temporary: PathBuf,
}

impl Fixture {
    fn new() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let temporary = dir.path().join("file.new");
        write_public(&path, "old");
        Fixture { dir, path, temporary }
    }

    fn options(&self) -> Options<'_> {
        Options {
            temporary: &self.temporary,
            mode: MODE_PRIVATE,
            owner: None,
            sync_file: FileSync::All,
            sync_directory: true,
        }
    }

    fn text(&self) -> String {
        fs::read_to_string(&self.path).unwrap()
    }
}

fn write_public(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
}

fn mode_of(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

#[test]
fn a_reader_of_the_old_file_is_not_disturbed() {
    for sync_file in [FileSync::Skip, FileSync::Data, FileSync::All] {
        let fixture = Fixture::new();
        let reader = File::open(&fixture.path).unwrap();
        replace_file(&fixture.path, b"new", Options { sync_file, ..fixture.options() }).unwrap();
        assert_eq!(io::read_to_string(reader).unwrap(), "old");
        assert_eq!(fixture.text(), "new");
        assert!(!fixture.temporary.exists());
    }
}

#[test]
fn a_file_is_private_before_its_first_byte() {
    let fixture = Fixture::new();
    create(&fixture.temporary, MODE_PRIVATE).unwrap();
    assert_eq!(mode_of(&fixture.temporary), 0o600);
}

#[test]
fn the_default_mode_is_that_of_any_new_file() {
    let fixture = Fixture::new();
    let ordinary = fixture.dir.path().join("ordinary");
    File::create(&ordinary).unwrap();
    replace_file(&fixture.path, b"new", Options { mode: MODE_DEFAULT, ..fixture.options() }).unwrap();
    assert_eq!(mode_of(&fixture.path), mode_of(&ordinary));
}

#[test]
fn a_leftover_passes_on_neither_its_mode_nor_its_bytes() {
    let fixture = Fixture::new();
    write_public(&fixture.temporary, "left by a crash");
    replace_file(&fixture.path, b"secret", fixture.options()).unwrap();
    assert_eq!(fixture.text(), "secret");
    assert_eq!(mode_of(&fixture.path), 0o600);
}

#[test]
fn a_link_at_the_temporary_path_is_not_followed() {
    let fixture = Fixture::new();
    let other = fixture.dir.path().join("other");
    write_public(&other, "other");
    symlink(&other, &fixture.temporary).unwrap();
    replace_file(&fixture.path, b"new", fixture.options()).unwrap();
    assert_eq!(fs::read_to_string(other).unwrap(), "other");
}

#[test]
fn the_file_gets_its_owner_or_is_not_replaced() {
    let fixture = Fixture::new();
    let owner = Owner { uid: 1234, gid: 1235 };
    let probe = tempfile::tempfile().unwrap();
    let may_give_away = fchown(probe, Some(owner.uid), Some(owner.gid)).is_ok();

    let replaced = replace_file(&fixture.path, b"new", Options { owner: Some(owner), ..fixture.options() });
    if may_give_away {
        replaced.unwrap();
        let metadata = fs::metadata(&fixture.path).unwrap();
        assert_eq!(Owner { uid: metadata.uid(), gid: metadata.gid() }, owner);
    } else {
        assert!(matches!(replaced, Err(Error::Write(_))), "{replaced:?}");
        assert_eq!(fixture.text(), "old");
    }
}

#[test]
fn a_failed_write_keeps_the_old_file() {
    let fixture = Fixture::new();
    fs::create_dir(&fixture.temporary).unwrap();
    let error = replace_file(&fixture.path, b"new", fixture.options()).unwrap_err();
    assert!(matches!(error, Error::Write(_)), "{error}");
    assert_eq!(fixture.text(), "old");
}

#[test]
fn a_failed_rename_removes_the_temporary_file() {
    let fixture = Fixture::new();
    let path = fixture.dir.path().join("missing/file");
    let error = replace_file(&path, b"new", fixture.options()).unwrap_err();
    assert!(matches!(error, Error::Rename(_)), "{error}");
    assert_eq!(io::Error::from(error).kind(), ErrorKind::NotFound);
    assert!(!fixture.temporary.exists());
}

#[test]
fn every_path_has_a_directory_to_sync() {
    for (path, parent) in [("file", "."), ("dir/file", "dir"), ("/file", "/"), ("/", "/")] {
        assert_eq!(parent_of(Path::new(path)), Path::new(parent));
    }
}
