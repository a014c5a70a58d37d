//! Power cuts under load: acknowledged writes are kept, even if they were still in the page cache of one
//! node.
//!
//! Each node has its own card, and a power cut removes all data that the node has not synced. Then the file
//! system replays its journal, as after any power failure, and the node starts. Values of 64 KiB are written
//! in volleys, so that single syncs contain more than 1 MiB, and blobs are uploaded all the time. The cuts
//! affect the leader and followers, one node or all nodes. They happen during normal operation, during a
//! start, an election or the formation of the cluster, and shortly after a kill and restart, when a node may
//! mistake data in the page cache for durable data.
//!
//! At the same time, the membership changes and leadership is transferred: a fourth node is added and
//! replaces a voter, and the replaced board returns as a new node. Logs are compacted so soon that snapshots
//! are transferred, too. A card that keeps all synced data never makes its node suspect.
//!
//! Cards that confirm a flush and then lose the data are not simulated.

mod refill;

use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::power::{Loss, PowerCluster, Uploads};
use e2e::{Load, MemberChurn, Noise, Plan, client_command, control_server, is_changing};
use linearizability::{STEPS_MAX, Verdict, check};
use proto::v1::push_blob_request::{Header, Part};
use proto::v1::{HaveQuestion, PullBlobRequest, PushBlobRequest, StatusResponse};
use rustix::process::{Pid, Signal, kill_process};

const CUTS_OF_ONE: usize = 100;
const CUTS_OF_ALL: usize = 50;
/// The number of keys in a range. Each range is used for the given number of cuts.
const KEYS: u64 = 48;
const CUTS_PER_RANGE: usize = 10;
/// The number of writes in a volley, which add up to 2 MiB.
const VOLLEY_WRITES: u64 = 32;
/// How long a disk stalls: long enough for a volley to arrive. The volley then gets as long to be synced.
const STALL: Duration = Duration::from_millis(700);
/// A cut happens at a pseudorandom time within this many milliseconds after the start of a volley, a node or
/// an election.
const VOLLEY_MS: u64 = 60;
const START_MS: u64 = 80;
const FIRST_ANSWERS_MS: u64 = 150;
const ELECTION_MS: u64 = 600;
const FORMING_MS: u64 = 400;
/// The number of writes that must be acknowledged between two cuts, so that the cluster is fully working
/// again.
const WARM_WRITES: u64 = 25;
const WARM_LIMIT: Duration = Duration::from_secs(60);
/// The time limit for membership changes to end. A new voter first fetches every blob of the run, and leaves
/// most of its disk's time to the writes meanwhile.
const CHANGE_LIMIT: Duration = Duration::from_secs(600);

