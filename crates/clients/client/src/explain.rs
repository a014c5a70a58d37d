//! Turns failed attempts and surveys of the nodes into errors that name the cause and the user's next step.
//! This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use discovery::Peer;
use proto::v1::{Outcome, Reason, StatusResponse};
use rules::floor;

use crate::error::{Error, Kind};
use crate::fault::Fault;
use crate::fault::{NodeError, RECOVERED};
use crate::survey::Survey;
use crate::view::{ClusterView, quorum};
use crate::wording::{Wording, wording};

/// The maximum number of addresses that one message lists.
const LISTED_PEERS_MAX: usize = 8;

/// What a request was about, which determines the wording of its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// A read or a write.
    Data,
    /// An administrative request, such as a change of the membership or the leadership.
    Operation,
}

/// Builds the error for a request that no node executed within `elapsed`. `failures` has the failure of each
/// address that was tried, and `survey` was taken afterwards.
pub fn gave_up(failures: &BTreeMap<Peer, NodeError>, survey: &Survey, elapsed: Duration) -> Error {
    let view = ClusterView::of(survey);
    let answering = view.voters().filter(|voter| voter.status.is_some()).count();
    // A board that was recovered by mistake does not end a cluster that still has a quorum.
    if answering < quorum(view.voters().count())
        && survey.silent.iter().any(|(_, failure)| failure.is_recovered())
    {
        return recovered();
    }

    let seconds = format!("{:.1} s", elapsed.as_secs_f32());
    let refusal = best_refusal(failures);
    if survey.answers.is_empty() && !refusal.is_some_and(|refusal| refusal.is_response()) {
        return no_node_answers(failures, &format!(" after {seconds}"));
    }

    let not_executed = |message: String, next: &str| Error::new(Kind::NotExecuted, message, next);
    // An outage outweighs a specific refusal only if a voter reports it. An unformed node knows nothing about
    // the cluster.
    let is_explained = answering == 0 && refusal.is_some_and(|refusal| refusal.is_specific());
    if !is_explained && let Some(outage) = outage_error(survey) {
        return with_elapsed(outage, elapsed);
    }

    match refusal {
        Some(Refusal { peer, reason, text }) => not_executed(
            format!("gave up after {seconds}: {peer}: {text}"),
            &next_step(Kind::NotExecuted, reason),
        )
        .because(reason),
        None => not_executed(
            format!("gave up after {seconds}: {}", describe_failures(failures)),
            "try again; `rusty-kv status` shows the state of the cluster",
        ),
    }
}

/// Names the cause of a request's `error`, when none of the addresses `peers` has answered for `length`.
pub(crate) fn after_dropout(error: Error, peers: &[Peer], length: Duration) -> Error {
    let peers: Vec<String> = peers.iter().take(LISTED_PEERS_MAX).map(ToString::to_string).collect();
    let cause = format!("no board could be reached for {} s: {}", length.as_secs(), peers.join(", "));
    let advice = "check the network of this machine, and the power of the boards";
    match error.kind {
        Kind::Unknown => Error {
            message: format!("{}; {cause}", error.message),
            next: format!("{advice}; {}", error.next),
            ..error
        },
        _ => Error { message: cause, next: format!("{advice}; then run the command again"), ..error },
    }
}

/// Why an attempt at a connected node failed.
#[derive(Clone, Copy)]
pub(crate) struct Refusal<'a> {
    pub peer: &'a Peer,
    pub reason: Reason,
    pub text: &'a str,
}

impl Refusal<'_> {
    /// Returns whether the node gave a reason, as opposed to a timeout or a broken connection.
    fn is_response(&self) -> bool {
        !matches!(self.reason, Reason::TimedOut | Reason::Unspecified)
    }

    /// Returns whether the reason concerns the request itself, and not the search for a leader or a session.
    pub fn is_specific(&self) -> bool {
        self.is_response()
            && !matches!(self.reason, Reason::NoLeader | Reason::Unformed | Reason::SessionExpired)
    }
}

/// Returns the most informative refusal, if there is any. Redirects to the leader do not count.
pub(crate) fn best_refusal(failures: &BTreeMap<Peer, NodeError>) -> Option<Refusal<'_>> {
    let refusals = failures.iter().filter_map(|(peer, failure)| match failure {
        NodeError::Refused(reason, text) if *reason != Reason::NotLeader => {
            Some(Refusal { peer, reason: *reason, text })
        }
        _ => None,
    });
    refusals.min_by_key(|refusal| (!refusal.is_specific(), !refusal.is_response()))
}

