//! A camera whose uploads are refused.

use proto::v1::CameraRefusals;

use super::*;

const REFUSED: [&str; 1] = ["camera-refused front"];

/// Returns a cluster that has refused the camera `count` times: once at pi1, and `span_ms` later at pi2.
fn refused(count: u64, span_ms: u64, last_ms_ago: u64) -> ClusterFacts {
    let mut facts = with_camera(None, HOUR_S);
    let entry = |count, ms_ago, cause: &str| CameraRefusals {
        camera: "front".into(),
        last_picture_ms: ago(HOUR_S).ms,
        count,
        first_ms_ago: ms_ago,
        last_ms_ago: ms_ago,
        cause: cause.into(),
    };
    facts.of(1).camera_refusals = vec![entry(1, last_ms_ago + span_ms, "earlier")];
    facts.of(2).camera_refusals = vec![entry(count - 1, last_ms_ago, "the name is taken")];
    facts
}

#[test]
fn three_refusals_over_two_minutes_add_up_across_boards() {
    assert_eq!(refused(3, 120_000, 59_999).alerts(), REFUSED);
    assert_eq!(refused(2, 120_000, 0).alerts(), NONE);
    assert_eq!(refused(3, 119_999, 0).alerts(), NONE);
    assert_eq!(refused(3, 120_000, 60_000).alerts(), NONE);
    assert!(evaluate(&refused(3, 120_000, 0)).alerts[0].message.ends_with("the name is taken"));
}

#[test]
fn only_a_picture_ends_the_alert() {
    let mut facts = refused(3, 120_000, 0);
    facts.recorded = evaluate(&facts).alerts;

    let mut restarted = facts.clone();
    restarted.of(2).camera_refusals.clear();
    assert_eq!(restarted.alerts(), REFUSED);

    facts.stored().cameras[0].last_write = Some(ago(1));
    assert_eq!(facts.alerts(), NONE);

    facts.stored().cameras[0].last_write = Some(ago(DAY_S));
    facts.stored().cameras[0].saw_arrival = true;
    assert_eq!(facts.alerts(), NONE, "a board with a slow clock has stored one");
}

#[test]
fn refusals_that_another_alert_explains_get_none_of_their_own() {
    let is_reported = |change: fn(&mut ClusterFacts)| {
        let mut facts = refused(3, 120_000, 10_000);
        change(&mut facts);
        facts.alerts().contains(&REFUSED[0].into())
    };

    assert!(!is_reported(|facts| facts.of(2).room_low = true));
    assert!(is_reported(|facts| facts.of(3).room_low = true));
    assert!(!is_reported(|facts| {
        let failing = UploadOutcomes { failing_ms: 120_000, failed_ms_ago: Some(0), ..Default::default() };
        facts.of(2).uploads = vec![failing];
    }));

    assert!(!is_reported(|facts| facts.since_outage = Some(Duration::from_secs(10))));
    assert!(is_reported(|facts| facts.since_outage = Some(Duration::from_secs(11))));
}
