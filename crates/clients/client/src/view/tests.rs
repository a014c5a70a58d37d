use proto::v1::{Member, MemberKind, StatusResponse};

use super::*;

const ID: &[u8] = &[7; 16];

/// The status of node `n` of `voters`, which are named pi1 and so on. The node is at index 10 and hears from
/// all others. A `leader` of 0 means that there is none.
fn node(n: u64, voters: u64, leader: u64) -> StatusResponse {
    let member = |id| Member {
        node_id: id,
        name: format!("pi{id}"),
        addresses: vec![format!("pi{id}:50051")],
        voter: true,
        feature_level: Some(rules::floor::LEVEL),
        last_contact_ms: Some(if id == n { 0 } else { 40 }),
        durable_index: (n == leader).then_some(10),
        ..Member::default()
    };
    StatusResponse {
        node_id: n,
        name: format!("pi{n}"),
        cluster_name: "home".into(),
        cluster_id: ID.into(),
        role: if n == leader { Role::Leader } else { Role::Follower }.into(),
        term: 3,
        leader_id: leader,
        last_index: 10,
        durable_index: 10,
        commit_index: 10,
        feature_level: rules::floor::LEVEL,
        applied_index: 10,
        state_hash: vec![1; 32].into(),
        members: (1..=voters).map(member).collect(),
        ..StatusResponse::default()
    }
}

fn survey(statuses: Vec<StatusResponse>) -> Survey {
    let answers = statuses
        .into_iter()
        .map(|status| (format!("pi{}", status.node_id).parse().unwrap(), status))
        .collect();
    Survey { answers, silent: Vec::new() }
}

/// Makes `status` say that member `id` was last heard a minute ago.
fn lose_contact(status: &mut StatusResponse, id: u64) {
    status.members.iter_mut().find(|member| member.node_id == id).unwrap().last_contact_ms = Some(60_000);
}

#[test]
fn all_three_are_up() {
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(2, 3, 2), node(3, 3, 2)]));
    assert_eq!(view.verdict, Verdict::Healthy { can_lose: 1 });
    assert_eq!((view.name.as_str(), view.leader_id, view.warnings.len()), ("home", Some(2), 0));
    assert!(view.members.iter().all(|member| member.lag == Some(0)));
}

#[test]
fn one_of_three_lost_power_a_minute_ago() {
    let mut leader = node(2, 3, 2);
    lose_contact(&mut leader, 3);
    leader.members[2].durable_index = Some(4);
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader]));
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec!["pi3 does not answer".into()] });
    assert_eq!(
        (view.members.len(), view.members[2].lag, view.members[2].last_contact_ms),
        (3, Some(6), Some(60_000))
    );
}

#[test]
fn one_of_five_lost_power_just_now() {
    let view = ClusterView::of(&survey((1..=4).map(|n| node(n, 5, 1)).collect()));
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 1, why: vec!["pi5 does not answer".into()] });
}

const CUT_OFF: &str = "pi2 and pi3 do not reach each other, as with a firewall or a Wi-Fi's client isolation";

/// The view of three voters under pi1, in which pi2 and pi3 report these times since their last contact with
/// each other.
fn with_follower_contact(last_contact_ms: [Option<u64>; 2]) -> ClusterView {
    let mut statuses: Vec<_> = (1..=3).map(|n| node(n, 3, 1)).collect();
    [statuses[1].members[2].last_contact_ms, statuses[2].members[1].last_contact_ms] = last_contact_ms;
    ClusterView::of(&survey(statuses))
}

#[test]
fn followers_cover_for_the_leader_only_if_each_reaches_the_other() {
    // A node reports an open stream as 2,000 ms, and nothing if it has had no contact since its start.
    let open = Some(2_000);
    let view = with_follower_contact([open; 2]);
    assert_eq!(view.verdict, Verdict::Healthy { can_lose: 1 });
    assert_eq!(view.why_not_stop(1), [""; 0]);

    for lost in [Some(2_001), None] {
        for contact in [[lost, lost], [lost, open], [open, lost]] {
            let view = with_follower_contact(contact);
            assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec![CUT_OFF.into()] });
            assert_eq!([1, 2, 3].map(|id| view.why_not_stop(id)), [vec![CUT_OFF], vec![], vec![]]);
        }
    }
}

