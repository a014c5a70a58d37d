//! An address where a node may listen: `host:port`, as it is dialled and shown.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address(String);

impl Address {
    /// The URI to dial.
    pub fn uri(&self) -> String {
        format!("http://{}", self.0)
    }

    /// The host's IP address; `None` for a host name, which is not resolved.
    pub fn ip(&self) -> Option<IpAddr> {
        self.0.parse::<SocketAddr>().ok().map(|own| own.ip().to_canonical())
    }

    /// Whether the host is this IP address. A host name never matches.
    pub fn is_at(&self, address: IpAddr) -> bool {
        self.ip() == Some(address.to_canonical())
    }

    /// Whether the host is the address or the name that all boards share.
    pub fn is_shared(&self, shared: &config::FailoverConfig) -> bool {
        let is_named = |name: &String| self.0.to_ascii_lowercase().starts_with(&format!("{name}.local:"));
        shared.address.is_some_and(|address| self.is_at(address.into()))
            || shared.name.as_ref().is_some_and(is_named)
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Address {
        // An IPv4 client on a dual-stack listener appears as ::ffff:a.b.c.d.
        Address(SocketAddr::new(address.ip().to_canonical(), address.port()).to_string())
    }
}

impl From<&discovery::Peer> for Address {
    fn from(peer: &discovery::Peer) -> Address {
        Address(peer.to_string())
    }
}

impl From<String> for Address {
    fn from(remembered: String) -> Address {
        Address(remembered)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
