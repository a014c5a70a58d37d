//! The command line on other computers, over months, on faulty shares, and with disks that are unplugged.

mod exported_login;
mod long_running;
mod shares;
mod two_logins;
mod unplugged;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn revision_zero_means_absent() {
    let cluster = e2e::Cluster::new("revision-zero", 1, e2e::Discovery::Alone).formed().await;
    let script = cluster.path().join("txn");
    std::fs::write(&script, "if by-txn revision 0\nset by-txn 1\n").unwrap();

    for exit_code in [0, 1] {
        cluster.cli(&["set", "by-set", "1", "--if-revision", "0"], exit_code);
        cluster.cli(&["txn", script.to_str().unwrap()], exit_code);
    }
}
