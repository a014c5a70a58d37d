//! Renders the `user-data` file with which cloud-init makes a blank board a member. Pure, except for
//! `repository`.
//!
//! - The file uses `write_files`, and neither `runcmd` nor `packages`, so that it can be appended to the file
//!   of Raspberry Pi Imager: in YAML, a repeated key replaces the earlier one.
//! - A script adds apt's sources. cloud-init's own package step comes first, and would fail on a source whose
//!   key is yet to be fetched, or that is not ready.
//! - The scripts are constant. The user's input goes into separate files, which no shell interprets.

pub mod repository;

use discovery::Peer;
use serde_json::json;

use crate::terminal::text::span;
use repository::{AptRepository, SigningKey};

/// The directory on the new board for the script and its inputs.
const DIR: &str = "/var/lib/rusty-kv-first-boot";
/// The path of the repository's key on the new board. The Ansible collection uses the same file.
const KEYRING: &str = "/etc/apt/keyrings/rusty-kv.asc";

/// Everything that a new board needs to know, except the token.
pub struct FirstBoot {
    pub repository: AptRepository,
    pub hostname: Option<String>,
    /// The addresses to join through; empty if members are found by mDNS.
    pub members: Vec<Peer>,
}

/// The token that admits the new board, and the cluster that it is for.
pub struct Admission<'a> {
    pub cluster_name: &'a str,
    pub token: &'a str,
    pub token_id: &'a str,
    pub ttl_s: u64,
}

impl FirstBoot {
    /// Returns the text of the `user-data` file, which includes the token.
    pub fn user_data(&self, admission: &Admission) -> String {
        let mut text = format!(
            "#cloud-config\n\
             # Installs rusty-kv at the first boot, and joins the cluster. Its log: journalctl -u rusty-kv-first-boot\n\
             # The token below admits one board, within {} of its creation. It lies on the card until it expires:\n\
             # whoever reads it before it is used can join instead. To revoke it: rusty-kv token revoke {}\n",
            span(admission.ttl_s),
            admission.token_id
        );
        if let Some(hostname) = &self.hostname {
            // Quoted, because YAML takes names such as `no` and `12` for other types.
            text += &format!("hostname: {}\nmanage_etc_hosts: true\n", json!(hostname));
        }

        text += "write_files:\n";
        let mut add_file = |path: &str, mode: &str, content: &str| {
            text += &format!("- path: {path}\n  permissions: \"{mode}\"\n  content: |\n");
            for line in content.lines() {
                text += &if line.is_empty() { "\n".into() } else { format!("    {line}\n") };
            }
        };

        let url = &self.repository.url;
        add_file(&format!("{DIR}/token"), "0600", admission.token);
        if !self.members.is_empty() {
            let members: Vec<String> = self.members.iter().map(ToString::to_string).collect();
            add_file(&format!("{DIR}/addr"), "0644", &members.join(","));
        }
        let name = format!("cluster.name = {}", json!(admission.cluster_name));
        add_file("/etc/rusty-kv/conf.d/10-first-boot.toml", "0644", &name);

        let sources =
            format!("Types: deb\nURIs: {url}\nSuites: stable\nComponents: main\nSigned-By: {KEYRING}");
        add_file(&format!("{DIR}/sources"), "0644", &sources);
        match &self.repository.key {
            SigningKey::Pinned(key) => add_file(KEYRING, "0644", key),
            SigningKey::Fetched => {
                add_file(&format!("{DIR}/key-url"), "0644", &format!("{url}/rusty-kv.asc"))
            }
        }

        add_file(&format!("{DIR}/run"), "0644", include_str!("run.sh"));
        let unit = include_str!("rusty-kv-first-boot.service");
        add_file("/etc/systemd/system/rusty-kv-first-boot.service", "0644", unit);
        add_file("/var/lib/cloud/scripts/per-boot/rusty-kv-first-boot", "0755", include_str!("start.sh"));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "rkv1.id.secret";

    fn render(key: SigningKey, hostname: Option<&str>, members: &[&str]) -> String {
        let first_boot = FirstBoot {
            repository: AptRepository { url: "https://example.org/apt".into(), key },
            hostname: hostname.map(Into::into),
            members: members.iter().map(|member| member.parse().unwrap()).collect(),
        };
        first_boot.user_data(&Admission { cluster_name: "attic", token: TOKEN, token_id: "01", ttl_s: 7_200 })
    }

    fn top_level(text: &str) -> Vec<&str> {
        text.lines().filter(|line| !line.is_empty() && !line.starts_with(['#', '-', ' '])).collect()
    }

    #[test]
    fn sets_no_key_of_the_imager_unless_asked() {
        let text = render(SigningKey::Fetched, None, &[]);
        assert!(text.starts_with("#cloud-config\n") && text.is_ascii(), "{text}");
        assert_eq!(top_level(&text), ["write_files:"]);
        let text = render(SigningKey::Fetched, Some("no"), &[]);
        assert_eq!(top_level(&text), ["hostname: \"no\"", "manage_etc_hosts: true", "write_files:"]);
    }

    #[test]
    fn token_is_only_in_a_private_file() {
        let text = render(SigningKey::Fetched, None, &[]);
        assert_eq!(text.matches(TOKEN).count(), 1);
        assert!(text.contains(&format!("/token\n  permissions: \"0600\"\n  content: |\n    {TOKEN}\n")));
        assert!(text.contains("within 2h") && text.contains("lies on the card until it expires"), "{text}");
    }

    #[test]
    fn pinned_key_is_not_fetched() {
        let pinned = render(SigningKey::Pinned("begin\n\nend\n".into()), None, &[]);
        assert!(
            pinned.contains("    begin\n\n    end\n") && !pinned.contains("apt/rusty-kv.asc"),
            "{pinned}"
        );
        let fetched = render(SigningKey::Fetched, None, &[]);
        assert!(fetched.contains("    https://example.org/apt/rusty-kv.asc\n"), "{fetched}");
        assert!(!fetched.contains(&format!("path: {KEYRING}")), "{fetched}");
    }

    #[test]
    fn names_the_cluster_and_its_members() {
        let text = render(SigningKey::Fetched, None, &["pi1", "[fd00::2]:7"]);
        assert!(text.contains("    cluster.name = \"attic\"\n"), "{text}");
        assert!(text.contains("    pi1:50051,[fd00::2]:7\n"), "{text}");
        assert!(!render(SigningKey::Fetched, None, &[]).contains(&format!("path: {DIR}/addr")));
    }
}
