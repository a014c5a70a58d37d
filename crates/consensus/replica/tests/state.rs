//! The key-value state on the in-memory engine: what each command does, what reads find, and that a state
//! depends only on its log.

use std::sync::Arc;

use raft::{Entry, LogId, Membership, NodeId, Payload, Term};
use replica::{
    AuthorityRecord, Command, Condition, KEY_MAX_BYTES, Key, Metadata, Operation, Stamp, TokenGrant,
    TokenRecord, TrustChange, Value,
    state::{self, BlobRef, Meta, Outcome, Rules},
};
use storage::{MemState, Scan, StateStore, Write};

fn key(bytes: &[u8]) -> Key {
    Key::new(bytes).unwrap()
}

fn inline(text: &str) -> Value {
    Value::Inline(text.as_bytes().to_vec())
}

fn blob(name: u8, size: u64) -> Value {
    Value::Blob { hash: [name; 32], size }
}

fn put(name: &[u8], value: Value, condition: Condition) -> Payload {
    command(Operation::Put { key: key(name), value, condition, expires: None })
}

fn delete(name: &[u8], condition: Condition) -> Payload {
    command(Operation::Delete { key: key(name), condition })
}

fn command(operation: Operation) -> Payload {
    Payload::Command(Command { session: None, operation, origin: None }.encode().into())
}

/// Wraps the payloads in entries of term 1 that follow the applied index.
fn entries(store: &MemState, payloads: impl IntoIterator<Item = Payload>) -> Vec<Entry> {
    let next = store.applied().unwrap().index + 1;
    let entry = |(i, payload)| Entry { id: LogId::new(Term(1), next + i as u64), payload };
    payloads.into_iter().enumerate().map(entry).collect()
}

/// Applies one entry and returns its outcome, or `None` if the entry is not a command.
fn run(store: &MemState, payload: Payload) -> Option<Outcome> {
    let applied = state::apply(store, &entries(store, [payload])).unwrap();
    applied.outcomes[0].1
}

fn inline_meta(created: u64, modified: u64, text: &str) -> Meta {
    Meta { created, modified, size: text.len() as u64, blob: None }
}

fn list_keys(store: &MemState, prefix: &[u8], after: &[u8], max_items: usize) -> Vec<Vec<u8>> {
    state::list(store, prefix, after, max_items, usize::MAX)
        .unwrap()
        .into_iter()
        .map(|(name, _)| name)
        .collect()
}

#[test]
fn revisions_record_creation_and_last_write() {
    let store = MemState::new();
    assert_eq!(run(&store, Payload::Noop), None);
    assert_eq!(
        run(&store, put(b"a", inline("one"), Condition::Always)),
        Some(Outcome::Done(Some(inline_meta(2, 2, "one"))))
    );
    assert_eq!(
        run(&store, put(b"a", inline("second"), Condition::Always)),
        Some(Outcome::Done(Some(inline_meta(2, 3, "second"))))
    );

    assert_eq!(run(&store, delete(b"a", Condition::Always)), Some(Outcome::Done(None)));
    assert_eq!(
        run(&store, put(b"a", inline("new"), Condition::Always)),
        Some(Outcome::Done(Some(inline_meta(5, 5, "new"))))
    );
    let record = state::get(&store, &key(b"a")).unwrap().unwrap();
    assert_eq!((record.created, record.modified, record.value), (5, 5, inline("new")));
}

