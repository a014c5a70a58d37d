//! Generates every kind of command and sub-command, for the tests of encoding and batching, the fuzz corpus
//! and the simulator. The table below is an exhaustive match, so a new variant does not compile until it has
//! its row.
//!
//! Samples use few names, so that they collide, and most ask for something that is possible in the given
//! state.

mod draw;
mod fields;

use replica::{
    Actor, LEVEL, Operation,
    Operation::*,
    Origin, TokenGrant, TokenRecord, TrustChange,
    state::{
        self, AccessChange, BackupNote, BucketChange, CameraChange, IncidentChange, LockChange, LoginChange,
        MirrorChange, NewSecret, NotifyChange, PurgeCause,
        ReceiverFormat::{Discord, Heartbeat, Json, Ntfy, Slack, Telegram},
        ReceiverSettings, SettingsChange, UploadChange,
    },
};
use storage::StateStore;

pub use draw::Draw;
use fields::Fields;

/// Defines `Kind` from rows of the form `Name: pattern => sample`. The pattern recognizes the operations of
/// that kind, and the sample builds one from the `Fields` in `$f`.
macro_rules! kinds {
    (|$f:ident| $($kind:ident: $pattern:pat => $sample:expr,)*) => {
        /// A kind of operation, down to its sub-command.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind { $($kind),* }

        impl Kind {
            pub const ALL: &[Kind] = &[$(Kind::$kind),*];

            pub fn of(operation: &Operation) -> Kind {
                match operation { $($pattern => Kind::$kind),* }
            }

            /// Draws an operation of this kind, which usually fits `state`.
            pub fn sample(self, state: &dyn StateStore, draw: &mut Draw) -> Operation {
                let $f = &mut Fields { state, draw };
                let operation = match self { $(Kind::$kind => $sample),* };
                assert_eq!(Kind::of(&operation), self);
                operation
            }
        }
    };
}

