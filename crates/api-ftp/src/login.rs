//! Who comes in: the user name is the id of an access key, and the password is its secret.
//!
//! Beyond this board the secret crosses the network in clear. So it opens nothing there, unless its access
//! key is made for that. Wrong secrets are answered later each time.

use std::{sync::Arc, time::Duration};

use api_http::Visitor;
use node::{
    Node,
    membership::features::is_active,
    requests::{blocking, read_barrier},
};
use replica::state::{self, AccessKey, AccessRole};
use tokio::time::sleep;

use crate::{paths::Root, refusal::Refusal, session::Session};

const FIRST_DELAY_MS: u64 = 500;
const DELAY_MAX_MS: u64 = 10_000;
/// After so many doublings, the delay is as long as it gets.
const DOUBLINGS_MAX: u32 = 5;

/// A client that has logged in.
#[derive(Clone, Debug)]
pub struct Guest {
    pub visitor: Visitor,
    pub root: Root,
}

impl Guest {
    fn new(key: AccessKey) -> Guest {
        let root = Root::of(&key.prefix);
        Guest { visitor: Visitor { key, is_signed: false }, root }
    }

    /// Whether it sees nothing but what it has stored itself.
    pub fn only_adds(&self) -> bool {
        self.visitor.key.role == AccessRole::Add
    }

    /// Whether some keys of the access key are in this folder, or could be.
    pub fn reaches(&self, folder: &[u8]) -> bool {
        let own = &self.visitor.key.prefix;
        folder.starts_with(own) || own.starts_with(folder)
    }
}

/// The login of one connection.
#[derive(Default)]
pub struct Login {
    /// From USER, for the next PASS.
    id: Option<String>,
    /// How many secrets were wrong.
    wrong: u32,
}

impl Login {
    pub fn user(&mut self, id: String) {
        self.id = Some(id);
    }

    /// Every failure has the same reply, which reveals nothing about the secret. The log has the reason.
    pub async fn pass(&mut self, session: &Session, secret: String) -> Result<Guest, Refusal> {
        let id = self.id.take().ok_or_else(|| Refusal::new(503, "send USER first"))?;
        let Session { door, from, .. } = session;
        let failed = || Refusal::new(530, "Authentication failed");
        let key = access_key(door.node.clone(), id.clone(), secret).await.map_err(|refusal| {
            door.tell("", *from, &refusal.why);
            failed()
        })?;
        let Some(key) = key else {
            door.node.tls().refused(*from, "a wrong access key or secret, over FTP");
            let delay_ms = (FIRST_DELAY_MS << self.wrong).min(DELAY_MAX_MS);
            self.wrong = (self.wrong + 1).min(DOUBLINGS_MAX);
            sleep(Duration::from_millis(delay_ms)).await;
            return Err(failed());
        };
        if !from.is_loopback() && !key.allow_http {
            let why = "everybody in the network can read the secret of an access key that is used for FTP; \
                       make one with `rusty-kv key new NAME --allow-http`";
            door.tell(&id, *from, why);
            return Err(failed());
        }
        Ok(Guest::new(key))
    }
}

/// The access key with this id, if the secret is right.
async fn access_key(node: Arc<Node>, id: String, secret: String) -> Result<Option<AccessKey>, Refusal> {
    // Older members would end on what is written here.
    if !is_active(&node, 1).await? {
        let why = "not every node of the cluster has the version that this needs; upgrade them all";
        return Err(Refusal::new(451, why));
    }
    read_barrier(&node).await?;
    let state = node.state();
    let found = blocking(move || state::access_key(&*state, &id)).await?;
    // The comparison of two hashes takes the same time wherever the secrets differ.
    Ok(found.filter(|key| blake3::hash(key.secret.as_bytes()) == blake3::hash(secret.as_bytes())))
}
