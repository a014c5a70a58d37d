//! Lets the built programs write their manual pages and completions, into `manual` beside them. Programs of another
//! architecture run in QEMU, so nothing is compiled for this.

use std::path::Path;
use std::process::Command;

use crate::arch::Arch;
use crate::shell;

/// Returns the shell script that writes the manuals, to be run in the directory of the programs. Debian
/// requires the pages to be compressed without a timestamp.
pub fn script(arch: Arch) -> String {
    let emulator = if arch.is_foreign() { "qemu-aarch64 " } else { "" };
    format!(
        "rm -rf manual && {emulator}./rusty-kvd --write-manual manual && {emulator}./rusty-kv --write-manual manual \
         && gzip --best --no-name manual/*.[18]"
    )
}

/// Runs `script` on this machine, in the directory `programs`.
pub fn write(arch: Arch, programs: &Path) -> Result<(), String> {
    shell::run(Command::new("sh").arg("-c").arg(script(arch)).current_dir(programs))
}
