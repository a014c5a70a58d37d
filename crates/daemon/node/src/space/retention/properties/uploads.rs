//! Checks what uploads may cost, under seeded random histories: uploads at several boards at once, of known and
//! unknown size, whole or in parts, with equal names, that break off, are refused at their end or outlive their
//! leader; and a reserve that is released. Each board runs the real admission, ledger and retention task.

mod disks;
mod scenarios;

use std::time::Duration;

use proto::v1::{ClaimSpaceRequest, ClaimSpaceResponse, ClaimVerdict, Reason};
use raft::NodeId;
use replica::{
    Condition, Etag, Key, LEVEL, Metadata, Operation, Value,
    state::{self, BucketRules, PartSet, UploadChange, WhenFull},
};

use self::disks::Disks;
use super::{
    cluster::Cluster,
    random::Random,
    stores::{RealStore, Store},
};
use crate::{
    Error,
    blobs::local::arriving::CLIP_MAX_BYTES,
    space::{
        disk::planted::{Bug, PLANTED},
        retention::{Admission, planner::working_bytes},
    },
};

const MB: u64 = 1_000_000;
const SEEDS: u64 = 48;
const SECONDS: u64 = 300;
const LOW_MARK_BYTES: u64 = 32 * MB;
const PICTURE_BYTES: u64 = 2 * MB;
const PICTURES_BYTES: u64 = 800 * MB;
const PART_BYTES: u64 = 8 * MB;
/// How far a bound may be missed: by the camera's own portion of eviction, and by whole pictures.
const SLACK_BYTES: u64 = 20 * MB;
/// The longest time for which a granted upload, or the camera, may find the disks full.
const STALL_MAX_S: u64 = 20;
/// How often an upload asks again when it is told to wait.
const WAITS_MAX: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// An upload of known size was refused after its first byte.
    RefusedLate,
    /// An upload of known size was refused, although it fits beside the others.
    RefusedThoughItFits,
    /// More was granted than the disks can take beside the cameras' working space.
    GrantedTooMuch,
    /// More pictures are gone than the stored files, the announced ones and the budgets explain.
    TooMuchEvicted,
    /// A granted upload or the camera found the disks full for longer than `STALL_MAX_S`.
    Stalled,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Sized,
    /// Of unknown size, as over FTP.
    Stream,
    Multipart,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Stored,
    BreaksOffAt(u64),
    /// The blob is complete, but gets no key.
    RefusedAtEnd,
}

/// What a client is going to do.
#[derive(Clone)]
struct Plan {
    board: usize,
    key: Key,
    kind: Kind,
    size: u64,
    bytes_per_s: u64,
    fate: Fate,
}

struct Upload {
    plan: Plan,
    multipart: Option<u64>,
    /// The sizes of the stored parts.
    parts: Vec<u64>,
    /// The admission of the value or of the current part; `None` between two parts.
    admission: Option<Admission>,
    /// The bytes of the value or of the current part that are on the disks.
    written_bytes: u64,
    waits: u64,
    stalled_s: u64,
}

/// What became of an upload in one second.
enum Step {
    Running,
    Stored,
    Failed,
    Refused(Error),
}

/// Counts the events of a run, to prove that a test which passes has exercised them.
#[derive(Default)]
struct Counts {
    stored: u64,
    failed: u64,
    refused_for_good: u64,
    refused_for_now: u64,
    over_budget: u64,
    outlived_leader: u64,
}

struct World {
    random: Random,
    cluster: Cluster<RealStore>,
    disks: Disks,
    /// Whether the bucket `cams` has `delete-oldest`.
    evicts: bool,
    uploads: Vec<Upload>,
    /// The size of the files in `cams`.
    pictures_bytes: u64,
    album_bytes: u64,
    /// The most that eviction has ever had a reason to free.
    explained_bytes: u64,
    camera_stalled_s: u64,
    counts: Counts,
}

impl Plan {
    fn is_for_camera(&self) -> bool {
        self.key.as_bytes().starts_with(b"cams/")
    }
}

