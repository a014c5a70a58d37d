//! Where log lines go: to the systemd journal with fields, otherwise to stderr as text.
//!
//! - The configuration sets the level. `RUST_LOG`, if set, overrides it, also for single modules.
//! - Libraries that report every connection are limited to warnings and errors. `s3s` calls each refused
//!   request an error, so its lines are dropped, as are the spans that it opens for each request.
//! - In the journal, the key-value pairs are fields (`journalctl TERM=7`). They are also part of the message,
//!   because plain `journalctl` shows nothing else. Do not give a pair the name of one of the journal's own
//!   fields (`message`, `priority`, `target`, `code_line`): the journal would keep both.
//! - The pair `message_id` (see `node::monitoring::events`) appears only as a field of the journal. So does `NODE_ID`,
//!   which is added to each line once the id is known.
//! - A peer's text in a pair cannot forge a line, because values with unusual characters are escaped.

use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::{OnceLock, RwLock};

use log::kv::{self, Source, VisitSource};
use log::{LevelFilter, Log, Metadata, Record};
use systemd_journal_logger::{JournalLog, connected_to_journal};

/// Our name in systemd and `journalctl -t`, whatever the binary's file name.
const IDENTIFIER: &str = "rusty-kvd";
const MESSAGE_ID: &str = "message_id";

/// Libraries of which only warnings and errors are logged.
const NOISY_MODULES: [&str; 6] = ["h2", "hyper", "hyper_util", "mdns_sd", "tonic", "tower"];

/// Targets that are not logged unless `RUST_LOG` names them. Libraries log their spans to `tracing::span`.
const SILENT_MODULES: [&str; 2] = ["s3s", "tracing::span"];

static LOGGER: OnceLock<Logger> = OnceLock::new();

/// Installs the process's logger. To be called once, before the first log line.
pub fn init(level: LevelFilter) {
    let journal = if connected_to_journal() { JournalLog::empty().ok() } else { None };
    let journal = journal.map(|journal| journal.with_syslog_identifier(IDENTIFIER.to_owned()));
    let logger = LOGGER.get_or_init(|| Logger {
        stderr: RwLock::new(stderr_logger(level, None)),
        journal,
        node: OnceLock::new(),
    });

    set_level(level);
    log::set_logger(logger).expect("the logger is installed once");
}

/// Sets the level from now on. `RUST_LOG` still overrides it.
pub fn set_level(level: LevelFilter) {
    let stderr = stderr_logger(level, std::env::var("RUST_LOG").ok().as_deref());
    let max_level = stderr.filter();
    if let Some(logger) = LOGGER.get() {
        *logger.stderr.write().unwrap() = stderr;
        log::set_max_level(max_level);
    }
}

/// Sets the node id that the journal's lines have from now on.
pub fn set_node(id: raft::NodeId) {
    if let Some(logger) = LOGGER.get() {
        let _ = logger.node.set(id.to_string());
    }
}

/// Builds the logger for stderr. The directives in `rust_log` override `level`.
fn stderr_logger(level: LevelFilter, rust_log: Option<&str>) -> env_logger::Logger {
    let mut builder = env_logger::Builder::new();
    builder.filter_level(level);
    for module in NOISY_MODULES {
        builder.filter_module(module, level.min(LevelFilter::Warn));
    }
    for module in SILENT_MODULES {
        builder.filter_module(module, LevelFilter::Off);
    }
    if let Some(directives) = rust_log {
        builder.parse_filters(directives);
    }

    builder.format(|out, record| {
        let time = out.timestamp_millis();
        writeln!(out, "{time} {:5} {}: {}", record.level(), record.target(), render(record))
    });
    builder.build()
}

/// Formats a record as its message followed by its pairs: `became leader term=7 votes=2`.
fn render(record: &Record<'_>) -> String {
    let mut text = record.args().to_string();
    record.key_values().visit(&mut PairWriter(&mut text)).expect("writing to a string succeeds");
    text
}

/// Appends each pair that it visits to a string, as ` key=value`.
struct PairWriter<'a>(&'a mut String);

