//! `bucket create|set|list|delete`: manages buckets, the names under which HTTP clients see keys.
//!
//! A bucket's *rules* are `--keep`, `--max` and `--when-full`; one request replaces all three. The trash is
//! set by a separate request. A change that would delete files at once needs confirmation or `--yes`.

mod args;
mod dry_run;
mod json;

use std::io::IsTerminal as _;

use proto::v1::{self, BucketRules, WhenFull as Full};
use serde_json::json;
use tokio::time::Instant;

pub use self::args::Bucket;
use self::args::{BucketName, Limit, SetBucket, WhenFull};
use crate::{
    bucket_rules::{RuleChangeLoss, can_delete, loss_by, rules_of},
    cluster::{connect::connect, folders::KeyTotals},
    commands::trash,
    input::settings::Settings,
    process::exit::Exit,
    terminal::{
        console::Console,
        prompt::{ask_yes_no, confirm},
        quote::quote,
        spinner::Spinner,
        text::{clean, counted, precise_size, size, span, table},
    },
};
use client::{Client, Error, Kind};

/// Up to this many minutes, a value such as `--keep 6m` may have been meant as months.
const MONTHS_MAX: u64 = 36;

pub async fn run(command: Bucket, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Bucket::Create(args) => create(args, settings, console).await,
        Bucket::Set { rules, dry_run } => set(rules, dry_run, settings, console).await,
        Bucket::List => list(settings, console).await,
        Bucket::Delete(args) => delete(args, settings, console).await,
    }
}

/// Creates the bucket unless it exists, and applies the given rules and trash in either case.
async fn create(args: SetBucket, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let name = &args.name;

    // All questions come first, so that "no" or Ctrl+C leaves no bucket without its rules.
    if !confirm_trash(&client, &args).await? {
        return Ok(console.declined("nothing was changed"));
    }
    let mut rules = None;
    if args.has_rules() {
        rules = confirm_rules(&client, &client.list_buckets().await?, &args).await?;
        if rules.is_none() {
            return Ok(console.declined("nothing was changed"));
        }
    }

    let response = client.create_bucket_with(name, args.trash.is_none()).await.map_err(|error| {
        match bucket_part(name) {
            Some(bucket) if error.kind == Kind::Rejected => {
                let next = format!("leave out the slash: rusty-kv bucket create {}", quote(bucket));
                Error { next, ..error }
            }
            _ => error,
        }
    })?;
    let is_new = response.created;

    let mut has_changed = set_trash(&client, &args).await?;
    let trash_s = args.trash_s().unwrap_or(response.trash_s);
    if let Some(rules) = rules {
        has_changed |= client.set_bucket(name, rules).await?;
    }

    let result = if is_new || has_changed { "done" } else { "unchanged" };
    console.json(&json!({"result": result, "name": name}))?;
    console.message(&if is_new {
        format!("created {name}; its objects are the keys that begin with {name}/")
    } else if has_changed {
        format!("{name} already exists; its rules were updated")
    } else {
        format!("{name} already exists")
    });

    if is_new && trash_s > 0 {
        console.message(&format!(
            "what is deleted or replaced there stays in the trash for up to {}; --trash changes that",
            span(trash_s)
        ));
    }
    if !is_new && args.trash.is_none() {
        warn_without_trash(&client, name, console).await;
    }
    Ok(Exit::Done)
}

/// Warns if an existing bucket has no trash. The user expects one after `bucket create`, but a bucket that an
/// S3 client has created has none.
async fn warn_without_trash(client: &Client, name: &str, console: &Console) {
    // The command has succeeded, even if this request fails.
    let buckets = client.list_buckets().await.unwrap_or_default();
    if buckets.iter().any(|bucket| bucket.name == name && bucket.trash_s == 0) {
        console.message(&format!(
            "it has no trash, so deletions there are final; `rusty-kv bucket set {name} --trash 7d` adds one"
        ));
    }
}