/// Builds the error for a request that was sent to `peer` and may have been executed.
pub fn unknown(request_kind: RequestKind, peer: &Peer, fault: &Fault, survey: &Survey) -> Error {
    let (what, advice) = match request_kind {
        RequestKind::Data => ("write", next_step(Kind::Unknown, fault.reason)),
        RequestKind::Operation => {
            ("request", "look at `rusty-kv member list`; asking for the same once more does no harm".into())
        }
    };

    let sent = format!("{peer}: the {what} was sent, but its outcome is unknown: {}", fault.message);
    let (message, next) = match outage_error(survey) {
        Some(outage) => (format!("{sent}; {}", outage.message), format!("{advice}; {}", outage.next)),
        None => (sent, advice),
    };
    Error::new(Kind::Unknown, message, next).because(fault.reason)
}

/// Builds the error for a request that `peer` did not execute.
pub fn refusal(peer: &Peer, fault: &Fault) -> Error {
    let kind = if fault.outcome == Outcome::Rejected { Kind::Rejected } else { Kind::NotExecuted };
    Error::new(kind, format!("{peer}: {}", fault.message), next_step(kind, fault.reason))
        .because(fault.reason)
}

/// Explains why the nodes that answer have no leader. Returns `None` if they have one, or if no node answers.
/// Silence alone proves nothing: this machine may be busy, or cut off from a working cluster.
fn outage_error(survey: &Survey) -> Option<Error> {
    let view = ClusterView::of(survey);
    // If all answering voters name the same leader, it counts even though it does not answer this client.
    let statuses = view.voters().filter_map(|voter| voter.status.as_ref());
    let leader_ids: BTreeSet<u64> = statuses.map(|status| status.leader_id).collect();
    let has_leader = view.leader_id.is_some() || leader_ids.len() == 1 && !leader_ids.contains(&0);
    if survey.answers.is_empty() || has_leader {
        return None;
    }

    let not_executed = |message: String, next: &str, reason| {
        Some(Error::new(Kind::NotExecuted, message, next).because(reason))
    };
    let voters: Vec<_> = view.voters().collect();
    let silent: Vec<&str> =
        voters.iter().filter(|voter| voter.status.is_none()).map(|voter| voter.label.as_str()).collect();
    let voter_count = voters.len();
    let answering = voters.len() - silent.len();

    if voter_count == 0 {
        let waits: Vec<&str> = view.waits.iter().map(|wait| wait.text.as_str()).collect();
        let waits = if waits.is_empty() { String::new() } else { format!(": {}", waits.join("; ")) };
        let message = format!("no cluster is formed yet{waits}");
        return not_executed(message, "`rusty-kv status` shows what each node waits for", Reason::Unformed);
    }

    let summary = format!(
        "found {voter_count} node{}, {answering} answer{}",
        plural(voter_count),
        if answering == 1 { "s" } else { "" }
    );
    if answering < quorum(voter_count) {
        let next = format!("check power and network of {}", silent.join(", "));
        return not_executed(
            format!("{summary}; a quorum needs {}", quorum(voter_count)),
            &next,
            Reason::NoLeader,
        );
    }
    let next = "try again; `rusty-kv status` shows what the nodes wait for";
    not_executed(format!("{summary}, but no leader is elected"), next, Reason::NoLeader)
}

/// Builds the error for a request that needs a leader, when none was found within `elapsed`.
pub fn no_leader(survey: &Survey, elapsed: Duration) -> Error {
    if survey.answers.is_empty() {
        return no_answer(survey);
    }
    let outage = outage_error(survey).unwrap_or_else(|| {
        Error::new(
            Kind::NotExecuted,
            "the leader does not answer here",
            format!("name its address with {}", wording().addr),
        )
        .because(Reason::NoLeader)
    });
    with_elapsed(outage, elapsed)
}

fn with_elapsed(error: Error, elapsed: Duration) -> Error {
    Error { message: format!("{} (tried for {:.1} s)", error.message, elapsed.as_secs_f32()), ..error }
}

/// Builds the error for a survey that no node answered.
pub fn no_answer(survey: &Survey) -> Error {
    let failures: BTreeMap<Peer, NodeError> = survey.silent.iter().cloned().collect();
    permanent_failure(&failures).unwrap_or_else(|| no_node_answers(&failures, ""))
}

