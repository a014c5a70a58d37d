//! Drives the queue with random writes, renames and deletions, slow uploads and outages, and checks its
//! invariants against a model of the folder and the cluster.

use fastrand::Rng;

use super::super::growth::REST_MAX;
use super::*;

const SEEDS: u64 = 300;
const NAMES: u32 = 8;
const TICK: Duration = Duration::from_millis(100);
/// For how many ticks the folder changes.
const BUSY_TICKS: u32 = 1_000;
const SMALL_JOB_MAX: Duration = Duration::from_secs(1);
const OTHER_JOB_MAX: Duration = Duration::from_secs(20);

/// A file or a stored value. Appending and renaming keep its `id`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Content {
    id: u64,
    size: u64,
    renames: u32,
}

struct RunningJob {
    lane: Lane,
    /// The paths, each with what the job has read there.
    paths: Vec<(PathBuf, Option<Content>)>,
    ends_at: Instant,
}

struct World {
    rng: Rng,
    now: Instant,
    queue: ChangeQueue,
    folder: BTreeMap<PathBuf, Content>,
    cluster: BTreeMap<PathBuf, Content>,
    /// Every value that was ever stored.
    uploads: Vec<Content>,
    jobs: Vec<RunningJob>,
    /// The file that a scan is uploading.
    claimed: Option<PathBuf>,
    has_outages: bool,
    /// When each new picture was written, until its upload starts or it changes.
    pictures: BTreeMap<PathBuf, Instant>,
    /// How many deletions of stored keys were checked.
    deletions: u32,
}

impl Content {
    fn sample(self, size: u64) -> Sample {
        Sample { size, hash: blake3::hash(&self.id.to_le_bytes()) }
    }
}

impl World {
    fn any_path(&mut self) -> PathBuf {
        self.rng.u32(..NAMES).to_string().into()
    }

    fn is_in_flight(&self, path: &Path) -> bool {
        self.claimed.as_deref() == Some(path)
            || self.jobs.iter().flat_map(|job| &job.paths).any(|(other, _)| other == path)
    }

    fn change_folder(&mut self) {
        let path = self.any_path();
        let other = self.any_path();
        let is_quiet = !self.is_in_flight(&path) && !self.queue.waiting.contains_key(&path);
        self.pictures.remove(&path);

        match (self.rng.u32(..4), self.folder.get_mut(&path)) {
            (0, Some(content)) => {
                content.size += 1;
                self.queue.record(path, ChangeKind::Ended, self.now);
            }
            (1, Some(_)) => {
                self.folder.remove(&path);
                self.queue.record(path, ChangeKind::Removed, self.now);
            }
            (2, Some(&mut content)) if other != path => {
                self.folder.remove(&path);
                self.folder.insert(other.clone(), Content { renames: content.renames + 1, ..content });
                self.pictures.remove(&other);
                self.queue.record(path.clone(), ChangeKind::Removed, self.now);
                self.queue.record(other.clone(), ChangeKind::Ended, self.now);
                self.queue.record_rename(&path, &other);
            }
            _ => {
                let size = self.rng.u64(1..2 * SMALL_MAX_BYTES);
                self.folder.insert(path.clone(), Content { id: self.rng.u64(..), size, renames: 0 });
                if size <= SMALL_MAX_BYTES && is_quiet && !self.has_outages {
                    self.pictures.insert(path.clone(), self.now);
                }
                self.queue.record(path, ChangeKind::Ended, self.now);
            }
        }
    }

