//! Single situations in which a transfer must go on, or must end in time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::cluster::Condition;
use super::{World, seconds};
use crate::connection::dropouts::WAIT_MAX;
use crate::{Error, Kind};

/// A video that takes 50 s over the fast link.
const VIDEO_BYTES: usize = 10_000_000;
const STALL: Duration = Duration::from_secs(30);

/// Runs `transfer` beside `faults`, which may go on for longer.
async fn amid<T>(transfer: impl Future<Output = T>, faults: impl Future<Output = ()>) -> T {
    let faults = async {
        faults.await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        never = faults => never,
        output = transfer => output,
    }
}

/// Makes the client wait out drop-outs, and returns the count of its notices.
fn wait_out_dropouts(world: &World) -> Arc<AtomicU32> {
    let notices = Arc::new(AtomicU32::new(0));
    let count = notices.clone();
    world.client.wait_out_dropouts(move |_| _ = count.fetch_add(1, Ordering::Relaxed));
    notices
}

/// Uploads a video, and starts `outage` after 20 s. Returns the error, and how long after that it came.
async fn time_to_fail(world: &World, outage: impl Future<Output = ()>) -> (Error, Duration) {
    let began_at = Instant::now() + seconds(20);
    let faults = async {
        sleep(seconds(20)).await;
        outage.await;
    };
    (amid(world.upload("video", VIDEO_BYTES), faults).await.unwrap_err(), began_at.elapsed())
}

#[track_caller]
fn assert_about(time: Duration, expected: Duration) {
    assert!(time.abs_diff(expected) <= seconds(3), "{time:?} instead of {expected:?}");
}

