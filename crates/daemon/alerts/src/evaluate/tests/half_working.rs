//! The advice for boards that respond, but are too full for log entries or accept no new connections.

use proto::v1::{SpaceFindings, StalledVoter, UnfitDisk};

use super::*;

/// Returns a cluster in which the disk of pi3 is full and cannot hold all files.
fn with_unfit_disk(findings: SpaceFindings) -> ClusterFacts {
    let mut facts = healthy();
    let unfit_disks = vec![UnfitDisk { node_id: 3, needed_bytes: GIB, remedy: String::new() }];
    facts.of(1).space = Some(SpaceFindings { unfit_disks, ..findings });
    facts.of(3).free_bytes = 0;
    facts.of(3).room_low = true;
    facts
}

fn with_stalled_voter(other_bytes: Option<u64>) -> ClusterFacts {
    let stalled_voters = vec![StalledVoter { node_id: 3, other_bytes }];
    with_unfit_disk(SpaceFindings { stalled_voters, ..SpaceFindings::default() })
}

/// Returns the messages and the advice of all alerts.
fn text_of(facts: &ClusterFacts) -> String {
    evaluate(facts).alerts.iter().map(|alert| format!("{}. {}\n", alert.message, alert.advice)).collect()
}

#[test]
fn no_alert_advises_deleting_pictures_for_a_stalled_voter() {
    let facts = with_stalled_voter(Some(2_000_000_000));
    assert_eq!(facts.alerts(), ["disk-full pi3", "disk-crowded pi3"]);

    let text = text_of(&facts);
    assert!(text.contains("Other files take 2.0 GB"), "{text}");
    assert!(text.contains("unless the quorum needs it"), "{text}");
    for words in ["bucket set", "blank card", "replace"] {
        assert!(!text.contains(words), "{text}");
    }
}

#[test]
fn a_blank_card_is_advised_only_if_the_other_voters_can_do_without_the_old_one() {
    let is_advised = |facts: &ClusterFacts| text_of(facts).contains("blank card");
    assert!(is_advised(&with_stalled_voter(Some(0))));
    assert!(!is_advised(&with_stalled_voter(None)), "other files may be the cause");

    let mut one_is_off = with_stalled_voter(Some(0));
    one_is_off.unplug(2, Some(50));
    assert!(!is_advised(&one_is_off));

    let mut two_voters = with_stalled_voter(Some(0));
    two_voters.membership = Membership::of_voters([1, 3].map(NodeId));
    assert!(!is_advised(&two_voters));
}

#[test]
fn the_owner_learns_that_the_quorum_can_evict_for_a_crowded_voter() {
    let crowded = text_of(&with_unfit_disk(SpaceFindings { crowded_voters: vec![3], ..Default::default() }));
    assert!(crowded.contains("unless the quorum needs it") && !crowded.contains("cameras stop"), "{crowded}");

    let too_small = text_of(&with_unfit_disk(SpaceFindings::default()));
    assert!(!too_small.contains("unless the quorum") && too_small.contains("cameras stop"), "{too_small}");
}

#[test]
fn failing_uploads_name_a_leader_that_accepts_no_connection() {
    let text_with = |connect_failed_ms_ago| {
        let mut facts = healthy();
        let failing = UploadOutcomes { failed_ms_ago: Some(0), failing_ms: 60_000, ..Default::default() };
        facts.of(2).uploads = vec![failing];
        facts.of(2).members[0].connect_failed_ms_ago = connect_failed_ms_ago;
        text_of(&facts)
    };

    let text = text_with(Some(900));
    assert!(text.contains("cannot connect to pi1") && text.contains("firewall of pi1"), "{text}");
    assert!(!text_with(None).contains("pi1"));
    assert!(!text_with(Some(600_000)).contains("pi1"), "that was before the uploads failed");
}

#[test]
fn a_refusal_names_both_sides_unless_a_quorum_agrees() {
    let mut facts = healthy();
    facts.of(2).members[2].old_copy = true;
    facts.of(2).newest_write_ms = Some(1_800_000_000_000);
    assert_eq!(facts.alerts(), ["member-suspect pi3"]);
    let text = text_of(&facts);
    assert!(
        text.contains("pi3 (newest write: unknown) and of pi2 (newest write: 2027-01-15 08:00 UTC)"),
        "{text}"
    );
    assert!(text.contains(&format!("member replace {} NEW", NodeId(3))), "{text}");

    facts.lose_leader();
    assert!(text_of(&facts).contains("stop the nodes of the other"));

    facts.of(1).members[2].old_copy = true;
    assert!(text_of(&facts).contains("the card of pi3 is an old copy"));
}

#[test]
fn a_board_that_refuses_all_others_raises_one_alert_about_itself() {
    let mut facts = healthy();
    facts.membership.voters.remove(&NodeId(3));
    facts.membership.learners.insert(NodeId(3), raft::Intent::Stay);
    facts.of(3).members[..2].iter_mut().for_each(|member| member.old_copy = true);
    assert_eq!(facts.alerts(), ["member-suspect pi3"]);
}
