//! Histories of uploads that cross a time limit, or whose exact answers matter.

use super::*;
use crate::space::{disk::grants::LAPSE_TIME, retention::multiparts::IDLE_TIME};

const SECOND: Duration = Duration::from_secs(1);

fn plan(board: usize, key: &str, kind: Kind, size_mb: u64) -> Plan {
    let key = Key::new(key).unwrap();
    Plan { board, key, kind, size: size_mb * MB, bytes_per_s: 4 * MB, fate: Fate::Stored }
}

impl World {
    /// Runs until all uploads have ended.
    fn finish_uploads(&mut self) {
        while !self.uploads.is_empty() {
            self.run_second(1).unwrap();
        }
    }

    /// Sends `parts` parts of a multipart upload, and returns it without a running request.
    fn leave_open(&mut self, parts: usize) -> Upload {
        self.begin(plan(2, "album/left.mp4", Kind::Multipart, 300)).unwrap();
        while self.uploads[0].parts.len() < parts {
            self.run_second(1).unwrap();
        }
        self.uploads.pop().unwrap()
    }

    /// Asks for the space of a new upload's first `received_mb`, and ends it.
    fn verdict(&mut self, plan: Plan, received_mb: u64) -> ClaimVerdict {
        let size = (plan.kind == Kind::Sized).then_some(plan.size);
        let mut admission =
            Admission::read(&self.cluster.store.state, plan.key.as_bytes(), None, size).unwrap();
        let request = admission.request(&self.cluster.boards[plan.board].disk, received_mb * MB);
        request.map_or(ClaimVerdict::Granted, |request| self.ask(plan.board, &request).verdict())
    }
}

#[test]
fn refusal_is_temporary_only_if_the_others_success_makes_room() {
    for (running, verdict) in [
        (plan(1, "album/other.mp4", Kind::Sized, 300), ClaimVerdict::Reserved),
        (plan(1, "album/a.mp4", Kind::Sized, 300), ClaimVerdict::InUse),
        (plan(1, "cams/night.mp4", Kind::Sized, 300), ClaimVerdict::InUse),
    ] {
        let mut world = World::new(0, 3, true);
        world.begin(running).unwrap();
        assert_eq!(world.verdict(plan(2, "album/a.mp4", Kind::Sized, 300), 0), verdict);

        world.run_pass(SECOND);
        assert_eq!(world.pictures_bytes, PICTURES_BYTES, "neither a grant nor a refusal evicts");
    }
}

#[test]
fn of_two_streams_that_do_not_fit_together_one_is_stored() {
    let mut world = World::new(0, 3, true);
    world.begin(plan(1, "album/a.mp4", Kind::Stream, 65)).unwrap();
    world.begin(plan(2, "album/b.mp4", Kind::Stream, 65)).unwrap();
    world.finish_uploads();
    assert_eq!((world.counts.stored, world.counts.refused_for_now), (1, 1));
}

#[test]
fn cameras_have_a_budget_of_their_own_beyond_a_clip() {
    let mut world = World::new(0, 3, true);
    let _open = world.leave_open(9);
    let clip_mb = CLIP_MAX_BYTES / MB;
    let camera = plan(1, "cams/night.mp4", Kind::Stream, 0);
    assert_eq!(world.verdict(camera.clone(), clip_mb + 70), ClaimVerdict::Granted);
    assert_eq!(world.verdict(camera, clip_mb + 90), ClaimVerdict::OverBudget);
}

#[test]
fn multipart_upload_is_aborted_only_if_it_is_idle_and_its_share_is_needed() {
    let mut world = World::new(0, 3, true);
    let open = world.leave_open(8);
    let id = open.multipart.unwrap();
    let is_open = |world: &World| state::upload(&world.cluster.store.state, id).unwrap().is_some();
    let rival = plan(1, "album/new.mp4", Kind::Stream, 0);

    // A request that runs for over an hour keeps it.
    let request = world.cluster.boards[2].disk.grants.open_claim(id, false);
    world.run_pass(IDLE_TIME);
    assert_eq!(world.verdict(rival.clone(), 40), ClaimVerdict::InUse);
    drop(request);
    world.run_pass(IDLE_TIME - SECOND);
    assert_eq!(world.verdict(rival.clone(), 40), ClaimVerdict::InUse);

    // So does an upload that fits beside it, or not even without it.
    world.run_pass(SECOND);
    assert_eq!(world.verdict(rival.clone(), 5), ClaimVerdict::Granted);
    assert_eq!(world.verdict(rival.clone(), 200), ClaimVerdict::OverBudget);
    world.run_pass(SECOND);
    assert!(is_open(&world));

    world.uploads.push(open);
    assert_eq!(world.verdict(rival.clone(), 40), ClaimVerdict::Wait);
    assert!(!is_open(&world));
    assert_eq!(world.verdict(rival, 40), ClaimVerdict::Granted);
}

#[test]
fn grant_of_a_silent_board_refuses_others_only_for_now() {
    let mut world = World::new(0, 3, true);
    world.begin(plan(2, "album/a.mp4", Kind::Sized, 300)).unwrap();
    let mut admission =
        Admission::read(&world.cluster.store.state, b"album/b.mp4", None, Some(300 * MB)).unwrap();
    let request = admission.request(&world.cluster.leader().disk, 0).unwrap();

    for (is_silent, verdict) in [(true, ClaimVerdict::InUse), (false, ClaimVerdict::Reserved)] {
        let mut members = world.disks.read(&world.cluster);
        members[2].take_if(|_| is_silent);
        world.cluster.run_pass(SECOND, &members, |_, _, _| {});
        assert_eq!(
            world.cluster.leader().disk.decide_claim(None, &request, world.cluster.now).verdict(),
            verdict
        );
    }
}

#[test]
fn grants_of_a_silent_board_lapse() {
    let mut world = World::new(0, 3, true);
    world.begin(plan(2, "album/a.mp4", Kind::Sized, 300)).unwrap();
    let mut members = world.disks.read(&world.cluster);
    members[2] = None;

    for (pause, granted_bytes) in [(LAPSE_TIME - SECOND, 300 * MB), (SECOND, 0)] {
        world.cluster.run_pass(pause, &members, |_, _, _| {});
        assert_eq!(world.cluster.leader().disk.grants.granted_to_others_bytes(), granted_bytes);
    }
}
