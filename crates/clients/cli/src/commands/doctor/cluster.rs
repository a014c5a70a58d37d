//! Gathers the facts about the cluster. It finds the cluster as every other command would: by login,
//! remembered addresses and mDNS, or for root through the node of this board.

use std::time::Duration;

use proto::v1::{AccessKey, AccessRole, Receiver, ReceiverFormat};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use crate::{
    cluster::{
        refusal::explain_refusal,
        survey::{SurveyResult, survey_all_or_local, time_until, to_own_cluster},
    },
    commands::doctor::facts::{ClusterFacts, LocalNode},
    input::settings::Settings,
    local_node::{own_node, socket},
    messages::alerts,
};
use client::{Client, Error, Kind, Logins, Options, Peer, Survey, Targets, view::ClusterView};

/// Longest wait for the clocks, the cameras, the mirrors, the receivers, the access keys and the first key.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Long enough for TCP to repeat a lost SYN twice.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// How many of a bucket's first keys are searched for a picture or video.
const SAMPLED_KEYS: u64 = 200;

/// Surveys the nodes, then asks for the cluster's alerts and setup, and probes its ports. A fact that cannot
/// be learned within `time` stays unknown.
pub async fn examine(settings: &Settings, node: Option<&LocalNode>, time: Duration) -> ClusterFacts {
    let was_named = settings.peers.is_some();
    let logins = if let Some(logins) = Logins::of_user()
        && !is_selected_by_socket(settings)
    {
        logins.matching(settings.cluster.as_deref()).unwrap_or_default()
    } else {
        Vec::new()
    };
    let logins: Vec<String> =
        logins.iter().map(|login| format!("\"{}\", {}", login.cluster_name, login.grant())).collect();
    let login = (!logins.is_empty()).then(|| logins.join("; "));

    // The survey may use up its time, and must then still be able to say which nodes were silent.
    let settings = Settings { timeout: Some(time * 2 / 3), ..settings.clone() };
    let settings = node.and_then(|node| settings_from_node(&settings, node)).unwrap_or(settings);

    let timeout_message = format!("the nodes do not answer within {:.1} s", time.as_secs_f32());
    let deadline = Instant::now() + time;
    let mut cluster = ClusterFacts {
        survey: Err(Error::new(Kind::NotExecuted, timeout_message, "try again with a longer --timeout")),
        caveat: None,
        login,
        was_named,
        has_cameras: None,
        has_receivers: None,
        has_heartbeat: None,
        has_mirrors: None,
        has_viewer_key: None,
        failing_receivers: Vec::new(),
        without_trash: Vec::new(),
        too_wide_credentials: Vec::new(),
        unmatched_mirrors: Vec::new(),
        uncopied_buckets: Vec::new(),
        has_data: false,
        unsynchronized: Vec::new(),
        filtered_ports: Vec::new(),
        alerts: None,
    };

    let SurveyResult { survey, caveat, client } = match timeout(time, survey_all_or_local(&settings)).await {
        Ok(Ok(surveyed)) => surveyed,
        Ok(Err(error)) => {
            return ClusterFacts { survey: Err(explain_refusal(error, &settings).await), ..cluster };
        }
        Err(_) => return cluster,
    };
    let view = ClusterView::of(&survey);
    cluster.caveat = caveat.map(|caveat| caveat.describe(&view));

    let alerts = async {
        view.id?;
        let settings = Settings { timeout: Some(time_until(deadline)), ..settings.clone() };
        Some(alerts::fetch(client.as_ref(), &survey, &settings).await)
    };

    let details = async {
        // The requests below need a leader.
        let has_leader = survey.answers.iter().any(|(_, status)| status.leader_id != 0);
        if !has_leader {
            return;
        }
        let Some(client) = client.as_ref() else { return };

        let time = time_until(deadline).min(ANSWER_TIMEOUT);
        let mut keys = client.list(b"", b"", Some(1));
        let too_wide = super::credentials::find_too_wide(client, &mut cluster.too_wide_credentials);
        let (clocks, cameras, mirrors, receivers, access_keys, without_trash, first_page, _may_be_partial) = tokio::join!(
            unsynchronized_nodes(client, &survey, time),
            timeout(time, client.list_cameras()),
            timeout(time, client.list_mirrors()),
            timeout(time, client.list_receivers()),
            timeout(time, client.list_access_keys()),
            timeout(time, buckets_without_trash(client)),
            timeout(time, keys.next_page()),
            timeout(time, too_wide),
        );

        cluster.unsynchronized = clocks;
        let access_keys = access_keys.ok().and_then(Result::ok);
        let can_view = |key: &AccessKey| key.role() != AccessRole::Add;
        cluster.has_viewer_key = access_keys.as_ref().map(|keys| keys.iter().any(can_view));

        // A login with a prefix sees only some cameras, so an empty list counts only for an administrator,
        // who is recognized by being allowed to list access keys.
        let has_cameras = cameras.ok().and_then(Result::ok).map(|listed| !listed.cameras.is_empty());
        cluster.has_cameras = has_cameras.filter(|has_some| *has_some || access_keys.is_some());
        let mirrors = mirrors.ok().and_then(Result::ok);
        let has_mirrors = mirrors.as_ref().map(|mirrors| !mirrors.is_empty());
        cluster.has_mirrors = has_mirrors.filter(|has_some| *has_some || access_keys.is_some());

        let receivers = receivers.ok().and_then(Result::ok);
        cluster.has_receivers = receivers.as_ref().map(|receivers| !receivers.iter().all(is_heartbeat));
        cluster.has_heartbeat = receivers.as_ref().map(|receivers| receivers.iter().any(is_heartbeat));
        let failing = receivers.into_iter().flatten().filter(|receiver| !receiver.last_error.is_empty());
        cluster.failing_receivers = failing.map(|receiver| (receiver.id, receiver.last_error)).collect();

        cluster.without_trash = without_trash.ok().flatten().unwrap_or_default();
        cluster.has_data = matches!(first_page, Ok(Ok(Some(_))));

        let unmatched = timeout(time.min(time_until(deadline)), super::mirrors::unmatched_prefixes(client));
        cluster.unmatched_mirrors = unmatched.await.unwrap_or_default();
        if let Some(mirrors) = &mirrors {
            let search =
                super::mirrors::find_uncopied_buckets(client, mirrors, &mut cluster.uncopied_buckets);
            let _may_be_partial = timeout(time_until(deadline), search).await;
        }
    };

    let (alerts, filtered_ports, ()) =
        tokio::join!(alerts, filtered_ports(&survey, time_until(deadline)), details);
    ClusterFacts { survey: Ok(survey), alerts, filtered_ports, ..cluster }
}