impl<'kvs> VisitSource<'kvs> for PairWriter<'_> {
    fn visit_pair(&mut self, key: kv::Key<'kvs>, value: kv::Value<'kvs>) -> Result<(), kv::Error> {
        if key.as_str() == MESSAGE_ID {
            return Ok(());
        }

        let value = value.to_string();
        let is_plain =
            !value.is_empty() && value.chars().all(|c| !c.is_whitespace() && !c.is_control() && c != '"');
        let result =
            if is_plain { write!(self.0, " {key}={value}") } else { write!(self.0, " {key}={value:?}") };
        result.map_err(kv::Error::from)
    }
}

struct Logger {
    /// Writes the lines if there is no journal. Its filter applies to the journal too.
    stderr: RwLock<env_logger::Logger>,
    /// The connection to the journal; `None` if the lines go to stderr.
    journal: Option<JournalLog>,
    /// The node's id, once the data directory is open.
    node: OnceLock<String>,
}

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.stderr.read().unwrap().enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        let stderr = self.stderr.read().unwrap();
        let Some(journal) = &self.journal else { return stderr.log(record) };
        if stderr.matches(record) {
            let text = render(record);
            let fields = Fields { pairs: record.key_values(), node: self.node.get() };
            journal.log(&record.to_builder().args(format_args!("{text}")).key_values(&fields).build());
        }
    }

    fn flush(&self) {}
}

/// The journal fields of a line: its own pairs, and the id of the node.
struct Fields<'a> {
    pairs: &'a dyn Source,
    node: Option<&'a String>,
}

impl Source for Fields<'_> {
    fn visit<'kvs>(&'kvs self, visitor: &mut dyn VisitSource<'kvs>) -> Result<(), kv::Error> {
        self.pairs.visit(visitor)?;
        self.node.map_or(Ok(()), |node| visitor.visit_pair("node_id".into(), node.as_str().into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use log::Level;

    #[test]
    fn pairs_follow_the_message_and_cannot_forge_a_line() {
        let pairs: [(&str, kv::Value<'_>); 5] = [
            ("message_id", "0a".into()),
            ("term", 7.into()),
            ("peer", "pi2".into()),
            ("name", "x\n2026 ERROR".into()),
            ("why", "".into()),
        ];
        let record = Record::builder().args(format_args!("became leader")).key_values(&pairs).build();
        assert_eq!(render(&record), r#"became leader term=7 peer=pi2 name="x\n2026 ERROR" why="""#);
    }

    #[test]
    fn libraries_are_held_to_warnings_until_rust_log_asks() {
        let heard = |level, rust_log, target, record| {
            stderr_logger(level, rust_log).enabled(&Metadata::builder().level(record).target(target).build())
        };

        for (level, rust_log, target, record, is_heard) in [
            (LevelFilter::Info, None, "server::run", Level::Info, true),
            (LevelFilter::Info, None, "server::run", Level::Debug, false),
            (LevelFilter::Debug, None, "h2::codec", Level::Info, false),
            (LevelFilter::Debug, None, "h2::codec", Level::Warn, true),
            (LevelFilter::Error, None, "mdns_sd::service_daemon", Level::Warn, false),
            (LevelFilter::Info, None, "s3s::ops", Level::Error, false),
            (LevelFilter::Info, None, "tracing::span", Level::Info, false),
            (LevelFilter::Debug, None, "tracing::span::active", Level::Error, false),
            (LevelFilter::Info, Some("tracing::span=info"), "tracing::span", Level::Info, true),
            (LevelFilter::Info, Some("debug"), "server::run", Level::Debug, true),
            (LevelFilter::Info, Some("debug"), "hyper::proto", Level::Debug, false),
            (LevelFilter::Info, Some("hyper=trace"), "hyper::proto", Level::Trace, true),
            (LevelFilter::Info, Some("hyper=trace"), "server::run", Level::Info, true),
        ] {
            assert_eq!(
                heard(level, rust_log, target, record),
                is_heard,
                "{level} {rust_log:?} {target} {record}"
            );
        }
    }
}
