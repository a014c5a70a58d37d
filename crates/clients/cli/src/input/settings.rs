//! The settings for this run: defaults, then the user's file, then the environment, then flags; later ones
//! win.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use discovery::{BadPeer, Peer, parse_peers};
use serde::Deserialize;

use crate::{
    input::{
        args::{Global, parse_duration},
        encoding::{decode, lookalike},
    },
    local_node::socket,
    terminal::console::Format,
};
use client::{Error, Kind, Login, Options, home};

#[derive(Clone, Debug)]
pub struct Settings {
    /// The addresses that the user has given; `None` if the nodes have to be found.
    pub peers: Option<Vec<Peer>>,
    pub cluster: Option<String>,
    pub given: GivenOptions,
    /// Whether the command changes data, and so names the cluster that it chooses among several logins.
    pub changes_data: bool,
    /// The login to use in a closed cluster; `None` for the logins that the user has stored.
    pub login: Option<Login>,
    /// Whether addresses are stored for the next time.
    pub remember: bool,
    /// The timeout that the user has given; `None` leaves each command its own default.
    pub timeout: Option<Duration>,
    pub output: Format,
    pub quiet: bool,
}

/// Which options come from the command line or the environment, and not from the user's file.
#[derive(Clone, Copy, Debug, Default)]
pub struct GivenOptions {
    pub addr: bool,
    pub cluster: bool,
}

/// The contents of the user's `client.toml`. Every key is optional.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Defaults {
    addr: Option<String>,
    cluster: Option<String>,
    timeout: Option<String>,
    output: Option<String>,
    quiet: Option<bool>,
}

impl Settings {
    /// Reads the user's file, and merges it with `global`, which holds the flags and the environment.
    pub fn resolve(global: &Global) -> Result<Settings, Error> {
        let path = home::config().map(|config| config.join("client.toml"));
        let file = path.map(|path| read(&path)).transpose()?.unwrap_or_default();
        // A named socket selects the node, so the file's choice of node and cluster does not apply.
        let file = if socket::is_named() { Defaults { addr: None, cluster: None, ..file } } else { file };
        Settings::merge(global, file)
    }

    fn merge(global: &Global, file: Defaults) -> Result<Settings, Error> {
        // An empty variable in the environment means that it is not set.
        let non_empty = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let peers = non_empty(&global.addr).or(file.addr).map(|list| peers_of(&list)).transpose();

        let file_error = |key: &str, why: String| usage(format!("client.toml: {key}: {why}"));
        let timeout = file
            .timeout
            .map(|text| parse_duration(&text))
            .transpose()
            .map_err(|why| file_error("timeout", why))?;
        let output = file.output.map(|text| Format::from_str(&text, false)).transpose();
        let output =
            output.map_err(|_| file_error("output", "unknown format: it must be text or json".into()))?;

        Ok(Settings {
            peers: peers.map_err(|bad| usage(bad.to_string()))?,
            cluster: non_empty(&global.cluster).or(file.cluster),
            given: GivenOptions {
                addr: non_empty(&global.addr).is_some(),
                cluster: non_empty(&global.cluster).is_some(),
            },
            changes_data: false,
            login: None,
            remember: true,
            timeout: global.timeout.or(timeout),
            output: global.format().or(output).unwrap_or_default(),
            quiet: global.quiet || file.quiet.unwrap_or(false),
        })
    }

    /// Returns the options for the client library.
    pub fn options(&self) -> Options {
        let default = Options::default();
        Options {
            timeout: self.timeout.unwrap_or(default.timeout),
            stall: self.timeout.unwrap_or(default.stall),
            cluster: self.cluster.clone(),
            remember: self.remember,
            ..default
        }
    }

    /// Returns how long a job that stores nothing waits for space that other uploads hold.
    pub fn room_timeout(&self) -> Duration {
        self.timeout.unwrap_or(transfer::room_wait::DEFAULT_TIMEOUT)
    }
}

/// Parses a comma-separated list of addresses, and drops duplicates.
fn peers_of(list: &str) -> Result<Vec<Peer>, BadPeer> {
    let mut known = Vec::new();
    let mut is_new = |piece: &&str| match piece.parse::<Peer>() {
        Ok(peer) if known.contains(&peer) => false,
        Ok(peer) => {
            known.push(peer);
            true
        }
        // `parse_peers` below reports what is wrong with it.
        Err(_) => true,
    };

    let unique: Vec<&str> = list.split(',').filter(|piece| is_new(piece)).collect();
    parse_peers(&unique.join(","))
}

