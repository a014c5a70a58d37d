//! A package whose program needs a newer C library than its manifest says gets the right dependency.

use std::io::{self, Write};
use std::process::Command;

/// Packs a program of this machine with a dependency on a glibc that is too old for it. Then runs `$0` on the
/// package, and prints the resulting dependencies.
const SCRIPT: &str = r#"
umask 022
mkdir -p files/DEBIAN files/usr/bin
cp /bin/true files/usr/bin/sample
cat >files/DEBIAN/control <<END
Package: sample
Version: 1
Architecture: $(dpkg --print-architecture)
Maintainer: nobody
Description: sample
Depends: libc6 (>= 2.0), libgcc-s1, one | two, libstdc++6 (>= 1), three
END
dpkg-deb --build files sample.deb >&2
"$0" sample.deb >&2
dpkg-deb --field sample.deb Depends
"#;

#[test]
fn depends_follow_the_program() {
    if Command::new("dpkg-shlibdeps").arg("--version").output().is_err() {
        // The test runner would hide the output of `eprintln!`.
        io::stderr().write_all(b"SKIPPED: dpkg-dev is not installed\n").unwrap();
        return;
    }

    let dir = tempfile::tempdir().unwrap();
    let correct = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../packaging/correct-depends");
    let output = Command::new("sh").args(["-ec", SCRIPT, correct]).current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");

    let depends = String::from_utf8(output.stdout).unwrap();
    assert!(depends.starts_with("libc6 (>= 2.") && !depends.contains("(>= 2.0)"), "{depends}");
    assert!(depends.ends_with(", one | two, three\n"), "{depends}");
}
