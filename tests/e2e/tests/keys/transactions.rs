//! Transactions: accounts between which several clients move money while leaders die.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use client::watch::{Watched, What};
use client::{Check, Client, Kind, Transacted, Transaction, Value};
use e2e::{Cluster, Discovery, client, eventually, token_in, within};

use super::{LIMIT_S, TIMEOUT, ready_client, restart_leaders};

const ACCOUNTS: u64 = 8;
/// The opening balance of each account.
const EACH: u64 = 50;
const CLERKS: usize = 6;

#[derive(Default)]
struct Tally {
    paid: AtomicU64,
    refused: AtomicU64,
    unknown: AtomicU64,
}

fn account(number: u64) -> Vec<u8> {
    format!("bank/{number}").into_bytes()
}

/// Returns an account's balance, and a check that it is unchanged. An empty account has no key.
async fn balance(client: &Client, account: &[u8]) -> (u64, Check) {
    match client.get(account).await.expect("the cluster is there") {
        Some(Value::Inline(_, text)) => (number(&text), Check::Value(text)),
        Some(Value::Large(_)) => panic!("a balance is a small value"),
        None => (0, Check::Absent),
    }
}

fn number(text: &[u8]) -> u64 {
    str::from_utf8(text).ok().and_then(|text| text.parse().ok()).expect("an account has a number")
}

fn put(transaction: Transaction, account: &[u8], balance: u64) -> Transaction {
    match balance {
        0 => transaction.delete(account),
        _ => transaction.set(account, balance.to_string()),
    }
}

