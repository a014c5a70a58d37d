//! Finds the buckets that a host name may contain. An S3 client may write `cams.pi1.lan/1.jpg` for
//! `pi1.lan/cams/1.jpg` (virtual-hosted style). The results are only candidates: nothing else in a request
//! shows the style, and a board does not know all of its names.

use std::net::Ipv4Addr;

use node::access::web::authority::DOMAINS;

/// The length limit of a name in DNS.
const HOST_MAX_BYTES: usize = 253;

/// One way to split a host name, at a dot, into a bucket and an endpoint.
#[derive(Debug, PartialEq, Eq)]
pub struct HostSplit {
    pub bucket: String,
    /// Whether the endpoint is an address, or one of the cluster's own names.
    pub is_before_own_name: bool,
}

/// Returns each way to read the header `Host` as a bucket and an endpoint. An address, or one of the
/// cluster's own names by itself, has none.
///
/// `board` has the names of this board, which count as its own in any domain. `shared` is the cluster's name.
/// A bucket often has that name too, so at the start of the host it counts as an own name only in the domains
/// of the certificate.
pub fn splits(host: &str, board: &[&str], shared: Option<&str>) -> Vec<HostSplit> {
    let name = host.split(':').next().unwrap_or_default().trim_end_matches('.').to_ascii_lowercase();
    if name.len() > HOST_MAX_BYTES {
        return Vec::new();
    }

    let is_own = |name: &str| {
        let (first, domain) = name.split_once('.').unwrap_or((name, DOMAINS[0]));
        first == "localhost"
            || board.iter().any(|own| own.eq_ignore_ascii_case(first))
            || shared == Some(first) && DOMAINS.contains(&domain)
            || name.parse::<Ipv4Addr>().is_ok()
    };
    let split = |(dot, _)| {
        let rest: &str = &name[dot + 1..];
        let is_shared = rest.split('.').next() == shared;
        let is_before_own_name = (is_own(rest) || is_shared) && !DOMAINS.contains(&rest);
        HostSplit { bucket: name[..dot].into(), is_before_own_name }
    };

    let splits = name.match_indices('.').map(split);
    splits.filter(|split| split.is_before_own_name || !is_own(&name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn splits_of(host: &str) -> Vec<HostSplit> {
        splits(host, &["pi1", "home"], Some("cams"))
    }

    #[test]
    fn addresses_and_own_names_have_no_bucket() {
        for host in [
            "",
            "nas",
            "PI1.local:50080",
            "pi1.fritz.box",
            "cams.local:50080",
            "cams.home.arpa.",
            "192.168.100.200:50080",
            "[::ffff:10.0.0.1]:50080",
        ] {
            assert_eq!(splits_of(host), [], "{host}");
        }
    }

    #[test]
    fn bucket_before_an_endpoint() {
        for (host, bucket, is_before_own_name) in [
            ("cams.pi1", "cams", true),
            ("Cams.PI1.lan.:50080", "cams", true),
            ("my.cams.pi1.example.com", "my.cams", true),
            ("cams.localhost:50080", "cams", true),
            ("cams.cams.local:50080", "cams", true),
            ("pi1.pi1.lan", "pi1", true),
            ("photos.cams", "photos", true),
            ("cams.10.0.0.1", "cams", true),
            ("cams.nas.lan", "cams", false),
            ("photos.home.arpa", "photos", false),
        ] {
            assert!(
                splits_of(host).contains(&HostSplit { bucket: bucket.into(), is_before_own_name }),
                "{host}"
            );
        }
    }
}
