//! `mirror list`: shows which board runs each mirror, how far behind it is, and when it was verified.

use proto::v1::{Mirror, MirrorSettings};
use serde_json::json;

use super::{
    copy::bucket::lacks_expected_files,
    copy::proof::{needs_comparison, verified_ms},
    machine::now_ms,
};
use crate::{
    json_output,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        text::{age, clean, span, table},
    },
};
use client::{Client, Error};

pub async fn run(client: &Client, console: &Console) -> Result<Exit, Error> {
    let mut rows = Vec::new();
    let mut warnings = Vec::new();
    for mirror in client.list_mirrors().await? {
        let unmatched = unmatched_prefix(client, &mirror).await?;
        let Mirror { settings, worker, behind_s, missed, proof, .. } = mirror;
        let MirrorSettings { name, prefix, remote, .. } = settings.unwrap_or_default();
        let worker = Some(worker).filter(|worker| !worker.is_empty());
        let verified = proof.as_ref().and_then(verified_ms);

        let mut object = json!({"name": name, "to": remote, "behind_s": behind_s, "missed": missed});
        if let Some(worker) = &worker {
            object["worker"] = json!(worker);
        }
        if let Some(verified) = verified {
            object["verified_ms"] = json!(verified);
        }
        if let Some(warning) = unmatched {
            object["never_matched"] = json!(true);
            warnings.push(warning);
        }
        if proof.as_ref().is_some_and(needs_comparison) {
            let name = clean(&name);
            warnings.push(format!(
                "the copy of the mirror {name} may lack older files. If you want them there, and it has the space: \
                 `sudo rusty-kv mirror check {name} --send`"
            ));
        }

        console.json(&json_output::with("prefix", &prefix, object))?;
        rows.push([
            clean(&name),
            console.key(&prefix),
            clean(&remote),
            worker.map_or("nobody".into(), |worker| clean(&worker)),
            if behind_s == 0 { "-".into() } else { span(behind_s) },
            missed.to_string(),
            verified.map_or("unverified".into(), |ms| format!("{} ago", age(now_ms().saturating_sub(ms)))),
        ]);
    }

    if rows.is_empty() {
        console.message("there is no mirror; `rusty-kv mirror --help` shows how to start one");
    } else if !console.is_json() {
        console.data(
            table(["NAME", "PREFIX", "TO", "RUN BY", "BEHIND", "MISSED", "VERIFIED"], rows).as_bytes(),
        )?;
        warnings.iter().for_each(|warning| console.warn(&format!("rusty-kv: warning: {warning}")));
    }
    Ok(Exit::Done)
}

/// Returns a warning if the mirror's prefix has never matched a file, although files are expected there.
pub async fn unmatched_prefix(client: &Client, mirror: &Mirror) -> Result<Option<String>, Error> {
    let (Some(settings), Some(proof)) = (&mirror.settings, &mirror.proof) else { return Ok(None) };
    if proof.has_matched || mirror.missed > 0 || !lacks_expected_files(client, &settings.prefix).await? {
        return Ok(None);
    }
    let prefix = escape(&settings.prefix);
    Ok(Some(format!("the prefix {prefix} of the mirror {} has never matched a file", clean(&settings.name))))
}
