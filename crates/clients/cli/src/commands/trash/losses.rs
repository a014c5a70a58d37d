//! Warns of what a restore cannot bring back: purged files and versions, and the rules of a deleted bucket.

use proto::v1::{BucketRules, BucketTrash, PurgedFiles};
use rules::cli_values::{SOME_RULES_OFF, lost_rules_advice};
use transfer::bucket_rules::retention_of;

use crate::terminal::{
    escape::escape,
    quote::quote,
    text::{clean, counted, timestamp},
};

/// Maximum number of keys that the warning about gaps names.
const NAMED_MAX: usize = 3;

/// Returns a warning if files that may have been deleted after `since_ms` were purged for lack of space.
pub fn purged_warning(trash: &BucketTrash, since_ms: u64, now_ms: u64) -> Option<String> {
    // Files that were evicted before this time would have expired by now in any case.
    let kept_since_ms = now_ms.saturating_sub(trash.keep_s.saturating_mul(1_000));
    let evicted = trash.evicted.filter(|evicted| last_ms(evicted) >= kept_since_ms);
    let losses = trash.purged.iter().chain(&evicted).filter(|loss| last_ms(loss) >= since_ms);
    let latest_ms = losses.clone().map(last_ms).max()?;
    let files = losses.map(|loss| loss.files).fold(0, u64::saturating_add);

    Some(format!(
        "rusty-kv: warning: space was short, so the trash of {} has purged {} so far, the last at {}\n  if \
         you miss a file, only a backup may have it",
        clean(&trash.bucket),
        counted(files, "file"),
        timestamp(latest_ms)
    ))
}

fn last_ms(loss: &PurgedFiles) -> u64 {
    loss.last.unwrap_or_default().ms
}

/// The keys that get a later version than `--since` asks for, because that one was purged.
#[derive(Default)]
pub struct VersionGaps {
    keys: u64,
    /// One line for each of the first `NAMED_MAX` keys.
    lines: Vec<String>,
}

impl VersionGaps {
    pub fn add(&mut self, key: &[u8], until_ms: u64) {
        self.keys += 1;
        if self.lines.len() < NAMED_MAX {
            self.lines.push(format!("{} has a gap until {}", escape(key), timestamp(until_ms)));
        }
    }

    pub fn warning(&self) -> Option<String> {
        if self.keys == 0 {
            return None;
        }

        let mut lines = self.lines.clone();
        let others = self.keys - lines.len() as u64;
        if others > 0 {
            lines.push(format!("and {others} more"));
        }

        Some(format!(
            "rusty-kv: warning: versions from that time were purged for space, so a later version is \
             chosen for {}\n  {}",
            counted(self.keys, "file"),
            lines.join("\n  ")
        ))
    }
}

/// Says that a deleted bucket is created again, and how to set the rules that it does not get back.
///
/// `last_rules` is `None` if its former rules are unknown, and `rules` if its new ones are, as in a dry run.
pub fn created_warning(
    bucket: &str,
    last_rules: Option<BucketRules>,
    rules: Option<BucketRules>,
    is_dry_run: bool,
) -> String {
    let name = quote(&clean(bucket));
    let verb = if is_dry_run { "would be" } else { "was" };
    let created = format!("the bucket {name} {verb} created again");

    let options = |rules| retention_of(rules).options();
    match last_rules.map(options) {
        Some(last) if last.is_empty() => format!("rusty-kv: {created}"),
        Some(last) if rules.map(options).as_ref() == Some(&last) => {
            format!("rusty-kv: {created}, with its rules: {last}")
        }
        _ => {
            let advice = lost_rules_advice(&name, last_rules.map(retention_of));
            format!("rusty-kv: warning: {created}, {SOME_RULES_OFF}\n  {advice}")
        }
    }
}
