//! The entry point of `rusty-kvd`: parses the command line, loads the configuration, and runs the command.
//!
//! Flags that set a configuration key are generated from `config::KEYS`. Their values are checked together
//! with the files and the environment, so that all errors of a configuration are reported at once.
//!
//! The exit code is 0 for success, 1 for a failure, 2 for wrong usage, and 78 (`EX_CONFIG`) for an invalid
//! configuration, so that systemd does not restart a node that cannot start.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use api_http::thumbnails::decoder;
use clap::{Arg, ArgAction, ArgMatches, Command};
use discovery::Scope;
use node::peers::lan::WITHOUT_MDNS;
use storage::DatabaseCheck;

use crate::process::{describe_config, describe_data, logging, manual, offline, owner, run};
use config::{Config, ConfigError, GivenFlag, HostEnv, KEYS, Key, Kind, Request};

const EXIT_USAGE: u8 = 2;
const EXIT_CONFIG: u8 = 78;

/// The action that a command line asks for.
#[derive(Debug)]
enum Verb {
    Run,
    CheckConfig,
    ForgetFormation,
    DescribeData(DatabaseCheck),
    DescribeConfig,
    /// Run keepalived, with its files in this directory.
    HoldAddress(PathBuf),
    /// Recover the cluster of this name.
    Recover(String),
}

/// The main function of `rusty-kvd`.
pub fn main() -> ExitCode {
    // A node runs this program as a child to decode each picture. That child reads no configuration.
    if std::env::args_os().nth(1).is_some_and(|first| first == decoder::FLAG) {
        return decoder::main();
    }

    let argv: Vec<OsString> = std::env::args_os().collect();
    if let [_, flag, dir] = &argv[..]
        && flag == manual::FLAG
    {
        return manual::main(&command(), dir.as_ref());
    }

    let (verb, request) = match parse(argv) {
        Ok(parsed) => parsed,
        Err(error) => {
            // clap returns the help and the version as errors that go to stdout. A closed pipe does not
            // matter.
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(EXIT_USAGE) } else { ExitCode::SUCCESS };
        }
    };

    let config_result = config::load(&request, &HostEnv::of_process());
    if let Ok(config) = &config_result
        && !matches!(verb, Verb::CheckConfig | Verb::HoldAddress(_))
        && let Err(error) = owner::work_as_owner_of(&config.data_dir)
    {
        let _ = writeln!(
            io::stderr(),
            "rusty-kvd: cannot work as the owner of {}: {error}",
            config.data_dir.display()
        );
        return ExitCode::FAILURE;
    }

    match (config_result, verb) {
        (Err(error), verb) => report_invalid_config(&error, &verb),
        (Ok(config), Verb::CheckConfig) => report_valid_config(&config),
        (Ok(config), Verb::Run) => {
            logging::init(config.log_level);
            config.warnings().for_each(|warning| log::warn!("{warning}"));
            run::run(config, request)
        }
        (Ok(config), Verb::ForgetFormation) => {
            logging::init(config.log_level);
            offline::forget_formation(&config)
        }
        (Ok(config), Verb::DescribeData(check)) => describe_data::describe(&config, check),
        (Ok(config), Verb::DescribeConfig) => describe_config::describe(&config),
        (Ok(config), Verb::HoldAddress(dir)) => hold_address(&config, &dir),
        (Ok(config), Verb::Recover(name)) => {
            logging::init(config.log_level);
            offline::recover(&config, &name)
        }
    }
}

fn hold_address(config: &Config, dir: &Path) -> ExitCode {
    logging::init(config.log_level);
    crate::failover::unit::hold(config, dir)
}

fn report_invalid_config(error: &ConfigError, verb: &Verb) -> ExitCode {
    let mut stderr = io::stderr().lock();
    let _ = writeln!(stderr, "rusty-kvd: {error}");
    if !matches!(verb, Verb::CheckConfig) {
        let _ = writeln!(
            stderr,
            "Nothing was started or changed. `rusty-kvd --check-config` validates the configuration; --help \
             lists the flags."
        );
    }
    ExitCode::from(EXIT_CONFIG)
}

