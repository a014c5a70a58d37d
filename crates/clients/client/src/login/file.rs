//! The credentials of a user of a closed cluster: a key and a certificate, in one file per cluster in the
//! user's configuration directory.
//!
//! Invariants:
//! - The key is made here and is never sent anywhere. Only its owner can read the file. A file that others
//!   can read is refused, as ssh does, because the key may have been copied.
//! - A file that cannot be used is reported, not skipped, so that a user who has logged in is not treated as
//!   one who has not.
//! - Expiry is judged by the time that the cluster last reported, never by this machine's clock.
//! - `Debug` shows no key.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use atomic_file::{FileSync, MODE_PRIVATE, Options, replace_file};
use base64::engine::general_purpose::STANDARD as BASE64;
use base64::{DecodeError, Engine as _};
use discovery::Peer;
use proto::v1;
use serde::{Deserialize, Serialize};
use trust::{Clock, Credentials, KeyPair, Principal, Subject, UnixSecs};

use crate::cluster_id::{ClusterId, matches_cluster};
use crate::error::{Error, Kind};
use crate::home;
use crate::random::random;

/// A larger login file is reported as damaged without being read.
const FILE_MAX_BYTES: u64 = 64 << 10;
/// The bits for the group and for everybody in a file's mode.
const GROUP_AND_OTHER_BITS: u32 = 0o077;
/// The maximum number of addresses that a new login takes from the node's answer.
const ADDRESSES_MAX: usize = 16;
/// The version of the file format.
const FORMAT: u32 = 1;
/// The space that must be free before a token is spent. A login takes less.
const PROBE_BYTES: usize = 8 << 10;

/// A user's login to one cluster.
#[derive(Clone)]
pub struct Login {
    /// The id in the cluster's certificates. After a recovery the nodes report another id.
    pub cluster_id: ClusterId,
    pub cluster_name: String,
    /// The addresses of the cluster's nodes when the user logged in.
    pub peers: Vec<Peer>,
    pub(super) credentials: Credentials,
    /// The cluster time at the last issue or renewal, in seconds since 1970. TLS uses it as the current time.
    time_s: u64,
    /// The directory that the login was read from, if any. Renewals are saved there.
    store: Option<Logins>,
    /// The node's socket, if the login came from there.
    pub(crate) socket: Option<PathBuf>,
}

/// A directory that stores a user's logins, in one file per cluster.
#[derive(Clone, Debug)]
pub struct Logins {
    dir: PathBuf,
}

/// The TOML form of a login. The cluster's id is in the file's name.
#[derive(Serialize, Deserialize)]
struct OnDisk {
    format: u32,
    cluster_name: String,
    addresses: Vec<String>,
    #[serde(flatten)]
    stored: NodeCredentials,
}

/// The fields that a user's login and a node's credentials file have in common. The key and the certificates
/// are in Base64.
#[derive(Serialize, Deserialize)]
struct NodeCredentials {
    time_s: u64,
    key: String,
    leaf: String,
    authorities: Vec<String>,
}

impl NodeCredentials {
    fn credentials(&self) -> Result<Credentials, DecodeError> {
        let decode = |text: &String| BASE64.decode(text);
        Ok(Credentials {
            leaf: decode(&self.leaf)?,
            key: decode(&self.key)?,
            authorities: self.authorities.iter().map(decode).collect::<Result<_, _>>()?,
        })
    }
}

impl Login {
    /// Makes a login from a key and the answer to its certificate request.
    #[doc(hidden)]
    pub fn of(answer: v1::AdmitResponse, key: &KeyPair) -> Result<Login, Error> {
        let bad_answer =
            |why: &str| Error::new(Kind::Verification, format!("the node answered with {why}"), "");
        let certificate = answer.certificate.ok_or_else(|| bad_answer("no certificate"))?;
        let cluster_id = ClusterId::from_wire(&answer.cluster_id).ok_or_else(|| bad_answer("no cluster"))?;

        let login = Login {
            cluster_id,
            cluster_name: answer.cluster_name,
            peers: answer
                .addresses
                .iter()
                .filter_map(|address| address.parse().ok())
                .take(ADDRESSES_MAX)
                .collect(),
            credentials: Credentials {
                leaf: certificate.leaf.to_vec(),
                key: key.key_der().to_vec(),
                authorities: certificate.authorities.iter().map(|authority| authority.to_vec()).collect(),
            },
            time_s: certificate.time_s,
            store: None,
            socket: None,
        };

        match login.check() {
            Ok(()) => Ok(login),
            Err(why) => Err(bad_answer(&format!("an unusable certificate: {why}"))),
        }
    }

