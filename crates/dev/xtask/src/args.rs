//! The command line of `cargo xtask`. The doc comments on the clap types are the text of `--help`.

use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{ArgAction, Args, Parser, ValueEnum};

use crate::arch::Arch;
use crate::stage::{self, Stage};
use crate::workspace::Profile;

/// The environment variable that sets the default of `test --profile`.
pub const PROFILE_VARIABLE: &str = "RUSTY_KV_TEST_PROFILE";

/// Developer commands of rusty-kv
#[derive(Debug, Parser, PartialEq)]
#[command(bin_name = "cargo xtask", args_override_self = true)]
pub enum Command {
    /// Run the tests; all of them with `test all`
    Test(TestArgs),
    /// Watch three nodes survive the loss of their leader
    Demo {
        /// Then keep the nodes running, with a simulated camera and the web page, until Ctrl+C
        #[arg(long)]
        keep: bool,
    },
    /// Benchmark a cluster on this machine
    Bench(BenchArgs),
    /// Simulate one seed after another; shrink and print those that fail
    Soak(SoakArgs),
    /// Build the programs of the latest release from its commit, for the stages `released` and `ansible`
    BuildReleased,
    /// Check the dependencies for known vulnerabilities, licences and sources
    Deny,
    /// Push the container images of a release to a registry, as one image for both architectures
    PushImages(PushImagesArgs),
    /// Build server and client for the boards (arm64)
    Cross,
    /// Build the Debian packages
    Dist {
        #[arg(long, value_enum, default_value_t = Arch::host())]
        arch: Arch,
        /// The directory to write them to; earlier packages of rusty-kv in it are replaced [default: target/dist]
        #[arg(long, value_name = "DIR", conflicts_with = "for_tests")]
        out: Option<PathBuf>,
        /// Pack the programs of this profile for the test stages, apart from the packages to ship
        #[arg(long, value_name = "PROFILE", conflicts_with = "arch", hide = true)]
        for_tests: Option<Profile>,
    },
    /// Make a container image of the Debian packages
    Image(ImageArgs),
    /// Make a signed apt repository of the Debian packages
    Repo(RepoArgs),
    /// Build and sign everything that is published for this version
    Release(ReleaseArgs),
}

#[derive(Args, Debug, PartialEq)]
pub struct TestArgs {
    /// The stages to run, in this order
    #[arg(value_name = "STAGE", value_parser = stage_names(), default_values = stage::DEFAULT)]
    stages: Vec<String>,
    /// Run the end-to-end tests whose names begin like this, such as ftp:: or cluster::kills::random
    #[arg(long, value_name = "NAME", conflicts_with = "stages")]
    pub only: Option<String>,
    /// Time limit for all stages together, as in 90s, 80m or 2h
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub deadline: Option<Duration>,
    /// Fail if a test or a stage is skipped
    #[arg(long)]
    pub no_skips: bool,
    /// Test optimized programs; the same as `--profile release`
    #[arg(long)]
    release: bool,
    /// The cargo profile of the programs and tests
    #[arg(long, env = PROFILE_VARIABLE, default_value = "dev")]
    profile: Profile,
    /// Test the packages, archives and images of this release directory, instead of making them
    #[arg(long, value_name = "DIR", value_parser = release_dir)]
    pub from: Option<PathBuf>,
}

impl TestArgs {
    /// Returns the stages to run, in order. With `--only`, these are the stages that may have a matching
    /// test.
    pub fn stages(&self) -> Vec<&'static Stage> {
        if let Some(only) = &self.only {
            return stage::ALL.iter().filter(|stage| stage.has_tests_like(only)).collect();
        }

        // `all` leaves out `stories`, whose tests the other stages contain.
        let selects =
            |name: &str, stage: &Stage| stage.name == name || (name == "all" && stage.name != "stories");
        self.stages
            .iter()
            .flat_map(|name| stage::ALL.iter().filter(move |stage| selects(name, stage)))
            .collect()
    }

    pub fn profile(&self) -> Profile {
        if self.release { Profile::Release } else { self.profile }
    }
}

#[derive(Args, Debug, PartialEq)]
pub struct BenchArgs {
    #[command(flatten)]
    pub options: bench_options::Options,
    /// Fetch another store, and compare with it
    #[arg(long, value_name = "STORE", group = bench_options::COMPARISON)]
    pub beside: Option<ComparedStore>,
    /// Has no effect: benchmarks always use the profile of the packages
    #[arg(long, hide = true)]
    pub shipped: bool,
}

