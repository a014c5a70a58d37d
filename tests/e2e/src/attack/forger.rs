//! Makes credentials that look like the cluster's, signed by the cluster's own authority or by one that only
//! claims to be it.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use trust::{Authority, Credentials, KeyPair, Principal, Subject, UnixSecs};

use crate::cluster::Cluster;
use crate::deadline::eventually;
use crate::kv::Kv;

use super::AttackHost;

const UP_LIMIT_S: u64 = 30;
const LIFE_S: u64 = 365 * 86_400;
/// The format version of the credentials file that a node writes.
const FORMAT: u32 = 1;

/// A certificate authority whose key the test holds, so that it can issue any credentials.
pub struct Forger {
    authority: Authority,
    /// Certificates of further authorities that holders of these credentials trust.
    other_authorities: Vec<Vec<u8>>,
}

impl Forger {
    /// Creates the cluster's authority in the test, so that the test has its key. The first board finds
    /// credentials as if it had been interrupted while it created the cluster, and continues from there. Must
    /// be called before the cluster is closed.
    pub async fn of_cluster(cluster: &mut Cluster) -> Forger {
        let node = &mut cluster.nodes[0];
        let attack_host = AttackHost {
            network: node.network.clone().expect("it is on a LAN"),
            address: [127, 0, 0, 1].into(),
        };

        // Start the node once, to learn its id.
        node.start();
        // A node that belongs to no cluster answers only on its own board.
        let local_address = format!("127.0.0.1:{}", node.port);
        let ask = || {
            let local_address = local_address.clone();
            attack_host.run(move || async move { Kv::new(&local_address).status().await })
        };
        let node_id = eventually(UP_LIMIT_S, "the first board is up", ask, Result::is_ok)
            .await
            .expect("just checked")
            .node_id;
        assert!(node.stop(rustix::process::Signal::TERM).status.success());

        let cluster_id: [u8; 16] = blake3::hash(cluster.path().as_os_str().as_encoded_bytes()).as_bytes()
            [..16]
            .try_into()
            .expect("16 of 32");
        let authority = Authority::make(cluster_id, cluster.name(), now()).expect("there is randomness");
        let forger = Forger { authority, other_authorities: Vec::new() };
        let credentials = forger.issue(Principal::Node(node_id), now(), LIFE_S);

        let text = |bytes: &[u8]| BASE64.encode(bytes);
        let body = format!(
            "format = {FORMAT}\nformed_id = \"{}\"\ntime_s = {}\nkey = \"{}\"\nleaf = \"{}\"\nauthorities = \
             [\"{}\"]\n[founding]\nauthority_key = \"{}\"\nvoters = 3\n",
            text(&cluster_id),
            now().0,
            text(&credentials.key),
            text(&credentials.leaf),
            text(forger.authority.cert_der()),
            text(forger.authority.key_der()),
        );
        fs::write(cluster.nodes[0].data_dir().join("papers.toml"), body)
            .expect("the data directory is writable");
        forger
    }

    /// Returns a forger whose authority claims the same cluster id, but has another key. Its credentials also
    /// trust the real authority, whose certificate every node shows to anybody.
    pub fn without_the_key(&self) -> Forger {
        let authority =
            Authority::make(self.authority.cluster_id(), "lan", now()).expect("there is randomness");
        Forger { authority, other_authorities: vec![self.authority.cert_der().to_vec()] }
    }

    pub fn cluster_id(&self) -> [u8; 16] {
        self.authority.cluster_id()
    }

    /// Credentials that are valid for a year.
    pub fn credentials_of(&self, who: Principal) -> Credentials {
        self.issue(who, now(), LIFE_S)
    }

    /// Credentials that expired an hour ago.
    pub fn expired_credentials_of(&self, who: Principal) -> Credentials {
        self.issue(who, UnixSecs(now().0 - 7_200), 3_600)
    }

    /// Issues credentials with a new key, which expire `life_s` seconds after `now`.
    fn issue(&self, who: Principal, now: UnixSecs, life_s: u64) -> Credentials {
        let key = KeyPair::make().expect("there is randomness");
        let subject = Subject { cluster_id: self.authority.cluster_id(), who };
        let csr = key.csr().expect("there is randomness");
        let leaf = self.authority.sign(&csr, &subject, now, life_s).expect("it is for its own cluster");
        let authorities = [&[self.authority.cert_der().to_vec()][..], &self.other_authorities].concat();
        Credentials { leaf, key: key.key_der().to_vec(), authorities }
    }

    /// Reads the credentials from a node's disk, as somebody who has stolen its card can.
    pub fn stolen(data_dir: &std::path::Path) -> Credentials {
        let text = fs::read_to_string(data_dir.join("papers.toml"))
            .expect("a node of a closed cluster has credentials");
        let credentials: toml::Table = text.parse().expect("the file is TOML");

        let bytes = |value: &toml::Value| {
            BASE64.decode(value.as_str().expect("the field is a string")).expect("the field is base64")
        };
        let authorities = credentials["authorities"]
            .as_array()
            .expect("authorities are several")
            .iter()
            .map(bytes)
            .collect();
        Credentials { leaf: bytes(&credentials["leaf"]), key: bytes(&credentials["key"]), authorities }
    }
}

fn now() -> UnixSecs {
    UnixSecs(
        std::time::SystemTime::now()
            .duration_since(std::time::SystemTime::UNIX_EPOCH)
            .map_or(0, |since| since.as_secs()),
    )
}