/// Moves money between two accounts at a time.
async fn clerk(client: Client, seed: u64, tally: Arc<Tally>, stop: Arc<AtomicBool>) {
    let mut random = fastrand::Rng::with_seed(seed);
    while !stop.load(Ordering::Relaxed) {
        let from = random.u64(..ACCOUNTS);
        let to = (from + 1 + random.u64(..ACCOUNTS - 1)) % ACCOUNTS;
        let (from, to) = (account(from), account(to));
        let ((has, from_is), (had, to_is)) = (balance(&client, &from).await, balance(&client, &to).await);
        let sum = random.u64(..=has);
        if sum == 0 {
            continue;
        }

        let pay = Transaction::new().require(&from, from_is).require(&to, to_is);
        let pay = put(put(pay, &from, has - sum), &to, had + sum);
        let count = match client.transact(&pay).await {
            Ok(Transacted::Done { .. }) => &tally.paid,
            Ok(Transacted::ConditionFalse { .. }) => &tally.refused,
            Err(error) if error.kind == Kind::Unknown => &tally.unknown,
            Err(error) => panic!("{error}"),
        };
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Asserts after each revision that the total of all accounts is unchanged. Returns the number of revisions
/// before `bank/closed` was written.
async fn auditor(client: Client, begin: u64) -> usize {
    let mut watch = client.watch(b"bank/", Some(begin));
    let mut accounts: BTreeMap<Bytes, u64> =
        (0..ACCOUNTS).map(|number| (account(number).into(), EACH)).collect();
    let mut revisions = 0;

    loop {
        let changes = match watch.next().await {
            Ok(Watched::Changes(changes)) => changes,
            Err(error) if error.kind == Kind::NotExecuted => continue,
            other => panic!("{other:?}"),
        };

        for together in changes.chunk_by(|a, b| a.revision == b.revision) {
            for change in together {
                match &change.what {
                    What::Put { .. } if change.key == "bank/closed" => return revisions,
                    What::Put { value, .. } => {
                        let value = value.as_ref().expect("it is small");
                        accounts.insert(change.key.clone(), number(value));
                    }
                    What::Deleted(_) => {
                        accounts.remove(&change.key);
                    }
                }
            }

            revisions += 1;
            let revision = together[0].revision;
            assert_eq!(accounts.values().sum::<u64>(), ACCOUNTS * EACH, "revision {revision}: {accounts:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn transfers_survive_leader_kills() {
    let mut cluster = Cluster::of_three("transactions").await;
    let client = ready_client(&cluster).await;
    let open = (0..ACCOUNTS).fold(Transaction::new(), |open, number| put(open, &account(number), EACH));
    let Transacted::Done { revision } = client.transact(&open).await.unwrap() else { panic!("no condition") };

    let (tally, stop) = (Arc::new(Tally::default()), Arc::new(AtomicBool::new(false)));
    let (mut clerks, mut auditors) = (Vec::new(), Vec::new());
    for number in 0..CLERKS {
        let client = cluster.client_at_node(number % 3, TIMEOUT).await;
        clerks.push(tokio::spawn(clerk(client, number as u64, tally.clone(), stop.clone())));
    }
    for node in 0..3 {
        let client = cluster.client_at_node(node, TIMEOUT).await;
        auditors.push(tokio::spawn(auditor(client, revision)));
    }

    restart_leaders(&mut cluster).await;
    let counts = async || [&tally.paid, &tally.refused].map(|count| count.load(Ordering::Relaxed));
    eventually(LIMIT_S, "enough happens to show something", counts, |[paid, refused]| {
        *paid > 100 && *refused > 0
    })
    .await;

    stop.store(true, Ordering::Relaxed);
    for clerk in clerks {
        within(LIMIT_S, "the clerks end", clerk).await.unwrap();
    }
    client.set(b"bank/closed", "1", None).await.unwrap();
    let mut revisions = Vec::new();
    for auditor in auditors {
        revisions.push(within(LIMIT_S, "an auditor sees the end", auditor).await.unwrap());
    }

    let [paid, refused, unknown] =
        [&tally.paid, &tally.refused, &tally.unknown].map(|count| count.load(Ordering::Relaxed));
    println!("{paid} transfers, {refused} refused, {unknown} unknown; revisions seen: {revisions:?}");
    assert!(revisions.iter().all(|seen| *seen == revisions[0]), "the nodes report different histories");
    let done = paid as usize..=(paid + unknown) as usize;
    assert!(done.contains(&revisions[0]), "a transfer was lost or doubled");

    let mut left = 0;
    for number in 0..ACCOUNTS {
        left += balance(&client, &account(number)).await.0;
    }
    assert_eq!(left, ACCOUNTS * EACH);
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cli_txn_is_atomic() {
    let cluster = Cluster::new("transactions-commands", 1, Discovery::Alone).formed().await;
    let client = ready_client(&cluster).await;
    cluster.cli(&["set", "anna", "10"], 0);

    let file = cluster.path().join("pay.txt");
    let text = b"# Anna pays Ben.\nif anna value 10\nif 'b\xffn' absent\nset anna 7\nset 'b\xffn' \"3 \"\n";
    std::fs::write(&file, text).unwrap();
    let pay = ["txn", file.to_str().expect("it is text")];
    assert!(cluster.cli(&pay, 0).contains("committed: 2 sets, 0 deletes"));
    let output = cluster.cli(&[&pay[..], &["-o", "json"]].concat(), 1);
    assert!(output.starts_with(r#"{"key":"anna","line":2,"result":"condition_false"}"#), "{output}");

    let Some(Value::Inline(meta, value)) = client.get(b"b\xffn").await.unwrap() else { panic!("no key") };
    assert_eq!(value, "3 ");
    let Some(Value::Inline(of_anna, value)) = client.get(b"anna").await.unwrap() else { panic!("no key") };
    assert_eq!((of_anna.modify_revision, &value[..]), (meta.modify_revision, &b"7"[..]));
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn login_prefix_is_enforced() {
    let cluster = Cluster::new("transactions-closed", 1, Discovery::Alone).closed().await;
    ready_client(&cluster).await;
    let token = ["token", "new", "--client", "--role", "write", "--prefix", "anna/"];
    let token = token_in(&cluster.cli(&token, 0));
    let (home, address) = (cluster.path().join("anna"), cluster.nodes[0].address());
    std::fs::create_dir_all(&home).unwrap();
    let run = |args: &[&str]| client(&home, &[&["--addr", &address], args].concat());
    assert!(run(&["login", &token]).status.success());

    for (text, code) in [
        ("set anna/a 1\nset ben/a 1", 5),
        ("set anna/a 1\ndelete ben/a", 5),
        ("if ben/a absent\nset anna/a 1", 5),
        ("if anna/a absent\nset anna/a 1", 0),
    ] {
        std::fs::write(home.join("text"), text).unwrap();
        let output = run(&["txn", "text"]);
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(code), "{text}: {printed}");
        assert!(
            code == 0 || printed.contains("bound to keys that begin with \"anna/\""),
            "{text}: {printed}"
        );
    }
    cluster.assert_no_panics();
}
