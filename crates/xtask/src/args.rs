//! Parses the command line.

use std::path::PathBuf;
use std::time::Duration;

use crate::dist::Arch;
use crate::stage::{self, Stage};

#[derive(Debug, PartialEq)]
pub enum Command {
    Help,
    Test(TestRequest),
    Demo,
    Bench(BenchRequest),
    Soak(SoakRequest),
    Cross,
    Dist(Arch),
    Repo(RepoRequest),
}

/// A field that is `None` takes its usual location.
#[derive(Debug, Default, PartialEq)]
pub struct RepoRequest {
    pub packages: Option<PathBuf>,
    pub keys: Option<PathBuf>,
    pub out: Option<PathBuf>,
    pub url: Option<String>,
}

#[derive(Debug, PartialEq)]
pub struct SoakRequest {
    pub minutes: u64,
    /// The first seed. If absent, the simulator chooses one.
    pub seed: Option<u64>,
}

#[derive(Debug, PartialEq)]
pub struct TestRequest {
    /// In the order given; the everyday stages if none was named.
    pub stages: Vec<&'static Stage>,
    /// Time limit for all stages together, counted from the start of the command.
    pub deadline: Option<Duration>,
}

/// A store to compare with in the benchmark.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Peer {
    Etcd,
    Nats,
}

#[derive(Debug, PartialEq)]
pub struct BenchRequest {
    pub beside: Option<Peer>,
    /// Whether to measure programs that are optimized as those for the boards are.
    pub as_shipped: bool,
    /// Passed on to the `bench` program of the rigs, which interprets them.
    pub rest: Vec<String>,
}

pub fn usage() -> String {
    let stages: Vec<String> =
        stage::ALL.iter().map(|stage| format!("  {:<9}{}", stage.name, stage.about)).collect();
    format!(
        "usage: cargo xtask test [STAGE...] [--deadline TIME]   run the tests, all of them with `test all`; \
         TIME as in 90s, 80m or 2h\n       \
         cargo xtask demo                               watch three nodes survive the loss of their leader\n \
               \
         cargo xtask bench [--beside etcd|nats | --beside-build PROGRAM | --tls] [--seconds N] \
         [--clients N,N...] [--only PART,PART...] [--failovers N] [--unary] [--shipped]\n       \
         cargo xtask bench idle [--seconds N]           measure a cluster on this machine; parts: writes \
         reads each uploads http files failover size\n       \
         cargo xtask soak --minutes N [--seed S]        simulate one seed after the other; failing ones are \
         made small and shown\n       \
         cargo xtask cross                              build server and client for the boards (arm64)\n     \
           \
         cargo xtask dist [--arch amd64|arm64]          make the Debian packages, for this machine's \
         architecture if none is named\n       \
         cargo xtask repo [--url URL] [--keys DIR] [--packages DIR] [--out DIR]\n                            \
                                   \
         make a signed apt repository of them\n\n\
         stages (without a name: {}):\n{}",
        stage::EVERYDAY.join(", "),
        stages.join("\n")
    )
}

/// Error messages are complete sentences for the user.
pub fn parse(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    match words.next().as_deref() {
        None => Err("xtask: say what to do".into()),
        Some("help" | "--help" | "-h") => Ok(Command::Help),
        Some("demo") => parse_alone(words, Command::Demo),
        Some("cross") => parse_alone(words, Command::Cross),
        Some("test") => parse_test(words),
        Some("bench") => parse_bench(words),
        Some("soak") => parse_soak(words),
        Some("dist") => parse_dist(words),
        Some("repo") => parse_repo(words),
        Some(word) => Err(format!("xtask: unknown command '{word}'")),
    }
}

/// Parses a command that takes no arguments.
fn parse_alone(mut words: impl Iterator<Item = String>, command: Command) -> Result<Command, String> {
    match words.next() {
        None => Ok(command),
        Some(word) if is_help(&word) => Ok(Command::Help),
        Some(word) => Err(format!("xtask: unknown argument '{word}'")),
    }
}

