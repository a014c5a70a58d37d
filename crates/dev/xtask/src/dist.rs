//! `cargo xtask dist`: makes the Debian packages of one architecture in `dist` in the target directory.
//!
//! cargo-deb packs programs that are already built. The manifests of `crates/daemon/server`,
//! `crates/clients/cli` and `crates/clients/python` list the contents of each package.

use std::env::consts;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::arch::Arch;
use crate::cargo_tools::CARGO_DEB;
use crate::jobs;
use crate::manuals;
use crate::notices;
use crate::packaged_manual;
use crate::packages::{self, Package};
use crate::python;
use crate::release_build::{self, Compilers, DOCKER_BUILD, FIRST_BUILD_MINUTES, PROGRAMS, ReleaseBuild};
use crate::shell;
use crate::workspace::{self, Profile};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The crates that become packages.
const CRATES: [&str; 3] = [PROGRAMS[0], PROGRAMS[1], python::CRATE];
const PYTHON_PACKAGE: &str = "python3-rusty-kv";
/// Where the manifest of the command line expects the manual, relative to the programs.
const MANUAL_PAGES: &str = "manual/pages";

pub fn run(arch: Arch, out: Option<PathBuf>) -> Result<(), String> {
    if consts::OS != "linux" || !matches!(consts::ARCH, "x86_64" | "aarch64") {
        return Err("this needs 64-bit Linux; elsewhere, run `docker build --output dist .`".into());
    }

    let build = ReleaseBuild::new(arch)?;
    announce(&build);
    let out = std::path::absolute(out.unwrap_or_else(dir)).map_err(|error| format!("--out: {error}"))?;
    install_packages(&build)
        .map_err(|error| format!("{error}\nThe Dockerfile needs none of them: {DOCKER_BUILD}"))?;
    build_into(&build, &out)?;
    print_next_step(arch, &out);
    Ok(())
}

/// Displays a path inside the repository relative to its root, so that a path that Docker's build prints is
/// also right outside the container.
fn display_relative(path: &Path) -> std::path::Display<'_> {
    path.strip_prefix(workspace::root()).unwrap_or(path).display()
}

fn print_next_step(arch: Arch, dir: &Path) {
    let dir = display_relative(dir);
    println!(
        "\nNext, set up the boards, with your user, their names and a free address (ansible/README.md):"
    );
    println!(
        "  ansible-playbook ansible/rollout.yml -u pi -i pi1.local,pi2.local,pi3.local -e packages={dir} \
         -e address=192.168.1.50"
    );
    println!("To upgrade a cluster, leave the address out.");
    println!("Or copy two packages to each board, and run there (docs/guide.md):");
    println!("  sudo apt install ./{}", installed_packages(arch).join(" ./"));
}

/// Tells the user how long the build will take, and which tools it will install.
fn announce(build: &ReleaseBuild) {
    println!("Building the {} packages, with --jobs {}.", build.arch.name(), jobs::for_compiling());
    if build.is_first() {
        println!(
            "The first build takes about {FIRST_BUILD_MINUTES} minutes on two cores of a PC, and hours on a Pi."
        );
    } else {
        println!("Only what has changed is compiled.");
    }

    let mut missing = build.missing_tools();
    missing.extend(CARGO_DEB.missing());
    let from_apt = [build.packages(), packaging_tools(build.arch)].map(packages::missing_names).concat();
    if !from_apt.is_empty() {
        missing.push(format!("with apt: {}", from_apt.join(" ")));
    }
    if !missing.is_empty() {
        println!("It installs:\n  {}", missing.join("\n  "));
    }

    if links_other_libraries(build) {
        println!("The packages will need this machine's version of the operating system, or a newer one.");
    }
    println!();
}

/// Installs the missing Debian packages for building and packing.
fn install_packages(build: &ReleaseBuild) -> Result<(), String> {
    packages::install_missing(packaging_tools(build.arch))?;
    build.install_packages()
}

/// Builds the programs and packs them. The packages replace those of the same architecture in `dist`.
pub fn build_into(build: &ReleaseBuild, dist: &Path) -> Result<(), String> {
    // Install the tools first, so that a failure is noticed before the long build.
    install_packages(build)?;
    CARGO_DEB.install()?;

    build.run()?;
    write_notices(build.arch, &build.programs_dir())?;
    packaged_manual::write(&build.programs_dir().join(MANUAL_PAGES))?;
    pack(build.arch, &build.target_dir(), &["--target", build.arch.triple()], dist)?;

    if links_other_libraries(build) {
        let mut correct = Command::new(workspace::root().join("packaging/correct-depends"));
        correct.arg(dist.join(file_name(PYTHON_PACKAGE, build.arch)));
        shell::run(correct.args(installed_packages(build.arch).map(|name| dist.join(name))))?;
    }
    Ok(())
}

