//! Tests that only intact and durable files get their final names.

use tempfile::tempdir;

use super::*;

const BLOB: &[u8] = b"an image";
const KEYS: &[u8] = b"{\"key\":\"a\",\"value\":\"\"}\n";

/// Writes `BLOB` to `new` as a download would, without queuing it.
fn receive(repository: &Repository) -> blake3::Hash {
    let hash = blake3::hash(BLOB);
    repository.write(&repository.new_path(FileKind::Blob, &hash), BLOB).unwrap();
    hash
}

#[test]
fn files_of_another_user_get_a_next_step() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    assert!(repository.io_error("read", ErrorKind::PermissionDenied.into()).next.contains("sudo"));
    assert_eq!(repository.io_error("read", ErrorKind::UnexpectedEof.into()).next, "");
}

#[test]
fn resumes_an_interrupted_backup() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let blob = receive(&repository);
    repository.add_file(FileKind::Blob, blob, BLOB.len() as u64).unwrap();
    repository.add_key_file(KEYS).unwrap();
    drop(repository);
    fs::write(folder.path().join(NEW).join(".0a1b2c3d-image.part"), "half").unwrap();

    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    assert!(repository.has_blob(&blob, BLOB.len() as u64), "it is not fetched again");
    let keys = repository.add_key_file(KEYS).unwrap();
    repository.flush().unwrap();
    assert!(repository.is_blob_intact(&blob));
    assert_eq!(repository.keys(&keys).as_deref(), Some(KEYS));
}

#[test]
fn a_file_that_is_damaged_is_written_again_if_the_next_backup_needs_it() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let blob = receive(&repository);
    let keys = repository.add_key_file(KEYS).unwrap();
    repository.add_file(FileKind::Blob, blob, BLOB.len() as u64).unwrap();
    repository.flush().unwrap();

    fs::write(repository.path_of(FileKind::Blob, &blob), "short").unwrap();
    fs::write(repository.path_of(FileKind::Keys, &keys), KEYS.to_ascii_uppercase()).unwrap();
    assert!(!repository.has_blob(&blob, BLOB.len() as u64));

    repository.add_key_file(KEYS).unwrap();
    repository.flush().unwrap();
    assert_eq!(repository.keys(&keys).as_deref(), Some(KEYS));
}

#[test]
fn a_file_that_cannot_be_synced_gets_no_name() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let keys = repository.add_key_file(KEYS).unwrap();

    // `fsync` fails for this device; `syncfs` would not notice.
    fs::remove_file(repository.new_path(FileKind::Keys, &keys)).unwrap();
    std::os::unix::fs::symlink("/dev/null", repository.new_path(FileKind::Keys, &keys)).unwrap();

    assert!(repository.flush().is_err());
    assert!(fs::symlink_metadata(repository.path_of(FileKind::Keys, &keys)).is_err());
    assert!(repository.complete(&Manifest::begin(&Default::default(), String::new(), b"")).is_err());
}

#[test]
fn blob_counts_only_once_kept() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let blob = receive(&repository);
    assert!(!repository.has_blob(&blob, BLOB.len() as u64), "it would never get its name");
    repository.add_file(FileKind::Blob, blob, BLOB.len() as u64).unwrap();
    assert!(repository.has_blob(&blob, BLOB.len() as u64));
}

#[test]
fn a_suspect_blob_is_replaced_only_by_a_copy_that_reads_back() {
    let folder = tempfile::tempdir().unwrap();
    let hash = blake3::hash(b"right");
    Repository::open(folder.path(), OpenMode::Write).unwrap().record_damage(1, &[hash]).unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let path = repository.path_of(FileKind::Blob, &hash);
    repository.write(&path, b"wrong").unwrap();
    assert!(!repository.has_blob(&hash, 5));

    repository.write(&repository.new_path(FileKind::Blob, &hash), b"worse").unwrap();
    assert_eq!(repository.add_file(FileKind::Blob, hash, 5).unwrap_err().kind, Kind::Verification);
    assert_eq!(fs::read(&path).unwrap(), b"wrong");

    repository.write(&repository.new_path(FileKind::Blob, &hash), b"right").unwrap();
    repository.add_file(FileKind::Blob, hash, 5).unwrap();
    assert!(repository.has_blob(&hash, 5) && repository.is_blob_intact(&hash));
}