/// Explains why a search has not found the cluster. `browse_error` says what mDNS has shown, and `failures` has
/// the failure at each remembered address.
pub(crate) fn not_found(browse_error: Error, failures: &BTreeMap<Peer, NodeError>) -> Error {
    if browse_error.kind != Kind::NotExecuted || failures.is_empty() {
        return browse_error;
    }

    // A node that locks this user out explains more than an empty browse.
    locked_out(failures).unwrap_or_else(|| {
        let message = format!("no node answers: {}; {}", describe_failures(failures), browse_error.message);
        let next = format!(
            "check power and network of the boards, and that rusty-kvd runs there; or name another node with {}",
            wording().addr_host
        );
        Error::new(Kind::NotExecuted, message, next)
    })
}

/// Returns an error if this user's login was revoked, or if some nodes lock the user out and none admits
/// them. Silent nodes are ignored, because they would not admit the user either.
pub fn locked_out(failures: &BTreeMap<Peer, NodeError>) -> Option<Error> {
    // A revocation is final, whatever the other nodes say.
    if let Some(failure) = failures.values().find(|failure| failure.is_revoked()) {
        return Some(
            Error::new(Kind::Rejected, failure.to_string(), log_in_advice()).because(Reason::NotAdmitted),
        );
    }

    let is_locked_out = failures.values().any(|failure| matches!(failure, NodeError::LockedOut(_)));
    let no_node_admits = failures.values().all(|failure| !matches!(failure, NodeError::Refused(..)));
    (is_locked_out && no_node_admits).then(|| {
        Error::new(Kind::Rejected, describe_failures(failures), log_in_advice()).because(Reason::Permission)
    })
}

/// Returns an error if waiting cannot help: this user is not admitted, the cluster was replaced, or every
/// address leads to a foreign server.
pub fn permanent_failure(failures: &BTreeMap<Peer, NodeError>) -> Option<Error> {
    locked_out(failures).or_else(|| only_recovered(failures)).or_else(|| all_foreign(failures))
}

/// Returns an error if waiting cannot help because of the nodes in `too_old`: no newer node has answered, and
/// either no address is silent, or the silent nodes could not form a quorum.
pub(crate) fn only_too_old(
    too_old: &BTreeMap<Peer, StatusResponse>,
    failures: &BTreeMap<Peer, NodeError>,
) -> Option<Error> {
    let has_usable_node = failures.values().any(|failure| matches!(failure, NodeError::Refused(..)));
    let has_silent_node = failures.values().any(|failure| matches!(failure, NodeError::Unreachable(_)));
    if has_usable_node || has_silent_node && !prevent_quorum(too_old) {
        return None;
    }
    too_old.values().next().map(too_old_error)
}

/// Adds the nodes in `too_old` to the error of a request that has run out of time at the other nodes. They replace
/// its cause if the other voters are too few for a quorum.
pub(crate) fn with_too_old(mut error: Error, too_old: &BTreeMap<Peer, StatusResponse>) -> Error {
    if let Some(status) = too_old.values().next()
        && prevent_quorum(too_old)
    {
        return too_old_error(status);
    }

    // A node may have answered at several addresses.
    let by_id: BTreeMap<u64, &StatusResponse> =
        too_old.values().map(|status| (status.node_id, status)).collect();
    for status in by_id.values() {
        error.message += &format!("; {}", floor::too_old(&status.name, &status.version));
    }
    error
}

/// Whether the voters that are not in `too_old` are too few for a quorum, by the membership of every old node.
fn prevent_quorum(too_old: &BTreeMap<Peer, StatusResponse>) -> bool {
    let old_ids: BTreeSet<u64> = too_old.values().map(|status| status.node_id).collect();
    too_old.values().all(|status| {
        let voters = || status.members.iter().filter(|member| member.voter);
        voters().filter(|voter| !old_ids.contains(&voter.node_id)).count() < quorum(voters().count())
    })
}

fn too_old_error(status: &StatusResponse) -> Error {
    let next = format!("if the whole cluster is that old: {}", floor::UPGRADE_STEP);
    Error::new(Kind::NotExecuted, floor::too_old(&status.name, &status.version), next)
        .because(Reason::ProtocolVersion)
}

/// Returns an error if a board answers on which `cluster recover` was run, and no board of the old cluster
/// does.
fn only_recovered(failures: &BTreeMap<Peer, NodeError>) -> Option<Error> {
    let is_old_cluster_silent = failures.values().all(|failure| !matches!(failure, NodeError::Refused(..)));
    (is_old_cluster_silent && failures.values().any(NodeError::is_recovered)).then(recovered)
}

