//! An in-memory state for unit tests, here and in the protocols.

use node::{
    access::security::caller::{Caller, ProvenIdentity},
    data::media::{self, StoredValue},
};
use raft::{Entry, LogId, Payload, Term};
use replica::{
    Command, Condition, Key, Metadata, Operation, Origin, Value, WallTime, levels,
    state::{self, AccessKey, AccessRole, BucketChange, Media},
};
use storage::MemState;

use crate::{principal::Principal, view::View};

/// A state with the bucket `cams`, and a principal that may read everything.
pub struct Fixture {
    state: MemState,
    principal: Principal,
}

impl Fixture {
    /// Creates a state with these keys. Each has the value `value`, written at 1 ms.
    pub fn named<K: Into<Vec<u8>>>(keys: impl IntoIterator<Item = K>) -> Fixture {
        Fixture::written(keys.into_iter().map(|key| (key, 1)))
    }

    /// Creates a state with these keys, each written at the given time in milliseconds.
    pub fn written<K: Into<Vec<u8>>>(keys: impl IntoIterator<Item = (K, u64)>) -> Fixture {
        Fixture::applying(keys.into_iter().map(|(key, ms)| Operation::Store {
            key: Key::new(key.into()).expect("the key is valid"),
            value: Value::Inline(b"value".to_vec()),
            condition: Condition::Always,
            metadata: Metadata::written(WallTime { ms, is_certain: true }),
            in_bucket: false,
        }))
    }

    /// Creates a state with the bucket `cams`, and applies the operations to it.
    pub fn applying(operations: impl IntoIterator<Item = Operation>) -> Fixture {
        let bucket = Operation::Bucket(BucketChange::Make { name: "cams".into(), at: WallTime::default() });
        let principal = Principal::Caller(Caller { remote: None, proven: ProvenIdentity::Open });
        let fixture = Fixture { state: MemState::new(), principal };
        fixture.apply([bucket].into_iter().chain(operations));
        fixture
    }

    /// Applies the operations as one batch of log entries.
    pub(crate) fn apply(&self, operations: impl IntoIterator<Item = Operation>) {
        let mut level = state::level(&self.state).expect("memory does not fail");
        let entry = |(index, operation)| {
            level = if let Operation::Level(raised) = operation { raised } else { level };
            let media = || self.classify_media(&operation);
            let origin = (level >= levels::ALBUMS).then(|| Origin { media: media(), ..Origin::default() });
            let command = Command { session: None, operation, origin };
            Entry { id: LogId::new(Term(1), index), payload: Payload::Command(command.encode().into()) }
        };

        let next_index = self.view().revision().expect("memory does not fail") + 1;
        let entries: Vec<Entry> = (next_index..).zip(operations).map(entry).collect();
        state::apply(&self.state, &entries).expect("memory does not fail");
    }

    /// Evicts a file of `cams`, as a leader does that skips the files before it.
    pub fn evict(&self, key: &str) {
        let files = state::age_entries(&self.state, "cams", 0, usize::MAX).expect("memory does not fail");
        let revisions =
            files.iter().filter(|file| file.key == key.as_bytes()).map(|file| file.revision).collect();
        let retire = Operation::Bucket(BucketChange::Retire { name: "cams".into(), revisions });
        self.apply([Operation::Level(replica::LEVEL), retire]);
    }

    /// Classifies the pictures and videos that an operation stores, as the node that receives it would.
    fn classify_media(&self, operation: &Operation) -> Option<Vec<(u16, Media)>> {
        let (Operation::Copy { from, key, metadata, .. } | Operation::Move { from, key, metadata, .. }) =
            operation
        else {
            return media::of_operation(operation);
        };

        let value = state::get(&self.state, from).expect("memory does not fail")?.value;
        let stored = StoredValue { state: &self.state, blobs: None, value: &value };
        let classification = media::decide(key.as_bytes(), metadata, &|at, length| stored.read(at, length));
        Some(Vec::from_iter(classification.map(|media| (0, media))))
    }

    /// Replaces the principal with an access key.
    pub fn with_access_key(self, role: AccessRole, prefix: &str) -> Fixture {
        Fixture { principal: Principal::Key(access_key(role, prefix)), ..self }
    }

    pub fn state(&self) -> &MemState {
        &self.state
    }

    pub fn view(&self) -> View<'_> {
        View { state: &self.state, blobs: None, principal: &self.principal }
    }
}

pub fn access_key(role: AccessRole, prefix: &str) -> AccessKey {
    AccessKey {
        id: "id".into(),
        secret: "secret".into(),
        name: "camera".into(),
        role,
        prefix: prefix.into(),
        allow_http: false,
        made: WallTime::default(),
    }
}

/// Returns a file of `size` bytes that begins like a JPEG with this EXIF time, such as `2025:07:13 10:15:42`.
pub fn photograph(time: &str, size: usize) -> Vec<u8> {
    let mut file = [
        &b"\xff\xd8\xff\xe1\0\x48Exif\0\0MM\0*\0\0\0\x08"[..],
        // Two directories of one entry: the offset of the second, and the offset of the time.
        b"\0\x01\x87\x69\0\x04\0\0\0\x01\0\0\0\x1a\0\0\0\0",
        b"\0\x01\x90\x03\0\x02\0\0\0\x14\0\0\0\x2c\0\0\0\0",
        time.as_bytes(),
    ]
    .concat();
    file.resize(size, 0);
    file
}
