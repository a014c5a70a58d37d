//! `token new|show|revoke`: manages the tokens that admit boards and users.

use proto::v1;
use serde_json::json;
use trust::Token;

use crate::{
    args::{NewToken, RevokeToken, Role},
    connect::connect,
    exit::Exit,
    json_output,
    settings::Settings,
    terminal::{
        console::Console,
        text::{age, counted},
    },
};
use client::{Error, Kind};

pub async fn new(args: NewToken, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let role = match (args.client, args.role) {
        (false, _) => v1::ClientRole::Unspecified,
        (true, Role::Read) => v1::ClientRole::Read,
        (true, Role::Write) => v1::ClientRole::Write,
        (true, Role::Admin) => v1::ClientRole::Admin,
    };
    let request = v1::NewTokenRequest {
        role: role.into(),
        prefix: args.prefix.map(|prefix| prefix.0).unwrap_or_default().into(),
        ttl_s: args.ttl.map_or(0, |ttl| ttl.as_secs().max(1)),
        uses: args.uses.unwrap_or(0),
    };
    let made = connect(settings).await?.new_token(request).await?;
    let id = id_of(&made.token);
    if console.is_json() {
        console.object(&json!({"token": made.token, "id": id}))?;
        return Ok(Exit::Done);
    }
    let line = match args.client {
        true => format!("rusty-kv login {}\n", made.token),
        false => join_line(&made.token, console),
    };
    console.data(line.as_bytes())?;
    console.message(&format!("`rusty-kv token revoke {id}` revokes it"));
    Ok(Exit::Done)
}

/// The command with which another board joins. On a terminal it begins with `sudo`, because people copy it to
/// a board where they are not root. Programs get it without, as they always have.
pub fn join_line(token: &str, console: &Console) -> String {
    let sudo = if console.is_for_humans() { "sudo " } else { "" };
    format!("{sudo}rusty-kv cluster join {token}\n")
}

/// The id by which a token is shown and revoked.
pub fn id_of(token: &str) -> String {
    token.parse().map(|token: Token| hex::encode(token.id)).unwrap_or_default()
}

pub async fn show(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let found = connect(settings).await?.list_tokens().await?;
    for token in found.tokens {
        let role = match token.role() {
            v1::ClientRole::Unspecified => "board",
            v1::ClientRole::Read => "read",
            v1::ClientRole::Write => "write",
            v1::ClientRole::Admin => "admin",
        };
        let id = hex::encode(&token.id);
        if console.is_json() {
            let mut shown = json_output::bytes("prefix", &token.prefix);
            shown.extend([("id".to_owned(), json!(id)), ("for".to_owned(), json!(role))]);
            shown.extend([
                ("left_s".to_owned(), json!(token.left_s)),
                ("uses_left".to_owned(), json!(token.uses_left)),
            ]);
            console.object(&shown)?;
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
        console.data(format!("{id}  {role}  {left}  {uses}{prefix}\n").as_bytes())?;
    }
    Ok(Exit::Done)
}

pub async fn revoke(args: RevokeToken, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let bad = || Error::new(Kind::Usage, "a token's id is 16 hex digits", "`rusty-kv token show` lists them");
    let id = u64::from_str_radix(&args.id, 16).ok().filter(|_| args.id.len() == 16).ok_or_else(bad)?;
    if connect(settings).await?.revoke_token(id).await? {
        console.message("revoked");
        return Ok(Exit::Done);
    }
    console.message("there is no such token");
    Ok(Exit::No)
}
