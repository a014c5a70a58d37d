//! Logins, their revocation, and the last use of credentials.

use replica::{
    AuthorityRecord, LEVEL, Operation, TokenGrant, TokenRecord, TrustChange, WallTime,
    state::{
        self, AccessChange, AccessKey, AccessRole, Credential, LOGINS_MAX, Login, LoginChange,
        ObjectOutcome::{self, Changed, SourceChanged, TooMany, Unchanged},
        Outcome, UsedCredential,
    },
};
use storage::MemState;

use super::fixture::{apply_as, run};

const TOKEN: [u8; 8] = [7; 8];
const AT: WallTime = WallTime { ms: 5, is_certain: true };
const YEAR_S: u64 = 365 * 86_400;

fn authority(number: u8) -> AuthorityRecord {
    AuthorityRecord { hash: [number; 32], cert: vec![number], key: vec![number] }
}

/// The state of a closed cluster at the newest feature level, with authority 1 and the client token `TOKEN`.
fn closed_cluster() -> MemState {
    let store = MemState::new();
    run(&store, Operation::Level(LEVEL));
    run(&store, Operation::Trust(TrustChange::Found { authority: authority(1), voters_wanted: 3, at: 0 }));
    let grants = TokenGrant::NamedClient { role: 1, prefix: Vec::new(), name: "laptop".into() };
    let token = TokenRecord { id: TOKEN, secret_hash: [0; 32], grants, expires: None, uses_left: None };
    run(&store, Operation::Trust(TrustChange::AddToken(token)));
    store
}

/// A login signed by authority 1, valid for the cluster's first year.
fn login(id: u64) -> Login {
    Login {
        id,
        name: "laptop".into(),
        role: 1,
        prefix: Vec::new(),
        created: AT,
        revoked: None,
        token: None,
        valid_until: YEAR_S,
        authority: [1; 32],
    }
}

fn issue_by_token(id: u64) -> LoginChange {
    LoginChange::Issue(Login { token: Some(TOKEN), ..login(id) })
}

fn outcome(store: &MemState, operation: Operation) -> ObjectOutcome {
    match run(store, operation) {
        Outcome::Object(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn change(store: &MemState, change: LoginChange) -> ObjectOutcome {
    outcome(store, Operation::Login(change))
}

fn is_revoked(store: &MemState, id: u64) -> bool {
    state::login(store, id).unwrap().is_some_and(|login| login.revoked.is_some())
}

#[test]
fn nothing_takes_a_revocation_back() {
    let store = closed_cluster();
    assert_eq!(change(&store, issue_by_token(1)), Changed);
    let known = state::login(&store, 1).unwrap().unwrap();
    let revoke = LoginChange::Revoke { login: known, at: AT, with_token: true };
    assert_eq!(apply_as(&store, None, Operation::Login(revoke)).revoked_logins, [1]);

    assert_eq!(change(&store, LoginChange::Issue(login(1))), Unchanged, "a renewal");
    assert_eq!(outcome(&store, Operation::Used { used: UsedCredential::Login(login(1)), at: AT }), Unchanged);
    change(&store, LoginChange::Restore(vec![login(1)]));
    assert!(is_revoked(&store, 1));
    assert_eq!(change(&store, issue_by_token(2)), SourceChanged, "an admission that had begun");
}

#[test]
fn restore_keeps_revocations_of_any_authority() {
    let store = closed_cluster();
    change(&store, issue_by_token(1));
    let foreign = |id, revoked| Login { authority: [9; 32], revoked, ..login(id) };
    change(
        &store,
        LoginChange::Restore(vec![foreign(1, Some(AT)), foreign(2, Some(AT)), foreign(3, None), login(4)]),
    );
    assert!(is_revoked(&store, 1) && is_revoked(&store, 2));
    assert_eq!([2, 3, 4].map(|id| state::is_listed(&store, id).unwrap()), [true, false, true]);
}

#[test]
fn full_table_drops_only_logins_that_cannot_be_valid() {
    let expire = vec![TrustChange::Time { at: 2 * YEAR_S }];
    let rotate = vec![
        TrustChange::AddAuthority(authority(2)),
        TrustChange::ShowNewest,
        TrustChange::DropAuthority { hash: [1; 32] },
    ];

    for changes in [expire, rotate] {
        let store = closed_cluster();
        let token = state::token(&store, TOKEN).unwrap().unwrap();
        let all = (1..=LOGINS_MAX as u64).map(|id| Login { revoked: Some(AT), ..login(id) });
        assert_eq!(change(&store, LoginChange::Restore(all.collect())), Changed);

        let new = || LoginChange::Issue(Login { token: Some(TOKEN), valid_until: 9 * YEAR_S, ..login(0) });
        let older = UsedCredential::Login(login(u64::MAX));
        assert_eq!(outcome(&store, Operation::Used { used: older, at: AT }), Changed, "the reserve");

        for step in changes {
            run(&store, Operation::Trust(TrustChange::AddToken(token.clone())));
            assert_eq!(change(&store, new()), TooMany);
            assert!(is_revoked(&store, 1));
            run(&store, Operation::Trust(step));
        }

        assert_eq!(change(&store, new()), Changed);
        assert_eq!(state::logins(&store).unwrap().len(), 1);
        assert_eq!(state::last_use(&store, &Credential::Login(u64::MAX)).unwrap(), None);
    }
}

#[test]
fn last_use_ends_with_its_access_key() {
    let store = closed_cluster();
    let used = || outcome(&store, Operation::Used { used: UsedCredential::AccessKey("RK1".into()), at: AT });
    let last = || state::last_use(&store, &Credential::AccessKey("RK1".into())).unwrap();
    assert_eq!((used(), last()), (Unchanged, None));

    let key = AccessKey {
        id: "RK1".into(),
        secret: "secret".into(),
        name: "phone".into(),
        role: AccessRole::Read,
        prefix: Vec::new(),
        allow_http: false,
        made: AT,
    };
    run(&store, Operation::Access(AccessChange::Add(key)));
    assert_eq!((used(), last()), (Changed, Some(AT)));

    run(&store, Operation::Access(AccessChange::Revoke { id: "RK1".into() }));
    assert_eq!(last(), None);
}