    fn start_jobs(&mut self) {
        while let Some(job) = self.queue.take_job(self.now) {
            let mut paths = Vec::new();
            for DuePath { path, last_sample, .. } in job.paths {
                assert!(!self.is_in_flight(&path), "{path:?} is in flight twice");
                let content = self.folder.get(&path).copied();
                let finding = content.map_or(Finding::Gone, |content| {
                    let has_grown = last_sample
                        .is_some_and(|last| content.size > last.size && content.sample(last.size) == last);
                    let growth = Some(Growth { sample: content.sample(content.size), has_grown });
                    Finding::File { size: content.size, is_new: true, growth }
                });
                if self.queue.triage(&path, finding, self.now) {
                    self.pictures.remove(&path);
                    paths.push((path, content));
                }
            }

            if job.lane == Lane::Deletions {
                paths.iter().for_each(|(path, _)| self.check_deletion(path));
            }
            let longest = if job.lane == Lane::Small { SMALL_JOB_MAX } else { OTHER_JOB_MAX };
            let ends_at = self.now + longest.mul_f64(self.rng.f64());
            self.jobs.push(RunningJob { lane: job.lane, paths, ends_at });
        }
    }

    /// Checks that the key outlives its file's upload under a new name.
    fn check_deletion(&mut self, path: &Path) {
        let Some(stored) = self.cluster.get(path) else { return };
        self.deletions += 1;
        if self.folder.values().any(|content| content.id == stored.id) {
            let is_successor = |upload: &Content| upload.id == stored.id && upload.renames > stored.renames;
            assert!(self.uploads.iter().any(is_successor), "{path:?} is the only copy");
        }
    }

    fn end_jobs(&mut self) {
        let now = self.now;
        for job in self.jobs.extract_if(.., |job| job.ends_at <= now).collect::<Vec<_>>() {
            let fails = self.has_outages && self.rng.u32(..4) == 0;
            for (path, content) in job.paths {
                if fails {
                    self.queue.put_back(&path, now + Duration::from_secs(3));
                    continue;
                }
                assert_eq!(content.is_none(), job.lane == Lane::Deletions);
                self.queue.finish(&path, now);
                self.uploads.extend(content);
                match content {
                    Some(content) => self.cluster.insert(path, content),
                    None => self.cluster.remove(&path),
                };
            }
        }
    }

    fn end_claim(&mut self) {
        if let Some(path) = self.claimed.take() {
            self.queue.release(&path);
        }
    }

    fn claim_another_file(&mut self) {
        self.end_claim();
        let path = self.any_path();
        let is_claimed = self.queue.claim(&path);
        assert_eq!(is_claimed, !self.is_in_flight(&path));
        if is_claimed {
            self.pictures.remove(&path);
            self.claimed = Some(path);
        }
    }
}

#[test]
fn random_changes_keep_the_invariants() {
    let mut deletions = 0;
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let mut world = World {
            rng: Rng::with_seed(seed),
            now: Instant::now(),
            queue: ChangeQueue::new(true),
            folder: BTreeMap::new(),
            cluster: BTreeMap::new(),
            uploads: Vec::new(),
            jobs: Vec::new(),
            claimed: None,
            has_outages: seed % 2 == 0,
            pictures: BTreeMap::new(),
            deletions: 0,
        };

        let ticks_between_changes = world.rng.u32(2..40);
        for _ in 0..BUSY_TICKS {
            world.now += TICK;
            if world.rng.u32(..ticks_between_changes) == 0 {
                world.change_folder();
            }
            if world.rng.u32(..50) == 0 {
                world.claim_another_file();
            }
            world.end_jobs();
            world.start_jobs();

            let wait_max = SETTLE_DELAY + SMALL_JOB_MAX + TICK;
            assert!(world.pictures.values().all(|time| world.now <= *time + wait_max), "a picture waits");
        }

        // From here on, the time jumps to the next event, so work that nothing wakes is never done.
        world.has_outages = false;
        world.end_claim();
        world.start_jobs();
        let deadline = world.now + REST_MAX + NAMES * OTHER_JOB_MAX;
        while let Some(next) =
            world.jobs.iter().map(|job| job.ends_at).chain(world.queue.next(world.now)).min()
        {
            assert!(next <= deadline, "the work does not end");
            world.now = next;
            world.end_jobs();
            world.start_jobs();
        }
        assert_eq!(world.cluster, world.folder);
        deletions += world.deletions;
    }
    assert!(deletions > SEEDS as u32, "only {deletions} deletions were checked");
}
