//! The Debian packages that the build needs in addition to git, rustup and gcc, and those that only some
//! stages need.
//!
//! Checks first what is missing, so that a complete machine runs no package manager and needs no network.
//! Every command is printed before it runs. Without apt, or without the right to use it, the error names what is
//! missing.

use std::env;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

/// A Debian package that xtask installs on demand.
#[derive(Debug)]
pub struct Package {
    name: &'static str,
    /// The package's purpose, which is printed if it is missing.
    why: &'static str,
    /// Returns whether the machine has the needed programs or files, from this package or from elsewhere.
    present: fn() -> bool,
}

/// How many seconds apt waits for another installation to finish.
const LOCK_TIMEOUT: &str = "--option=DPkg::Lock::Timeout=300";
/// How often `apt-get update` is tried. `LOCK_TIMEOUT` does not cover the package lists, so on a machine that
/// has just started, its own daily update makes ours fail at once.
const UPDATE_ATTEMPTS_MAX: u32 = 12;
const UPDATE_RETRY_DELAY: Duration = Duration::from_secs(5);

/// Needed for every build.
pub const BUILD: &[Package] = &[
    Package { name: "g++", why: "provides the C++ library", present: || has_tool("g++") || has_tool("c++") },
    Package { name: "clang", why: "compiles RocksDB", present: || has_tool("clang") },
    Package { name: "libclang-dev", why: "reads RocksDB's C interface", present: has_libclang },
    Package { name: "protobuf-compiler", why: "compiles proto/", present: || has_tool("protoc") },
    Package {
        name: "nasm",
        why: "assembles libjpeg-turbo's SIMD code",
        present: || !cfg!(target_arch = "x86_64") || has_tool("nasm"),
    },
];

const E2FSPROGS: Package = Package {
    name: "e2fsprogs",
    why: "formats the tests' disk images",
    present: || has_system_tool("mkfs.ext4"),
};

/// Needed by tests that cut the power of nodes.
pub const POWER: &[Package] = &[E2FSPROGS, EATMYDATA];

const EATMYDATA: Package = Package {
    name: "libeatmydata1",
    why: "drops syncs, to check that the tests detect the loss",
    present: || has_library("libeatmydata.so"),
};

const XZ: Package =
    Package { name: "xz-utils", why: "unpacks the data of released versions", present: || has_tool("xz") };

/// Needed by tests with the data of released versions.
pub const CLUSTER: &[Package] = &[CURL, XZ];

/// Needed by the stage `stories`, which runs the light end-to-end tests.
pub const STORIES: &[Package] = &[
    E2FSPROGS,
    EATMYDATA,
    CURL,
    XZ,
    IPROUTE2,
    KEEPALIVED,
    PYTHON_VENV,
    OPENSSL,
    CHROMIUM,
    CHROMEDRIVER,
    LFTP,
    BUSYBOX,
    UNZIP,
];

/// Needed by the benchmark on models of SD cards.
pub const CARDS: &[Package] = &[
    E2FSPROGS,
    Package {
        name: "python3-fusepy",
        why: "serves the models of SD cards",
        present: || Path::new("/usr/lib/python3/dist-packages/fusepy.py").is_file(),
    },
];

/// Needed by the benchmark with an independent load generator.
pub const H2LOAD: &[Package] = &[Package {
    name: "nghttp2-client",
    why: "has the load generator h2load",
    present: || has_tool("h2load"),
}];

/// Needed by the benchmarks that run on a simulated LAN.
pub const NETWORKS: &[Package] = &[IPROUTE2];

const IPROUTE2: Package = Package {
    name: "iproute2",
    why: "makes networks for boards inside this machine",
    present: || has_system_tool("ip"),
};

/// keepalived is safe to install, because its service does not start without a configuration.
const KEEPALIVED: Package = Package {
    name: "keepalived",
    why: "moves the shared address",
    present: || has_system_tool("keepalived"),
};

/// Needed to give each end-to-end test a network of its own.
pub const ISOLATION: &[Package] = &[IPROUTE2];

/// Needed by tests that give nodes their own network.
pub const LAN: &[Package] = &[IPROUTE2, CURL, KEEPALIVED, PYTHON_VENV];

/// Needed by tests that give nodes both their own network and cards that lose power.
pub const ROBUSTNESS: &[Package] = &[IPROUTE2, CURL, KEEPALIVED, E2FSPROGS];