impl Upload {
    fn total_bytes(&self) -> u64 {
        self.parts.iter().sum::<u64>() + self.written_bytes
    }

    /// Returns the size of the request body: of the value, or of the current part.
    fn body_bytes(&self) -> u64 {
        let left_bytes = self.plan.size - self.parts.iter().sum::<u64>();
        if self.multipart.is_some() { left_bytes.min(PART_BYTES) } else { left_bytes }
    }
}

impl World {
    /// Creates boards with `PICTURES_BYTES` of pictures. If those are evicted, the cards are full.
    fn new(seed: u64, boards: usize, evicts: bool) -> World {
        let spare_bytes = if evicts { LOW_MARK_BYTES / 2 + PICTURE_BYTES } else { 400 * MB };
        let mut world = World {
            random: Random::new(seed),
            cluster: Cluster::new(RealStore::at_level(LEVEL), boards, LOW_MARK_BYTES),
            disks: Disks::new(PICTURES_BYTES + spare_bytes, boards),
            evicts,
            uploads: Vec::new(),
            pictures_bytes: 0,
            album_bytes: 0,
            explained_bytes: 0,
            camera_stalled_s: 0,
            counts: Counts::default(),
        };

        let when_full = if evicts { WhenFull::DeleteOldest } else { WhenFull::default() };
        world.cluster.store.create_bucket("cams", BucketRules { when_full, ..BucketRules::default() }, false);
        world.cluster.store.create_bucket("album", BucketRules::default(), false);
        (0..PICTURES_BYTES / PICTURE_BYTES).for_each(|_| world.store_picture(PICTURE_BYTES));
        world.run_pass(Duration::from_secs(1));
        world
    }

    fn new_hash(&mut self) -> [u8; 32] {
        blake3::hash(&self.random.below(u64::MAX).to_le_bytes()).into()
    }

    fn store_operation(&mut self, key: Key, size: u64) -> Operation {
        let value = Value::Blob { hash: self.new_hash(), size };
        Operation::Store {
            key,
            value,
            condition: Condition::Always,
            metadata: Metadata::default(),
            in_bucket: true,
        }
    }

    fn store_picture(&mut self, size: u64) {
        let key = Key::new(format!("cams/{}", self.cluster.store.applied())).unwrap();
        let operation = self.store_operation(key, size);
        self.cluster.store.apply(operation);
        self.disks.write(size, &mut self.cluster.stored_blobs);
        self.disks.store(size, &mut self.cluster.stored_blobs);
        self.pictures_bytes += size;
    }

    /// Reads the disks, and runs one pass on each board.
    fn run_pass(&mut self, pause: Duration) {
        let members = self.disks.read(&self.cluster);
        let mut deletions = Vec::new();
        let pass = self.cluster.run_pass(pause, &members, |store, choice, _| {
            deletions.push((store.applied(), choice.bytes, choice.values as u64));
        });

        for (index, bytes, files) in deletions {
            // A stored video is evicted whole, however little space is needed.
            self.explained_bytes += bytes.saturating_sub(files * PICTURE_BYTES);
            self.pictures_bytes -= bytes;
            self.disks.release(bytes, index);
        }
        for upload in self
            .uploads
            .extract_if(.., |upload| upload.multipart.is_some_and(|id| pass.aborted_uploads.contains(&id)))
        {
            self.disks.release(upload.total_bytes(), self.cluster.store.applied());
        }
        if pass.collects {
            self.disks.begin_collection(self.cluster.store.applied());
        }
    }

    /// Gets the answer to a board's request, in the order of `retention::claims`.
    fn ask(&mut self, board: usize, request: &ClaimSpaceRequest) -> ClaimSpaceResponse {
        if let Some(response) = self.cluster.boards[board].disk.grants.grant_if_ample(request) {
            return response;
        }

        let claimant = (board != self.cluster.leader_index).then_some(NodeId(board as u64));
        let decide =
            |world: &World| world.cluster.leader().disk.decide_claim(claimant, request, world.cluster.now);
        if self.cluster.leader().disk.grants.knows_all_claims() {
            let response = decide(self);
            if response.verdict() == ClaimVerdict::Granted {
                return response;
            }
        }

        self.cluster.leader().disk.grants.request_measurement();
        self.run_pass(Duration::from_millis(1));
        decide(self)
    }