fn parse_test(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    let mut request = TestRequest { stages: Vec::new(), deadline: None };
    while let Some(word) = words.next() {
        if is_help(&word) {
            return Ok(Command::Help);
        } else if word == "--deadline" {
            let value = words.next().ok_or("xtask test: --deadline needs a time")?;
            request.deadline = Some(parse_time(&value)?);
        } else if let Some(value) = word.strip_prefix("--deadline=") {
            request.deadline = Some(parse_time(value)?);
        } else if word.starts_with('-') {
            return Err(format!("xtask test: unknown flag '{word}'"));
        } else if word == "all" {
            // The other stages contain everything that `stories` runs.
            request.stages.extend(stage::ALL.iter().filter(|stage| stage.name != "stories"));
        } else {
            request
                .stages
                .push(stage::named(&word).ok_or_else(|| format!("xtask test: unknown stage '{word}'"))?);
        }
    }
    if request.stages.is_empty() {
        request.stages.extend(stage::EVERYDAY.iter().filter_map(|name| stage::named(name)));
    }
    Ok(Command::Test(request))
}

fn parse_bench(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    let mut request = BenchRequest { beside: None, as_shipped: false, rest: Vec::new() };
    while let Some(word) = words.next() {
        if is_help(&word) {
            return Ok(Command::Help);
        }
        if word == "--shipped" {
            request.as_shipped = true;
            continue;
        }
        if matches!(word.as_str(), "--tls" | "--unary" | "idle") {
            request.rest.push(word);
            continue;
        }
        let value = words.next().ok_or_else(|| format!("xtask bench: {word} needs a value"))?;
        match word.as_str() {
            "--beside" => {
                request.beside = Some(match value.as_str() {
                    "etcd" => Peer::Etcd,
                    "nats" => Peer::Nats,
                    _ => return Err(format!("xtask bench: --beside knows etcd and nats, not '{value}'")),
                });
            }
            "--seconds" | "--failovers" if value.parse::<u64>().is_err() => {
                return Err(format!("xtask bench: {word} takes a number, not '{value}'"));
            }
            "--seconds" | "--failovers" | "--clients" | "--only" | "--beside-build" => {
                request.rest.extend([word, value])
            }
            _ => return Err(format!("xtask bench: unknown flag '{word}'")),
        }
    }
    Ok(Command::Bench(request))
}

fn parse_soak(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    let (mut minutes, mut seed) = (None, None);
    while let Some(word) = words.next() {
        if is_help(&word) {
            return Ok(Command::Help);
        }
        let value = words.next().ok_or_else(|| format!("xtask soak: {word} needs a value"))?;
        let number =
            value.parse::<u64>().map_err(|_| format!("xtask soak: {word} takes a number, not '{value}'"))?;
        match word.as_str() {
            "--minutes" => minutes = Some(number),
            "--seed" => seed = Some(number),
            _ => return Err(format!("xtask soak: unknown flag '{word}'")),
        }
    }
    let minutes = minutes.ok_or("xtask soak: say for how long: --minutes N")?;
    Ok(Command::Soak(SoakRequest { minutes, seed }))
}

fn parse_dist(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    let mut arch = Arch::of_this_machine();
    while let Some(word) = words.next() {
        match word.as_str() {
            word if is_help(word) => return Ok(Command::Help),
            "--arch" => {
                let value = words.next().ok_or("xtask dist: --arch needs a value")?;
                let known = Arch::ALL.into_iter().find(|arch| arch.name() == value);
                arch = known.ok_or_else(|| format!("xtask dist: --arch is amd64 or arm64, not '{value}'"))?;
            }
            _ => return Err(format!("xtask dist: unknown argument '{word}'")),
        }
    }
    Ok(Command::Dist(arch))
}

fn parse_repo(mut words: impl Iterator<Item = String>) -> Result<Command, String> {
    let mut request = RepoRequest::default();
    while let Some(word) = words.next() {
        if is_help(&word) {
            return Ok(Command::Help);
        }
        let value = words.next().ok_or_else(|| format!("xtask repo: {word} needs a value"))?;
        match word.as_str() {
            "--url" => request.url = Some(value),
            // Made absolute because other programs run in another directory.
            "--packages" => request.packages = Some(absolute(value)?),
            "--keys" => request.keys = Some(absolute(value)?),
            "--out" => request.out = Some(absolute(value)?),
            _ => return Err(format!("xtask repo: unknown flag '{word}'")),
        }
    }
    Ok(Command::Repo(request))
}

