//! The service `Page`: creates links that log a browser in to the nodes' web page.
//!
//! A link grants the same access as an access key, so only administrators get one.

use node::{
    access::web::{links::link, session_token::LINK_S},
    convert::access_key_to_wire,
    error::malformed,
    net::stream::Reply,
    peers::http_addresses,
};
use proto::v1::{self as wire, page_server};
use store::{AccessKey, AccessRole};
use tonic::{Request, Response};

use super::{Services, access_keys::add_key, convert::api_error};

/// The name of the access key that a link uses if the request names none. The key is created on first use.
const KEY_NAME: &str = "page";

#[tonic::async_trait]
impl page_server::Page for Services {
    async fn new_link(&self, request: Request<wire::NewLinkRequest>) -> Reply<wire::NewLinkResponse> {
        let store = self.handle(&request);
        // Listing the access keys also checks that the caller is an administrator.
        let mut keys = store.access_keys().await.map_err(api_error)?.into_iter();

        let addresses = http_addresses(store.node());
        if addresses.is_empty() {
            let message =
                "this node shows no page, because it does not answer HTTP: set network.http, or ask another";
            return Err(malformed(message).into());
        }

        let id = request.into_inner().key_id;
        let key = if !id.is_empty() {
            keys.find(|key| key.id == id)
                .ok_or_else(|| malformed("there is no such access key; `rusty-kv key list` shows the ids"))?
        } else if let Some(key) = keys.find(is_page_key) {
            key
        } else {
            let new_key = wire::NewAccessKeyRequest { name: KEY_NAME.into(), ..Default::default() };
            add_key(&store, new_key).await?
        };
        if key.role == AccessRole::Add {
            return Err(malformed("this access key only adds files (role add), so it cannot show any").into());
        }

        let mut links = Vec::new();
        for address in addresses {
            links.push(link(store.node(), &key, &address).await?);
        }
        Ok(Response::new(wire::NewLinkResponse {
            links,
            valid_s: LINK_S,
            key: Some(access_key_to_wire(&key)),
        }))
    }
}

/// Returns whether this is an access key as `new_link` creates it. The name alone is not enough: a user may
/// have given it to a key for another purpose, such as plain HTTP.
fn is_page_key(key: &AccessKey) -> bool {
    key.name == KEY_NAME && key.role == AccessRole::Write && key.prefix.is_empty() && !key.allow_http
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services::access_keys::new_key;

    #[test]
    fn only_a_key_that_was_made_for_the_page_is_used_for_it() {
        let key = |name: &str, role: wire::AccessRole, prefix: &[u8]| {
            let role = role.into();
            let prefix = prefix.to_vec().into();
            new_key(wire::NewAccessKeyRequest { name: name.into(), role, prefix, allow_http: false }).unwrap()
        };
        assert!(is_page_key(&key("page", wire::AccessRole::Write, b"")));
        assert!(!is_page_key(&key("phone", wire::AccessRole::Write, b"")));
        assert!(!is_page_key(&key("page", wire::AccessRole::Read, b"")));
        assert!(!is_page_key(&key("page", wire::AccessRole::Write, b"cams/")));
    }
}
