//! Examples of the queue's rules and limits.

use super::*;

const PICTURE: Finding = Finding::File { size: SMALL_MAX_BYTES, is_new: true, growth: None };
const VIDEO: Finding = Finding::File { size: SMALL_MAX_BYTES + 1, is_new: true, growth: None };
const OLD_PICTURE: Finding = Finding::File { size: 1, is_new: false, growth: None };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Starts all jobs that can start, and returns the paths that they keep. A path's name says what is found there.
fn start_jobs(queue: &mut ChangeQueue, now: Instant) -> Vec<String> {
    let mut kept = Vec::new();
    while let Some(job) = queue.take_job(now) {
        for DuePath { path, .. } in job.paths {
            let name = path.to_str().unwrap();
            let finding = match name.split(' ').next().unwrap() {
                "video" => VIDEO,
                "old" => OLD_PICTURE,
                "folder" => Finding::Folder,
                "gone" => Finding::Gone,
                _ => PICTURE,
            };
            if queue.triage(&path, finding, now) {
                kept.push(name.to_owned());
            }
        }
    }
    kept
}

#[test]
fn a_file_is_due_soon_after_its_writer_has_closed_it() {
    let mut queue = ChangeQueue::default();
    let start = Instant::now();
    queue.record("a".into(), ChangeKind::Created, start);
    queue.record_unless_queued("a".into(), ChangeKind::Changed, start);
    assert!(queue.take_job(start + QUIET_DELAY).is_none(), "it is still being written");

    queue.record("a".into(), ChangeKind::Ended, start + ms(40_000));
    let due = start + ms(40_000) + SETTLE_DELAY;
    assert_eq!(queue.next(start), Some(due));
    assert_eq!(start_jobs(&mut queue, due), ["a"]);
    assert_eq!(queue.next(start), None);
}

#[test]
fn a_file_that_never_comes_to_rest_is_stored_in_between() {
    let mut queue = ChangeQueue::default();
    let start = Instant::now();
    let mut now = start;
    while now < start + DELAY_MAX {
        queue.record("log".into(), ChangeKind::Ended, now);
        assert!(queue.take_job(now).is_none());
        now += SETTLE_DELAY / 2;
    }

    queue.record("log".into(), ChangeKind::Ended, now);
    assert_eq!(start_jobs(&mut queue, now), ["log"]);
}

#[test]
fn overflow_triggers_a_scan() {
    let mut queue = ChangeQueue::default();
    let now = Instant::now();
    for number in 0..PATHS_MAX {
        queue.record(number.to_string().into(), ChangeKind::Ended, now);
    }
    assert!(!queue.take_scan(now + DELAY_MAX));

    queue.record("one more".into(), ChangeKind::Ended, now);
    assert!(queue.take_job(now + DELAY_MAX).is_none());
    assert!(!queue.take_scan(now) && queue.take_scan(now + SETTLE_DELAY));
    assert!(!queue.take_scan(now + DELAY_MAX), "once");
}

#[test]
fn overflow_leaves_a_deletion_to_the_scan() {
    let mut queue = ChangeQueue::new(true);
    let start = Instant::now();
    let now = start + SETTLE_DELAY;
    queue.record("gone".into(), ChangeKind::Removed, start);
    queue.take_job(now).unwrap();
    for number in 0..PATHS_MAX + 1 {
        queue.record(number.to_string().into(), ChangeKind::Ended, start);
    }

    assert!(!queue.triage("gone".as_ref(), Finding::Gone, now));
    assert!(queue.take_job(now).is_none(), "the file's new name may have been dropped");
    assert!(queue.take_scan(now));
}

#[test]
fn what_waits_for_the_cluster_does_not_delay_a_newer_change() {
    let mut queue = ChangeQueue::default();
    let start = Instant::now();
    let now = start + SETTLE_DELAY;
    ["a", "b"].into_iter().for_each(|name| queue.record(name.into(), ChangeKind::Ended, start));
    assert_eq!(start_jobs(&mut queue, now), ["a", "b"]);

    queue.record("a".into(), ChangeKind::Ended, now);
    ["a", "b"].into_iter().for_each(|name| queue.put_back(name.as_ref(), now + ms(20_000)));
    assert_eq!(start_jobs(&mut queue, now + SETTLE_DELAY), ["a"]);
    assert_eq!(queue.next(now), Some(now + ms(20_000)));
}