    /// Returns whether the upload may go on to `received_bytes` now.
    fn admit(&mut self, upload: &mut Upload, received_bytes: u64) -> Result<bool, Error> {
        let Plan { board, key, kind, .. } = &upload.plan;
        let size = (*kind != Kind::Stream).then(|| upload.body_bytes());
        let part = upload.multipart.map(|id| (id, upload.parts.len() as u16 + 1));
        let admission = upload.admission.get_or_insert_with(|| {
            Admission::read(&self.cluster.store.state, key.as_bytes(), part, size).unwrap()
        });

        let Some(request) = admission.request(&self.cluster.boards[*board].disk, received_bytes) else {
            return Ok(true);
        };
        let response = self.ask(*board, &request);
        if response.verdict() == ClaimVerdict::Wait && upload.waits < WAITS_MAX {
            upload.waits += 1;
            return Ok(false);
        }
        upload.waits = 0;
        admission.accept(response, received_bytes, self.cluster.now).map(|()| true)
    }

    /// Begins an upload. One of known size is admitted or refused at once.
    fn begin(&mut self, plan: Plan) -> Result<(), Violation> {
        let multipart = (plan.kind == Kind::Multipart).then(|| {
            let begin = UploadChange::Begin { key: plan.key.clone(), metadata: Metadata::default() };
            self.cluster.store.apply(Operation::Upload(begin)).0
        });
        let mut upload = Upload {
            plan,
            multipart,
            parts: Vec::new(),
            admission: None,
            written_bytes: 0,
            waits: 0,
            stalled_s: 0,
        };

        if upload.plan.kind == Kind::Sized {
            let size = upload.plan.size.cast_signed();
            let is_other_key = !upload.plan.is_for_camera();
            match self.admit(&mut upload, 0) {
                Ok(_) if is_other_key && size > self.room_bytes(false) + SLACK_BYTES.cast_signed() => {
                    return Err(Violation::GrantedTooMuch);
                }
                Ok(_) => {}
                Err(_) if size < self.room_bytes(true) - SLACK_BYTES.cast_signed() => {
                    return Err(Violation::RefusedThoughItFits);
                }
                Err(error) => {
                    self.end(upload, Step::Refused(error));
                    return Ok(());
                }
            }
        }
        self.uploads.push(upload);
        Ok(())
    }

    /// Returns the true room for a new file in the album, beside all running uploads or only the album's announced
    /// ones.
    fn room_bytes(&self, counts_all: bool) -> i64 {
        let running = self.uploads.iter().map(|upload| match upload.plan.kind {
            Kind::Sized if counts_all || !upload.plan.is_for_camera() => upload.plan.size,
            // The grant of a stream is up to a quarter ahead, and that of a part covers all of it.
            _ if counts_all => (upload.total_bytes() + upload.plan.bytes_per_s) * 5 / 4 + PART_BYTES,
            _ => 0,
        });
        let kept_bytes = if self.evicts {
            self.cluster.leader().limit_bytes() + working_bytes(LOW_MARK_BYTES)
        } else {
            self.pictures_bytes
        };
        self.disks.capacity_bytes.cast_signed()
            - (kept_bytes + self.album_bytes + running.sum::<u64>()).cast_signed()
    }

