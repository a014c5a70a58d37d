//! The architectures that packages are built for.

use std::env::consts;

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum Arch {
    Amd64,
    Arm64,
}

impl Arch {
    /// Debian's name for the architecture.
    pub fn name(self) -> &'static str {
        match self {
            Arch::Amd64 => "amd64",
            Arch::Arm64 => "arm64",
        }
    }

    /// Rust's target triple for the architecture.
    pub fn triple(self) -> &'static str {
        match self {
            Arch::Amd64 => "x86_64-unknown-linux-gnu",
            Arch::Arm64 => "aarch64-unknown-linux-gnu",
        }
    }

    pub fn host() -> Arch {
        if consts::ARCH == "aarch64" { Arch::Arm64 } else { Arch::Amd64 }
    }

    /// Returns whether the architecture differs from this machine's.
    pub fn is_foreign(self) -> bool {
        self != Arch::host()
    }
}