#[test]
fn a_picture_passes_more_videos_than_may_be_in_flight() {
    let mut queue = ChangeQueue::default();
    let start = Instant::now();
    let now = start + SETTLE_DELAY;
    for number in 0..LARGE_JOBS_MAX + 1 {
        queue.record(format!("video {number}").into(), ChangeKind::Ended, start);
    }
    assert_eq!(start_jobs(&mut queue, now).len(), LARGE_JOBS_MAX);

    queue.record("picture".into(), ChangeKind::Ended, start);
    assert_eq!(start_jobs(&mut queue, now), ["picture"]);
    queue.finish("video 1".as_ref(), now);
    assert_eq!(start_jobs(&mut queue, now), [format!("video {LARGE_JOBS_MAX}")]);
}

#[test]
fn old_files_and_folders_take_turns() {
    let mut queue = ChangeQueue::new(true);
    let start = Instant::now();
    let now = start + SETTLE_DELAY;
    for name in ["folder", "old", "picture"] {
        queue.record(name.into(), ChangeKind::Ended, start);
    }
    assert_eq!(start_jobs(&mut queue, now), ["picture", "folder"]);

    ["picture", "folder"].into_iter().for_each(|name| queue.finish(name.as_ref(), now));
    assert_eq!(start_jobs(&mut queue, now), ["old"]);
    queue.finish("old".as_ref(), now);
    assert_eq!(queue.take_job(now).unwrap().lane, Lane::Deletions, "the folder may have replaced another");
}

#[test]
fn a_deletion_waits_for_the_new_name_but_not_for_later_or_unfinished_files() {
    let mut queue = ChangeQueue::new(true);
    let start = Instant::now();
    queue.record("recording".into(), ChangeKind::Created, start);
    queue.record("gone".into(), ChangeKind::Removed, start);
    queue.record("video renamed".into(), ChangeKind::Ended, start + ms(1));
    assert!(start_jobs(&mut queue, start + SETTLE_DELAY).is_empty());

    let now = start + 2 * SETTLE_DELAY;
    queue.record("video later".into(), ChangeKind::Ended, start + SETTLE_DELAY);
    assert_eq!(start_jobs(&mut queue, now), ["video renamed", "video later"]);
    queue.finish("video renamed".as_ref(), now);
    assert_eq!(start_jobs(&mut queue, now), ["gone"]);
}

#[test]
fn a_walk_may_claim_a_folder_of_its_job_that_has_become_a_file() {
    let mut queue = ChangeQueue::default();
    let start = Instant::now();
    queue.record("folder".into(), ChangeKind::Ended, start);
    assert_eq!(start_jobs(&mut queue, start + SETTLE_DELAY), ["folder"]);
    assert!(queue.claim("folder".as_ref()));
}

#[test]
fn a_deletion_waits_until_a_renamed_file_that_keeps_growing_is_stored() {
    let mut queue = ChangeQueue::new(true);
    let mut now = Instant::now();
    queue.record("gone".into(), ChangeKind::Removed, now);
    queue.record("video".into(), ChangeKind::Ended, now);
    queue.record_rename("gone".as_ref(), "video".as_ref());

    // The writer closes the file during the second attempt only.
    for is_closed in [false, true, false] {
        now += DELAY_MAX;
        assert_eq!(start_jobs(&mut queue, now), ["video"]);
        if is_closed {
            queue.record("video".into(), ChangeKind::Ended, now);
        }
        queue.finish_changed("video".as_ref(), now);
        assert_eq!(queue.unfinished_paths(), 2);
    }

    now += DELAY_MAX;
    assert_eq!(start_jobs(&mut queue, now), ["video"]);
    queue.finish("video".as_ref(), now);
    assert_eq!(start_jobs(&mut queue, now), ["gone"]);
}