/// For every set of broken links among four followers, any `can_lose` voters may fail, and one of the rest still
/// reaches a quorum.
#[test]
fn can_lose_holds_whichever_links_between_followers_are_broken() {
    const LINKS: [[u64; 2]; 6] = [[2, 3], [2, 4], [2, 5], [3, 4], [3, 5], [4, 5]];
    for broken_bits in 0..1 << LINKS.len() {
        let broken: Vec<_> =
            (0..LINKS.len()).filter(|i| broken_bits >> i & 1 == 1).map(|i| LINKS[i]).collect();
        let is_broken = |a: u64, b: u64| broken.contains(&[a.min(b), a.max(b)]);
        let report = |n| {
            let mut status = node(n, 5, 1);
            (1..=5).filter(|other| is_broken(n, *other)).for_each(|other| lose_contact(&mut status, other));
            status
        };

        let can_lose = match ClusterView::of(&survey((1..=5).map(report).collect())).verdict {
            Verdict::Healthy { can_lose } if broken.is_empty() => can_lose,
            Verdict::Degraded { can_lose, why } if why.len() == broken.len() => can_lose,
            other => panic!("{broken:?}: {other:?}"),
        };
        for failed_bits in (0..1u32 << 5).filter(|bits| bits.count_ones() as usize <= can_lose) {
            let up = || (1..=5).filter(|id| failed_bits >> (id - 1) & 1 == 0);
            let can_lead = |id| up().filter(|other| !is_broken(id, *other)).count() >= quorum(5);
            assert!(up().any(can_lead), "{broken:?}, failed {failed_bits:05b}");
        }
    }
}

#[test]
fn only_one_of_three_is_left() {
    let mut last = node(1, 3, 0);
    last.role = Role::Candidate.into();
    let view = ClusterView::of(&survey(vec![last]));
    let Verdict::Unavailable { why } = view.verdict else { panic!("{:?}", view.verdict) };
    assert_eq!(why, ["1 of 3 voters is up, a quorum needs 2", "pi2 does not answer", "pi3 does not answer"]);
}

#[test]
fn a_leader_that_lost_its_quorum_and_does_not_know_yet_serves_nobody() {
    let mut leader = node(2, 3, 2);
    lose_contact(&mut leader, 1);
    lose_contact(&mut leader, 3);
    assert!(matches!(ClusterView::of(&survey(vec![leader])).verdict, Verdict::Unavailable { .. }));
}

#[test]
fn duplicate_names_get_id_suffixes() {
    let mut alone = node(1, 3, 0);
    for member in &mut alone.members[1..] {
        member.name = "pi".into();
        member.node_id <<= 32;
    }
    let Verdict::Unavailable { why } = ClusterView::of(&survey(vec![alone])).verdict else {
        panic!("it serves")
    };
    assert_eq!(why[1..], ["pi (00000002) does not answer", "pi (00000003) does not answer"]);
}

#[test]
fn an_election_is_running() {
    let view = ClusterView::of(&survey((1..=3).map(|n| node(n, 3, 0)).collect()));
    assert_eq!(view.verdict, Verdict::Unavailable { why: vec!["no leader is elected".into()] });
}

#[test]
fn the_leader_is_up_but_this_machine_does_not_reach_it() {
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(3, 3, 2)]));
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec!["pi2 does not answer".into()] });
    assert_eq!(view.leader_id, Some(2));
}

#[test]
fn the_leader_died_a_while_ago_and_the_rest_still_name_it() {
    let mut one = node(1, 3, 2);
    let mut three = node(3, 3, 2);
    lose_contact(&mut one, 2);
    lose_contact(&mut three, 2);
    assert!(matches!(ClusterView::of(&survey(vec![one, three])).verdict, Verdict::Unavailable { .. }));
}

#[test]
fn a_follower_cut_off_from_its_leader_counts_as_lost() {
    let mut leader = node(2, 3, 2);
    lose_contact(&mut leader, 3);
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader, node(3, 3, 2)]));
    let why = vec!["pi3 answers, but the leader pi2 has lost contact with it".into()];
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why });
}