    /// Lets an upload send for one second.
    fn advance(&mut self, upload: &mut Upload) -> Result<Step, Violation> {
        if matches!(upload.plan.fate, Fate::BreaksOffAt(bytes) if upload.total_bytes() >= bytes) {
            return Ok(Step::Failed);
        }

        let bytes = upload.plan.bytes_per_s.min(upload.body_bytes() - upload.written_bytes);
        match self.admit(upload, upload.written_bytes + bytes) {
            Ok(true) => {}
            Ok(false) => return Ok(Step::Running),
            Err(_) if upload.plan.kind == Kind::Sized => return Err(Violation::RefusedLate),
            Err(error) => return Ok(Step::Refused(error)),
        }

        // A large upload takes at most half of the spare space while that is being reclaimed.
        let spare_bytes = self.disks.spare_bytes();
        let bytes = bytes.min(if self.evicts { spare_bytes.saturating_sub(MB) / 2 } else { spare_bytes });
        upload.stalled_s = if bytes < MB / 2 { upload.stalled_s + 1 } else { 0 };
        if upload.stalled_s > STALL_MAX_S {
            // Clips never ask, so nothing was promised to them, or to others beside them.
            let has_clips = self.uploads.iter().chain([&*upload]).any(|upload| upload.plan.is_for_camera());
            return if has_clips { Ok(Step::Failed) } else { Err(Violation::Stalled) };
        }

        upload.written_bytes += bytes;
        self.disks.write(bytes, &mut self.cluster.stored_blobs);
        if upload.written_bytes < upload.body_bytes() { Ok(Step::Running) } else { self.commit(upload) }
    }

    /// Writes the command for a complete body: the value, or one part.
    fn commit(&mut self, upload: &mut Upload) -> Result<Step, Violation> {
        let size = upload.written_bytes;
        let is_last = upload.total_bytes() == upload.plan.size;
        if is_last && upload.plan.fate == Fate::RefusedAtEnd {
            self.disks.refuse(std::mem::take(&mut upload.written_bytes));
            return Ok(Step::Failed);
        }

        let replaced = state::head(&self.cluster.store.state, upload.plan.key.as_bytes()).unwrap();
        let operation = match upload.multipart {
            Some(id) => Operation::Upload(UploadChange::Part {
                upload: id,
                number: upload.parts.len() as u16 + 1,
                hash: self.new_hash(),
                size,
                md5: [0; 16],
                at: self.cluster.store.wall_time,
            }),
            None => self.store_operation(upload.plan.key.clone(), size),
        };
        if !self.cluster.leader().disk.allowance.admits(&operation) {
            return Err(Violation::RefusedLate);
        }

        self.cluster.store.apply(operation);
        self.disks.store(size, &mut self.cluster.stored_blobs);
        upload.parts.push(std::mem::take(&mut upload.written_bytes));
        upload.admission = None;
        if !is_last {
            return Ok(Step::Running);
        }

        if let Some(id) = upload.multipart {
            self.complete(id, upload);
        }
        let replaced_bytes = replaced.map_or(0, |head| head.meta.size);
        self.disks.release(replaced_bytes, self.cluster.store.applied());
        let bucket_bytes =
            if upload.plan.is_for_camera() { &mut self.pictures_bytes } else { &mut self.album_bytes };
        *bucket_bytes = *bucket_bytes + upload.plan.size - replaced_bytes;
        Ok(Step::Stored)
    }

    fn complete(&mut self, id: u64, upload: &Upload) {
        let mut chosen = PartSet::default();
        (1..=upload.parts.len()).for_each(|number| chosen.add(number as u16));
        let complete = UploadChange::Complete {
            upload: id,
            changed: self.cluster.store.applied(),
            chosen,
            hash: self.new_hash(),
            size: upload.plan.size,
            etag: Etag::Parts { md5: [0; 16], count: upload.parts.len() as u16 },
            at: self.cluster.store.wall_time,
            condition: Condition::Always,
        };
        assert!(self.cluster.store.apply(Operation::Upload(complete)).1, "the parts are joined");
    }

