//! Links that log a browser in. The session token is in the URL fragment, which browsers never send.

use std::{net::IpAddr, sync::Arc};

use replica::state::AccessKey;

use super::{authority, session_token::SessionToken};
use crate::{Error, Node};

/// Returns a link that logs a browser in with `key` at `address`, which is `host:port`. It uses https, unless
/// the key allows plain http or the address is a loopback one.
pub async fn link(node: &Arc<Node>, key: &AccessKey, address: &str) -> Result<String, Error> {
    let now_s = authority::time(node).await?.0;
    let scheme = if key.allow_http || is_loopback(address) { "http" } else { "https" };
    Ok(format!("{scheme}://{address}/#pass={}", SessionToken::link(key, now_s).text()))
}

/// Whether traffic to this address stays on this board.
fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_on_the_board_itself_a_link_needs_no_https() {
        assert!(is_loopback("127.0.0.1:50080") && is_loopback("[::1]:50080"));
        assert!(!is_loopback("192.168.1.5:50080") && !is_loopback("[fd00::1]:50080"));
        assert!(!is_loopback("pi1.local:50080"));
    }
}
