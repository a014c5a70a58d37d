//! Chooses a login, and finds its cluster.

use std::time::Duration;

use client::{
    Client, Error, Kind, Login, Logins, Options, Targets, admission, find, home, parse_peers, web_port_error,
};
use trust::Token;

/// How long the given addresses have to show that they are web servers, after no node has answered there.
const PORT_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to the nodes at `addresses`, or else to those that mDNS shows. `who` describes the program in the
/// cluster's list of logins.
pub async fn connect(
    addresses: Option<&str>,
    token: Option<&str>,
    who: &str,
    mut options: Options,
) -> Result<Client, Error> {
    let peers = addresses.map(parse_peers).transpose().map_err(|error| usage(error.to_string(), ""))?;
    let targets = peers.clone().map_or(Targets::Find, Targets::Given);
    let wrong_port = || web_port_error(peers.as_deref().unwrap_or_default(), PORT_CHECK_TIMEOUT);
    options.login = match token {
        Some(token) => match login_of_token(token, who, &targets, &options).await {
            Ok(login) => Some(login),
            Err(error) => return Err(wrong_port().await.unwrap_or(error)),
        },
        None => login_of_user(options.cluster.as_deref())?,
    };

    let client = Client::connect(targets, options).await?;
    if peers.is_some() {
        client.identify_nodes(client.options.timeout / 2).await;
    }
    if client.cluster().is_none()
        && let Some(error) = wrong_port().await
    {
        return Err(error);
    }
    client.ambiguity().map_or(Ok(client), Err)
}

/// Returns the login that `rusty-kv login` has stored. Of several, none is chosen: a program that runs
/// unattended must not write to whichever cluster is in reach.
fn login_of_user(cluster: Option<&str>) -> Result<Option<Login>, Error> {
    let mut logins = Logins::of_user().map_or(Ok(Vec::new()), |logins| logins.matching(cluster))?;
    if logins.len() > 1 {
        let describe = |login: &Login| format!("\"{}\" ({})", login.cluster_name, login.cluster_id.short());
        let clusters: Vec<String> = logins.iter().map(describe).collect();
        let message = format!("this user has logins to several clusters: {}", clusters.join(", "));
        return Err(usage(
            message,
            "choose one with connect(cluster=\"NAME\"), or with the beginning of its id",
        ));
    }
    Ok(logins.pop())
}

/// Returns the login that was made with this token, or else makes and stores one. So a program can start again
/// when its token is used up. Each token has its own folder, so that its login does not replace the user's.
async fn login_of_token(
    token: &str,
    who: &str,
    targets: &Targets,
    options: &Options,
) -> Result<Login, Error> {
    let token: Token = token.trim().parse().map_err(|error: trust::Error| {
        usage(error.to_string(), "`sudo rusty-kv token new --client` on a board prints a token")
    })?;
    let config =
        home::config().ok_or_else(|| usage("there is no home directory to keep a login in", "set HOME"))?;
    let logins = Logins::at(config.join("token-logins").join(hex::encode(token.id)));
    if logins.matching(None)?.is_empty() {
        // Of several processes that start together, only the first uses the token.
        let _lock = logins.prepare()?;
        if logins.matching(None)?.is_empty() {
            let peers = match targets {
                Targets::Given(peers) => peers.clone(),
                Targets::Find => find::all_addresses(options.cluster.as_deref(), options.timeout).await?,
            };
            logins.store(&admission::log_in(&token, who, &peers, options.timeout).await?)?;
        }
    }

    // Only a login that was read from its file saves its renewals there.
    let login = logins.matching(options.cluster.as_deref())?.pop();
    login.ok_or_else(|| {
        usage("the token belongs to another cluster than the chosen one", "give only the token")
    })
}

fn usage(message: impl Into<String>, next: &str) -> Error {
    Error::new(Kind::Usage, message, next)
}
