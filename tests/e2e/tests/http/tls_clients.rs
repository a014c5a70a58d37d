//! The authority for https as other TLS libraries see it. The table in `docs/https.md` shows these results.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::web::{Finished, Program};
use e2e::{Cluster, Discovery, eventually, expect_exit, free_ports, required};

use super::files::export_authority;

const CA_FILE: &str = "ca.pem";
/// A name and an address that are reserved for documentation. Clients verify them, but connect only to
/// loopback.
const PUBLIC_NAME: &str = "bank.example";
const PUBLIC_ADDRESS: &str = "203.0.113.7";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Library {
    OpenSsl,
    GnuTls,
    Java,
    Chromium,
    WolfSsl,
    MbedTls,
}

use Library::{Chromium, GnuTls, Java, MbedTls, OpenSsl, WolfSsl};

impl Library {
    /// Prepares a client that trusts [`CA_FILE`].
    fn prepare(self, home: &Path) {
        let package = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
        let script = match self {
            OpenSsl | GnuTls => return,
            Java => r#"javac -d . "$1/Client.java""#,
            WolfSsl => r#"cc -Wall -o wolfssl "$1/wolfssl.c" -lwolfssl"#,
            MbedTls => r#"cc -Wall -o mbedtls "$1/mbedtls.c" -lmbedtls -lmbedx509 -lmbedcrypto"#,
            // As in the manual.
            Chromium => {
                "mkdir -p ~/.pki/nssdb && certutil -d sql:$HOME/.pki/nssdb -A -t C,, -n rusty-kv -i ca.pem"
            }
        };
        Program::at("sh", home).run_ok(&["-ec", script, "sh", &format!("{package}/clients/tls")]);
    }

    /// Whether the client accepts the server at this loopback port as `name`. Panics at any failure other than a
    /// rejected certificate.
    fn accepts(self, home: &Path, name: &str, port: u16) -> bool {
        let (url, port) = (format!("https://{name}:{port}/"), port.to_string());
        let run = |program: &str, args: &[&str]| Program::at(program, home).run(args);
        let own = |program: &str| Program::at(home.join(program), home).run(&[CA_FILE, name, &port]);

        let (finished, rejection) = match self {
            OpenSsl => {
                let args = ["-sS", "-o", "body", "--cacert", CA_FILE, "--connect-to", "::127.0.0.1:", &url];
                (run("curl", &args), "curl: (60)")
            }
            GnuTls => {
                let names = ["--sni-hostname", name, "--verify-hostname", name];
                let args = [&names[..], &["--x509cafile", CA_FILE, "--port", &port, "127.0.0.1"]].concat();
                (run("gnutls-cli", &args), "certificate is NOT trusted")
            }
            Java => (run("java", &["Client", CA_FILE, name, &port]), "handshake: PKIX"),
            WolfSsl => (own("wolfssl"), "Name Constraint error"),
            MbedTls => (own("mbedtls"), "Certificate verification failed"),
            Chromium => {
                // Chromium can resolve no other name, so it makes no requests of its own.
                let rules = format!("--host-resolver-rules=MAP {name} 127.0.0.1, MAP * ~NOTFOUND");
                let quiet =
                    ["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"];
                (run("chromium", &[&quiet[..], &[&rules, "--dump-dom", &url]].concat()), "ERR_CERT_")
            }
        };

        let Finished { status, out, err, .. } = finished;
        if out.contains(rejection) || err.contains(rejection) {
            return false;
        }

        // Chromium also exits with 0 if it could not load the page.
        let is_loaded = self != Chromium || out.contains("<body") && !out.contains("ERR_");
        assert!(status.success() && is_loaded, "{self:?} with {name}: {status}\n{out}{err}");
        true
    }
}

/// Writes the intermediate's certificate and key from a backup, as anybody with a card could.
fn extract_intermediate(cluster: &Cluster, home: &Path) {
    let backup = home.join("backup");
    expect_exit(&cluster.nodes[0].local_cli(&["backup", "--authority", backup.to_str().unwrap()]), 0);
    let file = fs::read_dir(backup.join("authorities")).unwrap().next().unwrap().unwrap().path();
    let saved: serde_json::Value = serde_json::from_slice(&fs::read(file).unwrap()).unwrap();
    let [chain, key] = ["https_certificate", "https_key"].map(|field| saved[field].as_str().unwrap());
    let script = r#"echo "$1" | base64 -d | openssl x509 -inform der -out issuer.pem
                    echo "$2" | base64 -d | openssl pkey -inform der -out issuer.key"#;
    Program::at("sh", home).run_ok(&["-ec", script, "sh", chain, key]);
}