fn recovered() -> Error {
    let next = "`rusty-kv status` shows the new cluster; start this command again to use it";
    Error::new(Kind::Rejected, RECOVERED, next).because(Reason::ClusterRecovered)
}

/// Returns an error if there are failures, and all are `NodeError::Foreign`. The first one decides the
/// advice.
fn all_foreign(failures: &BTreeMap<Peer, NodeError>) -> Option<Error> {
    let reason =
        |failure: &NodeError| if let NodeError::Foreign(reason, _) = failure { Some(*reason) } else { None };
    let reasons: Option<Vec<Reason>> = failures.values().map(reason).collect();
    let reason = *reasons?.first()?;

    let Wording { addr, cluster, cluster_name, .. } = wording();
    let next = match reason {
        Reason::OtherCluster => {
            format!("name the other cluster with {cluster}, or an address of the one you mean with {addr}")
        }
        // The client uses a login, but the node there belongs to an open cluster or to none yet.
        Reason::Permission => format!(
            "add {cluster_name} to use an open cluster; to use the cluster of your login, name one of its nodes \
             with {addr}. `rusty-kv logout` removes a login that you no longer need"
        ),
        Reason::Removed => next_step(Kind::Rejected, reason),
        _ => "check the port (the default is 50051), and that client and node have the same version".into(),
    };
    Some(Error::new(Kind::Rejected, describe_failures(failures), next).because(reason))
}

/// Returns the advice for an error of this kind and reason; empty if there is none.
pub fn next_step(kind: Kind, reason: Reason) -> String {
    if kind == Kind::Unknown {
        return "it may take effect now, later or never, even after a read: repeat it only if it has a condition, \
                or may be applied twice".into();
    }

    let advice = match reason {
        Reason::NoRoom => {
            "delete values that are not needed, or free disk space on the nodes; `rusty-kv status` names them"
        }
        Reason::RoomInUse => {
            "try again when the running uploads have ended; they hold the space that this needs"
        }
        // This rejection means that a fixed limit is reached, and the node's message names it.
        Reason::Overloaded if kind == Kind::Rejected => "",
        Reason::Overloaded => "try again with fewer requests at a time",
        Reason::TimedOut if kind == Kind::NotExecuted => {
            &format!("try again; a slow link needs a longer {}", wording().timeout)
        }
        Reason::TooSlow => "try again over a faster connection",
        Reason::BlobMissing => "start the nodes that are down: one of them may hold the value",
        Reason::Unreadable => "try again, and look at the disk of that node: `sudo rusty-kv doctor` there",
        Reason::KeySize => "a key must have 1 to 4096 bytes",
        Reason::ProtocolVersion => "upgrade, so that this program and all nodes have the same version",
        Reason::Busy => "wait until it is done (`rusty-kv member list` shows it), then try again",
        Reason::NotAMember | Reason::UnknownNode => {
            "`rusty-kv member list` shows the members and the nodes that could become one"
        }
        Reason::LastVoter => "add another voter first",
        Reason::WouldLoseQuorum => {
            "start the members that do not answer, or replace them one by one (rusty-kv member replace OLD \
             NEW), or take them out first"
        }
        Reason::Removed => "start that node with an empty data directory: it then has a new id",
        Reason::NotCaughtUp => "try again once it has caught up; `rusty-kv member list` shows its lag",
        Reason::HashMismatch | Reason::Truncated => {
            "the bytes changed on their way or while they were read: try again"
        }
        _ if kind == Kind::NotExecuted => "try again",
        _ => "",
    };
    advice.into()
}

fn log_in_advice() -> String {
    format!(
        "{} with a token: `rusty-kv login TOKEN`; `sudo rusty-kv token new --client` on a board makes one",
        wording().without_login
    )
}

fn no_node_answers(failures: &BTreeMap<Peer, NodeError>, after: &str) -> Error {
    let Wording { addr, timeout, .. } = wording();
    let next = if failures.values().any(NodeError::closes_connections) {
        "a node does that at its limit of connections, by default 64 from one machine: end some programs here, let them \
         share one client, or raise limits.max_connections_per_address. Behind a proxy, check that the node runs"
            .into()
    } else {
        format!(
            "check that rusty-kvd runs there (systemctl status rusty-kv), or name another node with {addr}; a slow \
             link needs a longer {timeout}"
        )
    };
    Error::new(Kind::NotExecuted, format!("no node answers{after}: {}", describe_failures(failures)), next)
}