/// Changes the rules or the trash of an existing bucket. A dry run only shows what that would delete.
async fn set(
    args: SetBucket,
    is_dry_run: bool,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if !args.has_rules() && args.trash.is_none() {
        let next = "add --keep TIME, --max SIZE, --when-full refuse|delete-oldest or --trash TIME";
        return Err(Error::new(Kind::Usage, "no rule was given", next));
    }

    let name = &args.name;
    let client = connect(settings).await?;
    let buckets = client.list_buckets().await?;
    if !buckets.iter().any(|bucket| bucket.name == *name) {
        let next = match bucket_part(name) {
            Some(bucket) => {
                format!(
                    "bucket names have no slash, and rules apply to a whole bucket: use {}",
                    clean(bucket)
                )
            }
            None => format!(
                "`rusty-kv bucket list` shows all, and `rusty-kv bucket create {}` with the same options \
                 creates it",
                quote(&clean(name))
            ),
        };
        return Ok(report_absent(name, &next, console));
    }

    if is_dry_run {
        let rules = args.rules(rules_of(&buckets, name));
        if let Some(keep_s) = args.trash_s() {
            console.message(&format!(
                "dry run: {} would be purged now",
                trash::purged_by(&client, name, keep_s).await?.files()
            ));
        }
        return dry_run::show(&client, &buckets, name, &rules, console).await;
    }

    if !confirm_trash(&client, &args).await? {
        return Ok(console.declined("nothing was changed"));
    }

    // Set the trash first, so that it receives the objects that the new rules delete.
    let mut has_changed = set_trash(&client, &args).await?;
    if args.has_rules() {
        match confirm_rules(&client, &buckets, &args).await? {
            Some(rules) => has_changed |= client.set_bucket(name, rules).await?,
            None if has_changed => return Ok(console.declined("only the trash was changed")),
            None => return Ok(console.declined("nothing was changed")),
        }
    }

    let result = if has_changed { "done" } else { "unchanged" };
    console.json(&json!({"result": result, "name": name}))?;
    let outcome = if has_changed { "has new rules" } else { "had these rules already" };
    console.message(&format!("{name} {outcome}; `rusty-kv bucket list` shows them"));
    Ok(Exit::Done)
}

/// Asks for confirmation if `--trash` would purge files at once. Returns whether to go on.
async fn confirm_trash(client: &Client, args: &SetBucket) -> Result<bool, Error> {
    if args.yes {
        return Ok(true);
    }
    let Some(keep_s) = args.trash_s() else { return Ok(true) };

    let purged = trash::purged_by(client, &args.name, keep_s).await?;
    if purged.total.keys == 0 {
        return Ok(true);
    }

    let what = format!("{} in the trash of {} will be deleted for good", purged.files(), args.name);
    confirm(&format!("{what}; continue?"), &format!("{what}, and"), "add --yes to confirm").await
}

/// Applies `--trash`, if given. Returns whether that changed the bucket.
async fn set_trash(client: &Client, args: &SetBucket) -> Result<bool, Error> {
    let Some(keep_s) = args.trash_s() else { return Ok(false) };
    client.set_trash(&args.name, keep_s, false).await
}

/// Returns the bucket's rules with the given options applied. Asks for confirmation if they would delete
/// objects at once, and returns `None` if the user declines. The bucket need not exist yet.
async fn confirm_rules(
    client: &Client,
    buckets: &[v1::Bucket],
    args: &SetBucket,
) -> Result<Option<BucketRules>, Error> {
    let old = rules_of(buckets, &args.name);
    let rules = args.rules(old);
    if Full::try_from(rules.when_full).is_err() {
        let message =
            format!("{} has a rule that this version does not know; nothing was changed", args.name);
        return Err(Error::new(Kind::Rejected, message, "update rusty-kv on this computer"));
    }

    if !args.yes && can_delete(&rules) {
        // Only a person is asked whether minutes were meant as months; a script is taken at its word.
        if let Some(question) = args.months_question()
            && std::io::stdin().is_terminal()
            && !ask_yes_no(&question).await?
        {
            return Ok(None);
        }

        let loss = loss_by(client, buckets, &args.name, &rules).await?;
        if loss.objects > 0 && !confirm_loss(&args.name, loss).await? {
            return Ok(None);
        }

        // The listing and the questions can take minutes. The request replaces all rules, so it would undo a
        // change that somebody made meanwhile.
        if rules_of(&client.list_buckets().await?, &args.name) != old {
            let message =
                format!("the rules of {} were changed concurrently, and are left as they are", args.name);
            let next = "`rusty-kv bucket list` shows them; then repeat the command";
            return Err(Error::new(Kind::Rejected, message, next));
        }
    }

    Ok(Some(rules))
}

