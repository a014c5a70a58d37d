//! The service for the page that nodes show in browsers. It makes links that log a browser in.
//!
//! A link opens what an access key opens, so only administrators get one.

use std::sync::Arc;

use node::{
    Error, Node,
    caller::Caller,
    convert::shown,
    error::{not_executed, rejected},
    membership::features::understood,
    objects,
    peers::http_addresses,
    requests::{blocking, fate_unknown, read_barrier},
    web_access::{links::link, pass::LINK_S},
};
use proto::v1::{self as wire, Reason, page_server};
use replica::{
    Operation,
    state::{self, AccessChange, AccessKey, AccessRole, ObjectOutcome, Outcome},
};
use tonic::{Request, Response, Status};
use trust::Role;

use super::access_keys::new_key;

/// The name of the access key for those who do not choose one.
const KEY_NAME: &str = "page";

#[derive(Clone)]
pub struct PageService {
    node: Arc<Node>,
}

impl PageService {
    pub fn new(node: Arc<Node>) -> PageService {
        PageService { node }
    }

    async fn keys(&self) -> Result<Vec<AccessKey>, Error> {
        read_barrier(&self.node).await?;
        let state = self.node.state();
        blocking(move || state::access_keys(&*state)).await
    }

    /// The access key that is there for the page. Makes it if there is none.
    async fn own_key(&self) -> Result<AccessKey, Error> {
        if let Some(key) = self.keys().await?.into_iter().find(is_own) {
            return Ok(key);
        }
        let key = new_key(wire::NewAccessKeyRequest { name: KEY_NAME.into(), ..Default::default() })?;
        let add = Operation::Access(AccessChange::Add(key.clone()));
        match objects::write(&self.node, add, None).await? {
            Outcome::Object(ObjectOutcome::Changed) => Ok(key),
            Outcome::Object(ObjectOutcome::TooMany) => Err(rejected(
                Reason::Overloaded,
                "there are too many access keys to make one for the page; `rusty-kv key revoke ID` removes \
                 one",
            )),
            Outcome::Object(_) => {
                Err(not_executed(Reason::Busy, "another access key has this id; try again"))
            }
            _ => Err(fate_unknown()),
        }
    }
}

#[tonic::async_trait]
impl page_server::Page for PageService {
    async fn new_link(
        &self,
        request: Request<wire::NewLinkRequest>,
    ) -> Result<Response<wire::NewLinkResponse>, Status> {
        Caller::of(&request).may(Role::Admin, None)?;
        understood(&self.node, 1).await?;
        let addresses = http_addresses(&self.node);
        if addresses.is_empty() {
            return Err(rejected(
                Reason::Malformed,
                "this node shows no page, because it does not answer HTTP: set network.http, or ask another",
            )
            .into());
        }
        let id = request.into_inner().key_id;
        let key = match id.is_empty() {
            true => self.own_key().await?,
            false => self.keys().await?.into_iter().find(|key| key.id == id).ok_or_else(|| {
                rejected(Reason::Malformed, "there is no such access key; `rusty-kv key list` shows the ids")
            })?,
        };
        if key.role == AccessRole::Add {
            return Err(rejected(
                Reason::Malformed,
                "this access key only adds files (role add), so it cannot show any",
            )
            .into());
        }
        let mut links = Vec::new();
        for address in addresses {
            links.push(link(&self.node, &key, &address).await?);
        }
        Ok(Response::new(wire::NewLinkResponse { links, valid_s: LINK_S, key: Some(shown(&key)) }))
    }
}

/// Whoever makes a key of this name for something else, such as one for http, keeps it for that.
fn is_own(key: &AccessKey) -> bool {
    key.name == KEY_NAME && key.role == AccessRole::Write && key.prefix.is_empty() && !key.allow_http
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_key_that_was_made_for_the_page_is_used_for_it() {
        let key = |name: &str, role: wire::AccessRole, prefix: &[u8]| {
            let role = role.into();
            let prefix = prefix.to_vec().into();
            new_key(wire::NewAccessKeyRequest { name: name.into(), role, prefix, allow_http: false }).unwrap()
        };
        assert!(is_own(&key("page", wire::AccessRole::Write, b"")));
        assert!(!is_own(&key("phone", wire::AccessRole::Write, b"")));
        assert!(!is_own(&key("page", wire::AccessRole::Read, b"")));
        assert!(!is_own(&key("page", wire::AccessRole::Write, b"cams/")));
    }
}
