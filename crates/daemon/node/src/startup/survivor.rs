//! Examines and recovers a stopped node. `storage` handles its files; this module adds what needs their meaning:
//! the members, and the credentials.
//!
//! A closed cluster stays closed. Its authority is in the replicated data, so a node that has lost its
//! credentials signs new ones for itself, and all logins stay valid.

use std::{
    collections::BTreeSet,
    error::Error,
    path::{Path, PathBuf},
};

use config::Config;
use raft::{Entry, LogId, NodeId, Payload};
use replica::{
    Command, NewData, Operation, Value,
    state::{self, Trust, TrustChange},
};
use storage::{BlobHash, DataDir, DatabaseCheck, Examination, RecoveryRequest};
use trust::{Authority, Credentials, KeyPair, NODE_LIFE_S, Principal, Subject, UnixSecs};

use super::{GenerationsFactory, node_name, random, recovered_fences::first_commands};
use crate::access::security::credentials::NodeCredentials;

const CREDENTIALS_FILE: &str = "papers.toml";
/// Older versions gave this name to the credentials of a node that was set aside.
const OLD_CREDENTIALS_FILE: &str = "papers.old";
const PEERS_FILE: &str = "peers.toml";

/// A stopped node from which a cluster may be recovered. Its data directory is locked.
pub struct Survivor<'a> {
    pub data: Examination,
    /// How many values of its database and log are damaged or lack their blob; 0 unless all records were read.
    pub lost_values: u64,
    /// Why no node could run on the kept database, although that opens.
    state_error: Option<String>,
    config: &'a Config,
    generations: GenerationsFactory,
    credentials: StoredCredentials,
}

enum StoredCredentials {
    /// The cluster is open, or no recovery can begin.
    NotNeeded,
    Intact {
        file: PathBuf,
        credentials: NodeCredentials,
    },
    /// They are lost, and this authority signs new ones.
    Replaceable(Trust),
    /// They are lost, and so is the authority.
    Irreplaceable,
}

impl<'a> Survivor<'a> {
    /// Examines the configured data directory, and changes nothing.
    pub fn examine(
        config: &'a Config,
        generations: GenerationsFactory,
        check: DatabaseCheck,
    ) -> Result<Survivor<'a>, storage::Error> {
        let generations_in = |dir: &Path| generations(&Config { data_dir: dir.into(), ..config.clone() });
        let mut data = DataDir::examine(&config.data_dir, &generations_in, check)?;

        let credentials = find_credentials(&config.data_dir, &data)?;
        match &credentials {
            StoredCredentials::Intact { credentials, .. } => data.node = owner_of(credentials),
            StoredCredentials::Replaceable(_) => data.findings.push(
                "The node gets new credentials, because papers.toml is missing or damaged. Logins stay valid.".into(),
            ),
            StoredCredentials::NotNeeded | StoredCredentials::Irreplaceable => {}
        }

        let (lost_blobs, state_error) = match check_state(&data, check) {
            Ok(lost_blobs) => (lost_blobs, None),
            Err(error) => (0, Some(format!("records that a node needs cannot be read ({error})"))),
        };
        if lost_blobs > 0 {
            data.findings.push(format!(
                "Lost: {lost_blobs} large files that are missing or damaged in blobs/. Afterwards, `rusty-kv scrub` \
                 names their keys."
            ));
        }