async fn confirm_loss(name: &str, loss: RuleChangeLoss) -> Result<bool, Error> {
    let summary = describe_loss(name, loss);
    let next = match loss.uncertain {
        0 => "add --yes to confirm",
        _ => "`rusty-kv doctor` says whether the clocks are synchronized; or add --yes to confirm",
    };
    confirm(&format!("{summary}; continue?"), &format!("{summary}, and"), next).await
}

fn describe_loss(name: &str, loss: RuleChangeLoss) -> String {
    let objects = format!("{} ({}) of {name}", counted(loss.objects, "object"), size(loss.bytes));
    match loss.uncertain {
        0 => format!("{objects} will be deleted now"),
        uncertain => format!("{objects} may be deleted soon (the age of {uncertain} is not certain)"),
    }
}

impl SetBucket {
    fn has_rules(&self) -> bool {
        self.keep.is_some() || self.max.is_some() || self.when_full.is_some()
    }

    /// Returns `--trash` in seconds: 0 for `off`, and `None` if it was not given.
    fn trash_s(&self) -> Option<u64> {
        self.trash.map(|limit| if let Limit::To(seconds) = limit { seconds } else { 0 })
    }

    /// Returns the question to ask if `--keep` is a few minutes, which may have been meant as months. A new
    /// bucket has no objects whose loss would reveal the mistake.
    fn months_question(&self) -> Option<String> {
        let Some(Limit::To(seconds)) = self.keep else { return None };
        let minutes = seconds / 60;
        (seconds.is_multiple_of(60) && minutes <= MONTHS_MAX).then(|| {
            format!("objects will be deleted after {}, not months; continue?", counted(minutes, "minute"))
        })
    }

    /// Returns `old` with the given options applied. A limit of 0 means that there is none.
    fn rules(&self, old: BucketRules) -> BucketRules {
        let limit = |given: Option<Limit>, old: u64| match given {
            None => old,
            Some(Limit::None) => 0,
            Some(Limit::To(limit)) => limit,
        };
        let when_full = match self.when_full {
            None => old.when_full,
            Some(WhenFull::Refuse) => Full::Refuse.into(),
            Some(WhenFull::DeleteOldest) => Full::DeleteOldest.into(),
        };

        BucketRules {
            keep_s: limit(self.keep, old.keep_s),
            max_bytes: limit(self.max, old.max_bytes),
            when_full,
        }
    }
}

/// Prints the buckets: a table on a terminal, and otherwise one name or JSON object per line.
async fn list(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let mut buckets = client.list_buckets().await?;

    if console.is_for_humans() && !buckets.is_empty() {
        let spinner = Spinner::new(console);
        for bucket in buckets.iter_mut().filter(|bucket| bucket.usage.is_none()) {
            spinner.set_message(&format!("counting the objects of {}", clean(&bucket.name)));
            bucket.usage = count_objects(&client, &bucket.name).await?;
        }
        drop(spinner);

        let head = ["NAME", "KEEP", "MAX", "WHEN FULL", "OBJECTS", "SIZE", "TRASH"];
        console.data(table(head, buckets.iter().map(row).collect()).as_bytes())?;
        return Ok(Exit::Done);
    }

    for bucket in &buckets {
        if console.is_json() {
            console.object(&json::Bucket::from(bucket))?;
        } else {
            console.data(format!("{}\n", clean(&bucket.name)).as_bytes())?;
        }
    }
    if buckets.is_empty() {
        console.message("there are no buckets yet; `rusty-kv bucket create NAME` creates one");
    }
    Ok(Exit::Done)
}

/// Counts a bucket's objects by listing them, because the cluster counts only those of buckets with rules.
/// Stops after the client's timeout, with `counting` set. Returns `None` if this user may not read them all.
async fn count_objects(client: &Client, name: &str) -> Result<Option<v1::BucketUsage>, Error> {
    let deadline = Instant::now() + client.options.timeout;
    let mut listing = client.list(format!("{name}/").as_bytes(), b"", None);
    let mut total = KeyTotals::default();
    let mut counting = true;

    while counting && Instant::now() < deadline {
        match listing.next_page().await {
            Ok(Some(page)) => page.iter().for_each(|item| total.count(item)),
            Ok(None) => counting = false,
            Err(error) if error.kind == Kind::Rejected => return Ok(None),
            Err(error) => return Err(error),
        }
    }

    Ok(Some(v1::BucketUsage { objects: total.keys, bytes: total.bytes, counting, ..Default::default() }))
}

