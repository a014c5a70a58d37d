//! The replicated state of a simulated cluster: the real one, or a faster list of sizes.

use std::collections::{BTreeMap, VecDeque};

use raft::{Entry, Index, LogId, Payload, Term};
use replica::{
    Command, Operation, Origin, WallTime,
    state::{
        self, Bucket, BucketChange, BucketRules, BucketUsage, Camera, CameraChange, Outcome, UploadChange,
        WhenFull,
    },
};
use storage::{MemState, Scan, StateStore};
use tokio::time::Instant;

use crate::{
    blobs::local::dirty_shards::DirtyShards,
    data::expiry_clock::ExpiryClock,
    space::retention::{
        account::{Account, StoredBytes},
        choice::Chooser,
        deletion::Choice,
        planner::Quota,
        view::StateView,
    },
};

/// Returns the operation that registers a camera. `number` must be new each time that the name is added.
pub fn add_camera(name: &str, number: u64) -> Operation {
    let key_id = format!("{name}{number}");
    let added = WallTime::default();
    let camera = Camera { name: name.into(), key_id, silent_after_s: None, added, request: None };
    Operation::Camera(CameraChange::Restore(camera))
}

pub trait Store {
    fn applied(&self) -> Index;
    fn view(&mut self) -> StateView;
    fn choose(&self, chooser: &mut Chooser, view: &StateView, quota: Quota) -> Option<Choice>;
    fn write(&mut self, change: BucketChange);
    fn abort_upload(&mut self, _: u64) {
        unreachable!("this store has no multipart uploads");
    }
    /// Drops everything that a node keeps only in memory.
    fn restart(&mut self) {}
}

/// The real state and account. The expiry clock stands still.
pub struct RealStore {
    pub state: MemState,
    pub wall_time: WallTime,
    account: Account,
    dirty_shards: DirtyShards,
    /// The last view, which all boards share.
    view: StateView,
}

impl RealStore {
    pub fn at_level(level: u32) -> RealStore {
        let mut store = RealStore {
            state: MemState::new(),
            wall_time: WallTime { ms: 1_000, is_certain: true },
            account: Account::default(),
            dirty_shards: DirtyShards::default(),
            view: StateView::default(),
        };
        store.apply(Operation::Level(level));
        store
    }

    /// Applies `operation` as an admin. Returns the index of its entry, and whether it wrote or deleted a
    /// key.
    pub fn apply(&mut self, operation: Operation) -> (Index, bool) {
        let id = LogId::new(Term(1), self.applied() + 1);
        let origin = Some(Origin { at: self.wall_time, is_admin: true, ..Origin::default() });
        let payload = Payload::Command(Command { session: None, operation, origin }.encode().into());
        let applied = state::apply(&self.state, &[Entry { id, payload }]).unwrap();
        self.dirty_shards.add(&applied.touched);
        (id.index, matches!(applied.outcomes[0].1, Some(Outcome::Done(_))))
    }

    pub fn create_bucket(&mut self, name: &str, rules: BucketRules, has_trash: bool) {
        let now = self.wall_time;
        let keep_s = if has_trash { rules::TRASH_DEFAULT_S } else { 0 };
        self.write(BucketChange::Make { name: name.into(), at: now });
        self.write(BucketChange::SetRules { name: name.into(), rules, now });
        self.write(BucketChange::ListOlder { name: name.into() });
        self.write(BucketChange::SetTrash { name: name.into(), keep_s, may_shorten: true });
    }

    /// Returns the size of the blobs, and of the values that are stored apart from their keys.
    pub fn stored_bytes(&self) -> u64 {
        let blobs = state::blobs(&self.state, None, usize::MAX).unwrap().into_iter().map(|blob| blob.size);
        let scan =
            Scan { start: b"v".into(), end: Some(b"w".into()), max_items: usize::MAX, max_bytes: usize::MAX };
        let values = self.state.scan(&scan).unwrap().into_iter().map(|(_, value)| value.len() as u64);
        blobs.chain(values).sum()
    }
}