/// Prints the result of a successful `--check-config`: the files that were read, and any warnings.
fn report_valid_config(config: &Config) -> ExitCode {
    let files: Vec<String> = config.files.iter().map(|file| file.display().to_string()).collect();
    let files_read = if files.is_empty() { "no file".to_owned() } else { files.join(", ") };
    let _ = writeln!(io::stdout(), "ok: {files_read}");
    for warning in config.warnings() {
        let _ = writeln!(io::stderr(), "warning: {warning}");
    }

    // A tunnel carries no mDNS. Naming one is not an error, because the nodes may find each other in another
    // way, and the interface may change.
    let tunnels = config
        .network
        .mdns_when_closed
        .as_ref()
        .filter(|scope| matches!(scope, Scope::Named(_)))
        .map(Scope::tunnels);
    if let Some(tunnels) = tunnels.filter(|tunnels| !tunnels.is_empty()) {
        let _ = writeln!(io::stderr(), "note: {tunnels}: {WITHOUT_MDNS}");
    }
    ExitCode::SUCCESS
}

/// Parses a command line into its action, and the file and flags from which to load the configuration.
fn parse(argv: impl IntoIterator<Item = OsString>) -> Result<(Verb, Request), clap::Error> {
    let matches = command().try_get_matches_from(argv)?;

    // One flag may set two keys, but is passed on once.
    let mut flags = Vec::new();
    for key in KEYS {
        if let Some(flag) = key.flag
            && flags.iter().all(|given: &GivenFlag| given.long != flag.long)
            && let Some(text) = flag_text(&matches, key, flag.long)
        {
            flags.push(GivenFlag { long: flag.long, text });
        }
    }

    let verb = if matches.contains_id("check-config") {
        Verb::CheckConfig
    } else if matches.get_flag("forget-formation") {
        Verb::ForgetFormation
    } else if matches.get_flag("describe-data") {
        let reads_all = matches.get_flag("read-database");
        Verb::DescribeData(if reads_all { DatabaseCheck::AllRecords } else { DatabaseCheck::Position })
    } else if matches.get_flag("describe-config") {
        Verb::DescribeConfig
    } else if let Some(dir) = matches.get_one::<PathBuf>("hold-address") {
        Verb::HoldAddress(dir.clone())
    } else if let Some(name) = matches.get_one::<String>("recover-accept-loss") {
        Verb::Recover(name.clone())
    } else {
        Verb::Run
    };

    let file_to_check = matches.get_one::<PathBuf>("check-config").cloned();
    let file = file_to_check.or_else(|| matches.get_one::<PathBuf>("config").cloned());
    Ok((verb, Request { file, flags }))
}

/// Returns the text given for a flag, or `None` if the flag is absent. If a list's flag is repeated, its
/// texts are joined with commas.
fn flag_text(matches: &ArgMatches, key: &Key, long: &str) -> Option<OsString> {
    match key.kind {
        Kind::Switch => matches.get_flag(long).then(|| OsString::from("true")),
        _ => {
            let given: Vec<OsString> = matches.get_many::<OsString>(long)?.cloned().collect();
            Some(given.join(",".as_ref()))
        }
    }
}