/// A store to compare with in the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
pub enum ComparedStore {
    Etcd,
    Nats,
}

#[derive(Args, Debug, PartialEq)]
pub struct SoakArgs {
    /// How long to run
    #[arg(long, value_name = "N")]
    pub minutes: u64,
    /// The first seed
    #[arg(long)]
    pub seed: Option<u64>,
}

#[derive(Args, Debug, PartialEq)]
pub struct PushImagesArgs {
    /// The release directory
    #[arg(long, value_name = "DIR", value_parser = release_dir)]
    pub from: PathBuf,
    /// The image, without a tag; it gets the version as its tag
    #[arg(long, value_name = "REGISTRY/NAME", value_parser = image_name)]
    pub to: String,
    /// Whether it also gets the tag `latest`
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t = true)]
    pub latest: bool,
}

#[derive(Args, Debug, PartialEq)]
pub struct ImageArgs {
    #[arg(long, value_enum, default_value_t = Arch::host())]
    pub arch: Arch,
    /// The directory of the packages [default: target/dist]
    #[arg(long, value_name = "DIR")]
    pub packages: Option<PathBuf>,
    /// The OCI archive to write [default: rusty-kv-VERSION-ARCH.oci.tar beside the packages]
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

#[derive(Args, Debug, Default, PartialEq)]
pub struct RepoArgs {
    /// The URL at which the boards reach the repository [default: its path]
    #[arg(long)]
    pub url: Option<String>,
    /// The directory of the signing key [default: ~/.config/rusty-kv/repo-key]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub keys: Option<PathBuf>,
    /// The directory of the packages [default: target/dist]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub packages: Option<PathBuf>,
    /// The directory of the repository [default: target/repo]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub out: Option<PathBuf>,
}

#[derive(Args, Debug, PartialEq)]
pub struct ReleaseArgs {
    /// The URL at which the apt repository will be published [default: its path]
    #[arg(long)]
    pub url: Option<String>,
    /// The directory of the signing key [default: ~/.config/rusty-kv/repo-key]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub keys: Option<PathBuf>,
    /// Create a signing key if that directory has none
    #[arg(long)]
    pub new_key: bool,
    /// The directory to create [default: target/releases/VERSION]
    #[arg(long, value_name = "DIR", value_parser = absolute)]
    pub out: Option<PathBuf>,
    /// Refuse to build unless this git tag names the version
    #[arg(long, value_name = "vVERSION")]
    pub tag: Option<String>,
}

/// Returns a parser that accepts the name of a stage or `all`, and describes each in `--help`.
fn stage_names() -> PossibleValuesParser {
    let stages = stage::ALL.iter().map(|stage| PossibleValue::new(stage.name).help(stage.about));
    PossibleValuesParser::new(stages.chain([PossibleValue::new("all").help("every test")]))
}

/// Parses `REGISTRY/NAME` and converts it to lower case. Registries accept no capitals, whereas the name of a
/// repository on GitHub may have some.
fn image_name(text: &str) -> Result<String, &'static str> {
    // Without a host, the image would go to Docker Hub.
    let is_host = |host: &str| host.contains(['.', ':']) || host == "localhost";
    let is_name = |name: &str| !name.is_empty() && !name.starts_with('/') && !name.contains([':', '@']);
    match text.split_once('/') {
        Some((host, name)) if is_host(host) && is_name(name) => Ok(text.to_lowercase()),
        _ => Err("write the registry's host and a name without a tag, as in ghcr.io/owner/rusty-kv"),
    }
}

/// Makes a path absolute, because it is passed to programs that run in another directory.
fn absolute(path: &str) -> std::io::Result<PathBuf> {
    std::path::absolute(path)
}

/// Parses the path of a release directory, which is recognized by its `SHA256SUMS`.
fn release_dir(path: &str) -> Result<PathBuf, &'static str> {
    let dir = absolute(path).ok().filter(|dir| dir.join("SHA256SUMS").is_file());
    dir.ok_or("it has no SHA256SUMS; `cargo xtask release` makes such a directory")
}

