//! `bucket set --dry-run`: says what new rules would delete now, and changes nothing.

use proto::v1::{Bucket, BucketRules};
use serde_json::json;

use crate::{
    bucket_rules::loss_by,
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{counted, size},
    },
};
use client::{Client, Error};

/// Prints the number and size of the objects that `rules` would delete from the bucket `name`.
pub async fn show(
    client: &Client,
    buckets: &[Bucket],
    name: &str,
    rules: &BucketRules,
    console: &Console,
) -> Result<Exit, Error> {
    let loss = loss_by(client, buckets, name, rules).await?;

    if console.is_json() {
        let objects = loss.objects;
        let bytes = loss.bytes;
        let uncertain = loss.uncertain;
        let object = json!({"name": name, "dry_run": true, "objects": objects, "bytes": bytes, "uncertain": uncertain});
        return console.object(&object).map(|()| Exit::Done);
    }

    let objects = format!("{} ({}) of {name}", counted(loss.objects, "object"), size(loss.bytes));
    console.text(&match loss.uncertain {
        0 => format!("dry run: {objects} would be deleted now\n"),
        uncertain => {
            format!("dry run: {objects} might be deleted soon (the age of {uncertain} is not certain)\n")
        }
    })?;
    Ok(Exit::Done)
}
