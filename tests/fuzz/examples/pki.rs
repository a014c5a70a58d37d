//! Makes the certificates that the fuzz targets use: `cargo run --release --package fuzz --example pki`.
//!
//! The certificates are kept in the repository. The corpora contain edits of exactly these bytes, so new
//! certificates would make the corpora for certificates useless.

use std::{fs, path::Path};

use trust::{Authority, Grant, KeyPair, Principal, Role, Subject, UnixSecs};

const CLUSTER: [u8; 16] = [7; 16];
const NOW: UnixSecs = UnixSecs(1_800_000_000);
const LIFE_S: u64 = 90 * 86_400;

fn main() {
    let (authority, rogue) = (authority(), authority());
    let (node, client) = (KeyPair::make().unwrap(), KeyPair::make().unwrap());
    let grant = Grant { role: Role::Read, prefix: b"garden/".to_vec() };
    let sign = |by: &Authority, key: &KeyPair, who| {
        let subject = Subject { cluster_id: CLUSTER, who };
        by.sign(&key.csr().unwrap(), &subject, NOW, LIFE_S).unwrap()
    };

    put("authority", authority.cert_der());
    put("authority_key", authority.key_der());
    put("node", &sign(&authority, &node, Principal::Node(1)));
    put("node_key", node.key_der());
    put("client", &sign(&authority, &client, Principal::Client { id: 2, grant }));
    put("client_key", client.key_der());
    put("request", &node.csr().unwrap());
    put("rogue", rogue.cert_der());
    put("rogue_key", rogue.key_der());
    put("rogue_node", &sign(&rogue, &node, Principal::Node(1)));
}

fn authority() -> Authority {
    Authority::make(CLUSTER, "home", NOW).unwrap()
}

/// Writes `pki/NAME.der`.
fn put(name: &str, der: &[u8]) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("pki");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(name).with_extension("der"), der).unwrap();
}