fn home_in(cluster: &Cluster) -> PathBuf {
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    home
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn libraries_trust_nodes_and_enforce_constraints() {
    for program in ["curl", "openssl", "gnutls-cli", "javac", "chromium", "certutil"] {
        required(program);
    }
    let cluster = Cluster::new("http-tls", 1, Discovery::Mdns).serving_http().closed().await;
    let home = home_in(&cluster);
    export_authority(&cluster, &home.join(CA_FILE));

    let libraries = [OpenSsl, GnuTls, Java, Chromium, WolfSsl, MbedTls];
    let (name, port) = (format!("{}.local", cluster.nodes[0].name), cluster.nodes[0].http.unwrap());
    for library in libraries {
        library.prepare(&home);
        assert!(library.accepts(&home, &name, port), "{library:?}");
        let by_address = library.accepts(&home, "127.0.0.1", port);
        println!("{library:?} accepts a node by its address: {by_address}");
        // These two libraries need not accept an address, though later versions may.
        assert!(by_address || matches!(library, WolfSsl | MbedTls), "{library:?}");
    }

    extract_intermediate(&cluster, &home);
    let script = r#"openssl req -x509 -CA issuer.pem -CAkey issuer.key -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
                        -noenc -keyout leaf.key -out leaf.pem -days 2 -config /dev/null -subj "/CN=$1" \
                        -addext extendedKeyUsage=serverAuth ${2:+-addext "subjectAltName=$2"}"#;
    for (name, common_name, alternative_names) in [
        // The control case: it shows that the certificates below are rejected only for their names.
        ("other.local", "a server", "DNS:other.local"),
        (PUBLIC_NAME, "a server", "DNS:bank.example"),
        (PUBLIC_NAME, "a server", "DNS:other.local,DNS:bank.example"),
        (PUBLIC_NAME, PUBLIC_NAME, ""),
        (PUBLIC_ADDRESS, "a server", "IP:203.0.113.7"),
    ] {
        Program::at("sh", &home).run_ok(&["-ec", script, "sh", common_name, alternative_names]);
        let [port] = free_ports();
        let listen = format!("127.0.0.1:{port}");
        let files = ["-cert", "leaf.pem", "-key", "leaf.key", "-cert_chain", "issuer.pem"];
        let _server = Program::at("openssl", &home)
            .start(&[&["s_server", "-www", "-accept", &listen], &files[..]].concat());
        eventually(
            20,
            "the server listens",
            async || std::net::TcpStream::connect(&listen).is_ok(),
            |up| *up,
        )
        .await;

        let accepted: Vec<_> =
            libraries.into_iter().filter(|library| library.accepts(&home, name, port)).collect();
        println!("{name} with CN={common_name} and [{alternative_names}] is accepted by {accepted:?}");
        match name {
            // mbedTLS does not implement name constraints.
            PUBLIC_NAME | PUBLIC_ADDRESS => assert!(accepted.iter().all(|library| *library == MbedTls)),
            _ => assert_eq!(accepted, libraries),
        }
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn rotation_reaches_running_and_returning_nodes() {
    let mut cluster = Cluster::new("http-rotation", 3, Discovery::Peers).serving_http().formed().await;
    let home = home_in(&cluster);
    let curl = Program::find("curl", &home);
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    cluster.cli(&["set", "cams/a", "picture"], 0);

    let login = format!("{}:{}", key.id, key.secret);
    let urls: Vec<_> =
        cluster.nodes.iter().map(|node| format!("https://{}/cams/a", node.http_address())).collect();
    // With this option, Debian 12's curl offers only `http/1.0` by ALPN.
    let get = |ca: &str, url: &str| curl.run(&["-fsS", "--http1.0", "--cacert", ca, "--user", &login, url]);
    export_authority(&cluster, &home.join("old.pem"));
    for url in &urls {
        assert_eq!(get("old.pem", url).assert_success().out, "picture");
    }

    cluster.nodes[2].kill();
    eventually(60, "a leader", async || cluster.command(&["set", "k", "v"]).status.success(), |done| *done)
        .await;
    cluster.cli(&["ca", "rotate", "--https", "--yes"], 0);
    export_authority(&cluster, &home.join("new.pem"));

    cluster.nodes[2].start();
    for url in &urls {
        eventually(30, "the new root", async || get("new.pem", url).out, |out| out == "picture").await;
        get("old.pem", url).assert_failure("(60)");
    }
    cluster.assert_no_panics();
}