/// Lists the failures, grouped by message: `pi1:50051, pi2:50051: no answer; pi3:50051: Connection refused`.
/// Unreachable nodes come last, because the answers of the others help more.
fn describe_failures(failures: &BTreeMap<Peer, NodeError>) -> String {
    let mut sorted: Vec<(&Peer, &NodeError)> = failures.iter().collect();
    sorted.sort_by_key(|(_, failure)| matches!(failure, NodeError::Unreachable(_)));

    let mut peers_by_text: Vec<(String, Vec<String>)> = Vec::new();
    for (peer, failure) in sorted.into_iter().take(LISTED_PEERS_MAX) {
        match peers_by_text.iter_mut().find(|(text, _)| *text == failure.to_string()) {
            Some((_, peers)) => peers.push(peer.to_string()),
            None => peers_by_text.push((failure.to_string(), vec![peer.to_string()])),
        }
    }

    let mut parts: Vec<String> =
        peers_by_text.into_iter().map(|(text, peers)| format!("{}: {text}", peers.join(", "))).collect();
    if failures.len() > LISTED_PEERS_MAX {
        parts.push(format!("and {} more", failures.len() - LISTED_PEERS_MAX));
    }
    if parts.is_empty() { "no address is known".into() } else { parts.join("; ") }
}

fn plural(n: usize) -> &'static str {
    if n == 1 { "" } else { "s" }
}

#[cfg(test)]
mod tests {
    use proto::v1::{Member, Role};

    use super::*;

    fn failures(list: &[(&str, NodeError)]) -> BTreeMap<Peer, NodeError> {
        list.iter().map(|(peer, failure)| (peer.parse().unwrap(), failure.clone())).collect()
    }

    fn refused() -> NodeError {
        NodeError::Unreachable("Connection refused".into())
    }

    /// Returns the survey answer of node `n` of three voters. `leader` is 0 if the node knows no leader.
    fn answer(n: u64, leader: u64) -> (Peer, StatusResponse) {
        let member = |id| Member {
            node_id: id,
            name: format!("pi{id}"),
            voter: true,
            feature_level: Some(rules::floor::LEVEL),
            last_contact_ms: Some(0),
            ..Member::default()
        };
        let role = if n == leader { Role::Leader } else { Role::Follower };
        let status = StatusResponse {
            node_id: n,
            leader_id: leader,
            role: role.into(),
            cluster_id: vec![1; 16].into(),
            members: (1..=3).map(member).collect(),
            ..StatusResponse::default()
        };
        (format!("pi{n}").parse().unwrap(), status)
    }

    const TEN: Duration = Duration::from_secs(10);

    #[test]
    fn a_lost_quorum_names_the_boards_to_look_at() {
        let survey = Survey { answers: vec![answer(1, 0)], silent: vec![] };
        let error = gave_up(&failures(&[("pi2", refused())]), &survey, TEN);
        assert_eq!(error.message, "found 3 nodes, 1 answers; a quorum needs 2 (tried for 10.0 s)");
        assert_eq!(error.next, "check power and network of pi2, pi3");
        assert_eq!(error.kind, Kind::NotExecuted);
    }

    #[test]
    fn unknown_outcome_advises_a_read() {
        let survey = Survey { answers: vec![answer(1, 0)], silent: vec![] };
        let error = unknown(
            RequestKind::Data,
            &"pi1".parse().unwrap(),
            &Fault::timed_out(crate::fault::Effect::Possible),
            &survey,
        );

        let found = "found 3 nodes, 1 answers; a quorum needs 2";
        assert_eq!(
            error.message,
            format!("pi1:50051: the write was sent, but its outcome is unknown: no answer in time; {found}")
        );
        assert!(
            error.next.contains("even after a read") && error.next.contains("check power"),
            "{}",
            error.next
        );
    }

    #[test]
    fn nobody_there_names_what_was_tried() {
        let error = gave_up(&failures(&[("pi2", refused())]), &Survey::default(), TEN);
        assert_eq!(error.message, "no node answers after 10.0 s: pi2:50051: Connection refused");
        assert!(error.next.contains("--addr"));
    }

