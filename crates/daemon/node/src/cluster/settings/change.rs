//! Changes the cluster's settings. A typo would reach all boards, so every member that is up is asked first.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::Arc,
    time::Duration,
};

use config::{is_shared_address, is_shared_name};
use proto::v1::{
    CheckSettingsRequest, Reason, SharedSettings, check_settings_response::Objection,
    settings_client::SettingsClient,
};
use raft::NodeId;
use replica::{Operation, state::SettingsChange};
use tokio::{task::JoinSet, time::timeout};

use super::validate::{objections, own_address};
use crate::{
    Error, Node,
    convert::settings::from_wire,
    data::objects,
    engine::requests::{member, read_barrier},
    error::{malformed, rejected},
    peers::{StatusPoller, dial_services, shared_endpoint},
};

/// How long a member may take to answer. This covers connecting, and its search for another device.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// Stores all given settings, or none. An empty text or 0 turns a setting off, and `force` overrides all
/// objections but the final ones. The caller must be an admin.
pub async fn set(node: &Arc<Node>, settings: SharedSettings, force: bool) -> Result<(), Error> {
    let enabled = settings.clone().enabled();
    check_syntax(&enabled)?;

    // Without a quorum, this fails while it is still certain that nothing was written.
    read_barrier(node).await?;
    fail_on_objections(node, collect_objections(node, enabled.clone(), force).await?)?;

    // A setting that was given but is not enabled becomes `None`, which turns it off.
    let mut values = from_wire(enabled);
    let changes = from_wire(settings).into_keys().map(|setting| (setting, values.remove(&setting))).collect();
    objects::write(node, Operation::Settings(SettingsChange::Set(changes)), None).await.map(drop)
}

fn check_syntax(settings: &SharedSettings) -> Result<(), Error> {
    let rules = [
        (
            settings.address.as_deref().is_none_or(is_shared_address),
            "the shared address must be an IPv4 address in the boards' subnet",
        ),
        (
            is_shared_name(settings.name()),
            "the shared name is not valid: it must have up to 63 of a-z, 0-9 and '-', no '-' at either \
             end, and no .local",
        ),
        (u16::try_from(settings.ftp_port()).is_ok(), "the port is too high: it must be at most 65535"),
        (u8::try_from(settings.router_id()).is_ok(), "the router id is too high: it must be at most 255"),
    ];

    rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, rule)| Err(malformed(rule)))
}

/// Asks all members, including this node, for their objections to the settings.
async fn collect_objections(
    node: &Arc<Node>,
    mut settings: SharedSettings,
    force: bool,
) -> Result<Vec<(NodeId, Vec<Objection>)>, Error> {
    let member = member(node)?;
    if settings.address.is_some() {
        // Do not check an address that a board already holds: to the others, that board would look like
        // another device.
        let others = StatusPoller::default().poll(node, member).await.into_values();
        let mut boards = others.filter_map(|status| status.shared).chain([shared_endpoint(node)]);
        settings
            .address
            .take_if(|address| boards.any(|board| board.holds_address && board.address == *address));
    }

    let address = settings.address().parse().ok();
    let membership = member.engine.status().membership.clone();
    let mut requests = JoinSet::new();
    for id in membership.members() {
        let node = node.clone();
        // Only a learner's final objections count: it may be at another site, where no camera needs it.
        let request = CheckSettingsRequest {
            settings: Some(settings.clone()),
            force: force || !membership.is_voter(id),
        };
        requests.spawn(async move {
            let answer = timeout(CHECK_TIMEOUT, objections_of(&node, id, request)).await.ok().flatten();
            let objections = answer.unwrap_or_else(|| {
                Vec::from_iter(address.and_then(|address| objection_of_absent(&node, id, address)))
            });
            (id, objections)
        });
    }
    Ok(crate::tasks::join_all(requests).await)
}

/// Asks one member for its objections; `None` if the request fails.
async fn objections_of(node: &Node, id: NodeId, request: CheckSettingsRequest) -> Option<Vec<Objection>> {
    if id == node.id {
        return Some(objections(node, request.settings?, request.force).await);
    }
    let mut client = SettingsClient::new(dial_services(node, id).await?);
    Some(client.check_settings(request).await.ok()?.into_inner().objections)
}

/// Objects on behalf of a member that did not answer, if `address` is one of its own known addresses. The
/// member will want that address back when it returns.
fn objection_of_absent(node: &Node, id: NodeId, address: Ipv4Addr) -> Option<Objection> {
    let is_shared = node.settings.shared().address == Some(address);
    let was_there = node.book.addresses_of(id).iter().any(|known| known.is_at(address.into()));
    (was_there && !is_shared).then(|| own_address(address, &node.book.nodes.names([id])))
}

/// Fails if any member objects. The error gives the first final objection, or else each reason once, with the
/// boards that have it.
fn fail_on_objections(node: &Node, answers: Vec<(NodeId, Vec<Objection>)>) -> Result<(), Error> {
    let mut boards: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (id, objections) in answers {
        let name =
            if id == node.id { node.config.node_name.to_string() } else { node.book.nodes.names([id]) };
        for Objection { why, is_final } in objections {
            if is_final {
                return Err(rejected(
                    Reason::Unspecified,
                    format!("{why}; choose an address that no device has"),
                ));
            }
            boards.entry(why).or_default().insert(name.clone());
        }
    }

    if boards.is_empty() {
        return Ok(());
    }
    let reasons: String = boards
        .into_iter()
        .map(|(why, names)| format!("on {}, {why}; ", Vec::from_iter(names).join(", ")))
        .collect();
    Err(rejected(Reason::Unspecified, format!("{reasons}choose another value, or add --force")))
}
