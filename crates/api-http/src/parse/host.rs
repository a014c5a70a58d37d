//! Whether an S3 client may have put a bucket into the host name: `cams.pi1.lan/1.jpg` for
//! `pi1.lan/cams/1.jpg`. Nothing else in a request says so, and a board does not know all of its names.

use std::net::Ipv4Addr;

/// Domains of home networks, in which a device has a name of one label.
const PRIVATE_DOMAINS: [&str; 7] =
    ["local", "lan", "home", "home.arpa", "internal", "localdomain", "fritz.box"];
/// A longer host is no name in DNS.
const HOST_MAX_BYTES: usize = 253;
/// `example.com` is a domain, and `pi1.example.com` a device in it.
const PUBLIC_DEVICE_MIN_LABELS: usize = 3;

/// What follows the part of a host name that may be a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A name of this board, or an address.
    Own,
    /// A device in a home network.
    Private,
    /// A device in another domain, or just a long domain.
    Public,
}

/// Each way to read the header `Host` as a bucket and an endpoint. `own`: the names of this board, without
/// domains. `shared`: the cluster's name. It is often that of a bucket too, so it counts only as an endpoint.
pub fn splits(host: &str, own: &[&str], shared: Option<&str>) -> Vec<(String, Endpoint)> {
    let name = host.split(':').next().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
    let is_own = |name: &str| {
        let first = name.split('.').next().unwrap_or_default();
        first == "localhost"
            || own.iter().any(|own| own.eq_ignore_ascii_case(first))
            || name.parse::<Ipv4Addr>().is_ok()
    };
    if name.len() > HOST_MAX_BYTES || is_own(&name) {
        return Vec::new();
    }
    let split = |(dot, _)| {
        let (bucket, rest): (&str, &str) = (&name[..dot], &name[dot + 1..]);
        let endpoint = match rest.split_once('.') {
            _ if PRIVATE_DOMAINS.contains(&rest) => return None,
            _ if is_own(rest) || rest.split('.').next() == shared => Endpoint::Own,
            Some((_, domain)) if PRIVATE_DOMAINS.contains(&domain) => Endpoint::Private,
            _ if rest.split('.').count() >= PUBLIC_DEVICE_MIN_LABELS => Endpoint::Public,
            _ => return None,
        };
        Some((bucket.to_owned(), endpoint))
    };
    name.match_indices('.').filter_map(split).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_hosts_have_no_bucket() {
        for host in [
            "",
            "pi1",
            "PI1.local:50080",
            "pi1.home.example.com",
            "cams",
            "cams.local:50080",
            "cams.lan",
            "cams.home.arpa.",
            "cams.fritz.box",
            "cams.example.com",
            "192.168.100.200:50080",
            "[::ffff:10.0.0.1]:50080",
        ] {
            assert_eq!(splits(host, &["pi1"], Some("cams")), [], "{host}");
        }
    }

    #[test]
    fn bucket_before_an_endpoint() {
        for (host, bucket, endpoint) in [
            ("cams.pi1", "cams", Endpoint::Own),
            ("Cams.PI1.lan.:50080", "cams", Endpoint::Own),
            ("my.cams.pi1.example.com", "my.cams", Endpoint::Own),
            ("cams.localhost:50080", "cams", Endpoint::Own),
            ("cams.cams.local:50080", "cams", Endpoint::Own),
            ("photos.cams", "photos", Endpoint::Own),
            ("cams.10.0.0.1", "cams", Endpoint::Own),
            ("cams.nas.home.arpa", "cams", Endpoint::Private),
            ("cams.nas.example.com", "cams", Endpoint::Public),
        ] {
            assert!(splits(host, &["pi1"], Some("cams")).contains(&(bucket.into(), endpoint)), "{host}");
        }
    }
}