#[test]
fn failed_condition_returns_the_key_unchanged() {
    let store = MemState::new();
    assert_eq!(
        run(&store, put(b"a", inline("x"), Condition::Revision(1))),
        Some(Outcome::ConditionFalse(None))
    );
    assert_eq!(run(&store, delete(b"a", Condition::Revision(1))), Some(Outcome::ConditionFalse(None)));

    assert_eq!(
        run(&store, put(b"a", inline("x"), Condition::Absent)),
        Some(Outcome::Done(Some(inline_meta(3, 3, "x"))))
    );
    assert_eq!(
        run(&store, put(b"a", inline("y"), Condition::Absent)),
        Some(Outcome::ConditionFalse(Some(inline_meta(3, 3, "x"))))
    );
    assert_eq!(
        run(&store, put(b"a", inline("y"), Condition::Revision(2))),
        Some(Outcome::ConditionFalse(Some(inline_meta(3, 3, "x"))))
    );
    assert_eq!(
        run(&store, delete(b"a", Condition::Absent)),
        Some(Outcome::ConditionFalse(Some(inline_meta(3, 3, "x"))))
    );

    assert_eq!(
        run(&store, put(b"a", inline("y"), Condition::Revision(3))),
        Some(Outcome::Done(Some(inline_meta(3, 7, "y"))))
    );
    assert_eq!(run(&store, delete(b"a", Condition::Revision(7))), Some(Outcome::Done(None)));
}

#[test]
fn deleting_what_is_not_there_says_so() {
    let store = MemState::new();
    assert_eq!(run(&store, delete(b"a", Condition::Always)), Some(Outcome::Absent));
    assert_eq!(run(&store, delete(b"a", Condition::Absent)), Some(Outcome::Absent));
}

#[test]
fn within_one_batch_each_entry_sees_those_before_it() {
    let store = MemState::new();
    let batch = entries(
        &store,
        [
            put(b"a", blob(1, 10), Condition::Absent),
            put(b"a", blob(2, 20), Condition::Revision(1)),
            delete(b"a", Condition::Revision(2)),
            put(b"a", inline("x"), Condition::Absent),
        ],
    );

    let applied = state::apply(&store, &batch).unwrap();
    assert!(
        applied.outcomes.iter().all(|(_, outcome)| matches!(outcome, Some(Outcome::Done(_)))),
        "{:?}",
        applied.outcomes
    );
    assert_eq!(state::get(&store, &key(b"a")).unwrap().unwrap().created, 4);
    assert_eq!(state::blobs(&store, None, 9).unwrap(), [], "no reference is left behind");
}

#[test]
fn a_blob_is_listed_once_while_any_key_refers_to_it() {
    let store = MemState::new();
    for (name, value) in
        [(b"a", blob(0xff, 5)), (b"b", blob(0xff, 5)), (b"c", blob(3, 7)), (b"d", blob(4, 8))]
    {
        run(&store, put(name, value, Condition::Always));
    }

    let of = |name: u8, size| BlobRef { hash: [name; 32], size };
    assert_eq!(state::blobs(&store, None, 9).unwrap(), [of(3, 7), of(4, 8), of(0xff, 5)]);
    assert_eq!(state::blobs(&store, None, 1).unwrap(), [of(3, 7)]);
    assert_eq!(state::blobs(&store, Some([3; 32]), 9).unwrap(), [of(4, 8), of(0xff, 5)]);
    assert_eq!(state::blobs(&store, Some([0xff; 32]), 9).unwrap(), []);

    run(&store, delete(b"a", Condition::Always));
    run(&store, put(b"c", inline("small now"), Condition::Always));
    run(&store, put(b"d", blob(4, 8), Condition::Always));
    assert_eq!(state::blobs(&store, None, 9).unwrap(), [of(4, 8), of(0xff, 5)]);

    run(&store, put(b"e", blob(4, 8), Condition::Absent));
    run(&store, put(b"e", blob(5, 1), Condition::Absent));
    assert_eq!(
        state::blobs(&store, None, 9).unwrap(),
        [of(4, 8), of(0xff, 5)],
        "a refused manifest refers to nothing"
    );
}