const ENGINE: Package = Package {
    name: "docker.io",
    why: "runs boards as containers",
    present: || has_tool("docker") && has_system_tool("dockerd"),
};
const MMDEBSTRAP: Package = Package {
    name: "mmdebstrap",
    why: "makes images of containers from Debian's packages",
    present: || has_tool("mmdebstrap"),
};

/// Needed by tests that run boards as containers.
pub const BOARDS: &[Package] = &[ENGINE, MMDEBSTRAP, CURL];

const DEBIAN_KEYRING: Package = Package {
    name: "debian-archive-keyring",
    why: "verifies Debian's packages",
    present: || Path::new("/usr/share/keyrings/debian-archive-keyring.gpg").exists(),
};

/// Needed to make the container image.
pub const CONTAINER_IMAGE: &[Package] = &[MMDEBSTRAP, DEBIAN_KEYRING];

/// Needed to test the container image.
pub const CONTAINER: &[Package] = &[ENGINE, MMDEBSTRAP];

const LINTIAN: Package = Package {
    name: "lintian",
    why: "checks packages against Debian's policy",
    present: || has_tool("lintian"),
};

/// Needed by tests of the Debian packages.
pub const PACKAGE: &[Package] = &[ENGINE, MMDEBSTRAP, LINTIAN];

const PYTHON_VENV: Package = Package {
    name: "python3-venv",
    why: "keeps programs in Python apart from the system's",
    present: has_python_venv,
};

const CURL: Package =
    Package { name: "curl", why: "is the HTTP client of the tests", present: || has_tool("curl") };

const CHROMIUM: Package =
    Package { name: "chromium", why: "shows the page", present: || has_tool("chromium") };

const JDK: Package =
    Package { name: "default-jdk-headless", why: "builds clients in Java", present: || has_tool("javac") };

const LFTP: Package =
    Package { name: "lftp", why: "is an FTP client of the tests", present: || has_tool("lftp") };
const BUSYBOX: Package =
    Package { name: "busybox", why: "has the FTP client of many cameras", present: || has_tool("busybox") };
const CHROMEDRIVER: Package = Package {
    name: "chromium-driver",
    why: "lets tests control the browser",
    present: || has_tool("chromedriver"),
};
const OPENSSL: Package =
    Package { name: "openssl", why: "makes the tests' certificates", present: || has_tool("openssl") };
const UNZIP: Package = Package { name: "unzip", why: "reads zip archives", present: || has_tool("unzip") };

/// Needed by the linters for scripts.
pub const LINT: &[Package] = &[
    PYTHON_VENV,
    Package { name: "shellcheck", why: "checks shell scripts", present: || has_tool("shellcheck") },
];

/// Needed by tests of the example scripts.
pub const KEYS: &[Package] = &[PYTHON_VENV, E2FSPROGS, IPROUTE2];

/// Needed by tests of the Python module.
pub const PYTHON: &[Package] = &[PYTHON_VENV];

/// Needed by the comparison with the latest release.
pub const RELEASED: &[Package] =
    &[Package { name: "python3", why: "runs the comparison", present: || has_tool("python3") }, CURL];

/// Needed by tests of notifications.
pub const ALERTS: &[Package] = &[OPENSSL];

/// Needed by tests with HTTP and S3 clients.
pub const HTTP: &[Package] = &[
    CURL,
    IPROUTE2,
    PYTHON_VENV,
    CHROMIUM,
    Package { name: "libnss3-tools", why: "makes Chromium trust a CA", present: || has_tool("certutil") },
    OPENSSL,
    Package { name: "gnutls-bin", why: "is a TLS client", present: || has_tool("gnutls-cli") },
    JDK,
    Package { name: "libmbedtls-dev", why: "builds a TLS client", present: || has_library("libmbedtls.so") },
    Package { name: "libwolfssl-dev", why: "builds a TLS client", present: || has_library("libwolfssl.so") },
];

/// Needed by tests of cameras and the web page.
pub const PICTURES: &[Package] = &[
    KEEPALIVED,
    CURL,
    PYTHON_VENV,
    E2FSPROGS,
    IPROUTE2,
    LFTP,
    BUSYBOX,
    Package { name: "ffmpeg", why: "takes pictures from a camera's stream", present: || has_tool("ffmpeg") },
    CHROMIUM,
    CHROMEDRIVER,
    Package {
        name: "webkit2gtk-driver",
        why: "has Safari's engine",
        present: || has_tool("WebKitWebDriver"),
    },
    Package { name: "xvfb", why: "gives WebKit a screen", present: || has_tool("Xvfb") },
    Package {
        name: "gstreamer1.0-libav",
        why: "lets WebKit play H.264",
        present: || has_library("gstreamer-1.0/libgstlibav.so"),
    },
    UNZIP,
    Package { name: "libarchive-tools", why: "reads them as streams", present: || has_tool("bsdtar") },
    JDK,
];

