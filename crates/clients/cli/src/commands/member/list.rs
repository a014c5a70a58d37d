//! `member list`: the members of the cluster, and the nodes that wait to join. It works without a leader, as
//! long as some node answers.

use super::json::Members;
use crate::{
    cluster::{
        connect::connect,
        membership::future_role,
        survey::{SURVEY_TIMEOUT, survey_all},
    },
    input::settings::Settings,
    messages::{alerts, shown_address},
    operands::node_name::distinct_id,
    process::exit::Exit,
    terminal::{
        console::Console,
        program::program,
        text::{age, clean, name_or_id, natural_order, table, timestamp},
    },
};
use client::{
    Error,
    view::{ClusterView, MemberView, PendingView, Standing},
};

pub async fn list(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let survey = survey_all(&client, settings.timeout.unwrap_or(SURVEY_TIMEOUT)).await?;
    let mut view = ClusterView::of(&survey);
    if console.is_for_humans() {
        view.members.sort_by_key(|member| natural_order(&member.name));
    }

    let alert_list = alerts::fetch_best_effort(Some(&client), &survey, settings).await;
    if console.is_json() {
        console.object(&Members { alerts: alert_list.as_ref().map(Into::into), ..(&view).into() })?;
    } else {
        shown_address::choose(&mut view, settings).await;
        console.data(report(&view).as_bytes())?;
        // On stderr, because scripts search the table for the names of boards.
        alerts::report(&alert_list.unwrap_or_default()).lines().for_each(|line| console.message(line));
    }

    if view.leader().is_none() {
        console.message("no leader answers; the list may be stale");
    }
    Ok(Exit::Done)
}

/// Formats the table of members, followed by the changes in progress and the nodes that are no members.
fn report(view: &ClusterView) -> String {
    let members = view.members.iter().map(|member| member.node_id);
    let ids: Vec<u64> = members.chain(view.pending.iter().map(|node| node.node_id)).collect();
    let id = |node_id| distinct_id(node_id, ids.iter().copied());

    let mut text = String::new();
    if !view.members.is_empty() {
        let head = ["NAME", "ID", "ADDRESS", "KIND", "LAG", "WHOLE", "CONTACT"];
        text +=
            &table(head, view.members.iter().map(|member| row(member, id(member.node_id), view)).collect());
    }

    if let Some(change) = &view.change {
        text += &format!("change in progress: {}\n", clean(change));
    }
    for member in &view.members {
        text += &future_role(member, view)
            .map_or(String::new(), |becomes| format!("{} {becomes}\n", clean(&member.label)));
    }

    for node in &view.pending {
        let name = name_or_id(&node.name, node.node_id);
        let address = clean(&node.address);
        let why = clean(&node.why);
        text += &format!("{}: {name} ({}) at {address}: {why}\n", state_of(node), id(node.node_id));
        text += &add_commands(node, view, id);
    }
    text
}

/// Suggests the commands that add a pending node; empty if it cannot be added. `id` formats a node id.
fn add_commands(node: &PendingView, view: &ClusterView, id: impl Fn(u64) -> String) -> String {
    if view.members.is_empty() || node.removed {
        return String::new();
    }
    if view.closed {
        return "  to add it, run there what `sudo rusty-kv token new` prints: sudo rusty-kv cluster join TOKEN\n"
            .into();
    }

    let program = program();
    let new = id(node.node_id);
    if let Some(old) = node.earlier {
        return format!("  {program} member replace {} {new}\n", id(old));
    }

    let add = format!("{program} member add {new}\n");
    let dead: Vec<&MemberView> = view.voters().filter(|voter| voter.is_silent()).collect();
    // A small cluster refuses a further voter while one is off, so replacing comes first.
    let (whose, old, when) = match dead[..] {
        [] => return format!("  {add}"),
        [one] => (clean(&one.label), id(one.node_id), format!("{} is back", clean(&one.label))),
        _ => ("a dead voter".into(), "OLD".into(), "all are back".into()),
    };
    format!(
        "  to replace {whose}: {program} member replace {old} {new}\n  or, to add a voter once {when}: {add}"
    )
}

