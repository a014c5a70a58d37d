//! Finds the cluster that a command is meant for, chooses a login, and connects.

use std::time::{Duration, Instant};

use client::{AddressCache, Client, Error, Login, Logins, Targets, admission, find, matches_cluster};
use proto::v1::Reason;

use crate::{
    cluster::refusal::record_local_login,
    input::settings::Settings,
    local_node::socket,
    terminal::{console::Console, prompt, text::clean},
};

const LAST_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);

/// Connects to the cluster that the settings select. Fails if the given addresses lead to several clusters.
pub async fn connect(settings: &Settings) -> Result<Client, Error> {
    connect_with(settings, true).await
}

/// Like `connect`, but writes the cluster's addresses to the cache only if `may_remember` is true.
pub async fn connect_with(settings: &Settings, may_remember: bool) -> Result<Client, Error> {
    let started = Instant::now();
    let mut client = connect_unchecked_with(settings, may_remember).await?;
    let timeout = client.options.timeout;
    if settings.peers.is_some() {
        client.identify_nodes(timeout / 2).await;
        client.ambiguity().map_or(Ok(()), Err)?;
    }
    client.options.timeout = time_left(settings, started);
    Ok(client)
}

/// Returns the rest of the command's timeout. Finding the cluster counts towards it, but some time is always
/// left for a last attempt.
fn time_left(settings: &Settings, started: Instant) -> Duration {
    settings.options().timeout.saturating_sub(started.elapsed()).max(LAST_ATTEMPT_TIMEOUT)
}

/// Looks up the name of the cluster with this id in the address cache. This finds the logins of a recovered
/// cluster, which keeps its name but gets a new id.
fn remembered_name(id: &str) -> Option<String> {
    let known = AddressCache::of_user()?.load();
    known
        .into_iter()
        .find(|cluster| matches_cluster(Some(id), "", Some(cluster.id)))
        .map(|cluster| cluster.name)
}

/// Like `connect`, but does not check that the given addresses all belong to one cluster.
pub async fn connect_unchecked(settings: &Settings) -> Result<Client, Error> {
    connect_unchecked_with(settings, true).await
}

/// Chooses a login, and connects. In order of preference, that is the login in the settings, one of the
/// user's saved logins, or one from this board's node.
async fn connect_unchecked_with(settings: &Settings, may_remember: bool) -> Result<Client, Error> {
    let started = Instant::now();
    let mut options = settings.options();
    options.remember &= may_remember;
    let mut peers = settings.peers.clone();
    let wanted = settings.cluster.as_deref();
    let mut fallback_login = None;
    let mut candidate_ids = Vec::new();

    // A user who names the socket of a node means that node, even if there are logins to other clusters.
    let is_node_named = peers.is_none() && settings.cluster.is_none() && socket::is_named();
    options.login = match (&settings.login, Logins::of_user()) {
        (None, Some(logins)) if !is_node_named => {
            let mut candidates = logins.matching(wanted)?;
            if candidates.is_empty()
                && let Some(name) = wanted.and_then(remembered_name)
            {
                candidates = logins.matching(Some(&name))?;
            }
            candidate_ids.extend(candidates.iter().map(|login| login.cluster_id));
            match candidates.len() {
                0 | 1 => candidates.pop(),
                _ => {
                    fallback_login = candidates.last().cloned();
                    find::reachable_login(
                        candidates,
                        peers.as_deref(),
                        AddressCache::of_user().as_ref(),
                        options.timeout / 2,
                    )
                    .await?
                }
            }
        }
        (given, _) => given.clone(),
    };

    // Where the socket is preferred, stored logins still select the cluster, even if none is in reach.
    // Otherwise a board that backs up another cluster would back up its own.
    let stored_id = options.login.as_ref().map(|login| login.cluster_id);
    let is_wanted = |login: &Login| match stored_id {
        Some(id) => login.cluster_id == id,
        None if socket::is_preferred() && !candidate_ids.is_empty() => {
            candidate_ids.contains(&login.cluster_id)
        }
        None => matches_cluster(wanted, &login.cluster_name, Some(login.cluster_id)),
    };

    if settings.login.is_none()
        && (stored_id.is_none() || socket::is_preferred())
        && peers.is_none()
        && let Some(socket) = socket::present()
    {
        let login = admission::log_in_locally(&socket, options.timeout / 2).await;
        record_local_login(&socket, &login);
        match login {
            // A user who may read a node's files needs no token on its board.
            Ok(login) if is_wanted(&login) => {
                peers = Some(login.peers.clone());
                options.login = Some(login);
                // The board's node knows the others, so no addresses need to be stored, and writing them
                // could block if the board's card hangs.
                options.remember = false;
            }
            Ok(_) => {}
            Err(_) if stored_id.is_some() => {}
            // The board's node belongs to a closed cluster, so the other nodes would not admit a user without
            // a login either.
            Err(error) if matches!(error.reason, Reason::NoLeader | Reason::Removed) => return Err(error),
            // A user who names a node means that node, and other announced nodes are no substitute.
            Err(error) if socket::is_named() && error.reason != Reason::OtherCluster => return Err(error),
            Err(_) => {}
        }
    }

    let is_login_in_reach = options.login.is_some();
    // With a login, the client talks only to nodes that prove their identity, even while none of the login's
    // clusters is in reach: anybody could run the open cluster that is found instead.
    options.login = options.login.or(fallback_login);

    options.timeout = time_left(settings, started);
    let targets = peers.map_or(Targets::Find, Targets::Given);
    let mut client = Client::connect(targets, options).await?;
    client.options.timeout = time_left(settings, started);

    if settings.changes_data
        && candidate_ids.len() > 1
        && (is_login_in_reach || client.cluster().is_some())
        && let Some(login) = &client.options.login
    {
        announce_choice(login, settings);
    }
    Ok(client)
}

/// Names the chosen cluster on stderr, and in all later questions. A command that connects again repeats that
/// only if the cluster is another one.
fn announce_choice(login: &Login, settings: &Settings) {
    let label = cluster_label(login);
    if prompt::replace_cluster(label.clone()).as_ref() != Some(&label) {
        Console::new(settings.output, settings.quiet).message(&format!("using {label}"));
    }
}

/// Names a login's cluster, as in `cluster "home" (0a1b2c3d)`. Many clusters have the default name, so the id is
/// needed too.
pub fn cluster_label(login: &Login) -> String {
    format!("cluster \"{}\" ({})", clean(&login.cluster_name), login.cluster_id.short())
}