/// Needed by tests that set up boards with Ansible.
pub const ANSIBLE: &[Package] = &[
    E2FSPROGS,
    ENGINE,
    MMDEBSTRAP,
    Package {
        name: "openssh-client",
        why: "is how Ansible reaches boards",
        present: || has_tool("ssh") && has_tool("ssh-keygen"),
    },
    PYTHON_VENV,
];

/// Needed by tests of the programs without packages.
pub const INSTALL: &[Package] = &[
    ENGINE,
    MMDEBSTRAP,
    CURL,
    PYTHON_VENV,
    Package { name: "gpg", why: "converts a release's public key", present: || has_tool("gpg") },
    Package { name: "gpgv", why: "verifies a release's signature", present: || has_tool("gpgv") },
];

/// Needed to make an apt repository.
pub const REPOSITORY: &[Package] = &[
    Package { name: "reprepro", why: "makes apt repositories", present: || has_tool("reprepro") },
    Package { name: "gpg", why: "signs them", present: || has_tool("gpg") },
];

/// Needed to push container images.
pub const REGISTRY: &[Package] =
    &[Package { name: "skopeo", why: "copies images to a registry", present: || has_tool("skopeo") }];

/// Needed to make the image with the compilers, if no base image can be pulled.
pub const CROSS_IMAGE: &[Package] = &[
    MMDEBSTRAP,
    DEBIAN_KEYRING,
    Package {
        name: "uidmap",
        why: "lets mmdebstrap work without root",
        present: || is_root() || has_tool("newuidmap"),
    },
];

const ARM64_BINUTILS: Package = Package {
    name: "binutils-aarch64-linux-gnu",
    why: "inspects and strips arm64 programs",
    present: || has_tool("aarch64-linux-gnu-objdump"),
};

const DPKG_DEV: Package = Package {
    name: "dpkg-dev",
    why: "inspects and repacks Debian packages",
    present: || has_tool("dpkg-shlibdeps"),
};

/// Needed to make packages for this machine's architecture.
pub const PACKAGING: &[Package] = &[DPKG_DEV];

/// Needed to make packages for the boards on a PC.
pub const CROSS_PACKAGING: &[Package] = &[DPKG_DEV, ARM64_BINUTILS];

/// Needed to test the arm64 packages.
pub const ARM64_TESTS: &[Package] = &[
    ENGINE,
    MMDEBSTRAP,
    LINTIAN,
    ARM64_BINUTILS,
    Package {
        name: "elfutils",
        why: "joins programs with their symbols",
        present: || has_tool("eu-unstrip"),
    },
];

/// Needed to make and reach whole emulated boards. QEMU itself is only unpacked.
pub const EMULATED: &[Package] = &[
    ENGINE,
    MMDEBSTRAP,
    E2FSPROGS,
    IPROUTE2,
    CURL,
    Package {
        name: "kmod",
        why: "indexes the boards' kernel modules",
        present: || has_system_tool("depmod"),
    },
    Package { name: "cpio", why: "packs their initramfs", present: || has_tool("cpio") },
    Package { name: "openssh-client", why: "runs commands on them", present: || has_tool("ssh") },
    Package { name: "python3", why: "runs the tests", present: || has_tool("python3") },
];

/// Needed for a release, beside those for packages, images and the repository.
pub const RELEASE: &[Package] = &[ENGINE, PYTHON_VENV];

pub fn missing_names(needed: &[Package]) -> Vec<&'static str> {
    needed.iter().filter(|package| !(package.present)()).map(|package| package.name).collect()
}

/// Installs the packages of `needed` that are missing.
pub fn install_missing(needed: &[Package]) -> Result<(), String> {
    let missing = missing_names(needed);
    if missing.is_empty() {
        return Ok(());
    }

    for package in needed.iter().filter(|package| missing.contains(&package.name)) {
        println!("missing: {} ({})", package.name, package.why);
    }

    let install = [&["install", "--yes", "--no-install-recommends"], &missing[..]].concat();
    update_lists().and_then(|()| apt_get(&install)).map_err(|reason| {
        format!(
            "{reason}.\nInstall these packages (the names are Debian's), and try again: {}",
            missing.join(" ")
        )
    })
}

