//! The apt repository that a new board installs from, and the key that it trusts for it.
//!
//! Whoever chooses that key is root on the board, so the board fetches it only over https. Of a key file,
//! nothing but public keys is passed on.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use crate::input::encoding::decode;
use client::{Error, Kind};

/// The file that lists the repository on a board, whether it was added by hand, by Ansible or at the first
/// boot.
pub const SOURCES: &str = "/etc/apt/sources.list.d/rusty-kv.sources";
/// The maximum size of a key file or a `.sources` file.
const KEY_FILE_BYTES: u64 = 64 * 1024;
const BEGIN: &str = "-----BEGIN PGP PUBLIC KEY BLOCK-----";
const END: &str = "-----END PGP PUBLIC KEY BLOCK-----";
/// The first byte of a public key packet, in each of its encodings.
const PUBLIC_KEY_TAGS: [u8; 4] = [0x98, 0x99, 0x9a, 0xc6];

pub struct AptRepository {
    /// The repository's URL, without a trailing slash.
    pub url: String,
    pub key: SigningKey,
}

/// How the new board gets the key that signs the repository.
#[derive(Debug, PartialEq)]
pub enum SigningKey {
    /// The key itself, in ASCII armor, which is written into `user-data`.
    Pinned(String),
    /// The board downloads the key from the repository.
    Fetched,
}

impl AptRepository {
    /// Determines the signing key for `url`. It comes from `key_file`, or else from `own_sources`, this
    /// machine's `.sources` file, if that names the same repository. Otherwise the board fetches it, which
    /// needs https.
    pub fn find(url: &str, key_file: Option<&Path>, own_sources: &Path) -> Result<AptRepository, Error> {
        let is_own_repository = || -> Result<bool, Error> {
            let sources = if own_sources.exists() { read(own_sources)? } else { String::new() };
            let mut urls = field(&sources, "URIs").unwrap_or_default().split_whitespace();
            Ok(urls.any(|own| own.trim_end_matches('/') == url))
        };

        let key = match key_file {
            Some(path) => SigningKey::Pinned(key_in(path)?),
            None if is_own_repository()? => SigningKey::Pinned(key_in(own_sources)?),
            None if url.starts_with("https://") => SigningKey::Fetched,
            None => {
                let message = format!(
                    "the key of {url} is unknown: {} does not name that repository, and a board fetches a \
                     key only over https",
                    own_sources.display()
                );
                return Err(no_key_error(message));
            }
        };
        Ok(AptRepository { url: url.into(), key })
    }
}

/// Returns the public keys in a file, or in the file that its field `Signed-By` names.
fn key_in(path: &Path) -> Result<String, Error> {
    let text = read(path)?;
    let keyring = field(&text, "Signed-By").filter(|value| value.starts_with('/')).map(Path::new);
    let keys = match keyring {
        Some(keyring) => public_keys(&read(keyring)?),
        None => public_keys(&text),
    };
    keys.ok_or_else(|| {
        no_key_error(format!("{} has no intact public key in ASCII armor", keyring.unwrap_or(path).display()))
    })
}

fn no_key_error(message: String) -> Error {
    let next = "name the repository's rusty-kv.asc or rusty-kv.sources with --repo-key FILE";
    Error::new(Kind::Usage, message, next)
}

fn read(path: &Path) -> Result<String, Error> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(KEY_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| Error::file(format!("cannot read {}", path.display()), error))?;
    if bytes.len() as u64 > KEY_FILE_BYTES {
        return Err(no_key_error(format!("{} has more than {KEY_FILE_BYTES} bytes", path.display())));
    }
    let bytes = decode(bytes).map_err(|why| no_key_error(format!("{} {why}", path.display())))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the first line of a field's value in a `.sources` file.
