//! `key new|list|rotate|revoke`: the access keys of HTTP clients.

mod args;
mod json;
mod list;
mod recipes;
mod rotate;

use proto::v1;
use serde_json::json;

pub use self::args::Key;
use self::args::{KeyRole, NewKey, RevokeKey};
use crate::{
    cluster::{
        connect::connect,
        credentials::{describe_grant, granted_prefix},
    },
    input::settings::Settings,
    messages::ipv6_hint,
    operands::{access_key, did_you_mean},
    process::exit::Exit,
    terminal::{console::Console, program::program, quote::quote, text::clean},
};
use client::{Client, Error, NewAccessKey};
use recipes::{KeyScope, RESTIC_BUCKET, caveats, is_for_backups, keeps_all, recipes};

/// The bucket that the examples use if the cluster has no suitable one.
const EXAMPLE_BUCKET: &str = "photos";
/// How many keys are searched for a camera's folder.
const SCANNED_KEYS_MAX: u64 = 500;
/// Placeholder for an unknown address; no client accepts it as one.
const ADDRESS_PLACEHOLDER: &str = "HOST:PORT";

pub async fn run(command: Key, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        Key::New(args) => new(args, settings, console).await,
        Key::List => list::list(settings, console).await,
        Key::Rotate(args) => rotate::rotate(args, settings, console).await,
        Key::Revoke(args) => revoke(args, settings, console).await,
    }
}

async fn new(args: NewKey, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let role = match args.role {
        KeyRole::Read => v1::AccessRole::Read,
        KeyRole::Add => v1::AccessRole::Add,
        KeyRole::Write => v1::AccessRole::Write,
    };
    let given_prefix = args.prefix.map(|prefix| normalize_prefix(prefix.0)).unwrap_or_default();
    let request = v1::NewAccessKeyRequest {
        name: args.name,
        role: role.into(),
        prefix: granted_prefix(given_prefix.clone(), args.literal).into(),
        allow_http: args.allow_http,
    };

    let client = connect(settings).await?;
    // Prepare the examples first: once the key exists, no failure may keep its secret from the user.
    let examples =
        if console.is_json() { None } else { Some(Examples::find(&client, &request.prefix, role).await?) };
    let new_key = client.new_access_key(request).await?;

    let printed = match &examples {
        None => console.object(&json::NewKey::from(&new_key)),
        Some(examples) => show(&new_key, &given_prefix, examples, console),
    };
    ipv6_hint::show("http", &new_key.addresses, console).await;

    let id = &new_key.key.id;
    let not_printed = |error: Error| Error {
        message: format!("the access key {id} was created, but {}", error.message),
        next: format!("nobody has its secret: `rusty-kv key revoke {id}` removes it"),
        ..error
    };
    printed.and_then(|()| console.finish()).map(|()| Exit::Done).map_err(not_printed)
}

/// Turns `--prefix` into a key prefix. `cams` becomes `cams/`, so that it covers no other bucket whose name
/// begins like this. A leading slash, as in a URL, is removed.
///
/// A slash alone must not grant access to everything, so it stays, and the node refuses it.
fn normalize_prefix(mut prefix: Vec<u8>) -> Vec<u8> {
    if prefix.len() > 1 && prefix.starts_with(b"/") {
        prefix.remove(0);
    }
    if !prefix.contains(&b'/') {
        prefix.push(b'/');
    }
    prefix
}

/// The facts about the cluster that the example commands need.
struct Examples {
    /// The bucket and folder to use; `None` if the prefix is not text, in which case no examples are shown.
    scope: Option<KeyScope>,
    /// Whether the bucket of `scope` exists.
    has_bucket: bool,
}