#[test]
fn a_list_is_paged_in_byte_order_within_its_prefix() {
    let store = MemState::new();
    let all: [&[u8]; 8] = [b"\0", b"a", b"a\0", b"ab", b"a\xff", b"a\xff\xff", b"b", b"\xff\xff"];
    for name in all.iter().rev() {
        run(&store, put(name, inline("v"), Condition::Always));
    }

    assert_eq!(list_keys(&store, b"", b"", 99), all);
    assert_eq!(list_keys(&store, b"a", b"", 99), all[1..6]);
    assert_eq!(list_keys(&store, b"a\xff", b"", 99), all[4..6], "a prefix that ends with the highest byte");
    assert_eq!(list_keys(&store, b"\xff", b"", 99), all[7..]);
    assert_eq!(list_keys(&store, b"\xff\xff", b"", 99), all[7..]);
    assert_eq!(list_keys(&store, b"", b"a", 99), all[2..], "after a key, not from it");
    assert_eq!(list_keys(&store, b"a", b"\0", 99), all[1..6], "after something before the prefix");
    assert!(list_keys(&store, b"a", b"c", 99).is_empty(), "after something after the prefix");
    assert!(list_keys(&store, b"", b"\xff\xff", 99).is_empty());

    let mut paged: Vec<Vec<u8>> = Vec::new();
    loop {
        let after = paged.last().cloned().unwrap_or_default();
        let page = list_keys(&store, b"", &after, 3);
        if page.is_empty() {
            break;
        }
        paged.extend(page);
    }
    assert_eq!(paged, all);
    assert_eq!(state::list(&store, b"", b"", 99, 1).unwrap().len(), 1, "a page holds one key however large");
}

#[test]
fn keys_of_every_length_are_found_again() {
    let store = MemState::new();
    let lengths = [1, 2, 127, 128, 255, 256, 4095, KEY_MAX_BYTES];
    for length in lengths {
        run(&store, put(&vec![0xff; length], inline(&length.to_string()), Condition::Absent));
    }

    for length in lengths {
        let record = state::get(&store, &key(&vec![0xff; length])).unwrap().unwrap();
        assert_eq!(record.value, inline(&length.to_string()));
    }
    assert_eq!(list_keys(&store, &[0xff; 4095], b"", 99).len(), 2);
    assert_eq!(list_keys(&store, b"", &[0xff; 4095], 99).len(), 1);
}

#[test]
fn recovery_restores_a_removed_member() {
    let store = MemState::new();
    let of = |ids: &[u64]| Payload::Membership(Membership::of_voters(ids.iter().copied().map(NodeId)));
    let removed = |store: &MemState| [1, 2, 3].map(|id| state::is_removed(store, NodeId(id)).unwrap());
    run(&store, of(&[1, 2, 3]));
    run(&store, of(&[1, 2]));
    assert_eq!(removed(&store), [false, false, true]);
    run(&store, of(&[3]));
    assert_eq!(removed(&store), [true, true, false]);
}

#[test]
fn state_is_independent_of_batching_and_crashes() {
    let payloads: Vec<Payload> = (0..300u64)
        .map(|i| match (i * 7 + i / 5) % 6 {
            0 => Payload::Noop,
            1 => delete(&[b'a' + (i % 5) as u8], Condition::Always),
            2 => put(&[b'a' + (i % 5) as u8], blob((i % 3) as u8, i), Condition::Absent),
            3 => put(&[b'a' + (i % 5) as u8], inline("x"), Condition::Revision(i.saturating_sub(3))),
            4 => Payload::Membership(Membership::of_voters([NodeId(i % 4)])),
            _ => put(&[b'a' + (i % 5) as u8], inline(&i.to_string()), Condition::Always),
        })
        .collect();

    let one_by_one = MemState::new();
    let log = entries(&one_by_one, payloads);
    let mut hashes = vec![[0; 32]];
    hashes
        .extend(log.iter().map(|entry| state::apply(&one_by_one, std::slice::from_ref(entry)).unwrap().hash));
    assert!(hashes.windows(2).all(|pair| pair[0] != pair[1]), "each entry leaves its mark");

    for batch in [2, 7, 299, 300] {
        let store = MemState::new();
        let mut crashes = 0;
        while store.applied().unwrap().index < log.len() as u64 {
            let at = store.applied().unwrap().index as usize;
            let applied = state::apply(&store, &log[at..log.len().min(at + batch)]).unwrap();
            assert_eq!(applied.hash, hashes[applied.through.index as usize]);
            if crashes < 10 && at > crashes * 20 {
                crashes += 1;
                if crashes % 2 == 0 {
                    store.flush().unwrap();
                }
                store.crash();
                assert_eq!(
                    state::state_hash(&store).unwrap(),
                    hashes[store.applied().unwrap().index as usize]
                );
            }
        }

        let pairs = |store: &MemState| state::list(store, b"", b"", usize::MAX, usize::MAX).unwrap();
        assert_eq!(pairs(&store), pairs(&one_by_one));
        assert_eq!(state::blobs(&store, None, 99).unwrap(), state::blobs(&one_by_one, None, 99).unwrap());
    }
}

