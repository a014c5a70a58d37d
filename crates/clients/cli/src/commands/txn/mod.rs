//! `txn`: changes several keys at once, if all conditions hold.

mod lexer;
mod steps;

use std::path::{Path, PathBuf};

use serde_json::json;
use tokio::{fs::File, io::AsyncReadExt as _};

use self::steps::ParsedTransaction;
use crate::{
    cluster::connect::connect,
    input::{encoding::decode, settings::Settings},
    json_output,
    process::exit::Exit,
    terminal::{console::Console, escape::escape, text::counted},
};
use client::{Error, Kind, Transacted, standard};

/// Maximum size of the input. It leaves room for the largest transaction, with its quotes and some comments.
const TEXT_MAX_BYTES: u64 = 8 << 20;

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv txn [OPTIONS] <FILE>")]
pub struct Txn {
    /// The file with the transaction, or - for stdin. First come lines such as `if KEY absent`, `if KEY revision
    /// N` and `if KEY value VALUE`, then `set KEY VALUE [--ttl TIME]` and `delete KEY`
    pub file: PathBuf,
}

pub async fn txn(args: Txn, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let steps = ParsedTransaction::parse(&read(&args.file).await?)?;
    if let Some(line) = steps.not_utf8 {
        console.warn(&format!(
            "rusty-kv: warning: line {line} is not UTF-8; its quoted bytes are used as they are"
        ));
    }

    match connect(settings).await?.transact(&steps.transaction).await? {
        Transacted::Done { revision } => {
            let printed = console.json(&json!({"result": "done", "revision": revision}));
            // The message counts steps and not changed keys, because a deleted key may not have existed.
            let sets = counted(steps.sets, "set");
            let deletes = counted(steps.deletes, "delete");
            console.message(&format!("committed: {sets}, {deletes}; revision {revision}"));

            let not_printed =
                |error: Error| Error { message: format!("all is written, but {}", error.message), ..error };
            printed.map(|()| Exit::Done).map_err(not_printed)
        }
        Transacted::ConditionFalse { place: index } => {
            let (line, key) = &steps.conditions[index];
            let fields = json!({"result": "condition_false", "line": line});
            let printed = console.json(&json_output::with("key", key, fields));
            let message = format!("nothing is changed: line {line} does not hold for {}", escape(key));
            console.answer(console.no("condition_false", &message), printed)
        }
    }
}

/// Reads the transaction's text from a file, or from stdin for `-`. UTF-16 is converted to UTF-8.
async fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "stdin".into() } else { path.display().to_string() };

    let text = async {
        let file = if is_stdin { File::from_std(standard::stdin()?) } else { File::open(path).await? };
        let mut text = Vec::new();
        file.take(TEXT_MAX_BYTES + 1).read_to_end(&mut text).await?;
        Ok(text)
    };
    let text = text.await.map_err(|error| Error::file(format!("cannot read {name}"), error))?;

    if text.len() as u64 > TEXT_MAX_BYTES {
        let message = format!("{name} is too long for a transaction");
        let next = "a transaction must have at most 128 lines, and 1 MiB of keys and values";
        return Err(Error::new(Kind::Rejected, message, next));
    }
    decode(text).map_err(|why| Error::new(Kind::Usage, format!("{name} {why}"), "save it as UTF-8"))
}
