//! `login`: gives this user, on this machine, a login to a closed cluster.

use proto::v1::Reason;
use serde_json::json;

use crate::{
    args::Login as Args, exit::Exit, operands::given_token, settings::Settings, terminal::console::Console,
};
use client::{Error, Kind, Logins, admission, find};

pub async fn login(args: Args, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let token = given_token::read(&args.token, console).await?;
    let logins = Logins::of_user().ok_or_else(|| {
        Error::new(Kind::Usage, "there is no home directory to keep a login in", "set HOME")
    })?;
    let peers = match &settings.peers {
        Some(peers) => peers.clone(),
        None => find::all_addresses(settings.cluster.as_deref(), settings.options().timeout).await?,
    };
    let login = admission::log_in(&token, &user(), &peers, settings.options().timeout).await;
    let login = login.map_err(|error| match error.reason {
        Reason::OtherCluster if settings.peers.is_none() => cluster_not_found(),
        _ => error,
    })?;
    let path = logins.store(&login)?;
    if console.is_json() {
        console.object(&json!({"result": "done", "cluster_name": login.cluster_name, "cluster_id": login.cluster_id.to_string(), "role": login.grant(), "path": path}))?;
    }
    console.message(&format!(
        "logged in to cluster \"{}\" ({}); kept in {}",
        login.cluster_name,
        login.grant(),
        path.display()
    ));
    Ok(Exit::Done)
}

fn cluster_not_found() -> Error {
    let next = "start its boards, or name one with --addr HOST. If they are running, their cluster has \
                rotated its authority since the token was made: `sudo rusty-kv token new --client` on one of \
                them makes another";
    Error::new(Kind::NotExecuted, "no reachable node belongs to the token's cluster", next)
        .because(Reason::OtherCluster)
}

fn user() -> String {
    let mut named = ["USER", "LOGNAME"].into_iter().filter_map(|name| std::env::var(name).ok());
    let name = named
        .find(|name| !name.is_empty())
        .unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()));
    format!("{name}@{}", rustix::system::uname().nodename().to_string_lossy())
}