#[test]
fn the_old_leader_of_an_older_term_is_not_the_leader() {
    let mut old = node(1, 3, 1);
    old.term = 2;
    let view = ClusterView::of(&survey(vec![old, node(2, 3, 2), node(3, 3, 2)]));
    assert_eq!(view.leader_id, Some(2));
}

#[test]
fn a_full_disk_degrades_and_says_what_is_refused() {
    let mut follower = node(3, 3, 2);
    follower.room_low = true;
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), node(2, 3, 2), follower]));
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: vec!["short of disk space: pi3".into()] });

    let mut leader = node(2, 3, 2);
    leader.room_low = true;
    let view = ClusterView::of(&survey(vec![node(1, 3, 2), leader, node(3, 3, 2)]));
    let Verdict::Degraded { why, .. } = view.verdict else { panic!("{:?}", view.verdict) };
    assert!(why[0].contains("new values are refused"), "{why:?}");
}

#[test]
fn cluster_is_unavailable_while_the_quorum_needs_a_voter_without_its_snapshot() {
    let full = StatusResponse { room_low: true, ..node(3, 3, 2) };
    let mut too_small = node(3, 3, 2);
    too_small.space.get_or_insert_default().snapshot_does_not_fit = true;

    for (third, reason) in [
        (full, "pi3 needs a snapshot, but is short of disk space"),
        (too_small, "pi3 needs a snapshot, but is short of disk space"),
        (node(3, 3, 2), "pi3 needs a snapshot"),
    ] {
        let mut leader = node(2, 3, 2);
        leader.members[2].snapshot_under_way = true;
        let all_on = ClusterView::of(&survey(vec![node(1, 3, 2), leader.clone(), third.clone()])).verdict;
        assert!(!matches!(all_on, Verdict::Unavailable { .. }), "{all_on:?}");

        lose_contact(&mut leader, 1);
        let verdict = ClusterView::of(&survey(vec![leader, third])).verdict;
        let Verdict::Unavailable { why } = verdict else { panic!("{verdict:?}") };
        assert!(why[0].contains("writes and deletes fail"), "{why:?}");
        assert_eq!(why[1..], ["pi1 does not answer", reason]);
    }
}

#[test]
fn hung_disks_do_not_count_towards_quorum() {
    let hanging = |ids: &[usize], ms: u64| {
        let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
        ids.iter().for_each(|index| nodes[*index].disk_waits_ms = ms);
        ClusterView::of(&survey(nodes)).verdict
    };

    assert_eq!(hanging(&[0, 2], 4_999), Verdict::Healthy { can_lose: 1 });
    let why = vec!["the disk of pi3 has not finished a write for 7 s".into()];
    assert_eq!(hanging(&[2], 7_100), Verdict::Degraded { can_lose: 0, why });
    let Verdict::Unavailable { why } = hanging(&[0, 2], 7_100) else { panic!("it is said to serve") };
    assert!(why.len() == 3 && why[0].contains("nothing can be written"), "{why:?}");
}

#[test]
fn a_cluster_whose_states_differ_is_not_healthy() {
    let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 1)).collect();
    nodes[2].state_hash = vec![2; 32].into();
    let view = ClusterView::of(&survey(nodes));
    let Verdict::Degraded { why, .. } = view.verdict else { panic!("{:?}", view.verdict) };
    assert!(why[0].contains("differ at index 10"), "{why:?}");
}

#[test]
fn warnings_do_not_change_the_verdict() {
    let mut nodes: Vec<StatusResponse> = (1..=4).map(|n| node(n, 4, 1)).collect();
    nodes[0].insecure = true;
    nodes[1].blobs_missing = 2;
    nodes[1].certificate_left_s = Some(9 * DAY_S);
    nodes[3].certificate_left_s = Some(CERTIFICATE_WARNING_S);
    nodes[3].authorities = vec![vec![1; 32].into(), vec![2; 32].into()];

    let view = ClusterView::of(&survey(nodes));
    assert_eq!(view.verdict, Verdict::Healthy { can_lose: 1 });
    assert!(!view.warnings.iter().any(|warning| warning.contains("of pi4 expires")), "{:?}", view.warnings);
    for part in [
        "of pi2 expires in 9 days",
        "two authorities",
        "4 voters survive the loss of 1, as 3 do",
        "--insecure",
        "pi2 has yet to fetch 2",
    ] {
        assert!(view.warnings.iter().any(|warning| warning.contains(part)), "{part}: {:?}", view.warnings);
    }
}

