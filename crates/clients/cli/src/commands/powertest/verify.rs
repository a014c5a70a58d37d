//! `powertest verify`: checks whether everything acknowledged is still there.
//!
//! It may run while `run` still writes, because writes made meanwhile have larger ids, which are accepted. If
//! no node answers in time, this says nothing about a loss.

use tokio::task::JoinSet;

use super::{
    args::VerifyPowertest,
    json::{VerifyReport, WrongKey},
};
use crate::{
    commands::{
        delete::delete_prefix,
        powertest::{
            connect::connect_to_ledger_cluster,
            ledger::{Ledger, LedgerContents},
            read_key::read,
            verdict::{KeyMismatch, KeyStatus, ReadResult, check_key},
        },
    },
    input::settings::Settings,
    process::exit::Exit,
    terminal::{console::Console, quote::quote, text::counted},
};
use client::{Client, Error, Kind};
use proto::v1::Reason;

/// How many keys are read at a time. A blob of each may be in memory.
const CONCURRENT_READS: usize = 8;

pub async fn verify(args: VerifyPowertest, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let shown = args.ledger.display();
    let Some(history) = LedgerContents::read(&args.ledger)?.filter(|history| history.acknowledged > 0) else {
        let next = format!(
            "write first: `rusty-kv powertest run --ledger {}`",
            quote(&args.ledger.to_string_lossy())
        );
        return Err(Error::new(
            Kind::Usage,
            format!("{shown} records no acknowledged write: there is nothing to verify"),
            next,
        ));
    };

    // The lock ensures that no run writes while keys are deleted.
    let locked_ledger = args.delete.then(|| Ledger::open(&args.ledger)).transpose()?;
    let client =
        connect_to_ledger_cluster(Some(history.cluster), settings).await.map_err(explain_no_answer)?;
    let (wrong, read_error) = compare(&client, &history).await;
    if wrong.is_empty()
        && let Some(error) = read_error.clone()
    {
        return Err(explain_no_answer(error));
    }

    let acknowledged = history.acknowledged;
    let keys = history.last.len();
    console.json(&VerifyReport { acknowledged, keys, wrong: wrong.iter().map(as_json).collect() })?;
    if !wrong.is_empty() {
        let count = format!("{} of {}", wrong.len(), counted(keys as u64, "key"));
        let lines: Vec<String> = wrong.iter().map(|wrong| format!("\n  {wrong}")).collect();
        let next = "write nothing more, keep the ledger, and look at `rusty-kv status` and at the logs of \
                    the boards (sudo journalctl -u rusty-kv)";
        let unread = read_error
            .map(|error| format!("\n  and not all could be read: {}", error.message))
            .unwrap_or_default();
        let message = format!("{count} did not hold what was acknowledged:{}{unread}", lines.concat());
        return Err(Error::new(Kind::Verification, message, next));
    }
    console.message(&format!("{}, none lost", counted(history.acknowledged, "acknowledged write")));

    let Some(ledger) = locked_ledger else { return Ok(Exit::Done) };
    // The ledger is deleted first: after the first deleted key, it would report a loss.
    std::fs::remove_file(&args.ledger)
        .map_err(|error| Error::file(format!("cannot delete {shown}"), error))?;
    drop(ledger);

    let prefix = history.prefix();
    delete_prefix(&client, prefix.as_bytes(), true, console).await.map_err(|error| {
        let next = format!("`rusty-kv delete --prefix {prefix} --yes` deletes what is left of the test");
        Error { next, ..error }
    })
}

/// Reads the keys of the ledger. Returns the wrong ones, sorted, and the first error of a read. A blob that
/// is on no board in reach does not hide the loss of another key.
async fn compare(client: &Client, history: &LedgerContents) -> (Vec<KeyMismatch>, Option<Error>) {
    let mut reads = JoinSet::new();
    let mut wrong = Vec::new();
    let mut read_error = None;
    let mut waiting = history.last.iter();

    loop {
        while reads.len() < CONCURRENT_READS
            && let Some((name, last)) = waiting.next()
        {
            let client = client.clone();
            let key = format!("{}{name}", history.prefix());
            let last = *last;
            reads.spawn(async move { read(&client, &key).await.map(|found| (key, last, found)) });
        }

        let Some(read) = reads.join_next().await else { break };
        let (key, last, found) = match read.expect("a read does not panic") {
            Ok(read) => read,
            Err(error) => {
                // If the cluster is unavailable, each further key would wait for its full timeout.
                if error.reason != Reason::BlobMissing {
                    waiting = Default::default();
                }
                read_error.get_or_insert(error);
                continue;
            }
        };

        let verdict = check_key(Some(last), found);
        if verdict != KeyStatus::Fine {
            wrong.push(KeyMismatch { key, verdict, last: Some(last), found });
        }
    }

    wrong.sort_by(|a, b| a.key.cmp(&b.key));
    (wrong, read_error)
}

fn as_json(wrong: &KeyMismatch) -> WrongKey {
    WrongKey {
        key: wrong.key.clone(),
        result: if wrong.verdict == KeyStatus::Lost { "lost" } else { "strange" },
        acknowledged_revision: wrong.last.map(|last| last.revision),
        found_revision: if let ReadResult::Value { revision, .. } = wrong.found {
            Some(revision)
        } else {
            None
        },
    }
}

/// Adds to a `NotExecuted` error that it proves no loss. Returns other errors unchanged.
fn explain_no_answer(error: Error) -> Error {
    if error.kind != Kind::NotExecuted {
        return error;
    }
    let next = format!(
        "it is not known yet whether anything was lost; switch on all boards and verify again. {}",
        error.next
    );
    Error { next, ..error }
}