/// Fails unless apt exists and can be run as root. This is checked before the retries, which would not help,
/// and in each of which sudo would ask for the password.
fn check_access_to_apt() -> Result<(), String> {
    if !has_tool("apt-get") {
        return Err("this machine has no apt".into());
    }
    if is_root() {
        return Ok(());
    }

    match Command::new("sudo").args(["apt-get", "--version"]).stdout(Stdio::null()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("apt needs root, and sudo refused".into()),
        Err(_) => Err("apt needs root, and this machine has no sudo".into()),
    }
}

/// Runs `apt-get update`, with retries. Returns an error only if apt cannot be run as root.
pub fn update_lists() -> Result<(), String> {
    check_access_to_apt()?;

    for _ in 1..UPDATE_ATTEMPTS_MAX {
        if apt_get(&["update"]).is_ok() {
            return Ok(());
        }
        thread::sleep(UPDATE_RETRY_DELAY);
    }

    // A lasting failure may come from another program's dead source. If a list that we need is missing, the
    // next apt command fails.
    if apt_get(&["update"]).is_err() {
        println!("going on with the package lists that apt has");
    }
    Ok(())
}

fn apt_get(args: &[&str]) -> Result<(), String> {
    as_root(&[&["apt-get", LOCK_TIMEOUT], args].concat())
}

/// Prints the command and runs it as root, with sudo if necessary.
pub fn as_root(command: &[&str]) -> Result<(), String> {
    let words = if is_root() { command.to_vec() } else { [&["sudo"], command].concat() };
    let line = words.join(" ");
    println!("+ {line}");

    let status = Command::new(words[0]).args(&words[1..]).env("DEBIAN_FRONTEND", "noninteractive").status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("'{line}' failed ({status}); run it yourself, then try again")),
        Err(error) => Err(format!("'{line}' did not start ({error}); as root, run: {}", command.join(" "))),
    }
}

pub fn is_root() -> bool {
    let output = Command::new("id").arg("-u").output();
    output.is_ok_and(|output| output.stdout.trim_ascii() == b"0")
}

/// Returns whether a file of this name is on `PATH`.
pub fn has_tool(name: &str) -> bool {
    env::var_os("PATH").is_some_and(|path| env::split_paths(&path).any(|dir| dir.join(name).is_file()))
}

/// Like `has_tool`, but also searches the directories that are only in root's path.
fn has_system_tool(name: &str) -> bool {
    has_tool(name) || ["/usr/sbin", "/sbin"].into_iter().any(|dir| Path::new(dir).join(name).is_file())
}

/// Returns whether Python can create a virtual environment. Debian packages the modules for that separately.
fn has_python_venv() -> bool {
    let output = Command::new("python3").args(["-c", "import ensurepip, venv"]).output();
    output.is_ok_and(|output| output.status.success())
}

/// Returns whether `name` is in `/usr/lib`, or in one of its direct subdirectories.
fn has_library(name: &str) -> bool {
    let root = Path::new("/usr/lib");
    std::iter::once(root.to_path_buf()).chain(subdirectories(root)).any(|dir| dir.join(name).is_file())
}

/// Returns whether libclang is in a directory where the RocksDB crate's bindgen looks for it.
fn has_libclang() -> bool {
    if let Some(path) = env::var_os("LIBCLANG_PATH") {
        return Path::new(&path).exists();
    }

    let library_dirs = ["/usr/lib", "/usr/lib64", "/usr/local/lib"].into_iter().map(Path::new);
    library_dirs.flat_map(|dir| std::iter::once(dir.to_path_buf()).chain(subdirectories(dir))).any(|dir| {
        let llvm_lib = dir.join("lib");
        contains_libclang(&dir) || contains_libclang(&llvm_lib)
    })
}

fn subdirectories(dir: &Path) -> Vec<std::path::PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect()
}

fn contains_libclang(dir: &Path) -> bool {
    std::fs::read_dir(dir).into_iter().flatten().flatten().any(|entry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        // `libclang-cpp.so` is another library.
        name == "libclang.so"
            || name.starts_with("libclang.so.")
            || (name.starts_with("libclang-") && name.ends_with(".so") && !name.contains("cpp"))
    })
}