#[test]
fn a_refill_that_cannot_continue_names_the_cause_instead_of_a_time() {
    for (room_low, lost, expected) in [
        (false, 1, "2 files (50 % done, about 9 s left)"),
        (true, 0, "2 files, but its disk is full"),
        (false, 2, "2 files, of which no board has an intact copy"),
    ] {
        let status = StatusResponse {
            blobs_missing: 2,
            refill: Some(proto::v1::Refill { fetched: 2, total: 4, left_s: Some(9) }),
            room_low,
            blobs_lost: vec![Default::default(); lost],
            ..node(1, 1, 1)
        };
        let view = ClusterView::of(&survey(vec![status]));
        assert_eq!(view.members[0].files_to_fetch().unwrap(), expected);
    }
}

/// The statuses of five nodes while the voters change from nodes 1 to 3 to nodes 3 to 5. Node 3 leads.
fn joint_phase() -> Vec<StatusResponse> {
    let mut nodes: Vec<StatusResponse> = (1..=5).map(|n| node(n, 5, 3)).collect();
    for member in nodes.iter_mut().flat_map(|status| &mut status.members) {
        let kind = if member.node_id < 3 { MemberKind::Outgoing } else { MemberKind::Voter };
        (member.kind, member.outgoing_voter) = (kind.into(), member.node_id <= 3);
    }
    nodes
}

#[test]
fn while_voters_are_changed_each_half_needs_a_quorum_of_its_own() {
    assert_eq!(ClusterView::of(&survey(joint_phase())).verdict, Verdict::Healthy { can_lose: 1 });

    // Three of five voters are up, but only one of the new three.
    let mut nodes = joint_phase();
    nodes.truncate(3);
    [4, 5].into_iter().for_each(|id| lose_contact(&mut nodes[2], id));
    let Verdict::Unavailable { why } = ClusterView::of(&survey(nodes)).verdict else { panic!("it serves") };
    assert_eq!(why[0], "1 of 3 new voters is up, a quorum needs 2");
}

#[test]
fn suspect_voter_counts_as_lost() {
    let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
    nodes[2].suspect = "its log ends at 4".into();
    let why = vec!["pi3 is suspect: its log ends at 4".into()];
    assert_eq!(ClusterView::of(&survey(nodes.clone())).verdict, Verdict::Degraded { can_lose: 0, why });
    nodes[0].suspect = "its log ends at 5".into();
    assert!(matches!(ClusterView::of(&survey(nodes)).verdict, Verdict::Unavailable { .. }));
}

#[test]
fn lagging_voter_only_degrades() {
    let behind = |entries: u64, ids: &[usize]| {
        let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
        for status in &mut nodes {
            (status.last_index, status.commit_index, status.durable_index) = (10_000, 10_000, 10_000);
        }
        for index in ids {
            nodes[*index].durable_index -= entries;
            nodes[1].members[*index].lag = Some(entries);
        }
        nodes
    };

    assert_eq!(ClusterView::of(&survey(behind(1_000, &[2]))).verdict, Verdict::Healthy { can_lose: 1 });
    let why = vec!["pi3 is 1001 entries behind".into()];
    assert_eq!(ClusterView::of(&survey(behind(1_001, &[2]))).verdict, Verdict::Degraded { can_lose: 0, why });
    assert!(matches!(
        ClusterView::of(&survey(behind(5_000, &[0, 2]))).verdict,
        Verdict::Degraded { can_lose: 0, .. }
    ));

    let mut slow = behind(60, &[2]);
    slow[1].members[2].stays_behind = true;
    let other = slow[0].node_id;
    let view = ClusterView::of(&survey(slow));
    let why = vec!["pi3 is 60 entries behind".to_owned()];
    assert_eq!(view.why_not_stop(other), why);
    assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why });

    // pi3 was asked a moment before the leader was, and has received all entries since.
    let mut asked_early = behind(5_000, &[2]);
    asked_early[1].members[2].lag = Some(3);
    assert_eq!(ClusterView::of(&survey(asked_early)).verdict, Verdict::Healthy { can_lose: 1 });
}