    /// Makes a login for a stopped node from the text of `papers.toml` in its data directory. Returns `None`
    /// if the text is invalid. With this login, other nodes report their status and allow nothing else.
    #[doc(hidden)]
    pub fn of_node(credentials_file: &str, cluster_name: &str, peers: Vec<Peer>) -> Option<Login> {
        let stored: NodeCredentials = toml::from_str(credentials_file).ok()?;
        let credentials = stored.credentials().ok()?;
        let cluster_id = ClusterId(credentials.subject().ok()?.cluster_id);
        Some(Login {
            cluster_id,
            cluster_name: cluster_name.into(),
            peers,
            credentials,
            time_s: stored.time_s,
            store: None,
            socket: None,
        })
    }

    /// Checks that the login can be used with the nodes of its cluster.
    fn check(&self) -> Result<(), String> {
        let is_client_of_cluster = matches!(self.credentials.subject(), Ok(Subject { cluster_id, who: Principal::Client { .. } }) if cluster_id == self.cluster_id.0);
        if !is_client_of_cluster {
            return Err("its certificate is for somebody else".into());
        }
        self.tls().map(drop).map_err(|error| error.to_string())
    }

    /// Returns the id by which the cluster lists and revokes this login, or `None` for the login of a node.
    pub fn id(&self) -> Option<u64> {
        match self.credentials.subject().ok()?.who {
            Principal::Client { id, .. } => Some(id),
            Principal::Node(_) => None,
        }
    }

    /// Returns the prefix of the keys that this login reaches; empty if it reaches all.
    pub fn prefix(&self) -> Vec<u8> {
        match self.credentials.subject() {
            Ok(Subject { who: Principal::Client { grant, .. }, .. }) => grant.prefix,
            _ => Vec::new(),
        }
    }

    /// Returns a key that this user may read, whether or not it exists.
    #[doc(hidden)]
    pub fn readable_key(&self) -> Vec<u8> {
        Some(self.prefix()).filter(|prefix| !prefix.is_empty()).unwrap_or_else(|| b"any".into())
    }

    /// Describes the login's role and key prefix, for display.
    pub fn grant(&self) -> String {
        match self.credentials.subject() {
            Ok(Subject { who: Principal::Client { grant, .. }, .. }) if grant.prefix.is_empty() => {
                grant.role.to_string()
            }
            Ok(Subject { who: Principal::Client { grant, .. }, .. }) => {
                format!("{}, keys that begin with {}", grant.role, grant.prefix.escape_ascii())
            }
            _ => "nothing".into(),
        }
    }

    /// Whether one of the login's authorities has this hash.
    pub fn trusts(&self, ca_hash: &[u8; 32]) -> bool {
        self.credentials.authorities.iter().any(|authority| trust::hash_of(authority) == *ca_hash)
    }

    /// Returns whether the certificate should be renewed, judging by a node's status: a twelfth of its
    /// lifetime is over, the newest authority has not signed it, or the cluster's list of authorities has
    /// changed.
    pub fn needs_renewal(&self, status: &v1::StatusResponse) -> bool {
        let own_hashes =
            self.credentials.authorities.iter().map(|authority| trust::hash_of(authority).to_vec());
        let is_old = || self.credentials.renew_at().is_ok_and(|at| at <= UnixSecs(status.cluster_time_s));
        let Some(newest) = status.authorities.first() else { return false };
        !self.is_signed_by(newest)
            || !own_hashes.eq(status.authorities.iter().map(|hash| hash.to_vec()))
            || is_old()
    }

    /// Whether the authority with this hash has signed the certificate.
    pub fn is_signed_by(&self, authority: &[u8]) -> bool {
        self.credentials.signer().is_ok_and(|signer| signer == authority)
    }