kinds! { |f|
    Put: Put { expires: None, .. } => {
        let (key, condition) = f.target();
        Put { key, value: f.value(), condition, expires: None }
    },
    PutExpiring: Put { expires: Some(_), .. } => {
        let (key, condition) = f.target();
        Put { key, value: f.value(), condition, expires: Some(f.soon()) }
    },
    Store: Store { .. } => {
        let (key, condition) = f.target();
        Store { key, value: f.value(), condition, metadata: f.metadata(), in_bucket: f.one_in(2) }
    },
    StoreUntil: StoreUntil { .. } => {
        let (key, condition) = f.target();
        StoreUntil { key, value: f.value(), condition, metadata: f.metadata(), expires: f.soon() }
    },
    Restore: Restore { .. } => {
        let (key, condition) = f.target();
        Restore { key, value: f.value(), condition, metadata: f.metadata(), expires: f.expires() }
    },
    Delete: Delete { .. } => {
        let (key, condition) = f.target();
        Delete { key, condition }
    },
    DeleteMoved: DeleteMoved { .. } => {
        let (key, condition) = f.target();
        let (target, target_condition) = f.target();
        DeleteMoved { key, condition, target, target_condition }
    },
    Copy: Copy { .. } => {
        let (from, revision) = f.source();
        let (key, condition) = f.target();
        Copy { from, revision, key, condition, metadata: f.metadata() }
    },
    Move: Move { .. } => {
        let (from, revision) = f.source();
        let (key, condition) = f.target();
        Move { from, revision, key, condition, metadata: f.metadata() }
    },
    Undelete: Undelete { .. } => {
        let (key, condition) = f.target();
        let bucket = String::from_utf8_lossy(state::bucket_of(key.as_bytes()).unwrap_or_default());
        Undelete { id: f.trash_id(&bucket), key, condition }
    },
    Transact: Transact(_) => Transact(f.transaction()),

    Collect: Collect => Collect,
    Level: Level(_) => Level(LEVEL.min(state::level(f.state).unwrap_or(0) + f.below(3) as u32)),
    Clock: Clock { .. } => Clock { at: f.soon().saturating_sub(2) },
    IndexPictures: IndexPictures { .. } => IndexPictures { keys: f.below(3) as u16 },
    IndexAlbums: IndexAlbums(_) => {
        let heads = state::heads(f.state, b"", b"", 4, usize::MAX).unwrap_or_default();
        let file = |(key, head): (Vec<u8>, state::Head)| {
            let media = f.media();
            (replica::Key::new(key).expect("it is a key"), head.meta.modified + f.below(3) / 2, media)
        };
        let files = heads.into_iter().map(file).collect();
        IndexAlbums(state::AlbumStep { files, next: (!f.one_in(8)).then(|| vec![f.below(200) as u8]) })
    },
    Backup: Backup(_) => {
        Backup(BackupNote { at: f.time(), revision: f.below(900), keys: f.below(900), bytes: f.below(900) })
    },

    Found: Trust(TrustChange::Found { .. }) => {
        Trust(TrustChange::Found { authority: f.authority(), voters_wanted: 3, at: f.below(2_000) })
    },
    AddAuthority: Trust(TrustChange::AddAuthority(_)) => Trust(TrustChange::AddAuthority(f.authority())),
    DropAuthority: Trust(TrustChange::DropAuthority { .. }) => Trust(TrustChange::DropAuthority { hash: f.id() }),
    ShowNewest: Trust(TrustChange::ShowNewest) => Trust(TrustChange::ShowNewest),
    WantVoters: Trust(TrustChange::WantVoters(_)) => Trust(TrustChange::WantVoters(f.below(6) as u8)),
    AddNamedToken: Trust(TrustChange::AddToken(TokenRecord { grants: TokenGrant::NamedClient { .. }, .. })) => {
        let grants = TokenGrant::NamedClient { role: f.below(3) as u8, prefix: f.text().into(), name: f.text() };
        Trust(TrustChange::AddToken(f.token(grants)))
    },
    AddToken: Trust(TrustChange::AddToken(TokenRecord { grants: TokenGrant::Node | TokenGrant::Client { .. }, .. })) => {
        let client = TokenGrant::Client { role: f.below(3) as u8, prefix: f.text().into() };
        let grants = f.draw.pick(&[TokenGrant::Node, client]);
        Trust(TrustChange::AddToken(f.token(grants)))
    },
    RevokeToken: Trust(TrustChange::RevokeToken { .. }) => Trust(TrustChange::RevokeToken { id: f.id() }),
    UseToken: Trust(TrustChange::UseToken { .. }) => Trust(TrustChange::UseToken { id: f.id(), at: f.below(2_000) }),
    ClusterTime: Trust(TrustChange::Time { .. }) => Trust(TrustChange::Time { at: f.below(2_000) }),

    MakeBucket: Bucket(BucketChange::Make { .. }) => Bucket(BucketChange::Make { name: f.bucket(), at: f.time() }),
    RemoveBucket: Bucket(BucketChange::Remove { .. }) => Bucket(BucketChange::Remove { name: f.bucket() }),
    SetRules: Bucket(BucketChange::SetRules { .. }) => {
        Bucket(BucketChange::SetRules { name: f.bucket(), rules: f.rules(), now: f.time() })
    },
    ListOlder: Bucket(BucketChange::ListOlder { .. }) => Bucket(BucketChange::ListOlder { name: f.bucket() }),
    Retire: Bucket(BucketChange::Retire { .. }) => {
        let name = f.bucket();
        Bucket(BucketChange::Retire { revisions: f.oldest_revisions(&name), name })
    },
    SetCors: Bucket(BucketChange::SetCors { .. }) => Bucket(BucketChange::SetCors { name: f.bucket(), rules: f.cors() }),
    SetTrash: Bucket(BucketChange::SetTrash { .. }) => {
        let keep_s = f.draw.pick(&[0, 3, 8, 900]);
        Bucket(BucketChange::SetTrash { name: f.bucket(), keep_s, may_shorten: f.one_in(2) })
    },
    EmptyTrash: Bucket(BucketChange::Purge { cause: PurgeCause::Asked, .. }) => Bucket(f.purge(PurgeCause::Asked)),
    PurgeDue: Bucket(BucketChange::Purge { cause: PurgeCause::Due, .. }) => Bucket(f.purge(PurgeCause::Due)),
    PurgeForSpace: Bucket(BucketChange::Purge { cause: PurgeCause::Space, .. }) => Bucket(f.purge(PurgeCause::Space)),
    PurgeShortLived: Bucket(BucketChange::Purge { cause: PurgeCause::ShortLived, .. }) => {
        Bucket(f.purge(PurgeCause::ShortLived))
    },

    StartMirror: Mirror(MirrorChange::Start { .. }) => Mirror(MirrorChange::Start { settings: f.mirror_settings(), at: f.time() }),
    SaveMirror: Mirror(MirrorChange::Save { .. }) => Mirror(f.mirror_position()),
    ProveMirror: Mirror(MirrorChange::Prove { .. }) => Mirror(f.mirror_proof()),
    RemoveMirror: Mirror(MirrorChange::Remove { .. }) => Mirror(MirrorChange::Remove { name: f.name() }),

    AddKey: Access(AccessChange::Add(_)) => Access(AccessChange::Add(f.access_key())),
    RevokeKey: Access(AccessChange::Revoke { .. }) => Access(AccessChange::Revoke { id: f.key_id() }),
    RotateKey: Access(AccessChange::Rotate { .. }) => {
        let id = f.key_id();
        Access(AccessChange::Rotate { secret: NewSecret(f.text()), rotation: f.rotation(&id), id })
    },
    LogOut: Access(AccessChange::LogOut { .. }) => {
        let id = f.key_id();
        let login = state::BrowserLogin { started_ms: f.below(9), random: f.below(3) };
        let logout = state::Logout { login, until_s: f.number(), at_s: f.maybe(Fields::number) };
        let logouts = state::Logouts { ended_before_ms: f.below(4), recent: vec![logout] };
        Access(AccessChange::LogOut { id, logouts, now: f.time() })
    },
    HttpsAuthority: Access(AccessChange::Authority(_)) => Access(AccessChange::Authority(f.authority())),
    ReplaceAuthority: Access(AccessChange::ReplaceAuthority { .. }) => {
        Access(AccessChange::ReplaceAuthority { old: f.id(), new: f.authority() })
    },

    BeginUpload: Upload(UploadChange::Begin { .. }) => Upload(UploadChange::Begin { key: f.key(), metadata: f.metadata() }),
    Part: Upload(UploadChange::Part { .. }) => {
        let upload = f.upload().0;
        let number = f.below(5) as u16;
        let (hash, size) = f.blob();
        Upload(UploadChange::Part { upload, number, hash, size, md5: f.id(), at: f.time() })
    },
    UploadHeader: Upload(UploadChange::Header { .. }) => {
        Upload(UploadChange::Header { upload: f.upload().0, name: f.text(), value: f.maybe(Fields::text) })
    },
    AbortUpload: Upload(UploadChange::Abort { .. }) => Upload(UploadChange::Abort { upload: f.upload().0 }),
    CompleteUpload: Upload(UploadChange::Complete { .. }) => Upload(f.completion()),

    TakeLock: Lock(LockChange::Take(_)) => Lock(LockChange::Take(f.lock())),
    FreeLock: Lock(LockChange::Free { .. }) => {
        let (name, fence) = f.held_lock();
        Lock(LockChange::Free { name, fence })
    },
    ExpireLock: Lock(LockChange::Expire { .. }) => {
        let (name, fence) = f.held_lock();
        Lock(LockChange::Expire { name, fence, term: 1 + f.below(2) })
    },
    RaiseFence: Lock(LockChange::RaiseFence { .. }) => Lock(LockChange::RaiseFence { floor: f.below(2_000) }),

    AddCamera: Camera(CameraChange::Add { .. }) => {
        let key = f.access_key();
        Camera(CameraChange::Add { camera: f.camera(key.id.clone()), key })
    },
    RemoveCamera: Camera(CameraChange::Remove { .. }) => Camera(CameraChange::Remove { name: f.name() }),
    RestoreCamera: Camera(CameraChange::Restore(_)) => {
        let key_id = f.key_id();
        Camera(CameraChange::Restore(f.camera(key_id)))
    },
    SetCamera: Camera(CameraChange::Set { .. }) => {
        Camera(CameraChange::Set { name: f.name(), silent_after_s: f.maybe(Fields::number) })
    },

    BeginIncident: Incident(IncidentChange::Begin(_)) => Incident(IncidentChange::Begin(f.incident())),
    EndIncident: Incident(IncidentChange::End { .. }) => {
        Incident(IncidentChange::End { alert: "down".into(), subject: f.name(), at_ms: f.number() })
    },
    AddReceiver: Notify(NotifyChange::Add { settings: ReceiverSettings { format: Json | Ntfy | Heartbeat, .. }, .. }) => {
        Notify(NotifyChange::Add { settings: f.settings(), at: f.time() })
    },
    AddChatReceiver: Notify(NotifyChange::Add { settings: ReceiverSettings { format: Slack | Discord | Telegram, .. }, .. }) => {
        Notify(NotifyChange::Add { settings: f.chat_settings(), at: f.time() })
    },
    RemoveReceiver: Notify(NotifyChange::Remove { .. }) => Notify(NotifyChange::Remove { id: f.receiver().0 }),
    AdvanceReceiver: Notify(NotifyChange::Advance { .. }) => {
        let (id, version) = f.receiver();
        Notify(NotifyChange::Advance { id, version, progress: f.progress() })
    },

    IssueLogin: Login(LoginChange::Issue(_)) => Login(LoginChange::Issue(f.login())),
    RevokeLogin: Login(LoginChange::Revoke { .. }) => {
        Login(LoginChange::Revoke { login: f.login(), at: f.time(), with_token: f.one_in(2) })
    },
    RestoreLogins: Login(LoginChange::Restore(_)) => {
        Login(LoginChange::Restore(vec![f.login(), state::Login { revoked: Some(f.time()), ..f.login() }]))
    },
    LoginUsed: Used { used: state::UsedCredential::Login(_), .. } => Used { used: state::UsedCredential::Login(f.login()), at: f.time() },
    KeyUsed: Used { used: state::UsedCredential::AccessKey(_), .. } => {
        Used { used: state::UsedCredential::AccessKey(f.key_id()), at: f.time() }
    },

    SetSettings: Settings(SettingsChange::Set(_)) => {
        Settings(SettingsChange::Set(vec![(f.setting(), None), (f.setting(), Some(f.text()))]))
    },
    RememberSettings: Settings(SettingsChange::Remember { .. }) => {
        Settings(SettingsChange::Remember { node: f.below(5), values: vec![(f.setting(), f.text())] })
    },
    ProtectedBackups: ProtectedBackups(_) => {
        let losses = vec![(f.below(900), f.below(900))];
        ProtectedBackups(state::ProtectionReport { directory: f.text(), at: f.time(), losses })
    },
    BackupFindings: BackupFindings(_) => {
        let folders = vec![(f.below(900), f.text())];
        BackupFindings(state::BackupFindings { directory: f.text(), at: f.time(), damaged_files: f.below(3), folders })
    },
}

/// Draws a command's origin: who asked for it, and when. Origins need feature level 8 or higher.
pub fn origin(state: &dyn StateStore, draw: &mut Draw) -> Origin {
    let f = &mut Fields { state, draw };
    let login = Actor::Login(f.number());
    let key = Actor::AccessKey { id: f.text(), name: f.name() };
    let actor = f.draw.pick(&[Actor::Unknown, Actor::Board, login, key, Actor::Rule, Actor::Backup]);
    let media = f.one_in(2).then(|| (0..3).filter_map(|ordinal| Some((ordinal, f.media()?))).collect());
    Origin { actor, is_admin: f.one_in(2), at: f.time(), media }
}