#[test]
fn label_falls_back_to_reported_name_or_id() {
    let mut nodes: Vec<StatusResponse> = (1..=2).map(|n| node(n, 3, 2)).collect();
    nodes[1].members[2].name.clear();
    assert_eq!(ClusterView::of(&survey(nodes.clone())).members[2].label, "pi3");
    nodes[0].members[2].name.clear();
    let view = ClusterView::of(&survey(nodes));
    assert_eq!(view.members[2].label, short_id(3));
    assert!(matches!(view.verdict, Verdict::Degraded { why, .. } if why == ["00000000 does not answer"]));
}

#[test]
fn lost_value_is_reported_once() {
    let blob = |keys: &[&'static [u8]]| proto::v1::LostBlob {
        hash: vec![9; 32].into(),
        keys: keys.iter().map(|key| (*key).into()).collect(),
    };
    let mut nodes: Vec<StatusResponse> = (1..=3).map(|n| node(n, 3, 2)).collect();
    nodes[0].blobs_lost = vec![blob(&[b"a"])];
    nodes[1].blobs_lost = vec![blob(&[b"a", b"b"])];

    let lost = ClusterView::of(&survey(nodes)).lost;
    let keys = vec![b"a".to_vec(), b"b".to_vec()];
    assert_eq!(lost, [LostView { hash: vec![9; 32], keys, uploads: Vec::new() }]);
}

#[test]
fn nodes_that_wait_to_form_are_shown_with_what_they_wait_for() {
    let blank = |n: u64| StatusResponse {
        node_id: n,
        name: format!("pi{n}"),
        waits_for: "sees 2 of 3".into(),
        ..Default::default()
    };
    let mut first = blank(1);
    first.pending.push(proto::v1::Pending {
        node_id: 9,
        name: "pi9".into(),
        address: "pi9:50051".into(),
        why: "other name".into(),
        ..Default::default()
    });

    let view = ClusterView::of(&survey(vec![first, blank(2)]));
    assert_eq!(view.verdict, Verdict::Unavailable { why: vec!["no cluster is formed yet".into()] });
    assert_eq!(view.pending.iter().map(|node| node.node_id).collect::<Vec<_>>(), [1, 2, 9]);
    let waits: Vec<&str> = view.waits.iter().map(|wait| wait.text.as_str()).collect();
    assert_eq!(waits, ["pi1 (00000000) waits: sees 2 of 3", "pi2 (00000000) waits: sees 2 of 3"]);
}

#[test]
fn nobody_answers() {
    let view = ClusterView::of(&Survey::default());
    assert!(matches!(view.verdict, Verdict::Unavailable { .. }));
    assert_eq!((view.id, view.members.len()), (None, 0));
}

#[test]
fn a_refusal_as_an_old_copy_leaves_no_voter_to_spare_even_a_learners() {
    for is_learner in [false, true] {
        let mut statuses = Vec::from_iter((1..=4).map(|n| node(n, 4, 1)));
        statuses.iter_mut().for_each(|status| status.members[3].voter = !is_learner);
        statuses[3].members[1].old_copy = true;
        statuses[3].members[2].old_copy = true;

        let view = ClusterView::of(&survey(statuses));
        let why = vec![
            "the cards of pi4 and of pi2, pi3 do not belong together: one side is an old copy".to_owned(),
        ];
        assert_eq!(view.verdict, Verdict::Degraded { can_lose: 0, why: why.clone() });
        assert_eq!([view.why_not_stop(1), view.why_not_stop(4)], [why, Vec::new()]);
    }
}

#[test]
fn any_broken_direction_leaves_the_third_board_needed() {
    for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        let mut statuses = Vec::from_iter((1..=3).map(|n| node(n, 3, 2)));
        lose_contact(&mut statuses[from as usize - 1], to);

        let view = ClusterView::of(&survey(statuses));
        assert!(
            matches!(view.verdict, Verdict::Degraded { can_lose: 0, .. }),
            "{from} to {to}: {:?}",
            view.verdict
        );
        assert!(!view.why_not_stop(6 - from - to).is_empty(), "{from} to {to}");
    }
}
