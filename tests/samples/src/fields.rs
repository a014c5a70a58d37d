//! Draws the fields of sample commands.
//!
//! Tests compare the encoded samples with fixed bytes, so the order of the draws must not change.
//! Neighbouring fields of one type get different values, so that swapping two of them changes those bytes.

use replica::{
    AuthorityRecord, Condition, Etag, Key, Metadata, TokenGrant, TokenRecord, Value, WallTime,
    state::{
        self, AccessKey, AccessRole, BucketChange, BucketRules, Camera, Check, CorsRule, DeliveryFailure,
        Incident, Lock, Login, Notification, PartSet, Progress, PurgeCause, ReceiverFormat, ReceiverSettings,
        Record, Rotation, SentAlert, Transaction, TransactionWrite, TrashList, UploadChange, WhenFull,
    },
};
use storage::StateStore;

use crate::Draw;

const KEYS: [&str; 6] = ["cams/a", "cams/b", "cams/b/c", "cams0", "docs/a", "k"];

/// A source of random fields, most of which fit `state`. A state that cannot be read counts as empty.
pub struct Fields<'a> {
    pub state: &'a dyn StateStore,
    pub draw: &'a mut Draw,
}

impl Fields<'_> {
    pub fn below(&mut self, end: u64) -> u64 {
        self.draw.below(end as usize) as u64
    }

    pub fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    /// Draws `field` half of the time, and returns `None` otherwise.
    pub fn maybe<T>(&mut self, field: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.one_in(2).then(|| field(self))
    }

    pub fn number(&mut self) -> u64 {
        self.below(20_000)
    }

    pub fn text(&mut self) -> String {
        self.below(99).to_string()
    }

    /// One of two names for a camera, a lock, a mirror or the like.
    pub fn name(&mut self) -> String {
        self.draw.pick(&["a", "b"]).into()
    }

    pub fn setting(&mut self) -> state::Setting {
        use state::Setting::{Address, FtpPort, Name, RouterId};
        self.draw.pick(&[Address, Name, FtpPort, RouterId])
    }

    /// One of three hashes or ids.
    pub fn id<const N: usize>(&mut self) -> [u8; N] {
        [1 + self.below(3) as u8; N]
    }

    pub fn time(&mut self) -> WallTime {
        WallTime { ms: self.number(), is_certain: self.one_in(2) }
    }

    /// A file's classification as a picture or a video; `None` if it is neither.
    pub fn media(&mut self) -> Option<state::Media> {
        let ms = self.below(9_000_000);
        let time =
            [state::FileTime::Unknown, state::FileTime::Local(ms as i64), state::FileTime::Utc(-(ms as i64))];
        let media = state::Media {
            is_video: self.one_in(4),
            album_bytes: self.below(9) as u16,
            time: time[self.below(3) as usize],
            is_dated: self.one_in(2),
            taken: [state::CaptureTime::Unknown, state::CaptureTime::Local(ms)][self.below(2) as usize],
        };
        (!self.one_in(4)).then_some(media)
    }

    /// A time at or shortly after that of the state's expiry clock.
    pub fn soon(&mut self) -> u64 {
        state::expiry_time(self.state).unwrap_or(0) + self.below(9)
    }

    pub fn expires(&mut self) -> Option<u64> {
        self.maybe(Fields::soon)
    }

    /// Returns `known`, the revision or version that the state has. One time in eight, or if there is none,
    /// returns a random number instead.
    fn usually_current(&mut self, known: Option<u64>) -> u64 {
        if let Some(known) = known
            && !self.one_in(8)
        {
            known
        } else {
            self.below(300)
        }
    }

    /// Picks one of the state's records. Returns `None` one time in ten, or if there are none.
    fn existing<T: Clone>(&mut self, all: Result<Vec<T>, replica::Error>) -> Option<T> {
        let all = all.ok()?;
        if all.is_empty() || self.one_in(10) {
            return None;
        }
        Some(self.draw.pick(&all))
    }

    pub fn key(&mut self) -> Key {
        key(self.draw.pick(&KEYS))
    }

    fn record(&self, key: &Key) -> Option<Record> {
        state::get(self.state, key).ok().flatten()
    }

    /// A key to read from, usually with its current revision.
    pub fn source(&mut self) -> (Key, u64) {
        let key = self.key();
        let revision = self.usually_current(self.record(&key).map(|record| record.modified));
        (key, revision)
    }

    /// A key to write to, and the condition of the write.
    pub fn target(&mut self) -> (Key, Condition) {
        let (key, revision) = self.source();
        (key, self.condition(revision))
    }

    fn condition(&mut self, revision: u64) -> Condition {
        match self.below(6) {
            0 => Condition::Absent,
            1 => Condition::Revision(revision),
            _ => Condition::Always,
        }
    }

    /// The hash and the size of one of five blobs.
    pub fn blob(&mut self) -> ([u8; 32], u64) {
        let name = self.below(5);
        ([name as u8; 32], 1_000 + name)
    }

    pub fn value(&mut self) -> Value {
        let (hash, size) = self.blob();
        self.maybe(|f| Value::Inline(f.draw.pick(&KEYS).into())).unwrap_or(Value::Blob { hash, size })
    }

    fn etag(&mut self) -> Etag {
        let md5 = self.id();
        let count = self.below(5) as u16;
        self.draw.pick(&[Etag::OfValue, Etag::Md5(md5), Etag::Parts { md5, count }])
    }

    pub fn metadata(&mut self) -> Metadata {
        let headers =
            vec![("content-type".into(), "image/jpeg".into()), ("x-amz-meta-a".into(), self.text())];
        Metadata { written: self.time(), etag: self.etag(), headers }
    }

    /// A transaction with one to four writes, and up to two conditions that usually hold.
    pub fn transaction(&mut self) -> Transaction {
        let conditions = (0..self.below(3)).map(|_| self.check()).collect();

        let first = self.draw.below(KEYS.len());
        let write = |f: &mut Self| match f.below(4) {
            0 => TransactionWrite::Delete,
            _ => TransactionWrite::Put { value: vec![b'x'; f.draw.pick(&[0, 4, 900])], expires: f.expires() },
        };
        let writes = (first..=first + self.draw.below(4))
            .map(|at| (key(KEYS[at % KEYS.len()]), write(self)))
            .collect();

        Transaction::new(conditions, writes, self.metadata()).expect("a small transaction")
    }

    /// One condition of a transaction.
    fn check(&mut self) -> (Key, Check) {
        let (key, revision) = self.source();
        let value = match self.record(&key).map(|record| record.value) {
            None if !self.one_in(3) => return (key, Check::Absent),
            Some(Value::Inline(value)) => value,
            _ => self.text().into(),
        };
        (key, self.draw.pick(&[Check::Present, Check::Revision(revision), Check::Value(value)]))
    }

    pub fn bucket(&mut self) -> String {
        self.draw.pick(&["cams", "docs"]).into()
    }

    pub fn rules(&mut self) -> BucketRules {
        BucketRules {
            keep_s: self.draw.pick(&[None, Some(5)]),
            max_bytes: self.draw.pick(&[None, Some(1_500), Some(9_000)]),
            when_full: self.draw.pick(&[WhenFull::Refuse, WhenFull::DeleteOldest]),
        }
    }

    /// The revisions of some of the bucket's oldest values, or a random one if its age index is empty.
    pub fn oldest_revisions(&mut self, bucket: &str) -> Vec<u64> {
        let aged = state::age_entries(self.state, bucket, 0, 1 + self.draw.below(3)).unwrap_or_default();
        let mut revisions: Vec<u64> = aged.iter().map(|aged| aged.revision).collect();
        revisions.dedup();
        if revisions.is_empty() { vec![1 + self.below(300)] } else { revisions }
    }

    /// An id that usually belongs to an entry in the bucket's trash.
    pub fn trash_id(&mut self, bucket: &str) -> u64 {
        let ids = state::trash_ids_after(self.state, bucket, TrashList::All, Default::default(), usize::MAX);
        self.existing(ids).unwrap_or_else(|| self.number())
    }

    pub fn purge(&mut self, cause: PurgeCause) -> BucketChange {
        let name = self.bucket();
        BucketChange::Purge { ids: (0..=self.below(4)).map(|_| self.trash_id(&name)).collect(), name, cause }
    }

    pub fn mirror_settings(&mut self) -> state::MirrorSettings {
        let prefix = format!("{}/", self.bucket()).into();
        state::MirrorSettings {
            name: self.name(),
            prefix,
            remote: self.text(),
            fingerprint: self.below(2),
            alert_after_s: self.number(),
        }
    }

    /// A change that saves a position, usually for an existing mirror.
    pub fn mirror_position(&mut self) -> state::MirrorChange {
        let known = self.existing(state::mirrors(self.state)).map(|known| known.mirror);
        let name = known.as_ref().map_or_else(|| self.name(), |known| known.settings.name.clone());
        let fingerprint = self.usually_current(known.map(|known| known.settings.fingerprint));
        let head = self.below(900);
        let gaps = Vec::from_iter(self.maybe(|f| (f.below(head + 1), head)));

        state::MirrorChange::Save {
            name,
            fingerprint,
            position: state::MirrorPosition { head, gaps },
            at: self.time(),
        }
    }

    /// A change that replaces a proof, usually for an existing mirror.
    pub fn mirror_proof(&mut self) -> state::MirrorChange {
        let known = self.existing(state::mirrors(self.state)).map(|known| known.mirror);
        state::MirrorChange::Prove {
            name: known.as_ref().map_or_else(|| self.name(), |known| known.settings.name.clone()),
            fingerprint: self.usually_current(known.as_ref().map(|known| known.settings.fingerprint)),
            expected: Box::new(known.map(|known| known.proof).unwrap_or_default()),
            proof: Box::new(state::MirrorProof {
                copy_id: self.below(3),
                marked_ms: self.number(),
                read_back_ms: self.number(),
                is_uncertain: self.below(2) == 0,
                is_incomplete: self.below(2) == 0,
                has_matched: self.below(2) == 0,
                stray_boards: Vec::from_iter(self.maybe(|f| f.name())),
            }),
            position: self.maybe(|f| state::MirrorPosition { head: f.below(900), gaps: Vec::new() }),
            at: self.time(),
        }
    }

    pub fn cors(&mut self) -> Vec<CorsRule> {
        let rule = |f: &mut Self| CorsRule {
            id: f.maybe(Fields::text),
            origins: vec![f.text()],
            methods: vec![f.text()],
            headers: vec![f.text()],
            expose_headers: vec![f.text()],
            max_age_s: f.maybe(|f| f.number() as u32),
        };
        self.maybe(rule).into_iter().collect()
    }

    /// An upload's id and the index of the entry that changed it last. Both usually match an open upload.
    pub fn upload(&mut self) -> (u64, u64) {
        let open = self.existing(state::uploads(self.state));
        let id = open.as_ref().map_or_else(|| self.below(300), |open| open.id);
        (id, self.usually_current(open.map(|open| open.changed)))
    }

    /// A change that completes an upload with some of the parts 1 to 4.
    pub fn completion(&mut self) -> UploadChange {
        let (upload, changed) = self.upload();
        let mut chosen = PartSet::default();
        for number in 1..5 {
            if !self.one_in(4) {
                chosen.add(number);
            }
        }

        let etag = self.etag();
        let at = self.time();
        let condition = self.condition(changed);
        UploadChange::Complete { upload, changed, chosen, hash: [0xee; 32], size: 2_000, etag, at, condition }
    }

    pub fn lock(&mut self) -> Lock {
        let name = self.name();
        let holder = self.id();
        let who = self.text();
        Lock { name, holder, who, silence_s: 9, since: self.time(), fence: 0 }
    }

    /// A lock's name and a fencing number, which is usually the holder's if the lock is held.
    pub fn held_lock(&mut self) -> (String, u64) {
        let name = self.name();
        let fence =
            self.usually_current(state::lock(self.state, &name).ok().flatten().map(|held| held.fence));
        (name, fence)
    }

    pub fn authority(&mut self) -> AuthorityRecord {
        AuthorityRecord { hash: self.id(), cert: self.text().into(), key: self.text().into() }
    }

    pub fn token(&mut self, grants: TokenGrant) -> TokenRecord {
        let expires = self.maybe(Fields::number);
        let uses_left = self.maybe(|f| f.below(3) as u32);
        TokenRecord { id: self.id(), secret_hash: self.id(), grants, expires, uses_left }
    }

    /// A new access key. Its id is drawn from many, because a revoked id cannot be used again.
    pub fn access_key(&mut self) -> AccessKey {
        AccessKey {
            id: self.text(),
            secret: self.text(),
            name: self.text(),
            role: self.draw.pick(&[AccessRole::Read, AccessRole::Add, AccessRole::Write]),
            prefix: self.text().into(),
            allow_http: self.one_in(2),
            made: self.time(),
        }
    }

    /// An id that usually belongs to an existing access key.
    pub fn key_id(&mut self) -> String {
        self.existing(state::access_keys(self.state)).map_or_else(|| self.text(), |key| key.id)
    }

    /// A rotation of the access key `id`, usually with the next number.
    pub fn rotation(&mut self, id: &str) -> Rotation {
        let next = state::last_rotation(self.state, id).ok().flatten().map_or(1, |last| last.number + 1);
        Rotation { number: self.usually_current(Some(next)), request: self.number(), at: self.time() }
    }

    pub fn camera(&mut self, key_id: String) -> Camera {
        let silent_after_s = self.maybe(Fields::number);
        let request = self.maybe(Fields::number);
        Camera { name: self.name(), key_id, silent_after_s, added: self.time(), request }
    }

    pub fn incident(&mut self) -> Incident {
        Incident {
            alert: "down".into(),
            subject: self.name(),
            node: self.maybe(Fields::number),
            message: self.text(),
            since_ms: self.maybe(Fields::number),
            ended_ms: None,
        }
    }

    /// The settings of an alert receiver that is not a chat service.
    pub fn settings(&mut self) -> ReceiverSettings {
        let format = self.draw.pick(&[ReceiverFormat::Json, ReceiverFormat::Ntfy, ReceiverFormat::Heartbeat]);
        ReceiverSettings { url: self.name(), format, after_s: self.below(2) }
    }

    pub fn chat_settings(&mut self) -> ReceiverSettings {
        let format =
            self.draw.pick(&[ReceiverFormat::Slack, ReceiverFormat::Discord, ReceiverFormat::Telegram]);
        ReceiverSettings { format, ..self.settings() }
    }

    /// An alert receiver's id and version. Both usually match an existing receiver.
    pub fn receiver(&mut self) -> (u64, u64) {
        let known = self.existing(state::receivers(self.state));
        let id = known.as_ref().map_or_else(|| self.below(9), |known| known.id);
        (id, self.usually_current(known.map(|known| known.version)))
    }

    /// The delivery progress of an alert receiver.
    pub fn progress(&mut self) -> Progress {
        let announced = SentAlert {
            alert: self.text(),
            subject: self.text(),
            since_ms: self.number(),
            hold_s: self.number(),
        };
        let notification = Notification {
            number: self.number(),
            alert: self.text(),
            subject: self.text(),
            is_firing: self.one_in(2),
            message: self.text(),
            since_ms: self.number(),
        };

        Progress {
            announced: vec![announced],
            outbox: vec![notification],
            enqueued: self.number(),
            dropped: self.number(),
            last_success: self.maybe(Fields::time),
            failure: self.maybe(|f| DeliveryFailure { error: f.text(), since: f.time() }),
        }
    }

    /// A login, usually with the id of an existing one that is not revoked.
    pub fn login(&mut self) -> Login {
        let valid = |all: Vec<Login>| all.into_iter().filter(|login| login.revoked.is_none()).collect();
        Login {
            id: self
                .existing(state::logins(self.state).map(valid))
                .map_or_else(|| self.below(30), |login| login.id),
            name: self.text(),
            role: self.below(3) as u8,
            prefix: self.text().into(),
            created: self.time(),
            revoked: None,
            token: self.maybe(Fields::id),
            valid_until: self.number(),
            authority: self.id(),
        }
    }
}

fn key(name: &str) -> Key {
    Key::new(name).expect("a short key")
}