/// During an upgrade, members of both versions apply the same entries and compare their hashes. The numbers
/// are those of the first release.
#[test]
fn level_0_entries_yield_a_stable_state() {
    let authority = AuthorityRecord { hash: [7; 32], cert: vec![1; 30], key: vec![2; 13] };
    let token = TokenRecord {
        id: [3; 8],
        secret_hash: [4; 32],
        grants: TokenGrant::Node,
        expires: Some(900),
        uses_left: Some(2),
    };
    let trust = |change| command(Operation::Trust(change));
    let expiring = Operation::Put {
        key: key(b"c"),
        value: blob(3, 1 << 20),
        condition: Condition::Always,
        expires: Some(300),
    };

    let mut payloads = vec![
        Payload::Noop,
        Payload::Membership(Membership::of_voters([1, 2, 3].map(NodeId))),
        put(b"a", inline("one"), Condition::Always),
        put(b"b/c", blob(1, 70_000), Condition::Absent),
        put(b"b/c", blob(2, 70_001), Condition::Revision(4)),
        put(b"a", inline("two"), Condition::Absent),
        command(expiring),
        put(b"d", blob(3, 1 << 20), Condition::Always),
        delete(b"d", Condition::Always),
        command(Operation::Collect),
        Payload::Membership(Membership::of_voters([1, 2].map(NodeId))),
        trust(TrustChange::Found { authority, voters_wanted: 3, at: 500 }),
        trust(TrustChange::AddToken(token)),
        trust(TrustChange::UseToken { id: [3; 8], at: 600 }),
    ];
    payloads.extend((0..40).map(|i| {
        let stamp = Stamp { session: i % 7, opened: 14, serial: i };
        let operation = Operation::Put {
            key: key(&[b'e' + i as u8 % 3]),
            value: if i % 4 == 0 { blob(i as u8, i) } else { inline("x") },
            condition: Condition::Always,
            expires: None,
        };
        Payload::Command(Command { session: Some(stamp), operation, origin: None }.encode().into())
    }));

    let store = MemState::new();
    let rules = Rules { hash_period: 16, sessions_max: 5, ..Rules::default() };
    let applied = state::apply_by(&rules, &store, &entries(&store, payloads)).unwrap();
    assert_eq!(applied.hashes.last().unwrap().digest, 0x4f07_7e5a_68a0_4b2f);

    assert_eq!(store.get(b"ka").unwrap().unwrap(), [1, 3, 3, 0, 0, 3, b'o', b'n', b'e']);
    let manifest = [&[1, 7, 7, 1, 0xac, 2, 1][..], &[3; 32], &[0x80, 0x80, 0x40]].concat();
    assert_eq!(store.get(b"kc").unwrap().unwrap(), manifest);

    let whole = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
    let mut hasher = blake3::Hasher::new();
    for (key, value) in store.scan(&whole).unwrap() {
        for bytes in [key, value] {
            hasher.update(&(bytes.len() as u64).to_be_bytes()).update(&bytes);
        }
    }
    assert_eq!(hasher.finalize().to_hex()[..16], *"0bdb0a459031addb");
}

