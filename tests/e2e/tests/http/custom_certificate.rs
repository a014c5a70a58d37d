//! A certificate of the owner's beside the cluster's: chosen by name, reloaded, and an alert if it is bad.

use std::fs;

use e2e::web::Program;
use e2e::{Cluster, Discovery, eventually, required};

const NAME: &str = "cams.example";
const TIMEOUT_S: u64 = 90;
/// Creates the CA `$1.pem` and, through an intermediate, `$1.chain` and `$1.key` with the options in `$2`. The
/// certificate is 80 days old, and valid for `$3` more.
const ISSUE: &str = r#"
    new="openssl req -nodes -newkey"
    curve="ec -pkeyopt ec_paramgen_curve:P-256"
    $new $curve -x509 -subj "/CN=$1" -keyout root.key -out "$1.pem"
    $new $curve -x509 -subj /CN=issuer -CA "$1.pem" -CAkey root.key -keyout issuer.key -out issuer.pem
    $new $2 -subj /CN=cams -addext subjectAltName=DNS:cams.example -keyout "$1.key" -out request
    : >index
    printf '%s\n' '[ca]' default_ca=ca database=index serial=serial new_certs_dir=. default_md=sha256 \
        copy_extensions=copy policy=names '[names]' CN=supplied >ca.cnf
    day() { date -u -d "$1 days" +%y%m%d%H%M%SZ; }
    openssl ca -batch -notext -rand_serial -config ca.cnf -cert issuer.pem -keyfile issuer.key \
        -startdate "$(day -80)" -enddate "$(day "$3")" -in request -out leaf.pem
    cat leaf.pem issuer.pem >"$1.chain"
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn is_served_reloaded_and_watched() {
    required("curl");
    required("openssl");
    let mut cluster = Cluster::new("http-custom", 1, Discovery::Alone).serving_http();
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    cluster.set("RUSTY_KV_NETWORK_HTTPS_CERTIFICATE", home.join("live.chain").to_str().unwrap());
    cluster.set("RUSTY_KV_NETWORK_HTTPS_KEY", home.join("live.key").to_str().unwrap());
    let cluster = cluster.formed().await;
    cluster.access_key("phone", &[]).await;

    for (ca, key, days) in [("old", "rsa:2048", "3"), ("new", "ec -pkeyopt ec_paramgen_curve:P-384", "60")] {
        Program::at("sh", &home).run_ok(&["-ec", ISSUE, "sh", ca, key, days]);
    }

    let (curl, address) = (Program::at("curl", &home), cluster.nodes[0].http_address());
    let accepts = |ca: &str, host: &str| {
        let (to, url) = (format!("::{address}"), format!("https://{host}/"));
        curl.run(&["-fsS", "--cacert", ca, "--connect-to", &to, &url]).status.success()
    };
    let install = |file: &str, part: &str| {
        fs::copy(home.join(format!("{file}.{part}")), home.join("next")).unwrap();
        fs::rename(home.join("next"), home.join(format!("live.{part}"))).unwrap();
    };
    let alerts = async || String::from_utf8(cluster.command(&["alerts"]).stdout).unwrap();
    let shows = async |text: &str| {
        eventually(TIMEOUT_S, text, &alerts, |shown| shown.contains(text)).await;
    };

    // The node has started without the certificate files, and serves the cluster's root without a login.
    shows("live.chain: No such file").await;
    curl.run_ok(&["-fsS", "-o", "cluster.pem", &format!("http://{address}/-/ca.crt")]);
    assert_eq!(fs::read(home.join("cluster.pem")).unwrap(), cluster.command(&["ca", "export"]).stdout);
    assert!(accepts("cluster.pem", "localhost") && !accepts("old.pem", NAME));

    install("old", "key");
    install("old", "chain");
    shows("expires within 3 days").await;
    assert!(accepts("old.pem", NAME));
    assert!(accepts("cluster.pem", "localhost") && accepts("cluster.pem", "127.0.0.1"));

    // A new chain without its key leaves the old certificate in use.
    install("new", "chain");
    shows("the private key does not belong to the certificate").await;
    assert!(accepts("old.pem", NAME));

    install("new", "key");
    eventually(TIMEOUT_S, "both alerts end", &alerts, |shown| !shown.contains("certificate")).await;
    assert!(accepts("new.pem", NAME) && !accepts("old.pem", NAME));
    cluster.assert_no_panics();
}
