//! `login`, `logout` and `whoami`: the login of this user, on this machine, to a closed cluster.

mod args;
mod export;
mod json;
mod manage;

pub use manage::describe_logins;

use proto::v1::Reason;
use serde_json::json;

pub use self::args::{Login, LoginCommand};
use crate::{
    cluster::{connect::connect, refusal::logout_advice},
    input::settings::Settings,
    json_output::login_id,
    operands::given_token,
    process::exit::Exit,
    terminal::{console::Console, text::clean},
};
use client::{Error, Kind, Logins, admission, find};

pub async fn run(args: Login, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    match (args.command, args.token) {
        (None, token) => login(&token.unwrap_or_default(), settings, console).await,
        (Some(_), Some(_)) => Err(Error::new(Kind::Usage, "give either a token or a command", "")),
        (Some(LoginCommand::Export { dir }), None) => export::run(&dir, settings, console).await,
        (Some(LoginCommand::List { all }), None) => manage::list(all, settings, console).await,
        (Some(LoginCommand::Revoke { login, all }), None) => {
            manage::revoke(&login, all, settings, console).await
        }
    }
}

/// Exchanges a token for a login, and stores that in place of any earlier login to the same cluster.
async fn login(token: &str, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let token = given_token::read(token, console).await?;
    let logins = Logins::of_user().ok_or_else(|| {
        Error::new(Kind::Usage, "there is no home directory to keep a login in", "set HOME")
    })?;

    let peers = match &settings.peers {
        Some(peers) => peers.clone(),
        None => find::all_addresses(settings.cluster.as_deref(), settings.options().timeout).await?,
    };
    logins.prepare()?;
    let login = admission::log_in(&token, &user_at_host(), &peers, settings.options().timeout).await;
    let login = login.map_err(|error| match error.reason {
        Reason::OtherCluster if settings.peers.is_none() => cluster_not_found(),
        _ => error,
    })?;

    let earlier = logins.matching(None).unwrap_or_default();
    let replaced = earlier.iter().find(|earlier| earlier.cluster_id == login.cluster_id);
    let path = logins.store(&login).map_err(|error| {
        let next = "correct that, and log in again; this attempt has counted as one use of the token";
        Error { next: next.into(), ..error }
    })?;

    if console.is_json() {
        console.object(&json!({"result": "done", "cluster_name": login.cluster_name, "cluster_id": login.cluster_id.to_string(), "role": login.grant(), "path": path}))?;
    }
    console.message(&format!(
        "logged in to cluster \"{}\" ({}); kept in {}",
        login.cluster_name,
        login.grant(),
        path.display()
    ));
    if let Some(id) = replaced.and_then(|replaced| replaced.id()).map(login_id) {
        console.message(&format!(
            "it replaces the login {id} here; unless that is revoked already, `rusty-kv login revoke {id}` ends its copies"
        ));
    }
    if let Some(advice) = logout_advice().await {
        console.warn(&format!("rusty-kv: warning: {advice}"));
    }
    Ok(Exit::Done)
}

/// Revokes this user's login and deletes its file. The file is deleted even if the revocation fails, so that
/// a user can leave a cluster that no longer exists.
pub async fn logout(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let absent = || Ok(console.no("absent", "this user is not logged in"));
    let Some(logins) = Logins::of_user() else { return absent() };
    let login = match &logins.matching(settings.cluster.as_deref())?[..] {
        [] => return absent(),
        [login] => login.clone(),
        several => {
            let choices = several
                .iter()
                .map(|login| format!("{} (\"{}\")", login.cluster_id, clean(&login.cluster_name)));
            let next = format!("choose one with --cluster: {}", choices.collect::<Vec<_>>().join(", "));
            return Err(Error::new(Kind::Usage, "this user has logins to several clusters", next));
        }
    };

    // Ignore `--cluster` from here on: after a recovery, the nodes report another id than the login has.
    let own_settings = Settings { login: Some(login.clone()), cluster: None, ..settings.clone() };
    let revocation = match connect(&own_settings).await {
        Ok(client) => client.log_out().await,
        Err(error) if error.reason == Reason::NotAdmitted => Ok(()),
        Err(error) => Err(error),
    };
    let path = logins.remove(&login)?;

    let id = login.id().map(login_id).unwrap_or_default();
    if console.is_json() {
        console.object(&json!({"result": "done", "id": id, "revoked": revocation.is_ok(), "path": path}))?;
    }
    let cluster = clean(&login.cluster_name);
    let path = path.display();
    match revocation {
        Ok(()) => console.message(&format!("logged out of cluster \"{cluster}\": the login is revoked, and {path} is deleted")),
        Err(error) => console.warn(&format!(
            "{path} is deleted, but cluster \"{cluster}\" did not confirm a revocation: {}\n  a copy of the file may \
             still work; an administrator can end it with `rusty-kv login revoke {id}`",
            error.message
        )),
    }
    Ok(Exit::Done)
}

/// Prints the identity and the role with which the cluster accepts this user.
pub async fn whoami(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let identity = client.who_am_i().await?;

    let Some(login) = &client.options.login else {
        if console.is_json() {
            console.object(&json!({"kind": "open", "role": "admin"}))?;
        } else {
            console.data(b"no login: this cluster is open, and everybody is its administrator\n")?;
        }
        return Ok(Exit::Done);
    };

    let name = identity.login.map(|identity| identity.name);
    let id = login.id().map(login_id).unwrap_or_default();
    if console.is_json() {
        let mut object = json!({"kind": "local", "role": login.grant(), "cluster_name": login.cluster_name});
        if !identity.local {
            object["kind"] = "login".into();
            object["id"] = id.into();
        }
        if let Some(name) = name {
            object["name"] = name.into();
        }
        console.object(&object)?;
        return Ok(Exit::Done);
    }

    let who = match (identity.local, name) {
        (true, _) => "root on this board".into(),
        (false, Some(name)) => format!("{} (login {id})", clean(&name)),
        (false, None) => format!("login {id}"),
    };
    console.data(
        format!("{who} in cluster \"{}\": {}\n", clean(&login.cluster_name), login.grant()).as_bytes(),
    )?;
    Ok(Exit::Done)
}

fn cluster_not_found() -> Error {
    let next = "start its boards, or name one with --addr HOST. If they are running, their cluster has \
                rotated its authority since the token was made: `sudo rusty-kv token new --client` on one of \
                them makes another";
    Error::new(Kind::NotExecuted, "no reachable node belongs to the token's cluster", next)
        .because(Reason::OtherCluster)
}

/// Returns `USER@HOST`, which describes this user to the cluster when logging in.
fn user_at_host() -> String {
    let mut names = ["USER", "LOGNAME"].into_iter().filter_map(|name| std::env::var(name).ok());
    let name = names
        .find(|name| !name.is_empty())
        .unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()));
    format!("{name}@{}", rustix::system::uname().nodename().to_string_lossy())
}