    /// Returns this login with a new key and the certificate that a node issued for it. Also replaces the
    /// login's file, if it has one, unless the user has logged out or in again since the file was read.
    #[doc(hidden)]
    pub fn renewed(&self, certificate: v1::Certificate, key: &KeyPair) -> Result<Login, Error> {
        let answer = v1::AdmitResponse {
            certificate: Some(certificate),
            cluster_id: self.cluster_id.0.to_vec().into(),
            cluster_name: self.cluster_name.clone(),
            ..v1::AdmitResponse::default()
        };
        let mut login = Login::of(answer, key)?;
        login.peers.clone_from(&self.peers);
        login.store.clone_from(&self.store);
        login.socket.clone_from(&self.socket);

        if let Some(logins) = &self.store
            && logins.contains(self)
        {
            logins.store(&login)?;
        }
        Ok(login)
    }

    /// Builds the TLS configuration for connections with this login.
    pub fn tls(&self) -> Result<Arc<rustls::ClientConfig>, trust::Error> {
        let now = UnixSecs(self.time_s);
        let clock: Clock = Arc::new(move || now);
        trust::client_config(&self.credentials, clock)
    }
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login")
            .field("cluster_id", &self.cluster_id)
            .field("cluster_name", &self.cluster_name)
            .finish_non_exhaustive()
    }
}

impl Logins {
    /// Returns the current user's logins, or `None` if the user has no home directory.
    pub fn of_user() -> Option<Logins> {
        Some(Logins::at(home::config()?.join("logins")))
    }

    pub fn at(dir: PathBuf) -> Logins {
        Logins { dir }
    }

    /// Returns the usable logins, sorted by cluster id. Unlike `matching`, this skips unusable files.
    pub fn load(&self) -> Vec<Login> {
        self.read_all().into_values().filter_map(Result::ok).collect()
    }

    /// Returns the logins for the wanted cluster, or all logins for `None`. There may be several if `wanted`
    /// is ambiguous. Fails if a file that may be the right one cannot be used.
    pub fn matching(&self, wanted: Option<&str>) -> Result<Vec<Login>, Error> {
        let mut matching = Vec::new();
        let mut unusable = Vec::new();
        for (cluster_id, login) in self.read_all() {
            match login {
                Ok(login) if matches_cluster(wanted, &login.cluster_name, Some(cluster_id)) => {
                    matching.push(login)
                }
                Ok(_) => {}
                Err(error) => unusable.push((cluster_id, error)),
            }
        }

        // An unusable file reveals its cluster's id, but not its name. So it may be the right one if the id
        // matches, or if no usable login does.
        match unusable
            .into_iter()
            .find(|(cluster_id, _)| matching.is_empty() || matches_cluster(wanted, "", Some(*cluster_id)))
        {
            Some((_, error)) => Err(error),
            None => Ok(matching),
        }
    }

    /// Reads every file that is named after a cluster id. An unreadable directory counts as empty.
    fn read_all(&self) -> BTreeMap<ClusterId, Result<Login, Error>> {
        let entries = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let read_entry = |path: PathBuf| {
            let cluster_id = ClusterId::from_hex(path.file_name()?.to_str()?.strip_suffix(".toml")?)?;
            Some((
                cluster_id,
                read(&path, cluster_id).map(|login| Login { store: Some(self.clone()), ..login }),
            ))
        };
        entries.filter_map(|entry| read_entry(entry.path())).collect()
    }

    /// Deletes the file of a login, without revoking it. Returns the path.
    pub fn remove(&self, login: &Login) -> Result<PathBuf, Error> {
        let path = self.path_of(login);
        fs::remove_file(&path)
            .map_err(|error| Error::file(format!("cannot delete {}", path.display()), error))?;
        Ok(path)
    }

    /// Returns whether the cluster's file still holds this login, or a renewal of it.
    fn contains(&self, login: &Login) -> bool {
        read(&self.path_of(login), login.cluster_id).is_ok_and(|stored| stored.id() == login.id())
    }

    fn path_of(&self, login: &Login) -> PathBuf {
        self.dir.join(format!("{}.toml", login.cluster_id))
    }

