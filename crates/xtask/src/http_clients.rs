//! S3 clients and nginx for the stages `http` and `pictures`, and for the stage `keys` a
//! Python with the libraries that the examples of the manual need. None of them is installed.

use std::path::PathBuf;

use crate::conda;
use crate::python;
use crate::shell;
use crate::unpacked::UnpackedProgram;
use crate::workspace;

/// Boards run the versions of Debian.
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

/// In their newest versions, because new ones have sent what other servers did not understand. The last two
/// are for programs that speak gRPC.
const FROM_PYPI: [&str; 5] = ["awscli", "boto3", "s3cmd", "grpcio", "grpcio-reflection"];

/// Later versions need a newer Node.js than Debian 12 has.
pub const FROM_NPM: [&str; 3] = [
    "@aws-sdk/client-s3@3.967.0",
    "@aws-sdk/s3-presigned-post@3.967.0",
    "@aws-sdk/s3-request-presigner@3.967.0",
];

/// Fetches what is missing, and prints why something could not be fetched.
pub fn fetch() {
    let from_debian = FROM_DEBIAN.iter().map(|program| program.fetch().map(drop));
    for outcome in from_debian.chain([python().map(drop)]) {
        if let Err(message) = outcome {
            println!("{message}");
        }
    }
}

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

/// Fetches the programs in Python, and returns the Python that has them.
pub fn python() -> Result<PathBuf, String> {
    let venv = workspace::target_dir().join("http-clients/venv");
    shell::run(python::install(&venv, &FROM_PYPI).arg("--upgrade"))?;
    Ok(venv.join("bin/python"))
}