    #[test]
    fn all_answer_but_no_leader_is_elected() {
        let survey = Survey { answers: vec![answer(1, 0), answer(2, 0), answer(3, 0)], silent: vec![] };
        let error = gave_up(
            &failures(&[("pi2", NodeError::Refused(Reason::NoLeader, "election".into()))]),
            &survey,
            TEN,
        );
        assert_eq!(error.message, "found 3 nodes, 3 answer, but no leader is elected (tried for 10.0 s)");
    }

    #[test]
    fn a_serving_cluster_that_refuses_is_quoted() {
        let survey = Survey { answers: vec![answer(1, 2), answer(2, 2), answer(3, 2)], silent: vec![] };
        let error = gave_up(
            &failures(&[("pi2", NodeError::Refused(Reason::Overloaded, "512 requests wait".into()))]),
            &survey,
            TEN,
        );
        assert_eq!(error.message, "gave up after 10.0 s: pi2:50051: 512 requests wait");
        assert_eq!(error.reason, Reason::Overloaded);
    }

    #[test]
    fn fails_fast_only_if_all_nodes_are_foreign() {
        let other = || NodeError::Foreign(Reason::OtherCluster, "belongs to cluster \"b\"".into());
        assert_eq!(permanent_failure(&failures(&[("pi2", other())])).unwrap().kind, Kind::Rejected);
        assert_eq!(permanent_failure(&failures(&[("pi2", other()), ("pi3", refused())])), None);
        assert_eq!(permanent_failure(&failures(&[])), None);
    }

    #[test]
    fn recovered_board_ends_only_a_cluster_without_a_quorum() {
        let board = || NodeError::Foreign(Reason::ClusterRecovered, RECOVERED.into());
        let alone = failures(&[("pi1", refused()), ("pi3", board())]);
        assert!(permanent_failure(&alone).unwrap().is_cluster_recovered());

        let electing =
            failures(&[("pi1", NodeError::Refused(Reason::NoLeader, "election".into())), ("pi3", board())]);
        assert_eq!(permanent_failure(&electing), None);

        for (answering, is_final) in [(0, true), (1, true), (2, false)] {
            let answers = (1..=answering).map(|id| answer(id, 0)).collect();
            let survey = Survey { answers, silent: vec![("pi3".parse().unwrap(), board())] };
            assert_eq!(gave_up(&electing, &survey, TEN).is_cluster_recovered(), is_final, "{answering}");
        }
    }

    #[test]
    fn a_user_without_a_login_is_told_about_sudo() {
        let failures = failures(&[("pi1", NodeError::LockedOut("there is no login".into()))]);
        let error = locked_out(&failures).unwrap();
        assert!(error.next.contains("repeat the command with sudo"), "{}", error.next);
    }

    #[test]
    fn lockout_fails_fast_with_a_node_down() {
        let out = || NodeError::LockedOut("it does not accept this login".into());
        let error =
            permanent_failure(&failures(&[("pi1", refused()), ("pi2", out()), ("pi4", out())])).unwrap();
        assert!(error.kind == Kind::Rejected && error.next.contains("rusty-kv login"), "{error:?}");
        assert_eq!(
            error.message,
            "pi2:50051, pi4:50051: it does not accept this login; pi1:50051: Connection refused"
        );

        let speaks = NodeError::Refused(Reason::NoLeader, "election".into());
        assert_eq!(
            permanent_failure(&failures(&[("pi2", out()), ("pi3", speaks)])),
            None,
            "another one lets this user in"
        );
    }

    #[test]
    fn silence_replaces_no_reason_and_proves_nothing() {
        let learned = failures(&[
            ("pi1", NodeError::Refused(Reason::TimedOut, "no answer in time".into())),
            ("pi2", NodeError::Refused(Reason::NoLeader, "election".into())),
            ("pi3", NodeError::Refused(Reason::BlobMissing, "no copy".into())),
        ]);
        let timeout = Fault::timed_out(crate::fault::Effect::Possible);
        for answering in [&[][..], &[1], &[2], &[1, 2], &[1, 2, 3]] {
            let answers = answering.iter().map(|id| answer(*id, 2)).collect();
            let survey = Survey { answers, silent: vec![] };
            let error = gave_up(&learned, &survey, TEN);
            assert_eq!(error.message, "gave up after 10.0 s: pi3:50051: no copy", "{answering:?}");
            assert_eq!(error.reason, Reason::BlobMissing);

            let error = unknown(RequestKind::Data, &"pi1".parse().unwrap(), &timeout, &survey);
            assert_eq!(error.kind, Kind::Unknown);
            assert!(error.message.ends_with("unknown: no answer in time"), "{}", error.message);
        }
    }
}