/// Returns the node's name and the port for each HTTP or FTP port to which a connection times out. Probes
/// nothing if `time` is too short to tell.
///
/// A firewall on another board would otherwise show only when the shared address moves there.
async fn filtered_ports(survey: &Survey, time: Duration) -> Vec<(String, u16)> {
    if time < CONNECT_TIMEOUT {
        return Vec::new();
    }

    let mut probes = JoinSet::new();
    for (peer, status) in &survey.answers {
        let ports = status.shared.iter().flat_map(|shared| [shared.http_port, shared.ftp_port]);
        for port in ports.filter_map(|port| u16::try_from(port).ok()).filter(|port| *port != 0) {
            let address = Peer { host: peer.host.clone(), port }.to_string();
            let name = status.name.clone();
            probes.spawn(async move {
                timeout(CONNECT_TIMEOUT, dial::tcp(&address)).await.is_err().then_some((name, port))
            });
        }
    }

    let mut filtered: Vec<_> = probes.join_all().await.into_iter().flatten().collect();
    filtered.sort();
    filtered
}

fn is_heartbeat(receiver: &Receiver) -> bool {
    receiver.format() == ReceiverFormat::Heartbeat
}

/// Lists the buckets that have no trash, and a picture or video among their first keys. Returns `None` if the
/// buckets cannot be listed.
async fn buckets_without_trash(client: &Client) -> Option<Vec<String>> {
    let mut names = Vec::new();
    for bucket in client.list_buckets().await.ok()?.into_iter().filter(|bucket| bucket.trash_s == 0) {
        let mut keys = client.list(format!("{}/", bucket.name).as_bytes(), b"", Some(SAMPLED_KEYS));
        let first_page = keys.next_page().await.ok().flatten().unwrap_or_default();
        if first_page
            .iter()
            .any(|item| rules::media::Kind::of(&String::from_utf8_lossy(&item.key), None).is_some())
        {
            names.push(bucket.name);
        }
    }
    Some(names)
}

/// Whether the socket alone selects the cluster, so that the user's logins do not count.
fn is_selected_by_socket(settings: &Settings) -> bool {
    socket::is_named() && settings.peers.is_none() && settings.cluster.is_none()
}

/// Returns the sorted ids of the nodes that report their clocks as not synchronized.
async fn unsynchronized_nodes(client: &Client, survey: &Survey, time: Duration) -> Vec<u64> {
    let mut tasks = JoinSet::new();
    // A node without a leader would not answer the listing.
    for (peer, status) in survey.answers.iter().filter(|(_, status)| status.leader_id != 0) {
        let peer = peer.clone();
        let node_id = status.node_id;
        let options = Options { timeout: time, remember: false, ..client.options.clone() };
        tasks.spawn(async move {
            let answer = timeout(time, is_synchronized(peer, options)).await;
            matches!(answer, Ok(Some(false))).then_some(node_id)
        });
    }

    let mut node_ids: Vec<u64> = tasks.join_all().await.into_iter().flatten().collect();
    node_ids.sort_unstable();
    node_ids
}

/// Asks one node whether its clock is synchronized; `None` if unknown. A node reports its time with each page
/// of a listing, so there is no answer in a cluster without keys.
async fn is_synchronized(peer: Peer, options: Options) -> Option<bool> {
    let readable_prefix = options.login.as_ref().map(|login| login.readable_key()).unwrap_or_default();
    let client = Client::connect(Targets::Given(vec![peer]), options).await.ok()?;

    // Some users may read only a part of the keys.
    for prefix in [Vec::new(), readable_prefix] {
        let mut listing = client.list(&prefix, b"", Some(1));
        if let Ok(Some(_)) = listing.next_page().await {
            return listing.now().map(|now| now.is_certain);
        }
    }
    None
}

/// Returns the settings for reaching the cluster of this machine's node, or `None` to keep the user's.
///
/// A running node reports its cluster. The disk of a stopped node holds the last addresses of the other
/// nodes, and the node's credentials.
fn settings_from_node(settings: &Settings, node: &LocalNode) -> Option<Settings> {
    if let Some(Ok(own)) = &node.status_reply {
        // Selecting the cluster by its name could select a login to another cluster of that name.
        return (!own.closed || !is_selected_by_socket(settings)).then(|| to_own_cluster(settings, own));
    }

    if settings.peers.is_some() {
        return None;
    }
    let config = node.config.as_ref()?.as_ref().ok()?;
    let (others, login) = own_node::read_cached_members(&config.data_dir, &config.cluster_name);
    let peers: Vec<_> = others.into_iter().flat_map(|other| other.addresses).collect();
    (!peers.is_empty()).then(|| Settings { peers: Some(peers), login, ..settings.clone() })
}
