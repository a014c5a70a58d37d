//! New versions for tests of upgrades: the same programs in packages with another version number, so that
//! nothing is compiled twice.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::binaries::packages;

/// Makes packages of the newest build in a directory that may contain other versions. `change` can modify the
/// unpacked files of each package.
pub fn repack(released: &Path, version: &str, change: impl Fn(&Path)) {
    fs::create_dir_all(released).expect("the test's own");
    for package in packages() {
        // Packages with debug symbols are left out, because they are large and no board installs them.
        if !package.to_string_lossy().contains("-dbgsym_") {
            repack_one(&package, released, version, &change);
        }
    }
}

fn repack_one(package: &Path, released: &Path, version: &str, change: &impl Fn(&Path)) {
    let files = released.join("files");
    run(&["--raw-extract"], &[package, &files]);
    let control = files.join("DEBIAN/control");
    let text = fs::read_to_string(&control).expect("a package has it");
    let renamed = text.lines().map(|line| {
        if line.starts_with("Version: ") { format!("Version: {version}\n") } else { format!("{line}\n") }
    });
    fs::write(&control, renamed.collect::<String>()).expect("it is ours");
    change(&files);
    run(&["-Zgzip", "-z1", "--build"], &[&files, released]);
    fs::remove_dir_all(&files).expect("it is ours");
}

fn run(options: &[&str], paths: &[&Path]) {
    let output = Command::new("dpkg-deb").args(options).args(paths).output().expect("Debian has it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