impl Store for RealStore {
    fn applied(&self) -> Index {
        self.state.applied().unwrap().index
    }

    fn view(&mut self) -> StateView {
        if self.view.applied != self.applied() || self.view.is_estimate {
            self.view =
                StateView::read(&self.state, &mut self.account, &mut Default::default(), &self.dirty_shards)
                    .unwrap();
        }
        self.view.clone()
    }

    fn choose(&self, chooser: &mut Chooser, view: &StateView, quota: Quota) -> Option<Choice> {
        chooser.next(&self.state, view, &ExpiryClock::new(Instant::now()), quota).unwrap()
    }

    fn write(&mut self, change: BucketChange) {
        self.apply(Operation::Bucket(change));
    }

    fn abort_upload(&mut self, upload: u64) {
        self.apply(Operation::Upload(UploadChange::Abort { upload }));
    }

    fn restart(&mut self) {
        self.account = Account::default();
        self.view = StateView::default();
    }
}

#[derive(Clone, Copy)]
pub enum ListEntry {
    Put { number: u64, size: u64 },
    Delete { number: u64 },
    SetMax,
}

/// The bucket `cams` as a list of sizes, for the tests in which the choice of files does not matter.
#[derive(Default)]
pub struct PictureList {
    pub log: Vec<ListEntry>,
    /// The number and the size of each live picture, oldest first.
    pub pictures: VecDeque<(u64, u64)>,
    pub usage: BucketUsage,
    pub max_bytes: Option<u64>,
}

impl PictureList {
    pub fn put(&mut self, number: u64, size: u64) {
        self.pictures.push_back((number, size));
        self.usage.bytes += size;
        self.log.push(ListEntry::Put { number, size });
    }

    /// Deletes the oldest pictures, each one whole, until at most `bytes` remain.
    pub fn shrink_to(&mut self, bytes: u64) {
        while self.usage.bytes > bytes {
            let (number, size) = self.pictures.pop_front().unwrap();
            self.usage.bytes -= size;
            self.usage.retired_bytes += size;
            self.log.push(ListEntry::Delete { number });
        }
    }

    /// Changes the bucket's rule. The caller enforces it with `shrink_to`.
    pub fn set_max(&mut self, bytes: u64) {
        self.max_bytes = Some(bytes);
        self.log.push(ListEntry::SetMax);
    }
}

impl Store for PictureList {
    fn applied(&self) -> Index {
        self.log.len() as Index
    }

    fn view(&mut self) -> StateView {
        let buckets = vec![Bucket {
            name: "cams".into(),
            made: Default::default(),
            rules: BucketRules { max_bytes: self.max_bytes, when_full: WhenFull::DeleteOldest, keep_s: None },
            usage: Some(self.usage),
            is_being_indexed: false,
            evicted_through: 0,
            trash: None,
        }];
        let held = StoredBytes { file_bytes: self.usage.bytes, ..StoredBytes::default() };
        StateView { applied: self.applied(), held, buckets, ..StateView::default() }
    }

    /// Chooses the oldest picture. It ignores the limit, so a target that is too high shows.
    fn choose(&self, _: &mut Chooser, _: &StateView, quota: Quota) -> Option<Choice> {
        if quota.wanted_bytes == 0 {
            return None;
        }
        let (number, bytes) = self.pictures[0];
        let changes = vec![BucketChange::Retire { name: "cams".into(), revisions: vec![number] }];
        Some(Choice { changes, values: 1, bytes, evicted_bytes: bytes, is_short_lived: false })
    }

    fn write(&mut self, _: BucketChange) {
        self.shrink_to(self.usage.bytes - 1);
    }
}

/// The sizes of files, by their numbers.
#[derive(Clone, Default)]
pub struct Files {
    pub sizes: BTreeMap<u64, u64>,
    pub bytes: u64,
}

impl Files {
    pub fn insert(&mut self, number: u64, size: u64) {
        self.sizes.insert(number, size);
        self.bytes += size;
    }

    pub fn remove(&mut self, number: u64) {
        self.bytes -= self.sizes.remove(&number).unwrap_or(0);
    }
}