#[tokio::test(start_paused = true)]
async fn an_upload_of_hours_is_sent_once() {
    // The bytes need 70 minutes to the board, and as long to its peers. So two connections grow too old.
    let world = World::new(0);
    world.link.state().bytes_per_s = 6_000;
    world.cluster.state().replicated_bytes_per_s = 6_000;
    let faults = async {
        loop {
            sleep(seconds(600)).await;
            world.link.drop_out(seconds(3)).await;
            world.cluster.elect().await;
            // Other requests tell the client of the new leader.
            world.client.survey(seconds(20)).await;
        }
    };

    amid(world.upload("video", 25_000_000), faults).await.unwrap();
    assert_eq!(world.cluster.record_of("video").accepted_uploads, 1);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_read_for_hours() {
    let world = World::new(0);
    let snapshot = world.client.freeze().await.unwrap();
    for _ in 0..15 {
        sleep(seconds(600)).await;
        snapshot.keys(b"", &Default::default()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_draining_connection_that_dies_is_left_in_time() {
    let world = World::new(0);
    let faults = async {
        sleep(seconds(5)).await;
        world.cluster.goaway.notify_waiters();
        sleep(seconds(20)).await;
        world.link.state().moves += 1;
    };

    amid(world.upload("video", VIDEO_BYTES), faults).await.unwrap();
    assert_eq!(world.cluster.record_of("video").accepted_uploads, 2);
}

#[tokio::test(start_paused = true)]
async fn a_video_outlasts_a_pause_of_its_deposed_board_but_not_a_standstill() {
    for (pause, attempts) in [(seconds(10), 1), (seconds(20), 2)] {
        let world = World::new(0);
        let faults = async {
            sleep(seconds(30)).await;
            world.cluster.elect().await;
            world.client.survey(seconds(20)).await;

            // The last byte has arrived, and the board passes none on.
            world.cluster.state().replicated_bytes_per_s = 0;
            sleep(seconds(20) + pause).await;
            world.cluster.state().replicated_bytes_per_s = 1_000_000;
        };

        amid(world.upload("video", VIDEO_BYTES), faults).await.unwrap();
        let record = world.cluster.record_of("video");
        assert_eq!((record.accepted_uploads, record.executions), (attempts, 1), "{pause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_picture_soon_leaves_a_leader_without_power() {
    let world = World::new(0);
    world.upload("first", 70_000).await.unwrap();
    world.cluster.set_condition(0, Condition::Off);

    let began_at = Instant::now();
    amid(world.upload("second", 70_000), world.cluster.elect()).await.unwrap();
    // The election, the bytes and the commit take 2.3 s.
    assert!(began_at.elapsed() < seconds(3), "{:?}", began_at.elapsed());
}

#[tokio::test(start_paused = true)]
async fn uploads_advance_behind_a_proxy_that_acknowledges_at_once() {
    for bytes_per_s in [60_000, 25_000] {
        let world = World::new(0);
        world.link.state().has_proxy = true;
        world.link.state().bytes_per_s = bytes_per_s;

        tokio::try_join!(biased; world.upload("a", 1_200_000), world.upload("b", 1_200_000)).unwrap();
        assert_eq!(
            ["a", "b"].map(|key| world.cluster.record_of(key).accepted_uploads),
            [1, 1],
            "{bytes_per_s}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn transfers_outlast_long_dropouts_if_they_were_asked_to() {
    for time in [seconds(25), seconds(40), WAIT_MAX - seconds(15)] {
        let world = World::new(0);
        let notices = wait_out_dropouts(&world);
        let dropout = async || {
            sleep(seconds(20)).await;
            world.link.drop_out(time).await;
        };

        amid(world.upload("video", VIDEO_BYTES), dropout()).await.unwrap();
        amid(world.download("video"), dropout()).await.unwrap();
        assert_eq!(notices.load(Ordering::Relaxed), 4, "{time:?}: each has a beginning and an end");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dropout_ends_a_transfer_at_its_limit() {
    let world = World::new(0);
    assert_about(time_to_fail(&world, world.link.drop_out(2 * WAIT_MAX)).await.1, STALL);

    // Neither old bytes on an idle connection nor a refusal of this machine are a contact.
    let world = World::new(0);
    wait_out_dropouts(&world);
    world.client.pool.routes(|routes| routes.promote(&"localhost:1".parse().unwrap()));
    world.client.survey(seconds(5)).await;
    world.client.survey(seconds(5)).await;
    let (error, time) = time_to_fail(&world, world.link.drop_out(2 * WAIT_MAX)).await;
    assert_about(time, WAIT_MAX);
    assert!(error.kind == Kind::NotExecuted && error.message.contains("pi0:1, pi1:1, pi2:1"), "{error}");

    // The next files do not wait all over again, whichever connection they try.
    for _ in 0..3 {
        let began_at = Instant::now();
        world.upload("next", VIDEO_BYTES).await.unwrap_err();
        assert_about(began_at.elapsed(), STALL);
    }
}

#[tokio::test(start_paused = true)]
async fn dropouts_without_progress_between_them_add_up() {
    let world = World::new(0);
    wait_out_dropouts(&world);
    let flapping = async {
        world.cluster.set_all(Condition::Killed);
        loop {
            world.link.drop_out(seconds(60)).await;
            sleep(seconds(2)).await;
        }
    };
    assert_about(time_to_fail(&world, flapping).await.1, WAIT_MAX);
}

#[tokio::test(start_paused = true)]
async fn boards_that_refuse_or_hang_or_were_never_reached_are_no_dropout() {
    for condition in [Condition::Killed, Condition::Frozen, Condition::DiskHung] {
        let world = World::new(0);
        let notices = wait_out_dropouts(&world);
        let (_, time) = time_to_fail(&world, async { world.cluster.set_all(condition) }).await;
        assert_about(time, STALL);
        assert_eq!(notices.load(Ordering::Relaxed), 0, "{condition:?}");
    }

    let world = World::new(0);
    wait_out_dropouts(&world);
    world.cluster.set_all(Condition::Off);
    let began_at = Instant::now();
    world.upload("video", VIDEO_BYTES).await.unwrap_err();
    assert_about(began_at.elapsed(), STALL);
}