fn absolute(path: String) -> Result<PathBuf, String> {
    std::path::absolute(&path).map_err(|error| format!("xtask: '{path}': {error}"))
}

fn is_help(word: &str) -> bool {
    matches!(word, "--help" | "-h")
}

fn parse_time(text: &str) -> Result<Duration, String> {
    let complaint = || format!("xtask test: '{text}' is no time; write 90s, 80m or 2h");
    let unit = text.chars().last().ok_or_else(complaint)?;
    let seconds_per_unit = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3600,
        _ => return Err(complaint()),
    };
    let count: u64 = text[..text.len() - 1].parse().map_err(|_| complaint())?;
    count.checked_mul(seconds_per_unit).map(Duration::from_secs).ok_or_else(complaint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_line(line: &str) -> Result<Command, String> {
        parse(line.split_whitespace().map(String::from))
    }

    fn stages_of(line: &str) -> Vec<&'static str> {
        match parse_line(line) {
            Ok(Command::Test(request)) => request.stages.iter().map(|stage| stage.name).collect(),
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn stages_run_in_the_order_asked_for_and_those_of_every_day_by_default() {
        assert_eq!(stages_of("test cluster unit"), ["cluster", "unit"]);
        assert_eq!(stages_of("test"), stage::EVERYDAY);
        assert_eq!(
            stages_of("test all"),
            [
                "unit", "sim", "cluster", "keys", "http", "pictures", "power", "lan", "package", "board",
                "ansible", "arm64"
            ]
        );
    }

    #[test]
    fn a_deadline_may_stand_anywhere_and_in_any_unit() {
        for (line, seconds) in [
            ("test --deadline 80m", 4800),
            ("test unit --deadline=90s", 90),
            ("test --deadline 2h unit", 7200),
        ] {
            let Ok(Command::Test(request)) = parse_line(line) else { panic!("{line}") };
            assert_eq!(request.deadline, Some(Duration::from_secs(seconds)), "{line}");
        }
    }

    #[test]
    fn a_soak_takes_its_time_and_perhaps_a_seed() {
        let soak = |minutes, seed| Ok(Command::Soak(SoakRequest { minutes, seed }));
        assert_eq!(parse_line("soak --minutes 30"), soak(30, None));
        assert_eq!(parse_line("soak --seed 7 --minutes 1"), soak(1, Some(7)));
    }

    #[test]
    fn packages_are_made_for_this_machine_unless_told_otherwise() {
        assert_eq!(parse_line("dist"), Ok(Command::Dist(Arch::of_this_machine())));
        assert_eq!(parse_line("dist --arch arm64"), Ok(Command::Dist(Arch::Arm64)));
        let url = Some("http://pi1:8000".into());
        assert_eq!(
            parse_line("repo --url http://pi1:8000"),
            Ok(Command::Repo(RepoRequest { url, ..RepoRequest::default() }))
        );
    }

    #[test]
    fn a_bench_hands_on_what_the_rigs_understand() {
        let rest = ["--tls", "--seconds", "3", "--only", "writes"].map(String::from).into();
        assert_eq!(
            parse_line("bench --tls --shipped --seconds 3 --only writes"),
            Ok(Command::Bench(BenchRequest { beside: None, as_shipped: true, rest }))
        );
    }

    #[test]
    fn what_is_not_understood_is_named() {
        for (line, named) in [
            ("test nonsense", "'nonsense'"),
            ("test --fast", "'--fast'"),
            ("test --deadline 80", "'80'"),
            ("test --deadline", "--deadline"),
            ("test --deadline 99999999999999999999m", "m'"),
            ("demo now", "'now'"),
            ("cross armhf", "'armhf'"),
            ("bench --beside redis", "'redis'"),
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
            let complaint = parse_line(line).expect_err(line);
            assert!(complaint.contains(named), "{line}: {complaint}");
        }
    }
}