        let lost_in_log =
            if check == DatabaseCheck::AllRecords { count_lost_blobs_in_log(&data)? } else { 0 };
        if lost_in_log > 0 {
            // Only applying the log would show whether a later entry has deleted the key.
            data.findings.push(format!(
                "Lost: up to {lost_in_log} large files of the latest writes, which are missing or damaged in \
                 blobs/. Afterwards, `rusty-kv scrub` names their keys."
            ));
        }
        let lost_values = lost_blobs + lost_in_log + data.damaged_values();
        Ok(Survivor { data, lost_values, state_error, config, generations, credentials })
    }

    /// Returns why this node cannot be recovered at all; `None` if it can.
    pub fn obstacle(&self) -> Option<&str> {
        if matches!(self.credentials, StoredCredentials::Irreplaceable) {
            return Some("it has neither intact credentials nor a readable authority to sign new ones");
        }
        self.data.obstacle().or(self.state_error.as_deref())
    }

    /// Returns the name under which the node last ran, if it is recorded.
    pub fn name(&self) -> Option<String> {
        node_name::load(&self.config.data_dir)
    }

    /// Returns the members of the old cluster; `None` if they cannot be read.
    pub fn members(&self) -> Option<Vec<NodeId>> {
        let in_state = self.data.state().and_then(|state| state::membership(state).ok().flatten());
        let (_, membership) =
            in_state.into_iter().chain(self.data.membership_in_log()).max_by_key(|(index, _)| *index)?;
        Some(membership.members().collect())
    }

    /// Returns the file with the addresses of the old members.
    pub fn peers_file(&self) -> PathBuf {
        // An interrupted recovery may have moved it back already.
        let in_source = self.data.source.join(PEERS_FILE);
        if in_source.exists() { in_source } else { self.config.data_dir.join(PEERS_FILE) }
    }

    /// Returns the file with which this node proves its identity to the old members, if there is an intact one.
    pub fn credentials_file(&self) -> Option<&Path> {
        if let StoredCredentials::Intact { file, .. } = &self.credentials { Some(file) } else { None }
    }

    /// Makes the node the only voter of a new cluster, and returns the last entry kept. `cluster_name` must be the
    /// name of the old cluster.
    pub fn recover(self, cluster_name: &str) -> Result<LogId, Box<dyn Error>> {
        if let Some(why) = self.obstacle() {
            return Err(storage::Error::Unrecoverable {
                path: self.config.data_dir.clone(),
                why: why.into(),
            }
            .into());
        }

        let new_cluster_id = (u128::from(random()?) << 64 | u128::from(random()?)).to_be_bytes();
        let node = self.data.node.unwrap_or(NodeId(random()?));
        let credentials = match &self.credentials {
            StoredCredentials::Intact { credentials, .. } => Some(credentials.to_text()),
            StoredCredentials::Replaceable(trust) => {
                Some(sign_credentials(trust, node, new_cluster_id)?.to_text())
            }
            StoredCredentials::NotNeeded | StoredCredentials::Irreplaceable => None,
        };

        Ok(self.data.recover(&RecoveryRequest {
            cluster_name,
            new_cluster_id,
            node_if_lost: node,
            credentials: credentials.as_deref().map(str::as_bytes),
            generations: &*(self.generations)(self.config),
            first_commands: &|state, log| first_commands(state, log, crate::clock::now().ms),
            after_step: &|| {},
        })?)
    }
}

/// Reads the records without which no node runs. If `check` asks for all records, returns how many blobs the kept
/// database refers to and the disk lacks; otherwise 0.
fn check_state(data: &Examination, check: DatabaseCheck) -> Result<u64, replica::Error> {
    let Some(state) = data.kept_state() else { return Ok(0) };
    state::position(state)?;
    state::trust(state)?;

    let mut lost_blobs = 0;
    if check == DatabaseCheck::AllRecords {
        for folder in 0..=u8::MAX {
            let blobs = state::blobs_in(state, folder)?;
            lost_blobs +=
                blobs.iter().filter(|blob| data.lacks_blob(&BlobHash(blob.hash), blob.size)).count();
        }
    }
    Ok(lost_blobs as u64)
}

/// Returns how many blobs the disk lacks that only the kept log entries refer to. After a power cut, the newest
/// files are not in the database yet.
fn count_lost_blobs_in_log(data: &Examination) -> Result<u64, storage::Error> {
    let mut lost = BTreeSet::new();
    data.read_entries(|entry| {
        let Payload::Command(bytes) = &entry.payload else { return };
        if let Ok(command) = Command::decode(bytes)
            && let NewData::Value { value: Value::Blob { hash, size }, .. } | NewData::Part { hash, size, .. } =
                command.spec().new_data
            && data.lacks_blob(&BlobHash(hash), size)
        {
            lost.insert(hash);
        }
    })?;

    // `check_state` has counted the blobs of the database.
    if let Some(state) = data.kept_state() {
        lost.retain(|hash| !state::refers_to(state, hash).unwrap_or(false));
    }
    Ok(lost.len() as u64)
}