    /// Makes sure that a login can be stored, before a token is spent on it. Other processes wait here until the
    /// returned lock is dropped.
    pub fn prepare(&self) -> Result<fs::File, Error> {
        let lock = || {
            home::make(&self.dir)?;
            let dir = fs::File::open(&self.dir)?;
            dir.lock()?;

            let probe = self.dir.join(".probe");
            replace(&self.dir, &probe, &[0; PROBE_BYTES])?;
            fs::remove_file(probe).map(|()| dir)
        };
        lock().map_err(|error| Error::file(format!("cannot keep a login in {}", self.dir.display()), error))
    }

    /// Stores a login in place of an earlier one for the same cluster. Returns the path.
    pub fn store(&self, login: &Login) -> Result<PathBuf, Error> {
        let path = self.path_of(login);
        let write_error = |error| Error::file(format!("cannot write {}", path.display()), error);
        home::make(&self.dir).map_err(write_error)?;

        let encode = |bytes: &Vec<u8>| BASE64.encode(bytes);
        let contents = OnDisk {
            format: FORMAT,
            cluster_name: login.cluster_name.clone(),
            addresses: login.peers.iter().map(Peer::to_string).collect(),
            stored: NodeCredentials {
                time_s: login.time_s,
                key: encode(&login.credentials.key),
                leaf: encode(&login.credentials.leaf),
                authorities: login.credentials.authorities.iter().map(encode).collect(),
            },
        };

        let body = toml::to_string(&contents).expect("a login always has a form");
        replace(&self.dir, &path, body.as_bytes()).map_err(write_error)?;
        Ok(path)
    }
}

/// Reads and validates a login file. Refuses a file to which other users have any access.
fn read(path: &Path, cluster_id: ClusterId) -> Result<Login, Error> {
    let shown = path.display();
    let unreadable = |error: io::Error| {
        let next = "fix its ownership, or delete it and log in again: `rusty-kv login TOKEN`";
        Error::new(Kind::File, format!("cannot read the login {shown}: {error}"), next)
    };
    let damaged = |why: &str| {
        let next = "delete it and log in again: `rusty-kv login TOKEN`; `sudo rusty-kv token new --client` \
                    on one of the cluster's boards makes a token";
        Error::new(Kind::File, format!("the login {shown} is damaged: {why}"), next)
    };

    let meta = fs::metadata(path).map_err(unreadable)?;
    let mode = meta.permissions().mode() & 0o777;
    if mode & GROUP_AND_OTHER_BITS != 0 {
        let next = format!(
            "if nobody has read it: chmod 600 {shown}. If somebody may have: do the same, then `rusty-kv \
             logout`, which revokes it, and log in again"
        );
        return Err(Error::new(
            Kind::File,
            format!("the login {shown} is not used, as others can read its key (mode {mode:04o})"),
            next,
        ));
    }
    if meta.len() > FILE_MAX_BYTES {
        return Err(damaged("it is far too large"));
    }

    let text = String::from_utf8(fs::read(path).map_err(unreadable)?)
        .map_err(|_| damaged("it is not UTF-8 text"))?;
    let contents: OnDisk = toml::from_str(&text).map_err(|error| damaged(error.message()))?;
    if contents.format != FORMAT {
        return Err(damaged("it is of a later version of this program"));
    }

    let credentials = contents.stored.credentials().map_err(|error| damaged(&error.to_string()))?;
    let peers = contents.addresses.iter().filter_map(|address| address.parse().ok()).collect();
    let login = Login {
        cluster_id,
        cluster_name: contents.cluster_name,
        peers,
        credentials,
        time_s: contents.stored.time_s,
        store: None,
        socket: None,
    };
    login.check().map_err(|why| damaged(&why))?;
    Ok(login)
}

/// Atomically replaces the file at `path`, which is in `dir`, with one that only its owner can read.
pub(super) fn replace(dir: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!(".{:08x}.tmp", random()));
    let options = Options {
        temporary: &temporary,
        mode: MODE_PRIVATE,
        owner: home::owner_of_new_files(dir)?,
        sync_file: FileSync::All,
        sync_directory: false,
    };
    Ok(replace_file(path, bytes, options)?)
}
