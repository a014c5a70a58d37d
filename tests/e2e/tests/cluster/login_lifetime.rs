//! How long logins last, and what happens when their records fill the table.

use std::time::Duration;

use client::{ExportLoginRequest, Login, admission::log_in_locally};
use e2e::{Cluster, Discovery, Kv, TlsClient, client, eventually, expect_exit, token_in};
use proto::v1;

const TIMEOUT: Duration = Duration::from_secs(60);
const DAY_S: u64 = 86_400;
const CENTURY_DAYS: u64 = 36_500;
const LOGINS_MAX: u64 = 4_096;

/// The lifetime of the certificate that a renewal returns.
async fn renewed_days(cluster: &Cluster, login: &Login) -> u64 {
    let kv = Kv::with_tls(&cluster.nodes[0].address(), &TlsClient::of(login));
    let csr = trust::KeyPair::make().unwrap().csr().unwrap().into();
    let leaf = kv.trust().renew(v1::RenewRequest { csr }).await.unwrap().into_inner().leaf;
    (trust::expires(&leaf).unwrap().0 - trust::issued(&leaf).unwrap().0) / DAY_S
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn recorded_login_lasts_a_century_and_that_of_root_a_day() {
    let cluster = Cluster::new("login-life", 1, Discovery::Mdns).closed().await;

    // This login was issued right after `cluster create`.
    let login = cluster.login().unwrap();
    let expires = login.export(ExportLoginRequest::new(cluster.path().join("tls"))).unwrap().expires;
    let expires_s = expires.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    let century_s = cluster.leader_status().await.cluster_time_s + CENTURY_DAYS * DAY_S;
    assert!(expires_s.abs_diff(century_s) < DAY_S, "{expires_s} is not {century_s}");
    let records = cluster.client(TIMEOUT).await.list_logins().await.unwrap();
    assert!(records[0].valid_until_s.abs_diff(expires_s) < DAY_S, "{records:?}");

    assert_eq!(renewed_days(&cluster, &login).await, CENTURY_DAYS);
    let root = log_in_locally(&cluster.nodes[0].socket(), TIMEOUT).await.unwrap();
    assert_eq!(renewed_days(&cluster, &root).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn full_table_still_revokes_and_a_rotation_makes_room() {
    let cluster = Cluster::new("logins-full", 1, Discovery::Mdns).closed().await;
    let run_as = |name: &str, args: &[&str]| {
        let home = cluster.path().join(name);
        std::fs::create_dir_all(&home).unwrap();
        client(&home, &[&["--addr", &cluster.addresses()], args].concat())
    };
    let log_in = |name: &str| {
        let token = token_in(&cluster.cli(&["token", "new", "--client", "--name", name], 0));
        run_as(name, &["login", &token])
    };
    expect_exit(&log_in("laptop"), 0);

    let admin = cluster.client(TIMEOUT).await;
    let real = admin.list_logins().await.unwrap();
    let unused: Vec<_> = (real.len() as u64..LOGINS_MAX)
        .map(|number| v1::Login { id: u64::MAX - number, name: "unused".into(), ..real[0].clone() })
        .collect();
    admin.restore_logins(&unused).await.unwrap();
    drop(admin);

    cluster.cli(&["login", "revoke", "laptop"], 0);
    assert!(expect_exit(&run_as("laptop", &["list"]), 5).contains("revoked"));
    assert!(expect_exit(&log_in("desk"), 5).contains("maximum of 4096 logins"));

    cluster.cli(&["ca", "rotate"], 0);
    let newest = cluster.leader_status().await.authorities.remove(0);
    let stored = client::Logins::at(cluster.path().join(".config/rusty-kv/logins"));
    let use_login =
        async || cluster.command(&["list"]).status.success() && stored.load()[0].is_signed_by(&newest);
    eventually(60, "the administrator's login is renewed", use_login, |is_renewed| *is_renewed).await;
    cluster.cli(&["ca", "rotate", "--finish"], 0);

    expect_exit(&log_in("desk"), 0);
    expect_exit(&run_as("desk", &["list"]), 0);
    assert!(!cluster.cli(&["login", "list", "--all"], 0).contains("laptop"));
    assert!(!run_as("laptop", &["list"]).status.success(), "it stays locked out without its record");
    cluster.assert_no_panics();
}