impl Examples {
    /// Chooses the bucket and folders for the examples of an access key with this prefix and role.
    async fn find(client: &Client, prefix: &[u8], role: v1::AccessRole) -> Result<Examples, Error> {
        let buckets = client.list_buckets().await?;
        let is_album = |bucket: &&v1::Bucket| keeps_all(bucket) && !is_for_backups(&bucket.name);
        // Reading is safe in any bucket, also in one that deletes.
        let readable = if role == v1::AccessRole::Read { buckets.first() } else { None };
        let default_bucket =
            buckets.iter().find(is_album).or(readable).map_or(EXAMPLE_BUCKET, |bucket| &bucket.name);

        let Some(scope) = KeyScope::of(prefix, default_bucket) else {
            return Ok(Examples { scope: None, has_bucket: false });
        };
        let scope = scope.with_backup(!prefix.is_empty(), &buckets);
        let has_bucket = buckets.iter().any(|bucket| bucket.name == scope.bucket);
        if !has_bucket || role != v1::AccessRole::Read {
            return Ok(Examples { scope: Some(scope), has_bucket });
        }

        // A reader's example fetches a camera's newest picture. If the listing fails, it guesses the folder.
        let first_page =
            client.list(scope.prefix().as_bytes(), b"", Some(SCANNED_KEYS_MAX)).next_page().await;
        let keys = first_page.iter().flatten().flatten().map(|item| &item.key[..]);
        Ok(Examples { scope: Some(scope.with_camera(keys)), has_bucket })
    }
}

/// Prints the id and the secret of an access key, followed by example commands that use it.
fn show(
    new_key: &NewAccessKey,
    given_prefix: &[u8],
    examples: &Examples,
    console: &Console,
) -> Result<(), Error> {
    let id = clean(&new_key.key.id);
    console.data(format!("id      {id}\nsecret  {}\n", clean(&new_key.secret)).as_bytes())?;
    console.message(&format!(
        "the secret is not shown again; `rusty-kv key revoke {id}` revokes the access key"
    ));
    if let Some(grant) = describe_grant(&new_key.key.prefix, given_prefix) {
        console.message(&grant);
    }

    let address = new_key.addresses.first().map_or(ADDRESS_PLACEHOLDER, String::as_str);
    if new_key.addresses.is_empty() {
        console.message(&format!(
            "the node that answered does not serve HTTP: start it with `--http ADDRESS`, or set \
             `network.http` in its configuration; {ADDRESS_PLACEHOLDER} stands for this address"
        ));
    }

    let Some(scope) = &examples.scope else { return Ok(()) };
    if !examples.has_bucket {
        console.message(&format!(
            "there is no such bucket yet: `rusty-kv {}` creates {}",
            scope.create_arguments(&scope.bucket),
            scope.bucket
        ));
    }
    for caveat in caveats(address, &new_key.addresses) {
        console.message(caveat);
    }

    for recipe in recipes(new_key, address, scope, &program()) {
        console.message(&format!("\n{}:", recipe.purpose));
        console.data(recipe.lines.as_bytes())?;
    }
    if new_key.key.role() == v1::AccessRole::Write && scope.backup_bucket.is_none() {
        console.message(&format!(
            "\nrestic needs a bucket of its own that deletes nothing: `rusty-kv key new NAME --prefix \
             {RESTIC_BUCKET}/` prints its lines"
        ));
    }
    Ok(())
}

async fn revoke(args: RevokeKey, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    // The inner error says that several access keys have this name.
    let resolved_id = access_key::find_id(&client, &args.id).await?;
    let (id, was_there) = match &resolved_id {
        Ok(id) => (id, client.revoke_access_key(id).await?),
        Err(_) => (&args.id, false),
    };
    console.json(&json!({"result": if was_there { "done" } else { "absent" }, "id": id}))?;

    if !was_there && resolved_id.is_ok() && did_you_mean::is_login(&client, &args.id, console).await {
        let name = clean(id);
        let word = quote(id);
        let text = format!(
            "there is no access key {name}, but a login; to revoke that: rusty-kv login revoke {word}"
        );
        return Ok(console.no("absent", &text));
    }
    if !was_there {
        let unknown = || format!("there is no access key {}; `rusty-kv key list` shows all", clean(id));
        return Ok(console.no("absent", &resolved_id.clone().err().unwrap_or_else(unknown)));
    }

    let name = if *id == args.id { String::new() } else { format!(" ({})", clean(&args.id)) };
    console.message(&format!("revoked {}{name}", clean(id)));
    Ok(Exit::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buckets_name_alone_means_that_bucket() {
        for (given, prefix) in [
            ("cams", "cams/"),
            ("cams/", "cams/"),
            ("cams/front", "cams/front"),
            ("/cams", "cams/"),
            ("/cams/front", "cams/front"),
            ("//cams", "/cams"),
        ] {
            assert_eq!(normalize_prefix(given.into()), prefix.as_bytes());
        }
    }

    #[test]
    fn a_variable_without_a_value_does_not_open_all_buckets() {
        assert_eq!(normalize_prefix(b"/".into()), b"/");
    }
}