    /// Counts an upload that has ended. If it is not stored, its bytes are dropped, and its client aborts its parts.
    fn end(&mut self, upload: Upload, step: Step) {
        match step {
            Step::Running => unreachable!("it has ended"),
            Step::Stored => return self.counts.stored += 1,
            Step::Failed => self.counts.failed += 1,
            Step::Refused(error) if error.reason() == Reason::RoomInUse => self.counts.refused_for_now += 1,
            Step::Refused(error) if error.message().contains("rusty-kv upload") => {
                self.counts.over_budget += 1
            }
            Step::Refused(_) => self.counts.refused_for_good += 1,
        }

        self.disks.drop_unfinished(upload.written_bytes);
        if let Some(id) = upload.multipart {
            self.cluster.store.abort_upload(id);
            self.disks.release(upload.parts.iter().sum(), self.cluster.store.applied());
        }
    }

    /// Lets one second pass for the camera, the uploads, the disks and the retention tasks.
    fn run_second(&mut self, second: u64) -> Result<(), Violation> {
        if self.evicts && second.is_multiple_of(10) || self.camera_stalled_s > 0 {
            if self.disks.spare_bytes() >= MB {
                self.store_picture(MB);
                self.camera_stalled_s = 0;
            } else {
                self.camera_stalled_s += 1;
            }
        }

        for _ in 0..self.uploads.len() {
            // A pass may have aborted an idle upload meanwhile.
            if self.uploads.is_empty() {
                break;
            }
            let mut upload = self.uploads.remove(0);
            match self.advance(&mut upload)? {
                Step::Running => self.uploads.push(upload),
                step => self.end(upload, step),
            }
            self.explain();
        }

        self.disks.tick();
        self.run_pass(Duration::from_secs(1));
        if self.camera_stalled_s > STALL_MAX_S {
            return Err(Violation::Stalled);
        }
        let is_explained = self.pictures_bytes + self.explained_bytes + SLACK_BYTES >= PICTURES_BYTES;
        if is_explained { Ok(()) } else { Err(Violation::TooMuchEvicted) }
    }

    /// Raises `explained_bytes` to what the album and the running uploads may take now.
    fn explain(&mut self) {
        let mut bytes = self.album_bytes + self.disks.refused_bytes();
        let mut budgeted_bytes = [0; 2];
        for upload in &self.uploads {
            let ahead_bytes = (upload.total_bytes() + upload.plan.bytes_per_s) * 5 / 4 + PART_BYTES;
            let unasked_bytes =
                if upload.plan.is_for_camera() { upload.total_bytes().min(CLIP_MAX_BYTES) } else { 0 };
            match upload.plan.kind {
                Kind::Sized if upload.written_bytes == 0 => {}
                Kind::Sized => bytes += upload.plan.size,
                Kind::Stream | Kind::Multipart => {
                    bytes += unasked_bytes;
                    budgeted_bytes[usize::from(upload.plan.is_for_camera())] += ahead_bytes - unasked_bytes;
                }
            }
        }

        // Beyond their budgets, uploads of unknown size may only take space that is free anyway.
        let within_budgets: u64 =
            budgeted_bytes.into_iter().map(|bytes| bytes.min(PICTURES_BYTES / 10)).sum();
        let free_bytes = self.explained_bytes.saturating_sub(self.album_bytes);
        bytes += within_budgets.max(budgeted_bytes.into_iter().sum::<u64>().min(free_bytes));
        self.explained_bytes = self.explained_bytes.max(bytes);
    }

    /// Draws an upload of one of these `kinds`. Unless it `may_succeed`, it fails.
    fn draw_plan(&mut self, kinds: &[Kind], may_succeed: bool) -> Plan {
        let random = &mut self.random;
        let is_for_camera = self.evicts && random.below(6) == 0;
        // A replaced video of a camera would look like evicted pictures.
        let (bucket, names) = if is_for_camera { ("cams", u64::MAX) } else { ("album", 4) };
        let key = Key::new(format!("{bucket}/{}.mp4", random.below(names)));
        let size_max = random.pick(&[20 * MB, 100 * MB, 300 * MB]);
        let size = 3 * MB + random.below(size_max);
        // A stored clip is a burst, for which eviction rightly runs ahead.
        let may_succeed = may_succeed && !(is_for_camera && size <= CLIP_MAX_BYTES);

        let fate = match random.below(4) {
            0 => Fate::RefusedAtEnd,
            2.. if may_succeed => Fate::Stored,
            _ => Fate::BreaksOffAt(random.below(size * 3 / 4)),
        };
        let bytes_per_s = (size / 8).min(MB + random.below(10 * MB)).max(MB / 2);
        let board = random.below(self.cluster.boards.len() as u64) as usize;
        Plan { board, key: key.unwrap(), kind: random.pick(kinds), size, bytes_per_s, fate }
    }