/// Builds the programs of this profile and packs them into [`test_dir`], where `cargo xtask repo` does not
/// look: unoptimized programs must not reach a board.
pub fn for_tests(profile: Profile) -> Result<(), String> {
    packages::install_missing(packages::BUILD)?;
    profile.build(&PROGRAMS)?;
    shell::run(&mut python::build(profile))?;

    let (target_dir, programs) = collect_programs(profile)?;
    manuals::write(Arch::host(), &programs)?;
    write_notices(Arch::host(), &programs)?;
    packaged_manual::write(&programs.join(MANUAL_PAGES))?;
    pack(Arch::host(), &target_dir, &["--fast"], &test_dir(profile))
}

fn packaging_tools(arch: Arch) -> &'static [Package] {
    if arch.is_foreign() { packages::CROSS_PACKAGING } else { packages::PACKAGING }
}

/// Returns whether the programs link against other libraries than Debian 12's. The packages' dependencies
/// must then be corrected, because the manifests name Debian 12's versions.
fn links_other_libraries(build: &ReleaseBuild) -> bool {
    build.compilers == Compilers::Native && !release_build::is_debian_12()
}

/// The file names of the two packages that a board needs.
fn installed_packages(arch: Arch) -> [String; 2] {
    ["rusty-kv", "rusty-kv-cli"].map(|name| file_name(name, arch))
}

fn file_name(package: &str, arch: Arch) -> String {
    format!("{package}_{VERSION}_{}.deb", arch.name())
}

/// Runs cargo-deb with these options on the programs in `target_dir`. The packages replace those of the same
/// architecture in `dist`.
fn pack(arch: Arch, target_dir: &Path, options: &[&str], dist: &Path) -> Result<(), String> {
    fs::create_dir_all(dist).map_err(|error| format!("{}: {error}", dist.display()))?;
    for old in packages_in(dist)?.iter().filter(|path| is_our_package(path, arch)) {
        fs::remove_file(old).map_err(|error| format!("{}: {error}", old.display()))?;
    }

    let cargo_deb = CARGO_DEB.install()?;
    for package in CRATES {
        let mut pack = Command::new(&cargo_deb);
        pack.current_dir(workspace::root()).env("CARGO_TARGET_DIR", target_dir);
        // Without --quiet, cargo-deb advises turning debug information on.
        pack.args([
            "--quiet",
            "--no-build",
            "--locked",
            "--dbgsym",
            "--compress-debug-symbols",
            "--package",
            package,
        ]);
        shell::run(pack.arg("--output").arg(dist).args(options))?;
    }
    shell::run(Command::new(workspace::root().join("packaging/complete-symbols")).arg(dist))?;

    for package in packages_in(dist)?.iter().filter(|path| is_our_package(path, arch)) {
        let size = fs::metadata(package).map_or(0, |meta| meta.len());
        println!("{:>7.1} MiB  {}", size as f64 / f64::from(1 << 20), display_relative(package));
    }
    Ok(())
}

/// The directory of the packages to ship.
pub fn dir() -> PathBuf {
    workspace::target_dir().join("dist")
}

/// The directory of the packages that the test stages install.
pub fn test_dir(profile: Profile) -> PathBuf {
    profile.dir().join("dist")
}

/// Copies the programs into a target directory of their own, because the manifests name files in
/// `target/release`, whatever the profile. Returns that directory, and its subdirectory with the programs.
fn collect_programs(profile: Profile) -> Result<(PathBuf, PathBuf), String> {
    let target_dir = profile.dir().join("packaging");
    let programs = target_dir.join("release");
    let binaries = PROGRAMS.into_iter().chain([python::LIBRARY]).map(|file| profile.dir().join(file));
    shell::run(Command::new("install").args(["-D", "--target-directory"]).arg(&programs).args(binaries))?;
    Ok((target_dir, programs))
}

/// Writes the licence notices to the paths that the manifests name.
fn write_notices(arch: Arch, programs: &Path) -> Result<(), String> {
    for package in CRATES {
        let file = programs.join(format!("manual/notices-of-{package}"));
        fs::write(&file, notices::of(package, arch)?)
            .map_err(|error| format!("{}: {error}", file.display()))?;
        shell::run(Command::new("gzip").args(["--best", "--no-name"]).arg(file))?;
    }
    Ok(())
}

/// All packages in a directory, sorted by name.
pub fn packages_in(dir: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let mut paths: Vec<PathBuf> = entries
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "deb"))
        .collect();
    paths.sort();
    Ok(paths)
}

/// Returns whether the file is a package of rusty-kv for `arch`. Other programs' packages in the same
/// directory must not be replaced.
fn is_our_package(package: &Path, arch: Arch) -> bool {
    let name = package.file_name().unwrap_or_default().to_string_lossy();
    (name.starts_with("rusty-kv") || name.starts_with(PYTHON_PACKAGE))
        && name.ends_with(&format!("_{}.deb", arch.name()))
}