fn row(bucket: &v1::Bucket) -> [String; 7] {
    let rules = bucket.rules.unwrap_or_default();
    let limit = |limit: u64, none: &str, show: fn(u64) -> String| match limit {
        0 => none.to_string(),
        limit => show(limit),
    };
    let when_full = match Full::try_from(rules.when_full) {
        Ok(Full::Refuse) => "refuse",
        Ok(Full::DeleteOldest) => "delete oldest",
        Err(_) => "unknown",
    };
    let (objects, bytes) = match bucket.usage {
        Some(usage) if usage.counting => {
            (format!("{}...", usage.objects), format!("{}...", precise_size(usage.bytes)))
        }
        Some(usage) => (usage.objects.to_string(), precise_size(usage.bytes)),
        None => ("-".into(), "-".into()),
    };

    [
        clean(&bucket.name),
        limit(rules.keep_s, "forever", span),
        limit(rules.max_bytes, "none", size),
        when_full.into(),
        objects,
        bytes,
        limit(bucket.trash_s, "off", span),
    ]
}

fn report_absent(name: &str, next: &str, console: &Console) -> Exit {
    console.no("absent", &format!("there is no bucket {}; {next}", clean(name)))
}

/// Returns the bucket in a name that was typed like a folder, such as `cams` for `cams/front`. Returns `None`
/// if the name has no slash, or nothing but slashes.
fn bucket_part(name: &str) -> Option<&str> {
    let bucket = name.split('/').find(|part| !part.is_empty());
    bucket.filter(|bucket| *bucket != name)
}

async fn delete(args: BucketName, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let name = args.name;
    let was_there = connect(settings).await?.delete_bucket(&name).await?;
    console.json(&json!({"result": if was_there { "done" } else { "absent" }, "name": name}))?;

    if !was_there {
        let next = match bucket_part(&name) {
            Some(_) => {
                let folder = quote(&clean(&name));
                format!("`rusty-kv delete --prefix {folder}` deletes the keys with this prefix")
            }
            None => "`rusty-kv bucket list` shows all".into(),
        };
        return Ok(report_absent(&name, &next, console));
    }

    console.message(&format!("deleted {name}"));
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slash_belongs_to_no_bucket() {
        for (name, bucket) in
            [("cams", None), ("cams/", Some("cams")), ("cams/front", Some("cams")), ("/cams", Some("cams"))]
        {
            assert_eq!(bucket_part(name), bucket, "{name}");
        }
    }

    #[test]
    fn minutes_may_mean_months() {
        let question = |seconds| {
            let keep = Some(Limit::To(seconds));
            SetBucket { name: "cams".into(), keep, max: None, when_full: None, trash: None, yes: false }
                .months_question()
        };
        assert!(question(6 * 60).unwrap().contains("6 minutes"));
        assert_eq!([30, 3_600, 86_400].map(question), [None, None, None]);
    }

    #[test]
    fn only_what_is_given_changes() {
        let args = |keep, max, when_full| SetBucket {
            name: "cams".into(),
            keep,
            max,
            when_full,
            trash: None,
            yes: false,
        };
        let old = BucketRules { keep_s: 60, max_bytes: 5, when_full: Full::DeleteOldest.into() };

        assert_eq!(args(None, None, None).rules(old), old);
        assert!(!args(None, None, None).has_rules());
        assert_eq!(args(Some(Limit::To(7)), None, None).rules(old), BucketRules { keep_s: 7, ..old });
        assert_eq!(args(Some(Limit::None), None, None).rules(old), BucketRules { keep_s: 0, ..old });
        let refuse = args(None, Some(Limit::None), Some(WhenFull::Refuse)).rules(old);
        assert_eq!((refuse.keep_s, refuse.max_bytes, refuse.when_full()), (60, 0, Full::Refuse));
    }
}