fn parse_time(text: &str) -> Result<Duration, &'static str> {
    let in_unit = |(unit, seconds)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(seconds);
    let seconds = [('s', 1), ('m', 60), ('h', 3600)].into_iter().find_map(in_unit);
    seconds.map(Duration::from_secs).ok_or("write a time as 90s, 80m or 2h")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Command, String> {
        Command::try_parse_from(format!("xtask {line}").split_whitespace()).map_err(|error| error.to_string())
    }

    fn test_args(line: &str) -> TestArgs {
        match parse(line) {
            Ok(Command::Test(args)) => args,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn stages_run_in_the_given_order() {
        let stages = |line| test_args(line).stages().iter().map(|stage| stage.name).collect::<Vec<_>>();
        assert_eq!(stages("test cluster unit"), ["cluster", "unit"]);
        assert_eq!(stages("test"), stage::DEFAULT);
        assert_eq!(stages("test --only ftp"), ["pictures"]);
        assert_eq!(stages("test --only mirror::proof::"), ["keys"]);
        assert_eq!(
            stages("test all"),
            [
                "unit",
                "lint",
                "sim",
                "robustness",
                "released",
                "cluster",
                "keys",
                "python",
                "http",
                "pictures",
                "alerts",
                "power",
                "lan",
                "package",
                "board",
                "container",
                "ansible",
                "install",
                "arm64",
                "emulated"
            ]
        );
    }

    #[test]
    fn deadline_takes_any_position_and_unit() {
        for (line, seconds) in [
            ("test --deadline 80m", 4800),
            ("test unit --deadline=90s", 90),
            ("test --deadline 2h unit", 7200),
        ] {
            assert_eq!(test_args(line).deadline, Some(Duration::from_secs(seconds)), "{line}");
        }
    }

    #[test]
    fn release_selects_the_profile() {
        assert_eq!(test_args("test --profile dev").profile(), Profile::Dev);
        assert_eq!(test_args("test unit --release").profile(), Profile::Release);
    }

    #[test]
    fn soak_takes_minutes_and_an_optional_seed() {
        let soak = |minutes, seed| Ok(Command::Soak(SoakArgs { minutes, seed }));
        assert_eq!(parse("soak --minutes 30"), soak(30, None));
        assert_eq!(parse("soak --seed 7 --minutes 1"), soak(1, Some(7)));
    }

    #[test]
    fn dist_defaults_to_the_host() {
        let dist = |arch, for_tests| Ok(Command::Dist { arch, out: None, for_tests });
        assert_eq!(parse("dist"), dist(Arch::host(), None));
        assert_eq!(parse("dist --arch arm64"), dist(Arch::Arm64, None));
        assert_eq!(parse("dist --for-tests dev"), dist(Arch::host(), Some(Profile::Dev)));

        let url = Some("http://pi1:8000".into());
        assert_eq!(
            parse("repo --url http://pi1:8000"),
            Ok(Command::Repo(RepoArgs { url, ..RepoArgs::default() }))
        );
    }

    #[test]
    fn image_name_has_a_host_and_no_tag() {
        assert_eq!(image_name("ghcr.io/Owner/KV").as_deref(), Ok("ghcr.io/owner/kv"));
        assert_eq!(image_name("localhost:5000/kv").as_deref(), Ok("localhost:5000/kv"));
        for wrong in ["kv", "owner/kv", "ghcr.io/", "ghcr.io/kv:1", "https://ghcr.io/kv"] {
            assert!(image_name(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn errors_name_the_bad_argument() {
        for (line, named) in [
            ("test nonsense", "'nonsense'"),
            ("test --fast", "'--fast'"),
            ("test --deadline 80", "'80'"),
            ("test --deadline", "--deadline"),
            ("test --deadline 99999999999999999999m", "m'"),
            ("test package --from /nowhere", "SHA256SUMS"),
            ("demo now", "'now'"),
            ("cross armhf", "'armhf'"),
            ("bench --beside redis", "'redis'"),
            ("bench --beside etcd --tls", "'--tls'"),
            ("bench --seconds soon", "'soon'"),
            ("bench --seconds", "--seconds"),
            ("bench --fast yes", "'--fast'"),
            ("soak", "--minutes"),
            ("soak --minutes long", "'long'"),
            ("soak --fast 1", "'--fast'"),
            ("dist --arch armhf", "'armhf'"),
            ("dist arm64", "'arm64'"),
            ("repo --url", "--url"),
            ("repo --at x", "'--at'"),
            ("dance", "'dance'"),
        ] {
            let message = parse(line).expect_err(line);
            assert!(message.contains(named), "{line}: {message}");
        }
    }
}