/// Reads `client.toml`. A missing file sets nothing.
fn read(path: &Path) -> Result<Defaults, Error> {
    // A home directory that this user may not read, or that is not a directory, contains no settings of
    // theirs.
    if std::fs::metadata(path).is_err() {
        return Ok(Defaults::default());
    }
    let name = path.display();
    let bytes = std::fs::read(path).map_err(|error| Error::file(format!("cannot read {name}"), error))?;
    parse(bytes).map_err(|why| usage(format!("{name}: {why}")))
}

/// Parses `client.toml` as editors save it. A syntax error points out a lookalike character in its line, such
/// as a curly quote.
fn parse(bytes: Vec<u8>) -> Result<Defaults, String> {
    let text = decode(bytes).and_then(|text| String::from_utf8(text).map_err(|_| "is in another encoding"));
    let mut text = text.map_err(|why| format!("it {why}; save it as UTF-8"))?;
    if !text.contains('\n') {
        text = text.replace('\r', "\n");
    }

    toml::from_str(&text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let line = text.lines().nth(before.matches('\n').count()).unwrap_or_default();
        let cause = line.chars().take_while(|c| *c != '#').find_map(lookalike);
        let cause = cause.map(|cause| format!("\nthis line has {cause}; type plain quotes and spaces"));
        format!("{}{}", error.to_string().trim_end(), cause.unwrap_or_default())
    })
}

fn usage(message: String) -> Error {
    Error::new(Kind::Usage, message, "`rusty-kv help` shows what is allowed")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(addr: Option<&str>, timeout: Option<u64>) -> Global {
        Global {
            addr: addr.map(Into::into),
            cluster: None,
            timeout: timeout.map(Duration::from_secs),
            output: None,
            json: false,
            quiet: false,
        }
    }

    fn file(text: &str) -> Defaults {
        toml::from_str(text).unwrap()
    }

    #[test]
    fn the_file_gives_way_to_what_is_given() {
        let full = "addr = 'pi1'\ncluster = 'home'\ntimeout = '3s'\noutput = 'json'\nquiet = true";
        let settings = Settings::merge(&flags(None, None), file(full)).unwrap();
        assert_eq!(settings.peers.unwrap()[0].to_string(), "pi1:50051");
        assert_eq!(
            (settings.cluster.as_deref(), settings.timeout),
            (Some("home"), Some(Duration::from_secs(3)))
        );
        assert_eq!((settings.output, settings.quiet), (Format::Json, true));

        let settings = Settings::merge(&flags(Some("pi2:7,pi3"), Some(9)), file(full)).unwrap();
        assert_eq!(settings.peers.unwrap().len(), 2);
        assert_eq!(settings.timeout, Some(Duration::from_secs(9)));
    }

    #[test]
    fn an_address_that_is_written_twice_counts_once() {
        let peers = Settings::merge(&flags(Some("pi1,http://pi1:50051,pi2,pi1"), None), Defaults::default())
            .unwrap()
            .peers
            .unwrap();
        assert_eq!(peers.iter().map(ToString::to_string).collect::<Vec<_>>(), ["pi1:50051", "pi2:50051"]);
    }

    #[test]
    fn files_as_editors_save_them() {
        let utf16 = "\u{feff}addr = 'pi1'\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [utf16, "\u{feff}addr = 'pi1'\r\n".into(), "# home\raddr = 'pi1'\r".into()] {
            assert_eq!(parse(saved).unwrap().addr.as_deref(), Some("pi1"));
        }

        for (saved, cause) in [
            ("quiet = true\naddr = “pi1”".as_bytes(), "curly quote"),
            ("addr\u{a0}= 'pi1'".as_bytes(), "no-break space"),
            (b"cluster = 'K\xf6ln'", "save it as UTF-8"),
        ] {
            assert!(parse(saved.into()).err().unwrap().contains(cause), "{cause}");
        }
    }

    #[test]
    fn an_empty_variable_is_no_address() {
        assert_eq!(Settings::merge(&flags(Some(""), None), Defaults::default()).unwrap().peers, None);
    }

    #[test]
    fn wrong_settings_name_the_key() {
        for (text, part) in
            [("timeout = '3 weeks'", "timeout"), ("output = 'xml'", "output"), ("addr = 'a b'", "a b")]
        {
            let error = Settings::merge(&flags(None, None), file(text)).unwrap_err();
            assert!(error.kind == Kind::Usage && error.message.contains(part), "{error}");
        }
        assert!(toml::from_str::<Defaults>("adress = 'x'").is_err());
    }
}