/// Defines the command line. The manual page and the shell completions are generated from this too.
pub fn command() -> Command {
    let mut command = Command::new("rusty-kvd")
        .bin_name("rusty-kvd")
        .version(env!("CARGO_PKG_VERSION"))
        .about("A node of rusty-kv, a replicated key-value and image store for clusters of small boards")
        .after_help(AFTER_HELP);

    let mut added_flags: Vec<&str> = Vec::new();
    for key in KEYS {
        if let Some(flag) = key.flag
            && !added_flags.contains(&flag.long)
        {
            added_flags.push(flag.long);
            command = command.arg(arg_for_key(key, flag));
        }
    }

    command
        .arg(
            path("config", "FILE").help("Read this TOML file instead of /etc/rusty-kv/rusty-kv.toml; \
                                        conf.d/*.toml beside it is read too"),
        )
        .arg(path("check-config", "FILE").num_args(0..=1).conflicts_with_all(["config", "forget-formation"]).help(
            "Validate the configuration (FILE, if given) without starting: exit 0 if it is valid, else \
             print all errors and exit 78",
        ))
        .arg(
            switch("forget-formation")
                .help("Abandon a cluster formation that cannot finish, assign a new node id, and exit. \
                       Refused once the node has a log entry"),
        )
        .arg(
            switch("describe-data")
                .conflicts_with_all(["check-config", "forget-formation"])
                .help("Print the metadata of this stopped node's data directory as TOML, and exit"),
        )
        .arg(
            switch("read-database")
                .requires("describe-data")
                .help("With --describe-data: read the whole database to find damage, as a recovery does"),
        )
        .arg(
            switch("describe-config")
                .conflicts_with_all(["check-config", "forget-formation", "describe-data"])
                .help("Print the effective configuration as TOML, and exit; works while the node is running"),
        )
        .arg(
            path("hold-address", "DIR")
                .conflicts_with_all(["check-config", "forget-formation", "describe-data", "describe-config"])
                .conflicts_with("recover-accept-loss")
                .help("Instead of a node, run keepalived for the shared address, with its files in DIR. \
                       rusty-kv-address.service does this"),
        )
        .arg(
            Arg::new("recover-accept-loss")
                .long("recover-accept-loss")
                .value_name("CLUSTER")
                .conflicts_with_all(["check-config", "forget-formation", "describe-data", "describe-config"])
                .help(
                    "After the permanent loss of a majority: create a new cluster from this stopped node's \
                     data, and exit. `rusty-kv cluster recover --accept-loss` asks the others first",
                ),
        )
}

fn path(long: &'static str, value_name: &'static str) -> Arg {
    Arg::new(long).long(long).value_name(value_name).value_parser(clap::value_parser!(PathBuf))
}

fn switch(long: &'static str) -> Arg {
    Arg::new(long).long(long).action(ArgAction::SetTrue)
}

/// Builds the argument that sets `key`. Its help ends with the default, and the keys that the flag sets.
fn arg_for_key(key: &'static Key, flag: config::Flag) -> Arg {
    // A flag for two keys takes `MIN-MAX`, so its default is shown in that form too.
    let defaults: Vec<&str> = config::keys_of_flag(flag.long).map(default_for_help).collect();
    let defaults = defaults.join("-");
    let default = if defaults.is_empty() { String::new() } else { format!(" [default: {defaults}]") };
    let keys = config::keys_of_flag(flag.long).map(|key| key.path).collect::<Vec<_>>().join(", ");
    let arg = Arg::new(flag.long).long(flag.long).help(format!("{}{default} [{keys}]", key.doc));

    let with_value = |arg: Arg| arg.value_name(flag.value_name).value_parser(clap::value_parser!(OsString));
    match key.kind {
        Kind::Switch => arg.action(ArgAction::SetTrue),
        Kind::List { .. } => with_value(arg).action(ArgAction::Append),
        // A negative number is a wrong value, not an unknown flag.
        Kind::Integer { .. } => with_value(arg).allow_negative_numbers(true),
        _ => with_value(arg),
    }
}

/// Returns a key's default as the help shows it. It is empty for a switch and for an empty list.
fn default_for_help(key: &Key) -> &'static str {
    match (&key.default, &key.kind) {
        (config::Default::Fixed(_), Kind::Switch) | (config::Default::Fixed("[]"), _) => "",
        (config::Default::Fixed(literal), _) => literal.trim_matches('"'),
        (config::Default::Otherwise { says, .. }, _) => says,
    }
}

const AFTER_HELP: &str = "Configuration sources, from lowest to highest precedence: built-in defaults; \
                          /etc/rusty-kv/rusty-kv.toml or --config FILE; conf.d/*.toml beside it in name \
                          order; the environment, RUSTY_KV_SECTION_KEY (RUSTY_KV_NODE_PORT for node.port); \
                          flags. The key that a flag sets follows it in brackets; the packaged \
                          rusty-kv.toml explains all keys.

The manual is in /usr/share/doc/rusty-kv-cli/docs.

Three nodes on one machine:
  rusty-kvd --port 50051 --expect 3 --interface lo --data-dir $(mktemp -dp /var/tmp)
  rusty-kvd --port 50052 --expect 3 --interface lo --data-dir $(mktemp -dp /var/tmp)
  rusty-kvd --port 50053 --expect 3 --interface lo --data-dir $(mktemp -dp /var/tmp)

Exit codes: 2 usage, 78 configuration.";