fn field<'a>(sources: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = sources.lines().filter_map(|line| line.split_once(':'));
    fields.find(|(field_name, _)| field_name.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

/// Extracts all armored blocks of public keys, without their headers. Returns `None` if there is none, or if
/// one is malformed.
fn public_keys(text: &str) -> Option<String> {
    let mut keys = String::new();
    for block in text.split(BEGIN).skip(1) {
        // A `.sources` file indents the lines, and has a dot for the empty one.
        let lines = block.split_once(END)?.0.lines().map(str::trim);
        let lines: Vec<&str> =
            lines.filter(|line| !["", "."].contains(line) && !line.contains(':')).collect();
        let (data, checksum) = match lines.split_last()? {
            (last, data) if last.len() == "=AAAA".len() && last.starts_with('=') => (data, Some(&last[1..])),
            _ => (&lines[..], None),
        };

        let packets = BASE64_STANDARD.decode(data.concat()).ok()?;
        let crc = BASE64_STANDARD.encode(crc24(&packets));
        if checksum.is_some_and(|given| given != crc) || !PUBLIC_KEY_TAGS.contains(packets.first()?) {
            return None;
        }

        // The checksum is optional since RFC 9580, but GnuPG 2.2 fails on some keys without it.
        keys += &format!("{BEGIN}\n\n{}\n={crc}\n{END}\n", data.join("\n"));
    }

    // A block that has lost its `BEGIN` line was skipped above, but its `END` line gives it away.
    let is_complete = keys.matches(END).count() == text.matches(END).count();
    (is_complete && !keys.is_empty()).then_some(keys)
}

/// The checksum of ASCII armor (RFC 4880, section 6.1).
fn crc24(bytes: &[u8]) -> [u8; 3] {
    let shift = |crc: u32, _| if crc & 0x80_0000 == 0 { crc << 1 } else { crc << 1 ^ 0x186_4cfb };
    let crc = bytes.iter().fold(0xb7_04ce, |crc, byte| (0..8).fold(crc ^ u32::from(*byte) << 16, shift));
    let [_, checksum @ ..] = crc.to_be_bytes();
    checksum
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const URL: &str = "http://pi1:8000";
    /// A throwaway key, as gpg exports it.
    const EXPORTED: [&str; 6] = [
        "mDMEazBRNxYJKwYBBAHaRw8BAQdAoxqR5F0WN2KcQ+GJpEAinbXY0HAGU3J77oS7",
        "BF3Ew2K0EXJ1c3R5LWt2IHBhY2thZ2VziJAEExYIADgWIQSPZroHqLYqDXlC4FRu",
        "ZZS0ncJERgUCazBRNwIbAwULCQgHAgYVCgkICwIEFgIDAQIeAQIXgAAKCRBuZZS0",
        "ncJERu0IAP9le8hnzuOjbD+mV8DJh2MA7CAX0ET/8uiTGQbxZetoPwD/YZ0Am9zd",
        "FQ3mKmehmkUTHoIHNfoNUWiAdADjmNiZzwk=",
        "=Wi8h",
    ];

    fn armor(body: &str) -> String {
        format!("{BEGIN}\n\n{body}\n{END}\n")
    }

    fn key() -> String {
        armor(&EXPORTED.join("\n"))
    }

    #[test]
    fn key_that_has_lost_a_line_is_refused() {
        assert_eq!(public_keys(&key().replace(&format!("{}\n", EXPORTED[2]), "")), None);
        assert_eq!(public_keys(&(key() + &key().replace(BEGIN, ""))), None);
    }

    #[test]
    fn missing_checksum_is_added() {
        assert_eq!(public_keys(&armor(&EXPORTED[..5].join("\n"))), Some(key()));
    }

    #[test]
    fn only_public_keys_are_passed_on() {
        let secret = armor("lFgEAAAA").replace("PUBLIC", "PRIVATE");
        let commented = key().replacen('\n', "\nComment: é\u{2028}\n", 1).replace('\n', "\r\n");
        assert_eq!(public_keys(&format!("{secret}{commented}more")), Some(key()));
        assert_eq!(public_keys(&key().repeat(2)), Some(key().repeat(2)));
        let cut = key().replace(END, "");
        for bad in [secret, cut, armor(""), armor("lFgEAAAA"), armor("mDME\u{85}AAA"), armor("mDME\n=a\rbc")]
        {
            assert_eq!(public_keys(&bad), None, "{bad}");
        }
    }

    #[test]
    fn own_key_is_used_for_the_same_url_only() {
        let dir = tempfile::tempdir().unwrap();
        let sources = dir.path().join("own.sources");
        let keyring = dir.path().join("key.asc");
        fs::write(&keyring, key()).unwrap();
        let find = |url, file| AptRepository::find(url, file, &sources).map(|found| found.key);
        assert_eq!(find(URL, None).unwrap_err().kind, Kind::Usage);

        let embedded = format!("\n {}", key().replace("\n\n", "\n.\n").replace('\n', "\n "));
        for signed_by in [embedded, keyring.display().to_string()] {
            fs::write(&sources, format!("Types: deb\nURIs: {URL}/\nSigned-By: {signed_by}")).unwrap();
            assert_eq!(find(URL, None).unwrap(), SigningKey::Pinned(key()));
            assert!(find("http://other", None).unwrap_err().next.contains("--repo-key"));
            assert_eq!(find("https://other", None).unwrap(), SigningKey::Fetched);
            assert_eq!(find("https://other", Some(&sources)).unwrap(), SigningKey::Pinned(key()));
        }
    }

    #[test]
    fn bad_key_file_is_no_reason_to_fetch() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key.asc");
        let error = || AptRepository::find("https://other", Some(&path), &path).err().unwrap();
        assert_eq!(error().kind, Kind::File);
        fs::write(&path, "<html>").unwrap();
        assert!(error().message.contains("no intact public key"));
        fs::write(&path, key().repeat(1_000)).unwrap();
        assert!(error().message.contains("more than"));
    }
}
