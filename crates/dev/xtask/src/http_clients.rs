//! Fetches third-party programs for the end-to-end tests: S3 clients, nginx, the servers that mirrors send
//! to, and a Python with the libraries for the manual's examples. All stay in the target directory.

use std::path::PathBuf;

use crate::conda;
use crate::python;
use crate::shell;
use crate::unpacked::UnpackedProgram;
use crate::workspace;

/// The programs that are tested in Debian's versions, because boards run those.
const FROM_DEBIAN: [UnpackedProgram; 3] = [
    UnpackedProgram { dir: "nginx", packages: &["nginx"], program: "usr/sbin/nginx" },
    UnpackedProgram { dir: "restic", packages: &["restic"], program: "usr/bin/restic" },
    RCLONE,
];
const RCLONE: UnpackedProgram =
    UnpackedProgram { dir: "rclone", packages: &["rclone"], program: "usr/bin/rclone" };
const OPENSSH: UnpackedProgram = UnpackedProgram {
    dir: "openssh",
    packages: &["openssh-server", "openssh-client", "libwrap0"],
    program: "usr/sbin/sshd",
};

/// S3 clients and gRPC libraries for Python. They are not pinned, because new versions have sent requests
/// that other servers did not understand.
const FROM_PYPI: [&str; 5] = ["awscli", "boto3", "s3cmd", "grpcio", "grpcio-reflection"];

/// The S3 packages of the AWS SDK for JavaScript.
pub const FROM_NPM: [&str; 3] = [
    "@aws-sdk/client-s3@3.1203.0",
    "@aws-sdk/s3-presigned-post@3.1197.0",
    "@aws-sdk/s3-request-presigner@3.1203.0",
];

/// Fetches the programs from Debian and PyPI. Failures are only printed.
pub fn fetch() {
    let from_debian = FROM_DEBIAN.iter().map(|program| program.fetch().map(drop));
    for outcome in from_debian.chain([python().map(drop)]) {
        if let Err(message) = outcome {
            println!("{message}");
        }
    }
}

/// Fetches Debian's rclone. A failure is only printed.
pub fn fetch_rclone() {
    if let Err(message) = RCLONE.fetch() {
        println!("{message}");
    }
}

/// Fetches the servers that the manual's mirrors send to, and a recent rclone beside Debian's.
pub fn fetch_remotes() {
    if let Err(message) = OPENSSH.fetch() {
        println!("{message}");
    }
    conda::program("garage", None);
    conda::program_in("rclone-recent", "rclone", None);
}

/// Installs or upgrades the packages from PyPI in a virtual environment, and returns its interpreter.
pub fn python() -> Result<PathBuf, String> {
    let venv = workspace::target_dir().join("http-clients/venv");
    shell::run(python::install(&venv, &FROM_PYPI).arg("--upgrade"))?;
    Ok(venv.join("bin/python"))
}