fn plan() -> Plan {
    Plan {
        writers: 12,
        readers_per_node: 1,
        keys: KEYS,
        pause: Duration::from_millis(2),
        timeout: Duration::from_secs(20),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn single_node_power_cuts() {
    let cuts = cuts("RUSTY_KV_POWER_CUTS_OF_ONE", CUTS_OF_ONE);
    let mut test = PowerTest::begin("power-one").await;
    assert_no_loss(test.cut_one_by_one(cuts).await);
    assert_no_loss(test.end().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn whole_cluster_power_cuts() {
    let cuts = cuts("RUSTY_KV_POWER_CUTS_OF_ALL", CUTS_OF_ALL);
    let mut test = PowerTest::begin("power-all").await;
    assert_no_loss(test.cut_all_at_once(cuts).await);
    assert_no_loss(test.end().await);
}

/// The number of cuts. The default is the number with which the guarantee is tested.
fn cuts(variable: &str, default: usize) -> usize {
    let cuts = std::env::var(variable).ok().map_or(default, |text| text.parse().expect("a number of cuts"));
    println!("{cuts} cuts ({variable})");
    cuts
}

#[track_caller]
fn assert_no_loss(ended: Result<(), Loss>) {
    if let Err(loss) = ended {
        panic!("{loss}");
    }
}

/// A cluster under load that suffers power cuts.
struct PowerTest {
    power: PowerCluster,
    load: Load,
    uploads: Uploads,
    churn: MemberChurn,
    count: Count,
    /// The number of writes that were acknowledged before the last cut.
    acknowledged: u64,
    /// The number of blobs whose complete contents were checked on the cards.
    hashed: usize,
    start: Instant,
}

/// The number of cuts, and the situations in which they happened.
#[derive(Debug, Default)]
struct Count {
    cuts: usize,
    /// Writes or uploads were in progress.
    in_flight: usize,
    /// Some files were shorter or missing afterwards.
    files_damaged: usize,
    of_leader: usize,
    right_after_restart: usize,
    in_election: usize,
    in_start: usize,
    /// The set of voters was changing or about to change.
    in_change: usize,
    /// The number of boards that returned as new nodes.
    renewed: usize,
}

impl PowerTest {
    async fn begin(name: &str) -> PowerTest {
        let start = Instant::now();
        let power = PowerCluster::with_spare(name).await;
        let load = Load::start(&power.cluster, plan()).await;
        let uploads = Uploads::start(&power.cluster).await;
        let churn = MemberChurn::of(&power.cluster).await;
        PowerTest { power, load, uploads, churn, count: Count::default(), acknowledged: 0, hashed: 0, start }
    }

    async fn cut_one_by_one(&mut self, cuts: usize) -> Result<(), Loss> {
        let mut victim = [0];
        for number in 0..cuts {
            if number % 5 == 4 {
                // The power has just returned and is cut again.
                self.wait_up_to(START_MS).await;
                self.count.in_start += 1;
            } else {
                self.provoke_large_sync().await?;
                let leader = self.power.leader().await?;
                self.warm_up().await?;
                self.propose().await?;

                // Every second time the victim is the leader, otherwise one of the followers in turn.
                let followers = self.power.cluster.followers(leader);
                victim = [if number % 2 == 0 { leader } else { followers[number / 2 % followers.len()] }];
                self.count.of_leader += usize::from(victim[0] == leader);
                self.load.volley(VOLLEY_WRITES);
                self.wait_up_to(VOLLEY_MS).await;
            }

            if number % 5 > 1 && number % 5 < 4 {
                self.restart(&victim, FIRST_ANSWERS_MS).await?;
            }
            self.cut(&victim);
            self.power.start(&victim)?;
        }
        Ok(())
    }

    async fn cut_all_at_once(&mut self, cuts: usize) -> Result<(), Loss> {
        let all = self.power.all();
        for number in 0..cuts {
            match number % 4 {
                2 => {
                    self.wait_up_to(START_MS).await;
                    self.count.in_start += 1;
                }
                3 => {
                    self.power.awake(&all).await?;
                    self.wait_up_to(ELECTION_MS).await;
                    self.count.in_election += 1;
                }
                _ => {
                    self.provoke_large_sync().await?;
                    self.power.leader().await?;
                    self.warm_up().await?;
                    self.propose().await?;
                    self.load.volley(VOLLEY_WRITES);
                    self.wait_up_to(VOLLEY_MS).await;
                    self.count.of_leader += 1;
                }
            }

            if number % 4 == 1 {
                self.restart(&all, ELECTION_MS).await?;
            }
            self.cut(&all);
            self.check_blobs_on_disk()?;
            self.power.start(&all)?;
        }
        Ok(())
    }

    /// Stalls the leader's disk during a volley, unless a sync of at least 1 MiB was seen already. Without a
    /// stall, a disk that is faster than the CPU syncs a volley in small parts.
    async fn provoke_large_sync(&mut self) -> Result<(), Loss> {
        let leader = self.power.leader().await?;
        if self.power.log_checker().large_syncs > 0 {
            return Ok(());
        }

        self.warm_up().await?;
        let volley = async {
            self.load.volley(VOLLEY_WRITES);
            tokio::time::sleep(STALL).await;
        };
        self.power.stall(leader, volley).await;
        tokio::time::sleep(STALL).await;
        Ok(())
    }

    fn leader_status<'a>(&self, statuses: &'a [Option<StatusResponse>]) -> Option<&'a StatusResponse> {
        statuses[self.power.cluster.leader_of_members(statuses)?].as_ref()
    }

    /// Requests a membership change if none is in progress, without waiting for its completion.
    async fn propose(&mut self) -> Result<(), Loss> {
        self.count.renewed += self.power.renew().await?;
        let statuses = self.power.cluster.statuses().await;
        if let Some(leader) = self.leader_status(&statuses) {
            self.churn.propose(&self.power.cluster, &statuses, leader);
            self.count.in_change += usize::from(is_changing(leader));
        }

        // Every change might end before the next status shows it. So until one cut has hit a change, wait for
        // the response to the request, and look again.
        if self.count.in_change == 0 {
            self.churn.settle().await;
            let statuses = self.power.cluster.statuses().await;
            self.count.in_change += usize::from(self.leader_status(&statuses).is_some_and(is_changing));
        }
        Ok(())
    }

    /// Waits until no change is in progress and every node is a member.
    async fn end_changes(&mut self) -> Result<(), Loss> {
        self.churn.settle().await;

        let start = Instant::now();
        loop {
            self.power.leader().await?;
            self.count.renewed += self.power.renew().await?;
            let statuses = self.power.cluster.statuses().await;
            let Some(leader) = self.leader_status(&statuses) else {
                continue;
            };

            if !is_changing(leader) {
                if leader.members.len() == statuses.len() {
                    return Ok(());
                }
                self.churn.add_learner(&self.power.cluster, &statuses);
                self.churn.settle().await;
            }

            if start.elapsed() > CHANGE_LIMIT {
                let (refused, statuses) =
                    (self.churn.last_refusal(), statuses.iter().flatten().collect::<Vec<_>>());
                return Err(format!(
                    "with all nodes up, a change does not end within {CHANGE_LIMIT:?}; last refused: \
                     {refused}; {statuses:?}"
                ));
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until clients are served again.
    async fn warm_up(&mut self) -> Result<(), Loss> {
        let start = Instant::now();
        while self.load.acknowledged() < self.acknowledged + WARM_WRITES {
            if start.elapsed() > WARM_LIMIT {
                return Err(format!("with all nodes up, clients are not served for {WARM_LIMIT:?}"));
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        Ok(())
    }

    async fn restart(&mut self, victims: &[usize], within_ms: u64) -> Result<(), Loss> {
        self.power.restart(victims)?;
        self.power.awake(victims).await?;
        self.wait_up_to(within_ms).await;
        self.count.right_after_restart += 1;
        Ok(())
    }

    fn cut(&mut self, victims: &[usize]) {
        self.count.in_flight += usize::from(self.load.in_flight() + self.uploads.in_flight() > 0);
        self.count.files_damaged += usize::from(self.power.cut(victims) > 0);
        self.acknowledged = self.load.acknowledged();
        self.count.cuts += 1;
        if self.count.cuts.is_multiple_of(CUTS_PER_RANGE) {
            self.load.next_range();
        }
    }

    /// Checks that a majority of the cards hold every acknowledged blob. It runs while all nodes are down, so
    /// that none can fetch a lost blob from a peer.
    fn check_blobs_on_disk(&mut self) -> Result<(), Loss> {
        let uploads = self.uploads.acknowledged();
        for (number, upload) in uploads.iter().enumerate() {
            self.power.holds(upload, number >= self.hashed)?;
        }
        self.hashed = uploads.len();
        Ok(())
    }

    async fn end(mut self) -> Result<(), Loss> {
        self.power.leader().await?;
        // Panics here instead of returning the error, so that the nodes and their logs still exist for an
        // examination.
        assert_no_loss(self.end_changes().await);
        let accepted = self.churn.settle().await;

        let (count, under_cuts) = (&self.count, self.start.elapsed());
        println!("{count:?} in {under_cuts:.0?}");
        println!(
            "{} of {} cuts had writes or uploads in flight; after {} of them files were shorter or missing",
            count.in_flight, count.cuts, count.files_damaged
        );
        let (writes, unknown, reads) = (self.load.acknowledged(), self.load.unknown(), self.load.reads());
        println!("{writes} writes acknowledged, {unknown} of unknown outcome, {reads} reads");
        println!(
            "{} uploads acknowledged; read back on the way {} times",
            self.uploads.acknowledged().len(),
            self.uploads.read_back()
        );

        assert_no_loss(self.uploads.finish(&self.power.cluster).await);
        let history = self.load.try_finish(&self.power.cluster).await?;
        let verdict = check(&history, STEPS_MAX);
        println!("{} operations checked: {verdict:?}", history.operations().len());

        self.power.leader().await?;
        self.power.cluster.converged().await;
        self.power.cluster.assert_no_panics();
        let log_checker = self.power.log_checker();
        println!(
            "{} terms had a leader; {} syncs of at least 1 MiB, the largest of {} bytes",
            log_checker.terms_with_leader(),
            log_checker.large_syncs,
            log_checker.largest_sync_bytes
        );
        let snapshots: usize =
            self.power.cluster.nodes.iter().map(|node| node.count_logged("a snapshot is installed")).sum();
        println!("{accepted:?}; {snapshots} snapshots installed");
        println!("{:.0?} in all", self.start.elapsed());

        self.power.check_no_suspects()?;
        assert!(snapshots > 0, "no node needed a snapshot");
        assert!(
            count.in_change > 0 && count.renewed > 0,
            "no cut met a change of the membership, or none ended"
        );
        assert!(accepted.transferred > 0, "leadership was never transferred");
        assert!(
            count.in_flight > 0 && count.files_damaged > 0,
            "no cut had anything in flight: nothing could be lost"
        );
        assert!(count.of_leader > 0 && log_checker.terms_with_leader() > 1, "the leader never changed");
        assert!(log_checker.large_syncs > 0, "no sync carried a MiB");
        assert!(log_checker.hard_states > 0, "the nodes do not log their terms and votes");

        match verdict {
            Verdict::Ok => Ok(()),
            other => Err(format!("{other:?}")),
        }
    }

    async fn wait_up_to(&self, ms: u64) {
        tokio::time::sleep(pseudorandom_delay(ms, self.count.cuts)).await;
    }
}

/// Returns a delay of at most `ms` milliseconds. The same `draw` gives the same delay.
fn pseudorandom_delay(ms: u64, draw: usize) -> Duration {
    Duration::from_millis(fastrand::Rng::with_seed(draw as u64).u64(..=ms))
}

/// New nodes form their cluster while their power is cut repeatedly. Each keeps its identity, and in the end
/// there is one cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn formation_under_power_cuts() {
    const CLUSTERS: usize = 4;
    const CUTS: usize = 5;

    for number in 0..CLUSTERS {
        let mut power = PowerCluster::blank("power-form", None, &[]);
        let all = power.all();
        for cut in 0..CUTS {
            assert_no_loss(power.start(&all));
            tokio::time::sleep(pseudorandom_delay(FORMING_MS, number * CUTS + cut)).await;
            power.cut(&all);
        }

        assert_no_loss(power.start(&all));
        assert_no_loss(power.formed().await);
        power.cluster.converged().await;
    }
}

const EATMYDATA: &str = "libeatmydata.so";

/// The control experiment for the harness: it must detect nodes that sync nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn missing_syncs_are_detected() {
    let library = eatmydata();
    let env = [("LD_PRELOAD".to_owned(), library.to_string_lossy().into_owned())];
    let mut power = PowerCluster::of_three("power-swallow", None, &env).await;
    // The formed cluster is kept. Only writes that are acknowledged from now on can be lost.
    power.sync_cards();

    for cut in 1..=5 {
        if let Err(loss) = lose_power_under_load(&mut power).await {
            return println!("detected at cut {cut}: {loss}");
        }
    }
    panic!("five cuts took nothing from nodes that sync nothing: the harness cannot detect a loss");
}

async fn lose_power_under_load(power: &mut PowerCluster) -> Result<(), Loss> {
    let all = power.all();
    power.leader().await?;
    let load = Load::start(&power.cluster, plan()).await;
    let start = Instant::now();
    while load.acknowledged() < WARM_WRITES && start.elapsed() < WARM_LIMIT {
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    assert!(load.acknowledged() >= WARM_WRITES, "nothing was acknowledged, so nothing could be lost");

    power.cut(&all);
    power.start(&all)?;
    power.leader().await?;
    match check(&load.try_finish(&power.cluster).await?, STEPS_MAX) {
        Verdict::Ok => Ok(()),
        other => Err(format!("{other:?}")),
    }
}

fn eatmydata() -> PathBuf {
    let dirs = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
    let library = dirs.chain(["/usr/lib".into()]).map(|dir| dir.join(EATMYDATA)).find(|path| path.is_file());
    library.unwrap_or_else(|| panic!("{EATMYDATA} is missing; run `sudo apt install libeatmydata1`"))
}

/// The power test that users run themselves: the command line writes values and records those that are
/// acknowledged, the power is cut, and all of them are still there. Values that are then removed by hand are
/// reported.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn powertest_reports_lost_writes() {
    let mut power = PowerCluster::of_three("power-owner", None, &[]).await;
    let writer = start_powertest(&power);
    wait_for_ledger(&power, WARM_WRITES).await;
    power.cluster.cli(&["download", &a_key(&power, "image-0"), "older"], 0);

    for round in 0..3 {
        let leader = expect_leader(&mut power).await;
        let victims = if round == 1 { power.all() } else { vec![leader] };
        wait_for_ledger(&power, WARM_WRITES).await;
        power.cut(&victims);
        assert_no_loss(power.start(&victims));
    }

    expect_leader(&mut power).await;
    wait_for_ledger(&power, WARM_WRITES).await;
    println!("{}", stop_powertest(writer));
    println!("{}", power.cluster.cli(&["powertest", "verify", "ledger"], 0));

    let (gone, set_back) = (a_key(&power, "value-07"), a_key(&power, "image-0"));
    power.cluster.cli(&["delete", &gone], 0);
    power.cluster.cli(&["upload", &set_back, "older"], 0);
    let report = power.cluster.cli(&["powertest", "verify", "ledger"], 6);
    assert!(report.contains(" 2 of ") && report.contains(&gone) && report.contains(&set_back), "{report}");
}

fn start_powertest(power: &PowerCluster) -> Child {
    let args = [
        "--addr",
        &power.cluster.addresses(),
        "powertest",
        "run",
        "--ledger",
        "ledger",
        "--rate",
        "400",
        "--here-anyway",
    ];
    client_command(power.cluster.path(), &args).stderr(Stdio::piped()).spawn().expect("the binary starts")
}

/// Returns the output of the writer.
fn stop_powertest(writer: Child) -> String {
    kill_process(Pid::from_child(&writer), Signal::TERM).expect("a signal can be sent");
    let output = writer.wait_with_output().expect("it can be waited for");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{}: {printed}", output.status);
    printed
}

/// Waits until the ledger has this many additional lines.
async fn wait_for_ledger(power: &PowerCluster, writes: u64) {
    let lines = || {
        std::fs::read_to_string(power.cluster.path().join("ledger"))
            .map_or(0, |ledger| ledger.lines().count() as u64)
    };
    let (start, before) = (Instant::now(), lines());
    while lines() < before + writes {
        assert!(start.elapsed() < WARM_LIMIT, "with all nodes up, nothing is noted for {WARM_LIMIT:?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// The full name of one of the power test's keys.
fn a_key(power: &PowerCluster, name: &str) -> String {
    let keys = power.cluster.cli(&["list", "powertest/"], 0);
    keys.lines().find(|key| key.ends_with(name)).unwrap_or_else(|| panic!("no {name} among {keys}")).into()
}

async fn expect_leader(power: &mut PowerCluster) -> usize {
    power.leader().await.unwrap_or_else(|loss| panic!("{loss}"))
}

/// If a node confirms that it has a blob, it still has it after an immediate power cut. A build that omits
/// the sync of the directory loses the blob in the same test. This shows that the cut happens between the
/// confirmation and the next sync.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn acknowledged_blob_is_durable() {
    const TRIALS: u64 = 3;
    for (fault, is_honest) in [("", true), ("no-directory-sync", false)] {
        let env = [("RUSTY_KV_PLANTED".to_owned(), fault.to_owned())];
        let mut power = PowerCluster::of_three("power-have", Some(control_server()), &env).await;
        let mut kept = 0;
        for trial in 0..TRIALS {
            kept +=
                u64::from(blob_survives_cut(&mut power, trial).await.unwrap_or_else(|loss| panic!("{loss}")));
        }

        println!(
            "planted: \"{fault}\": of {TRIALS} blobs that a node said it had, {kept} were there after the cut"
        );
        assert!((kept == TRIALS) == is_honest, "with the fault \"{fault}\", {kept} of {TRIALS} were kept");
    }
}

/// Sends a blob to a follower as its leader would, cuts the follower's power as soon as it has confirmed the
/// blob, and then requests the blob. Nothing else may be written in the meantime, because any other sync on
/// that card would also make the file name durable.
async fn blob_survives_cut(power: &mut PowerCluster, trial: u64) -> Result<bool, Loss> {
    let leader = power.leader().await?;
    let follower = power.cluster.followers(leader)[trial as usize % 2];
    let status = power.cluster.kv(leader).status().await.map_err(|status| status.to_string())?;
    let to = power.cluster.kv(follower).status().await.map_err(|status| status.to_string())?.node_id;

    let content = Noise::new(trial, 60_000).chunk(60_000).expect("it is not empty");
    let hash = Bytes::copy_from_slice(blake3::hash(&content).as_bytes());
    let header = Header { cluster_id: status.cluster_id.clone(), from: status.node_id, to };
    let question = HaveQuestion {
        cluster_id: status.cluster_id.clone(),
        from: status.node_id,
        term: status.term,
        collect: 0,
        hash: hash.clone(),
        size: content.len() as u64,
    };
    let parts = [Part::Header(header), Part::Chunk(content), Part::End(question)]
        .map(|part| PushBlobRequest { part: Some(part) });

    let mut raft = power.cluster.kv(follower).raft();
    power.idle(follower).await;
    let have =
        raft.push_blob(tokio_stream::iter(parts)).await.map_err(|status| status.to_string())?.into_inner();
    power.cut(&[follower]);
    assert_eq!((have.node_id, &have.hash), (to, &hash), "the answer is of this node and about this blob");

    power.start(&[follower])?;
    power.leader().await?;
    let request = PullBlobRequest {
        cluster_id: status.cluster_id,
        from: status.node_id,
        hash: hash.clone(),
        offset: 0,
        length: 0,
    };

    let Ok(answer) = power.cluster.kv(follower).raft().pull_blob(request).await else { return Ok(false) };
    let (mut stream, mut hasher) = (answer.into_inner(), blake3::Hasher::new());
    while let Ok(Some(part)) = stream.message().await {
        hasher.update(&part.chunk);
    }
    Ok(hasher.finalize().as_bytes()[..] == hash[..])
}
