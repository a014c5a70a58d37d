//! Power cuts while a board fetches its blobs. Afterwards no blob on its card has wrong bytes, and the card has
//! everything that the board reported: the number of fetched blobs, or all of them if it was complete.

use std::fs;
use std::time::{Duration, Instant};

use client::Source;
use e2e::Noise;
use e2e::power::{Loss, PowerCluster};

use super::{WARM_LIMIT, assert_no_loss, eatmydata, expect_leader, pseudorandom_delay};

const BLOBS: u64 = 200;
const SMALL_BYTES: u64 = 70_000;
/// The size of the first blob, which is large enough to be synced in several steps.
const LARGE_BYTES: u64 = 5 << 20;
const BLOBS_BETWEEN_CUTS: u64 = 30;
const REFILLS: usize = 4;
/// Every second cut comes up to this long after a report, so that cuts meet all steps of a batch.
const BATCH_MS: u64 = 30;
const POLL: Duration = Duration::from_millis(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_refill_reports_only_durable_blobs() {
    let mut test = RefillTest::begin("power-refill").await;
    assert_no_loss(test.refill_under_cuts().await);
    println!("{} cuts, {} of them with blobs still missing", test.cuts, test.cuts_midway);
    assert!(test.cuts_midway > 0, "no cut met a refill");
    assert_no_loss(test.power.check_no_suspects());
    test.power.cluster.assert_no_panics();
}

/// The control experiment: the test above must detect a node that syncs nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_refill_without_syncs_is_detected() {
    let library = eatmydata();
    let mut test = RefillTest::begin("power-refill-swallow").await;
    test.power.cluster.nodes[test.victim]
        .env
        .push(("LD_PRELOAD".into(), library.to_string_lossy().into_owned()));

    let loss =
        test.refill_under_cuts().await.expect_err("the cuts took nothing from a node that syncs nothing");
    println!("detected at cut {}: {loss}", test.cuts);
    assert!(loss.starts_with("the card has"), "{loss}");
}

struct RefillTest {
    power: PowerCluster,
    victim: usize,
    /// A log index at which all blobs are stored.
    index: u64,
    cuts: usize,
    cuts_midway: usize,
}

impl RefillTest {
    /// Stores the blobs while the victim is off.
    async fn begin(name: &str) -> RefillTest {
        let mut power = PowerCluster::of_three(name, None, &[]).await;
        let leader = expect_leader(&mut power).await;
        let victim = power.cluster.followers(leader)[0];
        let client = power.cluster.client_at_node(leader, WARM_LIMIT).await;

        power.cut(&[victim]);
        for number in 0..BLOBS {
            let content =
                Noise::new(number, if number == 0 { LARGE_BYTES } else { SMALL_BYTES }).into_bytes();
            let key = format!("image/{number}");
            client
                .put(key.as_bytes(), Source::Bytes(content), None, &mut |_, _| {})
                .await
                .expect("a quorum is up");
        }

        let index = power.cluster.kv(leader).status().await.expect("it runs").last_index;
        RefillTest { power, victim, index, cuts: 0, cuts_midway: 0 }
    }

    /// Lets the victim fetch all blobs `REFILLS` times, while its power is cut repeatedly. The first refill
    /// learns of the blobs from the log, and the later ones by checking the folders.
    async fn refill_under_cuts(&mut self) -> Result<(), Loss> {
        for _ in 0..REFILLS {
            let mut held = 0;
            while held < BLOBS {
                self.power.start(&[self.victim])?;
                let reported = self.wait_for_progress(held).await?;
                if reported < BLOBS && self.cuts % 2 == 1 {
                    tokio::time::sleep(pseudorandom_delay(BATCH_MS, self.cuts)).await;
                }
                self.power.cut(&[self.victim]);
                self.cuts += 1;

                held = self.count_intact_blobs()?;
                if held < reported {
                    return Err(format!(
                        "the card has {held} of {BLOBS} blobs, but the node reported {reported}"
                    ));
                }
                self.cuts_midway += usize::from(held < BLOBS);
            }

            fs::remove_dir_all(self.power.blob_dir(self.victim)).expect("the card is writable");
            self.power.sync_cards();
        }
        Ok(())
    }

    /// Waits until the victim is complete or has fetched `BLOBS_BETWEEN_CUTS` blobs, and returns how many it
    /// claims to have. It had `held` at its start.
    async fn wait_for_progress(&mut self, held: u64) -> Result<u64, Loss> {
        self.power.awake(&[self.victim]).await?;
        let kv = self.power.cluster.kv(self.victim);

        let start = Instant::now();
        while start.elapsed() < WARM_LIMIT {
            if let Ok(status) = kv.status().await {
                let own = status.members.iter().find(|member| member.node_id == status.node_id);
                if own.is_some_and(|own| own.whole_index >= Some(self.index)) {
                    return Ok(BLOBS);
                }
                if let Some(refill) = status.refill.filter(|refill| refill.fetched >= BLOBS_BETWEEN_CUTS) {
                    return Ok(held + refill.fetched);
                }
            }
            tokio::time::sleep(POLL).await;
        }
        Err(format!("the refill makes no progress for {WARM_LIMIT:?}"))
    }

    fn count_intact_blobs(&self) -> Result<u64, Loss> {
        let dir = self.power.blob_dir(self.victim);
        let folders = (0..=u8::MAX).flat_map(|folder| fs::read_dir(dir.join(format!("{folder:02x}"))));
        let mut count = 0;
        for file in folders.flatten().flatten() {
            let bytes = fs::read(file.path()).expect("the card is readable");
            if file.file_name() != blake3::hash(&bytes).to_hex().as_str() {
                return Err(format!("the card has wrong bytes in {}", file.path().display()));
            }
            count += 1;
        }
        Ok(count)
    }
}
