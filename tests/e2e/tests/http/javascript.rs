//! The AWS SDK for JavaScript, from another computer, because a board does not limit its own address.

use std::fs;

use e2e::web::{AccessKey, Program};
use e2e::{Cluster, Lan, on_lan};

use super::files::export_authority;

const CLIENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/aws_sdk.cjs");
/// As in the packaged configuration.
pub const HTTP_PORT: u16 = 50_080;

#[test]
#[ignore = "end-to-end"]
fn aws_sdk() {
    on_lan(1, async |lan: Lan| {
        let mut cluster = Cluster::open_on_lan("http-javascript", &lan.boards);
        let home = cluster.path().join("user");
        fs::create_dir(&home).unwrap();
        let node = Program::node("s3", "http", &home);
        cluster.start();
        cluster.settled().await;
        cluster.bucket("photos").await;

        let login = |key: AccessKey| format!("{}:{}", key.id, key.secret);
        let adder = cluster.access_key("inbox", &["--role", "add", "--prefix", "photos/inbox/"]).await;
        let node = node
            .with_key(&cluster.access_key("app", &[]).await)
            .with("ADD_KEY", &login(adder))
            .with("READ_KEY", &login(cluster.access_key("viewer", &["--role", "read"]).await))
            .with("NODE_EXTRA_CA_CERTS", &export_authority(&cluster, &home.join("ca.pem")).to_string_lossy());

        for scheme in ["http", "https"] {
            let endpoint = format!("{scheme}://{}:{HTTP_PORT}", lan.boards[0].address);
            print!("{}", node.run_ok(&[CLIENT, &endpoint, "photos"]));
        }
        cluster.assert_no_panics();
    });
}
