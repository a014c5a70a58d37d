//! The emulators for the boards' programs: two versions of QEMU, and Debian 12's libraries for arm64.
//!
//! They conflict with each other and with versions that the machine may already have, so they are only
//! unpacked, not installed. A separate apt configuration gives access to Debian 12 and 13.

use std::fs;
use std::path::Path;

use crate::apt;
use crate::unpacked::UnpackedProgram;

/// The QEMU that supports all system calls that mDNS needs. Its page size is always that of this machine,
/// whatever its options say.
const QEMU_10: UnpackedProgram =
    UnpackedProgram { dir: "qemu-10", packages: &["qemu-user/trixie"], program: "usr/bin/qemu-aarch64" };
/// The QEMU that can emulate larger pages, like those of a Raspberry Pi 5. mDNS does not work in it.
const QEMU_7: UnpackedProgram = UnpackedProgram {
    dir: "qemu-7",
    packages: &["qemu-user-static/bookworm"],
    program: "usr/bin/qemu-aarch64-static",
};
const LIBRARIES: UnpackedProgram = UnpackedProgram {
    dir: "arm64-libraries",
    packages: &[
        "libc6:arm64/bookworm",
        "libc-bin:arm64/bookworm",
        "libstdc++6:arm64/bookworm",
        "libgcc-s1:arm64/bookworm",
    ],
    program: "usr/bin/getconf",
};

/// Unpacks both emulators and the libraries, unless that was done before.
pub fn fetch() -> Result<(), String> {
    let all = [QEMU_10, QEMU_7, LIBRARIES];
    if all.iter().all(|download| download.program().is_file()) {
        return Ok(());
    }

    let config = apt::config_for("debian", &["bookworm", "trixie"])?;
    for download in all {
        download.fetch_with(Some(&config))?;
    }

    remove_siblings(&QEMU_10.program())?;
    remove_siblings(&QEMU_7.program())
}

/// Removes the other files in the program's directory: emulators of thirty other architectures.
fn remove_siblings(program: &Path) -> Result<(), String> {
    let dir = program.parent().expect("a program lies in a directory");
    let others = fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))?.flatten();
    for other in others.map(|entry| entry.path()).filter(|path| path != program) {
        fs::remove_file(&other).map_err(|error| format!("{}: {error}", other.display()))?;
    }
    Ok(())
}