#[test]
fn different_write_at_one_index_changes_the_state() {
    let hash_of = |payload| {
        let store = MemState::new();
        state::apply(&store, &entries(&store, [payload])).unwrap().hash
    };
    let all = [
        hash_of(Payload::Noop),
        hash_of(put(b"a", inline("bc"), Condition::Always)),
        hash_of(put(b"ab", inline("c"), Condition::Always)),
        hash_of(put(b"a", blob(1, 1), Condition::Always)),
        hash_of(put(b"a", blob(1, 2), Condition::Always)),
    ];

    for (i, one) in all.iter().enumerate() {
        assert!(!all[i + 1..].contains(one), "{i}");
    }
    assert_eq!(all[0], hash_of(delete(b"a", Condition::Always)), "nothing written is nothing written");
}

#[test]
fn damaged_entries_and_records_are_errors_and_nothing_is_applied() {
    let store = MemState::new();
    run(&store, put(b"a", inline("x"), Condition::Always));
    for bytes in [&b""[..], &[0], &[1], &[2, 0, 1, 1, b'k', 0], &[1, 0, 1, 0, 0], &[0xff; 90]] {
        let good = put(b"b", inline("y"), Condition::Always);
        let batch = entries(&store, [good, Payload::Command(Arc::from(bytes))]);
        let error = state::apply(&store, &batch).unwrap_err().to_string();
        assert!(error.contains("malformed command"), "{error}");
        assert_eq!(store.applied().unwrap().index, 1);
        assert_eq!(state::get(&store, &key(b"b")).unwrap(), None);
    }

    for record in [&b""[..], &[9], &[1, 1], &[1, 1, 1, 0, 0, 1, b'x', 0]] {
        store.write(&[Write::Put(b"kbad".to_vec(), record.to_vec())], LogId::new(Term(1), 1)).unwrap();
        let error = state::get(&store, &key(b"bad")).unwrap_err().to_string();
        assert!(error.contains("malformed record") && error.contains("newer"), "{error}");
        assert!(state::list(&store, b"", b"", 9, 999).is_err());
        assert!(state::apply(&store, &entries(&store, [delete(b"bad", Condition::Always)])).is_err());
    }

    store.write(&[Write::Put(b"r12".to_vec(), b"34".to_vec())], LogId::new(Term(1), 1)).unwrap();
    assert!(state::blobs(&store, None, 9).is_err());
    store.write(&[Write::Put(b"mtally".to_vec(), b"34".to_vec())], LogId::new(Term(1), 1)).unwrap();
    assert!(state::state_hash(&store).is_err());
}

#[test]
#[should_panic(expected = "each once")]
fn an_entry_applied_twice_is_our_own_bug() {
    let store = MemState::new();
    let batch = entries(&store, [Payload::Noop]);
    state::apply(&store, &batch).unwrap();
    let _ = state::apply(&store, &batch);
}

/// The newest changes stay in memory, and their limit counts keys and values only. So a change must not keep
/// an entry alive that is much larger than its value.
#[test]
fn changes_share_only_large_values_with_entries() {
    let store = MemState::new();
    // Returns whether the reported change keeps the entry's buffer alive.
    let kept = |payload: Payload| {
        let Payload::Command(bytes) = payload.clone() else { unreachable!("it is one") };
        let before = Arc::strong_count(&bytes);
        let changes = state::apply(&store, &entries(&store, [payload])).unwrap().changes;
        assert_eq!(changes.keys.len(), 1);
        Arc::strong_count(&bytes) >= before
    };

    assert!(kept(put(b"picture", inline(&"x".repeat(1_000)), Condition::Always)));
    let headers = vec![("x-amz-meta-story".to_owned(), "y".repeat(2_000))];
    let metadata = Metadata { headers, ..Metadata::default() };
    let (key, value, condition) = (key(b"told"), inline("small"), Condition::Always);
    assert!(!kept(command(Operation::Store { key, value, condition, metadata, in_bucket: false })));
}