    /// Now and then, changes the leader, releases or restores the reserve, or deletes a file of the album.
    fn random_event(&mut self) {
        match self.random.below(60) {
            0..3 if self.cluster.boards.len() > 1 => {
                self.cluster.leader_index = (self.cluster.leader_index + 1) % self.cluster.boards.len();
                self.counts.outlived_leader += self.uploads.len() as u64;
                // A new leader makes a pass at once.
                self.run_pass(Duration::from_millis(1));
            }
            3 if self.evicts => self.disks.toggle_reserve(),
            4..7 => {
                let key = Key::new(format!("album/{}.mp4", self.random.below(4))).unwrap();
                let head = state::head(&self.cluster.store.state, key.as_bytes()).unwrap();
                let bytes = head.map_or(0, |head| head.meta.size);
                let (index, _) =
                    self.cluster.store.apply(Operation::Delete { key, condition: Condition::Always });
                self.album_bytes -= bytes;
                self.disks.release(bytes, index);
                self.run_pass(Duration::from_millis(1));
            }
            _ => {}
        }
    }
}

fn run(seed: u64) -> Result<Counts, Violation> {
    let mut world = World::new(seed, if seed % 4 == 3 { 1 } else { 3 }, seed % 6 != 5);
    let kinds: &[Kind] = match seed % 3 {
        0 => &[Kind::Stream, Kind::Multipart],
        1 => &[Kind::Sized, Kind::Stream, Kind::Multipart],
        _ => &[Kind::Sized],
    };
    let may_succeed = seed % 5 >= 2;
    let uploads_max = 1 + world.random.below(5) as usize;

    for second in 0..SECONDS {
        if world.uploads.len() < uploads_max && world.random.below(2) == 0 {
            let plan = world.draw_plan(kinds, may_succeed);
            world.begin(plan)?;
        }
        world.random_event();
        world.run_second(second)?;
    }
    Ok(world.counts)
}

#[test]
fn failed_uploads_cost_no_history_and_what_fits_is_stored() {
    let seeds = std::env::var("RUSTY_KV_TEST_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let runs: Vec<Counts> = (0..seeds)
        .map(|seed| run(seed).unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}")))
        .collect();

    let events: [fn(&Counts) -> u64; 6] = [
        |run| run.stored,
        |run| run.failed,
        |run| run.refused_for_good,
        |run| run.refused_for_now,
        |run| run.over_budget,
        |run| run.outlived_leader,
    ];
    let totals = events.map(|count| runs.iter().map(count).sum::<u64>());
    assert!(totals.iter().all(|total| *total >= seeds), "{totals:?} events of each kind prove little");
}

#[test]
fn planted_bugs_are_found() {
    for (bug, found_by) in [
        (Bug::NoBudget, Violation::TooMuchEvicted),
        (Bug::BudgetFollowsEviction, Violation::TooMuchEvicted),
        (Bug::ClaimsNotReported, Violation::GrantedTooMuch),
        (Bug::RunningCountsTwice, Violation::RefusedThoughItFits),
        (Bug::DroppedBytesAreInflow, Violation::TooMuchEvicted),
        (Bug::RefusedBlobsUncounted, Violation::RefusedThoughItFits),
        (Bug::ReleasedReserveIsFree, Violation::GrantedTooMuch),
    ] {
        PLANTED.set(Some(bug));
        assert!((0..SEEDS).any(|seed| run(seed).err() == Some(found_by)), "{bug:?}");
    }
}
