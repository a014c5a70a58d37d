//! Measures how far a node's data reaches, which is what a recovery keeps.
//!
//! The *reach* is the database's last entry or, if the log continues the database, the last entry of the log
//! before any damage. A database has only committed entries, so it beats a log that contradicts it. The anchor
//! adds nothing to the reach; it only helps to name what is lost.
//!
//! Data *reaches nowhere* if it is not the whole history up to any entry: the log cannot continue the database,
//! the database's tables are damaged, or the state has diverged.

use raft::LogId;

use super::node_files::NodeFiles;

const LOST_WRITES: &str = "and the writes with these revisions. Once the node runs, it deletes their large files \
                           from blobs/, so copy the data directory first";

/// The data that a recovery keeps.
pub(super) struct Salvage {
    /// The database to keep; `None` if the log rebuilds it.
    pub generation: Option<u64>,
    /// The entries after this one come from the log.
    pub base: LogId,
    /// The last entry that is kept.
    pub last: LogId,
    /// Whether the data reaches `last`. Otherwise it reaches nowhere.
    pub is_whole: bool,
    /// Whether the log's files stay in use. Otherwise the entries after `base` are copied to a new log.
    pub keeps_log: bool,
    /// The damage and the losses, as sentences for the user.
    pub findings: Vec<String>,
}

/// Decides how much of these files can be kept. The error says why nothing can.
pub(super) fn measure(files: &NodeFiles) -> Result<Salvage, String> {
    let log = &files.log;
    let mark = log.meta().map_or(LogId::ZERO, |meta| meta.mark);
    let mut findings = Vec::new();

    // A log that was never cut can replace a damaged database.
    let can_rebuild = mark == LogId::ZERO
        && log.end_after(mark).is_some_and(|end| end != mark && log.end_after(files.applied()) == Some(end));
    let database = files.database.as_ref().filter(|database| database.damage.is_none() || !can_rebuild);
    let applied = database.map_or(LogId::ZERO, |database| database.applied);
    if applied == LogId::ZERO && !can_rebuild {
        let why = files.open_error.as_deref().unwrap_or("its database is missing or empty");
        return Err(format!("{why}, and its log no longer has the entries to rebuild it"));
    }

    // The log cannot replay the entries up to its mark, so a database that is behind the mark skips them.
    let has_gap = applied.index < mark.index;
    let base = if has_gap { mark } else { applied };
    let log_end = log.end_after(base);
    let last = log_end.unwrap_or(base);
    if has_gap {
        findings.push(format!(
            "Lost: the log entries {} to {}, {LOST_WRITES}.",
            applied.index + 1,
            mark.index
        ));
    }

    if let Some(damage) = &log.damage {
        findings.push(format!("The log is damaged, and is moved aside ({damage})."));
    }
    let highest = files.highest_index();
    if highest > last.index {
        findings.push(format!(
            "Lost: the log entries {} to {highest}, any later ones, {LOST_WRITES}.",
            last.index + 1
        ));
    } else if log.damage.is_some() || log_end.is_none() || files.anchor.is_none() {
        findings.push(format!("Lost: any log entries after {}, {LOST_WRITES}.", last.index));
    }

    let mut is_whole = !has_gap;
    if let Some(database) = database {
        if let Some(damage) = &database.damage {
            findings.push(format!("Lost: the keys in the damaged part of the database ({damage}). The node then needs a minute to \
                 start, and cannot be repaired: download what it still serves, and store that in a new cluster."));
            is_whole = false;
        }
        if database.damaged_values > 0 {
            findings.push(format!(
                "Lost: {} damaged values in the database. Afterwards, `rusty-kv scrub` names their keys.",
                database.damaged_values
            ));
        }
    } else {
        findings.push("The database is rebuilt from the log, because it is missing or damaged.".into());
        // The lost database may have been far ahead of the intact part of the log.
        is_whole = log.damage.is_none() && highest <= last.index;
    }
    if files.has_diverged {
        findings
            .push("The database differed from those of the other boards, so it may have wrong data.".into());
        is_whole = false;
    }

    let generation = database.map(|database| database.generation);
    let names_database = log.meta().is_some_and(|meta| meta.generation == generation.unwrap_or(0));
    let keeps_log = log.damage.is_none() && log_end.is_some() && names_database;
    Ok(Salvage { generation, base, last, is_whole, keeps_log, findings })
}
