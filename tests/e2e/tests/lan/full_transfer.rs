//! A leader with a full disk sends a snapshot for longer than its margin lasts. The margin is the free space
//! that eviction keeps above the low mark.

use std::time::Duration;

use e2e::Noise;
use tokio::time::MissedTickBehavior;

use crate::robustness::space::{Boards, FULL_FREE_BYTES, on_boards};

const PICTURE_BYTES: u64 = 60_000;
const OLD_PICTURES: u64 = 1_500;
/// A transfer takes a minute, in which the new pictures and their log entries take about twice the margin.
const MEGABITS_PER_S: u32 = 12;
const CAMERA_PERIOD: Duration = Duration::from_millis(400);
const NEW_PICTURES_MAX: u64 = 750;

#[test]
#[ignore = "end-to-end"]
fn transfer_that_outlasts_the_margin_ends_and_refuses_no_picture() {
    on_boards("full-transfer", async |mut boards| {
        for number in 0..OLD_PICTURES {
            upload(&boards, number).await;
        }
        boards.restart().await;
        boards.set_other_bytes(boards.free_bytes() - FULL_FREE_BYTES).await;
        boards.settle().await;
        boards.begin_replacement(MEGABITS_PER_S).await;

        let mut camera = tokio::time::interval(CAMERA_PERIOD);
        // A burst may evict four minutes of uploads ahead of need, and these cards hold only ten.
        camera.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut sent = 0;
        while !boards.is_replaced().await {
            assert!(sent < NEW_PICTURES_MAX, "the new card does not fill");
            camera.tick().await;
            upload(&boards, OLD_PICTURES + sent).await;
            sent += 1;
        }

        let leader = &boards.cluster.nodes[0];
        let restarts = leader.count_logged("a snapshot begins again");
        let kept = boards.list().len() as u64;
        println!(
            "{sent} new pictures, {restarts} restarts; {kept} pictures are kept instead of {OLD_PICTURES}"
        );
        assert!(kept > OLD_PICTURES * 2 / 3);
        assert_eq!(leader.count_logged("new data is refused"), 0);
        assert_eq!(boards.cluster.nodes[2].count_logged("a snapshot is installed"), 1);
        assert!(restarts > 0, "the transfer has not outlasted the margin");
    });
}

async fn upload(boards: &Boards, number: u64) {
    boards.put(&format!("cams/door/{number:05}.bin"), Noise::new(number, PICTURE_BYTES).into_bytes()).await;
}
