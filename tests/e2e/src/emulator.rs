//! Runs programs for arm64 on this machine with QEMU and Debian's libraries. The stage that needs them
//! downloads them.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::prerequisites::fetched;

const QEMU_7: &str = "qemu-7/unpacked/usr/bin/qemu-aarch64-static";
/// A replacement for `getauxval`, in assembly. For AT_HWCAP (16) it returns the features fp, asimd, evtstrm
/// and crc32, and for anything else 0, "unknown".
const GETAUXVAL: &str = "
    .global getauxval
    .type getauxval, %function
getauxval:
    cmp x0, 16
    mov x0, 0x87
    csel x0, x0, xzr, eq
    ret
";

/// An emulator and its arguments, which a [`Node`](crate::Node) takes as its launcher.
#[derive(Clone, Debug)]
pub struct Emulator {
    pub launcher: Vec<String>,
}

impl Emulator {
    /// An emulator that supports multicast, with pages of 4 KiB.
    pub fn with_multicast() -> Emulator {
        Emulator::new("qemu-10/unpacked/usr/bin/qemu-aarch64", &[])
    }

    /// An emulator with pages of 16 KiB, as on a Raspberry Pi 5. It does not support multicast.
    pub fn with_large_pages() -> Emulator {
        Emulator::new(QEMU_7, &["-p", "16384"])
    }

    /// An emulator whose programs get only `bytes` of address space. It does not support multicast.
    pub fn with_address_space(bytes: u64) -> Emulator {
        Emulator::new(QEMU_7, &["-R", &format!("{bytes:#x}")])
    }

    /// A Cortex-A72, which in QEMU has the crypto extension.
    pub fn cortex_a72() -> Emulator {
        Emulator::new(QEMU_7, &["-cpu", "cortex-a72"])
    }

    /// Returns an emulator that reports only the processor features of a Raspberry Pi 4, but still executes
    /// all instructions. It preloads a library, which is built in `dir`.
    pub fn reporting_pi_4(&self, dir: &Path) -> Emulator {
        std::fs::write(dir.join("hwcap.s"), GETAUXVAL).expect("the scratch directory is writable");
        for line in ["as -o hwcap.o hwcap.s", "ld -shared -o hwcap.so hwcap.o"] {
            let (tool, args) = line.split_once(' ').expect("it has arguments");
            let mut command = Command::new(format!("aarch64-linux-gnu-{tool}"));
            let status = command.args(args.split(' ')).current_dir(dir).status();
            assert!(status.as_ref().is_ok_and(|status| status.success()), "{line}: {status:?}");
        }

        let preload = ["-E".to_owned(), format!("LD_PRELOAD={}", dir.join("hwcap.so").display())];
        Emulator { launcher: [&self.launcher[..], &preload].concat() }
    }

    /// A command that runs `program` in the emulator.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(&self.launcher[0]);
        command.args(&self.launcher[1..]).arg(program);
        command
    }

    fn new(program: &str, args: &[&str]) -> Emulator {
        let program = fetched(program, "arm64");
        let libraries = libraries();
        let words = [&program.to_string_lossy(), "-L", &libraries.to_string_lossy()].map(String::from);
        Emulator { launcher: words.into_iter().chain(args.iter().map(|arg| (*arg).to_owned())).collect() }
    }
}

/// The libraries of Debian 12 for arm64 that our programs need.
pub fn libraries() -> PathBuf {
    fetched("arm64-libraries/unpacked", "arm64")
}
