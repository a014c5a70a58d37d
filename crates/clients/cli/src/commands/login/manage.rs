//! `login list` and `login revoke`: the logins of all users, for an administrator.

use proto::v1::{self, ClientRole};
use serde_json::json;

use super::json::Login;
use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    json_output::{client_role, login_id},
    operands::did_you_mean,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        quote::quote,
        text::{clean, counted, first_few, table, timestamp},
    },
};
use client::{Error, Kind};

const UNLISTED: &str = "a login from an earlier version is listed once it has been used";

/// Lists the valid logins, and with `all` also the revoked ones.
pub async fn list(all: bool, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let mut logins = connect(settings).await?.list_logins().await?;
    logins.retain(|login| all || login.revoked.is_none());

    if console.is_json() {
        logins.iter().try_for_each(|login| console.object(&Login::from(login)))?;
    } else if !logins.is_empty() {
        let head = ["ID", "ROLE", "PREFIX", "CREATED", "LAST USE", "NAME"];
        console.data(table(head, logins.iter().map(row).collect()).as_bytes())?;
    }
    if logins.is_empty() {
        console.message(&format!("there are no logins; {UNLISTED}, and root on a board needs none"));
    }
    Ok(Exit::Done)
}

fn row(login: &v1::Login) -> [String; 6] {
    let day = |time: v1::WallTime| timestamp(time.ms).chars().take_while(|c| *c != 'T').collect::<String>();
    let last_use = match (login.revoked, login.last_use) {
        (Some(revoked), _) => format!("revoked {}", day(revoked)),
        (None, last_use) => last_use.map_or("-".into(), day),
    };
    let prefix = if login.prefix.is_empty() { "-".into() } else { escape(&login.prefix) };
    let created = day(login.created.unwrap_or_default());
    [login_id(login.id), client_role(login.role()).into(), prefix, created, last_use, clean(&login.name)]
}

/// Revokes the login whose id or name is `given`, and warns of other ways in that its owner may have. If
/// several valid logins have that name, `all` must be set.
pub async fn revoke(given: &str, all: bool, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let logins = client.list_logins().await?;

    let targets = matching_logins(given, &logins);
    if targets.is_empty() && did_you_mean::is_access_key(&client, given, console).await {
        let name = clean(given);
        let word = quote(given);
        let text = format!(
            "there is no login {name}, but an access key; to revoke that: rusty-kv key revoke {word}"
        );
        return Ok(console.no("absent", &text));
    }
    if targets.is_empty() {
        let text = format!("there is no login {}; see `rusty-kv login list` ({UNLISTED})", clean(given));
        return Ok(console.no("absent", &text));
    }
    if targets.len() > 1 && !all {
        let message = format!(
            "nothing was revoked, because several logins have this name: {}",
            describe_logins(&targets)
        );
        return Err(Error::new(Kind::Usage, message, "give the id of one, or add --all"));
    }

    // Revoking a login also revokes its token, so the tokens are listed first.
    let tokens = client.list_tokens().await?.tokens;
    let is_usable = |token: &&v1::TokenInfo| token.left_s != Some(0) && token.uses_left != Some(0);
    let (revoked_tokens, other_tokens): (Vec<_>, Vec<_>) = tokens
        .iter()
        .filter(is_usable)
        .partition(|token| targets.iter().any(|login| login.token_id == token.id));

    // This user's own login is revoked last, because the cluster refuses all requests after that.
    let own_id = client.options.login.as_ref().and_then(client::Login::id);
    let mut in_order = targets.clone();
    in_order.sort_by_key(|login| Some(login.id) == own_id);
    for login in in_order {
        client.revoke_login(login.id).await?;
        let was_valid = login.revoked.is_none();
        let result = if was_valid { "done" } else { "unchanged" };
        console.json(&json!({"result": result, "id": login_id(login.id), "name": login.name}))?;
        console.message(&format!(
            "{} {}",
            describe_logins(&[login]),
            if was_valid { "is revoked" } else { "was revoked before" }
        ));
    }
    for token in revoked_tokens {
        console.message(&format!(
            "so is the token {}, which would have let it log in again",
            hex::encode(&token.id)
        ));
    }

    // Look for other logins from the same token. List them anew, because the token was usable until a moment
    // ago.
    let current_logins = client.list_logins().await.unwrap_or_else(|_| logins.clone());
    let is_sibling = |other: &&v1::Login| {
        other.revoked.is_none()
            && !other.token_id.is_empty()
            && targets.iter().all(|login| login.id != other.id)
            && targets.iter().any(|login| login.token_id == other.token_id)
    };
    let siblings: Vec<_> = current_logins.iter().filter(is_sibling).collect();
    if !siblings.is_empty() {
        console.warn(&format!("made with the same token, and still valid: {}", describe_logins(&siblings)));
    }

    let login_tokens =
        other_tokens.iter().filter(|token| token.role() != ClientRole::Unspecified).count() as u64;
    if login_tokens > 0 && targets.iter().any(|login| login.token_id.is_empty()) {
        console.warn(&format!(
            "its token is not known, and {} can still log users in: see `rusty-kv token show`",
            counted(login_tokens, "token")
        ));
    }

    if targets.iter().any(|login| login.role() == ClientRole::Admin) {
        console.warn(
            "it was an administrator's. If it was stolen, remove what you do not know from `token show`, `login \
             list`, `member list`, `key list` (with links to the page) and `notify list`. It could also read the \
             secrets of all access keys: `key rotate` replaces them",
        );
    }
    Ok(Exit::Done)
}

/// Returns the login with this id, else the valid logins with this name, else the last revoked one with it.
/// The id takes precedence, because users can choose their names.
fn matching_logins<'a>(given: &str, logins: &'a [v1::Login]) -> Vec<&'a v1::Login> {
    if let Some(login) = logins.iter().find(|login| login_id(login.id).eq_ignore_ascii_case(given)) {
        return vec![login];
    }
    let named = logins.iter().filter(|login| login.name == given || clean(&login.name) == given);
    let (valid, mut revoked): (Vec<_>, Vec<_>) = named.partition(|login| login.revoked.is_none());
    if valid.is_empty() { revoked.pop().into_iter().collect() } else { valid }
}

/// Formats logins as `laptop (ID), me@desk (ID)`. Of many, only the first few are named.
pub fn describe_logins(logins: &[&v1::Login]) -> String {
    let each = logins.iter().map(|login| format!("{} ({})", clean(&login.name), login_id(login.id)));
    first_few(&each.collect::<Vec<_>>(), ", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_shadow_an_id_or_garble_the_list() {
        let login = |id, name: &str, is_revoked: bool| v1::Login {
            id,
            name: name.into(),
            revoked: is_revoked.then(v1::WallTime::default),
            ..v1::Login::default()
        };
        let logins = [
            login(1, "000000000000000a", false),
            login(10, "laptop", true),
            login(3, "laptop", false),
            login(4, "laptop", false),
            login(5, "old", true),
            login(6, "a\n\x1b[2J", false),
        ];

        let ids =
            |given: &str| matching_logins(given, &logins).iter().map(|login| login.id).collect::<Vec<_>>();
        assert_eq!((ids("000000000000000A"), ids("laptop"), ids("old")), (vec![10], vec![3, 4], vec![5]));
        assert!(ids("nobody").is_empty());

        let [.., shown] = row(&logins[5]);
        assert!(!shown.contains(char::is_control), "{shown:?}");
        assert_eq!(ids(&shown), [6]);
    }
}