/// Returns the label for a node that is not a member. A removed node is not "pending", because it cannot
/// join.
pub fn state_of(node: &PendingView) -> &'static str {
    if node.removed { "outside" } else { "pending" }
}

/// Formats the column `CONTACT`. It prefers the time since which the member is down, because a node remembers
/// that across a restart, but forgets its last contacts.
pub fn contact(member: &MemberView, view: &ClusterView) -> String {
    match view.down_since_ms(member.node_id) {
        Some(ms) => format!("down since {}", timestamp(ms)),
        None => member.last_contact_ms.map_or("never".into(), age),
    }
}

fn row(member: &MemberView, id: String, view: &ClusterView) -> [String; 7] {
    let none = || "-".to_string();
    let kind = match member.standing {
        Standing::Voter if view.leader_id == Some(member.node_id) => "voter, leads",
        Standing::Voter => "voter",
        Standing::Outgoing => "outgoing voter",
        Standing::Learner(_) => "learner",
    };

    [
        name_or_id(&member.name, member.node_id),
        id,
        member.addresses.first().map_or_else(none, |address| clean(address)),
        kind.into(),
        member.lag.map_or_else(none, |lag| lag.to_string()),
        member.whole_index.map_or_else(none, |index| index.to_string()),
        contact(member, view),
    ]
}

#[cfg(test)]
mod tests {
    use proto::v1::{LearnerIntent, Member, MemberKind, Pending, Role, StatusResponse};

    use super::*;
    use client::Survey;

    #[test]
    fn the_list_shows_members_and_what_to_type_for_those_who_wait() {
        let member = |id: u64, kind: MemberKind| Member {
            node_id: id << 32,
            name: format!("pi{id}"),
            addresses: vec![format!("10.0.0.{id}:50051")],
            voter: kind == MemberKind::Voter,
            kind: kind.into(),
            last_contact_ms: Some(35),
            lag: Some(id * 10),
            whole_index: Some(40),
            ..Member::default()
        };
        let replaces = Member {
            intent: LearnerIntent::Replace.into(),
            replaces: 2 << 32,
            ..member(3, MemberKind::Learner)
        };
        let twin = |low: u64| Pending {
            node_id: (4 << 32) + low,
            name: "pi4".into(),
            address: "10.0.0.4:50051".into(),
            why: "waits".into(),
            ..Pending::default()
        };
        let status = StatusResponse {
            node_id: 1 << 32,
            name: "pi1".into(),
            cluster_id: vec![7; 16].into(),
            role: Role::Leader.into(),
            leader_id: 1 << 32,
            members: vec![
                Member { lag: Some(0), ..member(1, MemberKind::Voter) },
                member(2, MemberKind::Voter),
                replaces,
            ],
            pending: vec![twin(1), twin(2)],
            membership_change: "pi3 catches up".into(),
            ..StatusResponse::default()
        };
        let view =
            ClusterView::of(&Survey { answers: vec![("10.0.0.1".parse().unwrap(), status)], silent: vec![] });

        assert_eq!(
            report(&view),
            "\
NAME  ID        ADDRESS         KIND          LAG  WHOLE  CONTACT
pi1   00000001  10.0.0.1:50051  voter, leads  0    40     0 ms
pi2   00000002  10.0.0.2:50051  voter         20   40     35 ms
pi3   00000003  10.0.0.3:50051  learner       30   40     35 ms
change in progress: pi3 catches up
pi3 replaces pi2 once it has caught up
pending: pi4 (0000000400000001) at 10.0.0.4:50051: waits
  rusty-kv member add 0000000400000001
pending: pi4 (0000000400000002) at 10.0.0.4:50051: waits
  rusty-kv member add 0000000400000002
"
        );

        // In a closed cluster, no node accepts a board without a certificate, even if the board is added.
        let closed = report(&ClusterView { closed: true, ..view });
        assert!(closed.contains("rusty-kv cluster join TOKEN") && !closed.contains("member add"), "{closed}");
    }
}
