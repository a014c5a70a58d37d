//! Buckets, access keys, the authority for https, the feature level and the time of an open cluster.

use raft::{LogId, Term};
use replica::{
    AuthorityRecord, Command, Error, KEY_MAX_BYTES, LEVEL, Operation, TrustChange, WallTime,
    state::{
        self, ACCESS_KEYS_MAX, AUTHORITY_MAX_BYTES, AccessChange, AccessKey, AccessRole,
        BUCKET_NAME_MAX_BYTES, BUCKETS_MAX, Bucket, BucketChange, BucketRules, CORS_MAX_BYTES, CorsRule,
        ObjectOutcome::{self, BucketNotEmpty, Changed, NoBucket, TooMany, Unchanged},
        Outcome, Upload,
    },
};
use storage::{MemState, StateStore, Write};

use super::fixture::{begin, blob, delete, entries, fixture, inline, make, pairs, put, remove, run};

fn change(store: &MemState, operation: Operation) -> ObjectOutcome {
    match run(store, operation) {
        Outcome::Object(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn access(store: &MemState, access_change: AccessChange) -> ObjectOutcome {
    change(store, Operation::Access(access_change))
}

fn access_key(id: &str) -> AccessKey {
    AccessKey {
        id: id.into(),
        secret: "hush".into(),
        name: "camera".into(),
        role: AccessRole::Add,
        prefix: b"cams/door".to_vec(),
        allow_http: true,
        made: WallTime { ms: 5, is_certain: true },
    }
}

/// An authority whose certificate and private key together have this many bytes.
fn authority(bytes: usize) -> AuthorityRecord {
    AuthorityRecord { hash: [7; 32], cert: vec![1; bytes - 5], key: vec![0xa7; 5] }
}

/// A bucket without rules.
fn plain_bucket(name: &str, made: WallTime) -> Bucket {
    Bucket {
        name: name.into(),
        made,
        rules: BucketRules::default(),
        usage: None,
        is_being_indexed: false,
        evicted_through: 0,
        trash: None,
    }
}

#[test]
fn a_key_belongs_to_the_bucket_before_its_first_slash() {
    let store = MemState::new();
    change(&store, Operation::Bucket(BucketChange::Make { name: "cams".into(), at: WallTime::default() }));

    for (key, belongs) in [
        (&b"cams/front/1.jpg"[..], true),
        (b"/x", false),
        (b"cams", false),
        (b"plain", false),
        (b"\xff/x", false),
    ] {
        assert_eq!(state::has_bucket(&store, key).unwrap(), belongs, "{key:?}");
    }
}

#[test]
fn buckets_are_made_once_and_listed_by_name() {
    let store = MemState::new();
    let at = |ms| WallTime { ms, is_certain: true };
    let make = |name: &str, ms| Operation::Bucket(BucketChange::Make { name: name.into(), at: at(ms) });
    assert_eq!(change(&store, make("docs", 1)), Changed);
    assert_eq!(change(&store, make("cams", 2)), Changed);
    assert_eq!(change(&store, make("docs", 3)), Unchanged);
    let (cams, docs) = (plain_bucket("cams", at(2)), plain_bucket("docs", at(1)));
    assert_eq!(state::buckets(&store).unwrap(), [cams.clone(), docs]);
    assert_eq!(state::bucket(&store, "cams").unwrap(), Some(cams));
    assert_eq!(state::bucket(&store, "cam").unwrap(), None);
}

#[test]
fn only_a_bucket_without_keys_is_removed() {
    let db = fixture();
    for other in ["cams", "cams2/a", "cams.x", "cams-old/a", "cam/a", "docs/cams/a"] {
        run(&db, put(other, inline("its name only begins alike")));
    }
    run(&db, put("cams/a", blob(1)));

    assert_eq!(change(&db, remove("cams")), BucketNotEmpty);
    run(&db, delete("cams/a"));
    assert_eq!(change(&db, remove("cams")), Changed);
    assert_eq!(change(&db, remove("cams")), NoBucket);
    assert_eq!(change(&db, remove("docs")), BucketNotEmpty);
    assert_eq!(state::buckets(&db).unwrap().len(), 1);
}

#[test]
fn cors_rules_are_bounded_and_deleted_with_their_bucket() {
    let store = MemState::new();
    let rules = |origin: &str| vec![CorsRule { origins: vec![origin.into()], ..CorsRule::default() }];
    let set = |rules| change(&store, Operation::Bucket(BucketChange::SetCors { name: "cams".into(), rules }));

    assert_eq!(set(rules("*")), NoBucket);
    change(&store, make("cams"));
    assert_eq!([set(rules("*")), set(rules("*"))], [Changed, Unchanged]);
    assert_eq!(set(rules(&"a".repeat(CORS_MAX_BYTES))), TooMany);
    assert_eq!(state::cors(&store, "cams").unwrap(), rules("*"));
    assert_eq!([set(vec![]), set(vec![]), set(rules("*"))], [Changed, Unchanged, Changed]);

    change(&store, remove("cams"));
    change(&store, make("cams"));
    assert_eq!(state::cors(&store, "cams").unwrap(), []);
}

#[test]
fn buckets_are_limited_in_number_and_their_names_in_length() {
    let store = MemState::new();
    let name = |length| "b".repeat(length);
    assert_eq!(change(&store, make(&name(BUCKET_NAME_MAX_BYTES + 1))), TooMany);
    assert_eq!(change(&store, make(&name(BUCKET_NAME_MAX_BYTES))), Changed);

    for number in 1..BUCKETS_MAX {
        assert_eq!(change(&store, make(&format!("b{number}"))), Changed);
    }
    assert_eq!(change(&store, make("one-more")), TooMany);
    assert_eq!(change(&store, make("b1")), Unchanged, "it is there");
    assert_eq!(state::buckets(&store).unwrap().len(), BUCKETS_MAX);

    change(&store, remove("b1"));
    assert_eq!(change(&store, make("one-more")), Changed);
}

#[test]
fn an_access_key_is_never_overwritten_and_is_gone_when_revoked() {
    let store = MemState::new();
    assert_eq!(access(&store, AccessChange::Add(access_key("b"))), Changed);
    assert_eq!(access(&store, AccessChange::Add(access_key("a"))), Changed);
    let other = AccessKey { secret: "other".into(), role: AccessRole::Write, ..access_key("b") };
    assert_eq!(access(&store, AccessChange::Add(other)), Unchanged);
    assert_eq!(state::access_keys(&store).unwrap(), ["a", "b"].map(access_key));
    assert_eq!(state::access_key(&store, "b").unwrap(), Some(access_key("b")));
    assert_eq!(state::access_key(&store, "").unwrap(), None);

    for outcome in [Changed, Unchanged] {
        assert_eq!(access(&store, AccessChange::Revoke { id: "b".into() }), outcome);
        assert_eq!(state::access_keys(&store).unwrap(), [access_key("a")]);
    }
}

#[test]
fn rotation_replaces_the_secret_once() {
    let store = MemState::new();
    let rotate = |number, secret: &str| {
        let rotation = state::Rotation { number, request: 9, at: WallTime::default() };
        let secret = state::NewSecret(secret.into());
        access(&store, AccessChange::Rotate { id: "a".into(), secret, rotation })
    };

    assert_eq!(rotate(1, "no key"), Unchanged);
    access(&store, AccessChange::Add(access_key("a")));
    assert_eq!([rotate(2, "early"), rotate(1, "one"), rotate(1, "retry")], [Unchanged, Changed, Unchanged]);
    assert_eq!([rotate(2, "two"), rotate(1, "late")], [Changed, Unchanged]);
    assert_eq!(rotate(3, &"s".repeat(512)), TooMany);
    assert_eq!(access(&store, AccessChange::Add(access_key("a"))), Unchanged, "as a restore does");
    assert_eq!(state::access_keys(&store).unwrap(), [AccessKey { secret: "two".into(), ..access_key("a") }]);

    access(&store, AccessChange::Revoke { id: "a".into() });
    assert_eq!(state::last_rotation(&store, "a").unwrap(), None);
}

#[test]
fn logouts_exist_only_as_long_as_their_secret() {
    let store = MemState::new();
    let login = state::BrowserLogin { started_ms: 1, random: 2 };
    let log_out = || {
        let recent = vec![state::Logout { login, until_s: 3, at_s: None }];
        let logouts = state::Logouts { ended_before_ms: 0, recent };
        access(&store, AccessChange::LogOut { id: "a".into(), logouts, now: WallTime::default() })
    };
    let rotation = state::Rotation { number: 1, request: 9, at: WallTime::default() };
    let rotate = AccessChange::Rotate { id: "a".into(), secret: state::NewSecret("new".into()), rotation };

    assert_eq!(log_out(), Unchanged, "there is no such key");
    access(&store, AccessChange::Add(access_key("a")));
    for change in [rotate, AccessChange::Revoke { id: "a".into() }] {
        assert_eq!([log_out(), log_out()], [Changed, Unchanged]);
        assert!(state::logouts(&store, "a").unwrap().has_ended(login));
        access(&store, change);
        assert_eq!(state::logouts(&store, "a").unwrap(), state::Logouts::default());
    }
}

#[test]
fn revoked_ids_stay_revoked_from_level_5() {
    let store = MemState::new();
    let add = |id: &str| access(&store, AccessChange::Add(access_key(id)));
    let add_and_revoke = |id: &str| {
        assert_eq!([add(id), access(&store, AccessChange::Revoke { id: id.into() })], [Changed, Changed]);
    };

    run(&store, Operation::Level(4));
    add_and_revoke("first");
    assert!(pairs(&store).iter().all(|(key, _)| key[0] != b'a'), "nodes of level 4 write no such record");

    run(&store, Operation::Level(5));
    add_and_revoke("first");
    (1..state::REVOKED_KEYS_MAX).for_each(|number| add_and_revoke(&number.to_string()));
    assert_eq!(add("first"), Unchanged);
    assert_eq!(state::access_keys(&store).unwrap(), []);

    add_and_revoke("one more");
    assert_eq!([add("first"), add("1"), add("one more")], [Changed, Unchanged, Unchanged]);
}

#[test]
fn access_keys_are_limited_in_number_and_size() {
    let store = MemState::new();
    let long = |secret: usize, prefix: usize| AccessKey {
        secret: "s".repeat(secret),
        prefix: vec![b'p'; prefix],
        ..access_key("0")
    };

    // The id and the name have 7 bytes.
    for (key, outcome) in
        [(long(506, 0), TooMany), (long(0, KEY_MAX_BYTES + 1), TooMany), (long(505, KEY_MAX_BYTES), Changed)]
    {
        assert_eq!(access(&store, AccessChange::Add(key)), outcome);
    }

    for number in 1..ACCESS_KEYS_MAX {
        assert_eq!(access(&store, AccessChange::Add(access_key(&number.to_string()))), Changed);
    }
    assert_eq!(access(&store, AccessChange::Add(access_key("one more"))), TooMany);
    assert_eq!(state::access_keys(&store).unwrap().len(), ACCESS_KEYS_MAX);

    access(&store, AccessChange::Revoke { id: "7".into() });
    assert_eq!(access(&store, AccessChange::Add(access_key("one more"))), Changed);
}

#[test]
fn the_first_authority_for_https_stays() {
    let store = MemState::new();
    assert_eq!(state::http_authority(&store).unwrap(), None);
    let larger = authority(AUTHORITY_MAX_BYTES + 1);
    assert_eq!(access(&store, AccessChange::Authority(larger)), TooMany);
    assert_eq!(access(&store, AccessChange::Authority(authority(AUTHORITY_MAX_BYTES))), Changed);
    assert_eq!(access(&store, AccessChange::Authority(authority(9))), Unchanged);
    assert_eq!(state::http_authority(&store).unwrap(), Some(authority(AUTHORITY_MAX_BYTES)));
    assert_eq!(state::access_keys(&store).unwrap(), [], "it is no access key");
}

#[test]
fn replacing_the_https_authority_keeps_the_upload_secret() {
    let store = MemState::new();
    let numbered = |n: u8| AuthorityRecord { hash: [n; 32], cert: vec![n], key: vec![n; 40] };
    let replace = |old, new| access(&store, AccessChange::ReplaceAuthority { old: [old; 32], new });
    assert_eq!(replace(1, numbered(2)), Unchanged);
    assert_eq!(state::upload_secret(&store).unwrap(), None);

    access(&store, AccessChange::Authority(numbered(1)));
    // This is how version 0.2 derives the secret.
    let secret = Some(blake3::derive_key("rusty-kv 2026-12-20 ids of uploads in parts", &[1; 40]));
    assert_eq!(state::upload_secret(&store).unwrap(), secret);
    assert_eq!(replace(1, authority(AUTHORITY_MAX_BYTES + 1)), TooMany);

    for old in [1, 2] {
        assert_eq!(replace(old, numbered(old + 1)), Changed);
        assert_eq!(replace(old, numbered(9)), Unchanged, "a repeated request");
        assert_eq!(state::http_authority(&store).unwrap(), Some(numbered(old + 1)));
        assert_eq!(state::upload_secret(&store).unwrap(), secret);
    }
}

#[test]
fn the_level_and_the_clock_never_go_back() {
    let store = MemState::new();
    assert_eq!((state::level(&store).unwrap(), state::cluster_time(&store).unwrap()), (0, 0));
    for (given, at) in [(LEVEL, 200), (LEVEL - 1, 100), (LEVEL, 200)] {
        assert_eq!(run(&store, Operation::Level(given)), Outcome::Housekeeping);
        assert_eq!(run(&store, Operation::Clock { at }), Outcome::Housekeeping);
        assert_eq!((state::level(&store).unwrap(), state::cluster_time(&store).unwrap()), (LEVEL, 200));
    }
}

#[test]
fn an_upload_begins_at_the_time_by_which_it_expires() {
    let began = |store: &MemState| -> Vec<u64> {
        state::uploads(store).unwrap().iter().map(|upload: &Upload| upload.began).collect()
    };

    let open = fixture();
    run(&open, Operation::Clock { at: 77 });
    begin(&open, "cams/a");
    assert_eq!(began(&open), [77]);

    let closed = fixture();
    let found = TrustChange::Found { authority: authority(9), voters_wanted: 3, at: 5 };
    run(&closed, Operation::Trust(found));
    run(&closed, Operation::Clock { at: 77 });
    begin(&closed, "cams/a");
    run(&closed, Operation::Level(2));
    begin(&closed, "cams/b");
    assert_eq!(began(&closed), [5, 77], "members of level 1 take the time of certificates");
}

#[test]
fn neither_debug_output_nor_any_key_shows_a_secret() {
    let store = MemState::new();
    let changes = [AccessChange::Add(access_key("a")), AccessChange::Authority(authority(9))];
    let mut shown = Vec::new();
    for change in changes {
        let command: Command =
            Command { session: None, operation: Operation::Access(change.clone()), origin: None };
        shown.push(format!("{command:?} {command:#?}"));
        assert_eq!(access(&store, change), Changed);
    }
    shown.push(format!("{:?}", state::access_keys(&store).unwrap()));
    shown.push(format!("{:?}", state::http_authority(&store).unwrap()));

    // 167 is 0xa7, the byte of the authority's private key.
    for shown in shown {
        assert!(!shown.contains("hush") && !shown.contains("167"), "{shown}");
        assert!(shown.contains("camera") || shown.contains('7'), "it still says what it is about: {shown}");
    }

    for (name, _) in pairs(&store) {
        run(&store, put(std::str::from_utf8(&name).unwrap(), inline("a key with the bytes of a record")));
    }
    assert_eq!(state::access_keys(&store).unwrap(), [access_key("a")]);
    for (_, record) in state::records(&store, b"", b"", 99, 9_999).unwrap() {
        assert_eq!(record.value, inline("a key with the bytes of a record"));
    }
}

#[test]
fn a_state_of_a_newer_version_is_neither_made_nor_opened() {
    let store = MemState::new();
    run(&store, Operation::Level(LEVEL));
    assert!(state::position(&store).is_ok());

    let newer = Command { session: None, operation: Operation::Level(LEVEL + 1), origin: None };
    let refused = state::apply(&store, &entries(&store, [newer])).unwrap_err();
    assert!(refused.to_string().contains("newer version"), "{refused}");

    let level = Write::Put(b"mlevel".to_vec(), u64::from(LEVEL + 1).to_be_bytes().to_vec());
    store.write(&[level], LogId::new(Term(1), 2)).unwrap();
    assert!(matches!(state::position(&store), Err(Error::TooNew { level }) if level == LEVEL + 1));
}
