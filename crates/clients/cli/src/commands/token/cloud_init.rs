//! The options of `token new --cloud-init`.

use std::path::PathBuf;

use discovery::Peer;

const HEADING: &str = "A new board without SSH";
/// The options of `token new` that do not apply to a cloud-init token. Each option below must name them all,
/// because clap drops a requirement that conflicts with a given option.
const CONFLICTING_OPTIONS: [&str; 6] = ["client", "name", "role", "prefix", "literal", "uses"];
const URL_BYTES: usize = 1024;
const HOSTNAME_BYTES: usize = 63;

#[derive(clap::Args)]
pub struct CloudInit {
    /// Print a user-data file for the boot partition of a blank card: the board installs rusty-kv and joins
    /// at its first boot. The token can be used once, and lies on the card until it expires
    #[arg(long, requires = "repo", conflicts_with_all = CONFLICTING_OPTIONS, help_heading = HEADING)]
    pub cloud_init: bool,
    /// The apt repository to install from, as the board reaches it
    #[arg(long, value_name = "URL", value_parser = parse_url)]
    #[arg(requires = "cloud_init", conflicts_with_all = CONFLICTING_OPTIONS, help_heading = HEADING)]
    pub repo: Option<String>,
    /// The repository's rusty-kv.asc or rusty-kv.sources [default: the key that this machine's apt has for
    /// the URL; else the board fetches it, over https only]
    #[arg(long, value_name = "FILE")]
    #[arg(requires = "cloud_init", conflicts_with_all = CONFLICTING_OPTIONS, help_heading = HEADING)]
    pub repo_key: Option<PathBuf>,
    /// The board's host name [default: the one that the card has]
    #[arg(long, value_name = "NAME", value_parser = parse_hostname)]
    #[arg(requires = "cloud_init", conflicts_with_all = CONFLICTING_OPTIONS, help_heading = HEADING)]
    pub hostname: Option<String>,
    /// Members for the board to ask: host, host:port or a comma-separated list [default: found by mDNS]
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    #[arg(requires = "cloud_init", conflicts_with_all = CONFLICTING_OPTIONS, help_heading = HEADING)]
    pub join_addr: Vec<Peer>,
}

/// Checks that the URL of a repository is safe to put into apt's sources, and returns it without trailing
/// slashes.
fn parse_url(text: &str) -> Result<String, String> {
    let url = text.trim_end_matches('/');
    let Some(rest) = ["https://", "http://", "file:///"].iter().find_map(|scheme| url.strip_prefix(scheme))
    else {
        return Err("write https://HOST/PATH, http://HOST/PATH or file:///PATH".into());
    };

    let host = rest.split('/').next().unwrap_or_default();
    if host.is_empty() || host.starts_with(':') {
        return Err("the host is missing".into());
    }
    if host.contains('@') {
        return Err("a user name or password would be readable by everybody on the board".into());
    }

    // apt splits the field at spaces, replaces `$(ARCH)`, and appends paths, which rules out a query.
    if let Some(bad) = url.chars().find(|c| !c.is_ascii_alphanumeric() && !"-._~:/%+=,@[]".contains(*c)) {
        return Err(format!("{bad:?} must be percent-encoded"));
    }
    if url.len() > URL_BYTES {
        return Err(format!("it has more than {URL_BYTES} bytes"));
    }
    if [".sources", ".asc", ".deb"].iter().any(|extension| url.ends_with(extension)) && rest != host {
        return Err("name the directory that contains rusty-kv.sources, not a file".into());
    }

    Ok(url.into())
}

fn parse_hostname(text: &str) -> Result<String, String> {
    let is_valid = (1..=HOSTNAME_BYTES).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        && text.trim_matches('-') == text;
    if !is_valid {
        return Err(format!("a host name must have 1 to {HOSTNAME_BYTES} letters, digits and inner hyphens"));
    }
    Ok(text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        for good in ["https://a.github.io/rusty-kv", "http://[fd00::1]:8000/a%20b", "file:///boot/apt"] {
            assert_eq!(parse_url(&format!("{good}/")).as_deref(), Ok(good));
        }

        let long = format!("http://a/{}", "b".repeat(URL_BYTES));
        let incomplete = ["", "pi1:8000", "ftp://a", "http://", "http:///a", "http://:80", "file://a"];
        let unsafe_for_apt = ["http://a b", "http://a\nTrusted: yes", "http://a/$(ARCH)", "http://a/?b"];
        let other = ["http://u:p@a", "http://a/rusty-kv.sources", "http://a/é", &long];
        for bad in [&incomplete[..], &unsafe_for_apt, &other].concat() {
            assert!(parse_url(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn hostnames() {
        assert_eq!(parse_hostname("pi-4").as_deref(), Ok("pi-4"));
        for bad in ["", "-pi", "pi-", "pi.local", "pi 4", "pi\n", &"p".repeat(64)] {
            assert!(parse_hostname(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn options_belong_together() {
        let parses = |options: &str| {
            let line = format!("rusty-kv token new {options}");
            crate::command().try_get_matches_from(line.split(' ')).is_ok()
        };

        assert!(parses("--client --role read --uses 2"));
        assert!(parses("--cloud-init --repo http://a --ttl 1h --hostname pi4 --join-addr pi1,pi2:7"));
        for bad in ["--cloud-init", "--repo http://a", "--hostname pi4", "--client --repo-key a"] {
            assert!(!parses(bad), "{bad}");
        }
        for other in ["--client", "--uses 2", "--role admin", "--name a", "--prefix a", "--join-addr a;b"] {
            assert!(!parses(&format!("--cloud-init --repo http://a {other}")), "{other}");
        }
    }
}
