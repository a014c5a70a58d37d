//! New versions for tests of upgrades: the same programs in packages with another version number, so that
//! nothing is compiled twice.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::binaries::packages;

/// Repacks the packages under test as `version` into `out_dir`, which may contain other versions. `change`
/// can modify the unpacked files of each package.
pub fn repack(out_dir: &Path, version: &str, change: impl Fn(&Path)) {
    fs::create_dir_all(out_dir).expect("the test's own");
    for package in packages() {
        // Packages with debug symbols are left out, because they are large and no board installs them.
        if !package.to_string_lossy().contains("-dbgsym_") {
            repack_one(&package, out_dir, version, &change);
        }
    }
}

fn repack_one(package: &Path, out_dir: &Path, version: &str, change: &impl Fn(&Path)) {
    let files = out_dir.join("files");
    dpkg_deb(&["--raw-extract"], &[package, &files]);

    let control = files.join("DEBIAN/control");
    let text = fs::read_to_string(&control).expect("a package has it");
    let new_lines = text.lines().map(|line| {
        if line.starts_with("Version: ") { format!("Version: {version}\n") } else { format!("{line}\n") }
    });
    fs::write(&control, new_lines.collect::<String>()).expect("it is ours");
    change(&files);

    dpkg_deb(&["-Zgzip", "-z1", "--build"], &[&files, out_dir]);
    fs::remove_dir_all(&files).expect("it is ours");
}

fn dpkg_deb(options: &[&str], paths: &[&Path]) {
    let output = Command::new("dpkg-deb").args(options).args(paths).output().expect("Debian has it");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