fn find_credentials(data_dir: &Path, data: &Examination) -> Result<StoredCredentials, storage::Error> {
    let own_file = data.source.join(CREDENTIALS_FILE);
    for file in [own_file.clone(), data_dir.join(CREDENTIALS_FILE), data_dir.join(OLD_CREDENTIALS_FILE)] {
        // The other files may belong to an earlier or a later node of this board, so they need a matching id.
        if let Ok(Some(credentials)) = NodeCredentials::read_only(&file)
            && let Some(owner) = owner_of(&credentials)
            && data.node.map_or(file == own_file, |node| node == owner)
        {
            return Ok(StoredCredentials::Intact { file, credentials });
        }
    }
    if !data.can_begin() {
        return Ok(StoredCredentials::NotNeeded);
    }

    // An authority that later entries replace is good enough: the node renews its certificate once it runs.
    let in_state = data.state().map_or(Ok(None), state::trust);
    let mut trust = in_state.ok().flatten();
    if trust.is_none() {
        data.read_entries(|entry| trust = trust.take().or_else(|| trust_founded_by(&entry)))?;
    }

    Ok(match trust {
        Some(trust) => StoredCredentials::Replaceable(trust),
        None if own_file.exists() => StoredCredentials::Irreplaceable,
        None => StoredCredentials::NotNeeded,
    })
}

/// Returns the node that these credentials name; `None` if no node could start with them.
fn owner_of(credentials: &NodeCredentials) -> Option<NodeId> {
    let now = UnixSecs(credentials.time_s);
    credentials.tls.signer().ok()?;
    trust::server_config(&credentials.tls, std::sync::Arc::new(move || now)).ok()?;

    match credentials.tls.subject().ok()?.who {
        Principal::Node(id) => Some(NodeId(id)),
        Principal::Client { .. } => None,
    }
}

/// Returns the first trust record of a closed cluster, if this entry founds one.
pub(super) fn trust_founded_by(entry: &Entry) -> Option<Trust> {
    let Payload::Command(bytes) = &entry.payload else { return None };
    let Operation::Trust(TrustChange::Found { authority, voters_wanted, at }) =
        Command::decode(bytes).ok()?.operation
    else {
        return None;
    };
    Some(Trust { shown: authority.hash, authorities: vec![authority], voters_wanted, time: at })
}

fn sign_credentials(
    trust: &Trust,
    node: NodeId,
    formed_id: [u8; 16],
) -> Result<NodeCredentials, Box<dyn Error>> {
    let shown = trust.authorities.iter().find(|authority| authority.hash == trust.shown);
    let shown = shown.ok_or("the database lacks the authority that signs for nodes")?;
    let authority = Authority::from_der(&shown.cert, &shown.key)?;

    let key = KeyPair::make()?;
    let subject = Subject { cluster_id: authority.cluster_id(), who: Principal::Node(node.0) };
    let tls = Credentials {
        leaf: authority.sign(&key.csr()?, &subject, UnixSecs(trust.time), NODE_LIFE_S)?,
        key: key.key_der().to_vec(),
        authorities: trust.authorities.iter().map(|authority| authority.cert.clone()).collect(),
    };
    Ok(NodeCredentials { tls, formed_id, time_s: trust.time, founding: None })
}

#[cfg(test)]
mod tests {
    use replica::SuspectReason;

    #[test]
    fn storage_tells_lost_entries_from_a_diverged_state() {
        let only_lacks_entries =
            |reason: SuspectReason| reason.to_string().starts_with(storage::SUSPECT_FOR_LOST_ENTRIES);
        assert_eq!(storage::SUSPECT_FOR_LOST_ENTRIES, "the disk has lost entries", "released files begin so");
        assert!(only_lacks_entries(SuspectReason::Forgot { durable: 1 }));
        assert!(only_lacks_entries(SuspectReason::OldCopy));
        assert!(!only_lacks_entries(SuspectReason::StateDiffers { index: 1 }));
    }
}
