//! `token new|show|revoke`: manages the tokens that admit boards and users.

mod args;
mod cloud_init;

use std::path::Path;

use proto::v1;
use serde_json::json;
use trust::Token;

pub use self::args::TokenCommand;
use self::args::{NewToken, RevokeToken, Role};
use self::cloud_init::CloudInit;
use crate::{
    cluster::{
        connect::connect,
        credentials::{describe_grant, granted_prefix},
    },
    commands::login::describe_logins,
    first_boot::{
        Admission, FirstBoot,
        repository::{self, AptRepository, SigningKey},
    },
    input::settings::Settings,
    json_output,
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{age, clean, counted, span},
    },
};
use client::{Client, Error, Kind};

pub async fn run(command: TokenCommand, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match command {
        TokenCommand::New(args) => new(args, settings, console).await,
        TokenCommand::Show => show(settings, console).await,
        TokenCommand::Revoke(args) => revoke(args, settings, console).await,
    }
}

/// Creates a token, and prints the command that uses it, or with `--cloud-init` a `user-data` file.
async fn new(args: NewToken, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    // In the request, 0 means forever, so a given time must not be rounded down to it.
    let ttl_s = args.ttl.map_or(0, |ttl| ttl.as_secs().max(1));
    if args.first_boot.cloud_init {
        return new_for_cloud_init(args.first_boot, ttl_s, settings, console).await;
    }

    let role = match (args.client, args.role) {
        (false, _) => v1::ClientRole::Unspecified,
        (true, Role::Read) => v1::ClientRole::Read,
        (true, Role::Write) => v1::ClientRole::Write,
        (true, Role::Admin) => v1::ClientRole::Admin,
    };
    let given_prefix = args.prefix.map(|prefix| prefix.0).unwrap_or_default();
    let prefix = granted_prefix(given_prefix.clone(), args.literal);
    let request = v1::NewTokenRequest {
        role: role.into(),
        prefix: prefix.clone().into(),
        ttl_s,
        uses: args.uses.unwrap_or(0),
    };

    let client = connect(settings).await?;
    let response = match &args.name {
        None => client.new_token(request).await?,
        Some(name) => client.new_named_token(request, name).await?,
    };

    let id = id_of(&response.token);
    if console.is_json() {
        console
            .object(&json_output::with("prefix", &prefix, json!({"token": response.token, "id": id})))
            .and_then(|()| console.finish())
            .map_err(with_revoke_hint(&id))?;
        return Ok(Exit::Done);
    }

    let line = if args.client {
        format!("rusty-kv login {}\n", response.token)
    } else {
        join_line(&response.token, console)
    };
    console.data(line.as_bytes()).and_then(|()| console.finish()).map_err(with_revoke_hint(&id))?;
    console.message(&format!("`rusty-kv token revoke {id}` revokes it"));
    if let Some(grant) = describe_grant(&prefix, &given_prefix) {
        console.message(&grant);
    }
    Ok(Exit::Done)
}

/// Prints a cloud-init `user-data` file with a single-use token, for the card of a new board. The token is
/// created after all checks, so that a mistake leaves none behind.
async fn new_for_cloud_init(
    args: CloudInit,
    ttl_s: u64,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    let url = args.repo.expect("--cloud-init requires it");
    let repository = AptRepository::find(&url, args.repo_key.as_deref(), Path::new(repository::SOURCES))?;
    let first_boot = FirstBoot { repository, hostname: args.hostname, members: args.join_addr };

    let client = connect(settings).await?;
    let Some(cluster_name) = client.options.login.as_ref().map(|login| login.cluster_name.clone()) else {
        let next = "run this with sudo and without --addr on a board, after `sudo rusty-kv cluster create`";
        return Err(Error::new(Kind::Rejected, "this needs a login to a closed cluster", next));
    };

    let token = client.new_token(v1::NewTokenRequest { ttl_s, uses: 1, ..Default::default() }).await?.token;
    let id = id_of(&token);
    let user_data =
        first_boot.user_data(&Admission { cluster_name: &cluster_name, token: &token, token_id: &id, ttl_s });

    if console.is_json() {
        console
            .object(&json!({"token": token, "id": id, "user_data": user_data}))
            .and_then(|()| console.finish())
            .map_err(with_revoke_hint(&id))?;
        return Ok(Exit::Done);
    }

    console.data(user_data.as_bytes()).and_then(|()| console.finish()).map_err(with_revoke_hint(&id))?;
    console.message(
        "append this to the file user-data on the card's boot partition, before its first boot; replacing \
         that file would drop the user and the SSH keys that Raspberry Pi Imager has put there",
    );
    if first_boot.repository.key == SigningKey::Fetched {
        console.message(&format!("the board will trust the key at {url}/rusty-kv.asc; --repo-key pins one"));
    }
    console.message(&format!(
        "the token admits one board within {}, and lies on the card until it expires\n\
         `rusty-kv token revoke {id}` revokes it",
        span(ttl_s)
    ));
    Ok(Exit::Done)
}

/// Returns a mapper for output errors that advises how to revoke the token, because a part of the output may
/// have reached a card or a file.
fn with_revoke_hint(id: &str) -> impl Fn(Error) -> Error {
    move |error| Error {
        next: format!("the token was created; `rusty-kv token revoke {id}` revokes it"),
        ..error
    }
}

/// Returns the command with which another board joins. On a terminal it begins with `sudo`, because people
/// copy it to a board where they are not root. Scripts rely on the form without `sudo`.
pub fn join_line(token: &str, console: &Console) -> String {
    let sudo = if console.is_for_humans() { "sudo " } else { "" };
    format!("{sudo}rusty-kv cluster join {token}\n")
}

/// Returns the id by which a token is shown and revoked, or an empty string if the token is malformed.
pub fn id_of(token: &str) -> String {
    token.parse().map(|token: Token| hex::encode(token.id)).unwrap_or_default()
}

async fn show(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let response = connect(settings).await?.list_tokens().await?;
    if response.tokens.is_empty() && console.is_for_humans() {
        console.message("there are no tokens; `rusty-kv token new` creates one");
    }

    for token in response.tokens {
        let role = json_output::client_role(token.role());
        let id = hex::encode(&token.id);
        if console.is_json() {
            let fields = json!({"id": id, "for": role, "left_s": token.left_s, "uses_left": token.uses_left});
            let mut object = json_output::with("prefix", &token.prefix, fields);
            if !token.name.is_empty() {
                object.insert("name".to_owned(), json!(token.name));
            }
            console.object(&object)?;
            continue;
        }

        let left = token
            .left_s
            .map_or("forever".to_owned(), |left| format!("{} left", age(left.saturating_mul(1_000))));
        let uses = token
            .uses_left
            .map_or("any number of uses".to_owned(), |uses| format!("{} left", counted(uses.into(), "use")));
        let prefix = if token.prefix.is_empty() {
            String::new()
        } else {
            format!("  keys from \"{}\"", token.prefix.escape_ascii())
        };
        let name =
            if token.name.is_empty() { String::new() } else { format!("  for {}", clean(&token.name)) };
        console.data(format!("{id}  {role}  {left}  {uses}{prefix}{name}\n").as_bytes())?;
    }
    Ok(Exit::Done)
}

/// Revokes a token, and tells the user that the boards or logins that it has admitted keep their access.
async fn revoke(args: RevokeToken, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let invalid_id = || {
        Error::new(
            Kind::Usage,
            format!("{:?} is not a token's id, which must be 16 hex digits", args.id),
            "`rusty-kv token show` lists them",
        )
    };
    if args.id.len() != 16 {
        return Err(invalid_id());
    }
    let id = u64::from_str_radix(&args.id, 16).map_err(|_| invalid_id())?;

    let client = connect(settings).await?;
    let tokens = client.list_tokens().await?.tokens;
    let admits_boards = |token: &v1::TokenInfo| token.role() == v1::ClientRole::Unspecified;
    let is_for_boards = tokens.iter().any(|token| token.id[..] == id.to_be_bytes() && admits_boards(token));

    let existed = client.revoke_token(id).await?;
    console.message(if existed { "revoked" } else { "there is no such token" });
    if is_for_boards {
        console.message("boards that have joined with it stay members");
    } else if let Some(text) = remaining_logins_message(&client, id, existed).await {
        console.message(&text);
    }
    Ok(if existed { Exit::Done } else { Exit::No })
}

/// Describes the logins that stay valid although their token is revoked. `existed` says whether the cluster
/// still had the token. Returns `None` if it did not, and no valid login is known to come from it.
async fn remaining_logins_message(client: &Client, token_id: u64, existed: bool) -> Option<String> {
    let Ok(logins) = client.list_logins().await else {
        return existed
            .then(|| "logins that were made with it stay valid; `rusty-kv login revoke` ends one".into());
    };

    let valid = || logins.iter().filter(|login| login.revoked.is_none());
    let from_token: Vec<_> = valid().filter(|login| login.token_id[..] == token_id.to_be_bytes()).collect();
    let untraced: Vec<_> = valid().filter(|login| login.token_id.is_empty()).collect();

    let text = match (&from_token[..], &untraced[..]) {
        ([], _) if !existed => return None,
        ([], []) => return Some("no listed login was made with it".into()),
        ([], _) => {
            format!("these logins may have been made with it, and stay valid: {}", describe_logins(&untraced))
        }
        _ => format!("these logins were made with it, and stay valid: {}", describe_logins(&from_token)),
    };
    Some(format!("{text}; `rusty-kv login revoke NAME` ends one"))
}
