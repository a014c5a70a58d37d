//! Builds the setup instructions that `camera add` prints, as does `key rotate` for a camera.
//!
//! They use the cluster's shared address, or else that of the node that answered. For a protocol that is off,
//! they use the address that the suggested configuration would open. In an open cluster anybody could have
//! sent the response, so all of it is escaped.

use std::net::IpAddr;

use client::{Client, Peer};
use proto::v1::{self, WhenFull};

use super::{BUCKET, describe_watch, json::NewCamera};
use crate::{
    messages::ipv6_hint,
    terminal::{
        console::Console,
        quote::quote,
        text::{clean, size, span},
    },
};

// The ports that are suggested for a protocol that is off.
const HTTP_PORT: u16 = 50080;
const FTP_PORT: u16 = 50021;

/// A camera's credentials and addresses, to be formatted as text or JSON.
pub struct CameraSetup {
    camera: v1::Camera,
    /// The node's response, from which `camera` was moved out.
    response: v1::AddCameraResponse,
    http: Listener,
    ftp: Listener,
}

/// The node's HTTP or FTP listener.
struct Listener {
    /// The listener's key in the section `network` of the configuration.
    setting: &'static str,
    address: Peer,
    is_on: bool,
}

impl Listener {
    /// Parses the `address` that the node reported. Without a valid one, the listener is off, and `host` and
    /// `port` say where it would be.
    fn new(setting: &'static str, address: &str, host: &str, port: u16) -> Listener {
        match address.parse() {
            Ok(address) => Listener { setting, address, is_on: true },
            Err(_) => Listener { setting, address: Peer { host: host.into(), port }, is_on: false },
        }
    }

    fn is_loopback(&self) -> bool {
        self.address.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }

    /// Explains why a camera cannot reach the listener, and how to fix that. `None` if no problem is known.
    fn problem(&self, node: &str) -> Option<String> {
        let Listener { setting, address: Peer { host, port }, is_on } = self;
        // FTP cannot listen on [::].
        let any = if host.contains(':') && *setting != "ftp" { "[::]" } else { "0.0.0.0" };
        let protocol = setting.to_uppercase();

        if *is_on {
            return self.is_loopback().then(|| {
                format!(
                    "{protocol} on {node} accepts only clients on that machine; for others, set `network.{setting}` or \
                     `--{setting}` to {any}:{port}, and use the board's address"
                )
            });
        }

        // The port that `cluster set --ftp` opens listens only for IPv4.
        if *setting == "ftp" && host.contains(':') {
            return Some(format!(
                "FTP is off on {node}. Without IPv4, set `network.ftp` to the board's own address, \"[{host}]:{port}\", \
                 and restart the node",
                host = clean(host)
            ));
        }
        if *setting == "ftp" {
            return Some(format!(
                "FTP is off on {node}. To turn it on for all boards (on a board, with sudo):\n  rusty-kv cluster set --ftp {port}"
            ));
        }

        Some(format!(
            "{protocol} is off on {node}. To turn it on, run this on every board, or start the nodes with `--{setting} {any}:{port}`:\n  \
             printf '[network]\\n{setting} = \"{any}:{port}\"\\n' | sudo tee /etc/rusty-kv/conf.d/{setting}.toml\n  \
             sudo systemctl restart rusty-kv"
        ))
    }
}

impl CameraSetup {
    pub fn new(mut response: v1::AddCameraResponse) -> CameraSetup {
        CameraSetup {
            camera: response.camera.take().unwrap_or_default(),
            http: Listener::new("http", &response.http_address, &response.host, HTTP_PORT),
            ftp: Listener::new("ftp", &response.ftp_address, &response.host, FTP_PORT),
            response,
        }
    }

    /// Describes the new camera: its folder, the rules of its bucket, and when its silence raises an alert.
    pub fn summary(&self) -> String {
        let name = clean(&self.camera.name);
        let folder = clean(&self.camera.prefix);
        let camera = if self.response.adopted {
            format!("added the camera {name}, with the files that are already in {folder}")
        } else {
            format!("added the camera {name}; its pictures go to {folder}")
        };

        let rules = self.rules();
        let mut effect = match rules.when_full() {
            WhenFull::DeleteOldest => {
                "delete-oldest: its oldest files are deleted when space runs out".to_owned()
            }
            WhenFull::Refuse => "new pictures are refused when space runs out".to_owned(),
        };
        if rules.max_bytes > 0 {
            effect += &format!(", or at {}", size(rules.max_bytes));
        }
        if rules.keep_s > 0 {
            effect += &format!("; files are kept for {}", span(rules.keep_s));
        }

        let change = format!(
            "\n  to delete the oldest instead: rusty-kv bucket set {BUCKET} --when-full delete-oldest"
        );
        let bucket = match (self.response.bucket_created, rules.when_full()) {
            (true, WhenFull::DeleteOldest) => format!("created the bucket {BUCKET} with {effect}"),
            (true, WhenFull::Refuse) => format!(
                "created the bucket {BUCKET} without delete-oldest, because it has files already: {effect}{change}"
            ),
            (false, WhenFull::DeleteOldest) => format!("the bucket {BUCKET} keeps its rule {effect}"),
            (false, WhenFull::Refuse) => format!("the bucket {BUCKET} keeps its rules: {effect}{change}"),
        };

        let watching = describe_watch(&name, self.camera.silent_after_s);
        format!(
            "{camera}\n{bucket}\n{watching}\n  to change that: rusty-kv camera set {name} --silent-after TIME\n"
        )
    }

    /// Lists the settings to enter in the camera, one per line. They include the password.
    pub fn settings(&self) -> String {
        let upload = format!("curl -sS --fail-with-body --data-binary @- {}", quote(&self.upload_url()));
        let lines = [
            ("user", self.camera.key_id.clone()),
            ("password", self.response.secret.clone()),
            ("FTP server", self.ftp.address.host.clone()),
            ("FTP port", self.ftp.address.port.to_string()),
            ("FTP folder", "/".into()),
            ("upload URL", self.upload_url()),
            ("latest", self.latest_url()),
            ("Pi camera", format!("rpicam-still -n -o - | {upload}")),
        ];
        lines.map(|(label, value)| format!("{label:12}{}\n", clean(&value))).concat()
    }

    /// Explains how to view the pictures, and what may keep the camera from connecting.
    pub fn notes(&self) -> String {
        let mut notes = vec![format!(
            "\nthe password is not shown again; the camera can only add files\n\
             to see `latest`, log a browser in with `rusty-kv page`, or get a curl command from\n  \
             rusty-kv key new {} --role read --prefix {}",
            quote(&format!("{}-viewer", clean(&self.camera.name))),
            quote(&clean(&self.camera.prefix))
        )];

        if self.response.host.ends_with(".local") {
            notes.push(format!(
                "many cameras cannot resolve {}; for those, run `rusty-kv cluster set --shared-address IP`, or enter a board's address",
                clean(&self.response.host)
            ));
        }

        let node = clean(&self.response.node_name);
        notes.extend([&self.http, &self.ftp].into_iter().filter_map(|listener| listener.problem(&node)));
        notes.join("\n")
    }

    /// Warns of each listener that is on, but refuses connections at its IPv6 address.
    pub async fn warn_of_ipv6(&self, console: &Console) {
        for listener in [&self.http, &self.ftp].into_iter().filter(|listener| listener.is_on) {
            ipv6_hint::show(listener.setting, &[listener.address.to_string()], console).await;
        }
    }

    pub fn json(&self) -> NewCamera {
        NewCamera {
            name: self.camera.name.clone(),
            prefix: self.camera.prefix.clone(),
            id: self.camera.key_id.clone(),
            secret: self.response.secret.clone(),
            upload_url: self.http.is_on.then(|| self.upload_url()),
            latest_url: self.http.is_on.then(|| self.latest_url()),
            ftp_address: self.ftp.is_on.then(|| self.ftp.address.to_string()),
            adopted: self.response.adopted,
            bucket_created: self.response.bucket_created,
            deletes_oldest: self.rules().when_full() == WhenFull::DeleteOldest,
            watched: self.camera.silent_after_s < Client::SILENT_AFTER_OFF_S,
        }
    }

    fn rules(&self) -> v1::BucketRules {
        self.response.bucket.as_ref().and_then(|bucket| bucket.rules).unwrap_or_default()
    }

    fn upload_url(&self) -> String {
        format!(
            "http://{}:{}@{}/{}",
            self.camera.key_id, self.response.secret, self.http.address, self.camera.prefix
        )
    }

    /// Returns the URL of the newest picture. Viewers use other access keys than the camera, and those need
    /// https except on the board itself.
    fn latest_url(&self) -> String {
        let scheme = if self.http.is_loopback() { "http" } else { "https" };
        format!("{scheme}://{}/{}latest", self.http.address, self.camera.prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setup(host: &str, http: &str, ftp: &str) -> CameraSetup {
        let name = "front".into();
        let prefix = "cams/front/".into();
        let key_id = "RKID".into();
        CameraSetup::new(v1::AddCameraResponse {
            camera: Some(v1::Camera { name, prefix, key_id, ..Default::default() }),
            secret: "S3cret".into(),
            node_name: "pi1".into(),
            host: host.into(),
            http_address: http.into(),
            ftp_address: ftp.into(),
            ..Default::default()
        })
    }

    #[test]
    fn settings_have_the_addresses_of_the_listeners() {
        let setup = setup("192.168.1.5", "192.168.1.5:8080", "192.168.1.6:21");
        let expected = "\
user        RKID
password    S3cret
FTP server  192.168.1.6
FTP port    21
FTP folder  /
upload URL  http://RKID:S3cret@192.168.1.5:8080/cams/front/
latest      https://192.168.1.5:8080/cams/front/latest
Pi camera   rpicam-still -n -o - | curl -sS --fail-with-body --data-binary @- http://RKID:S3cret@192.168.1.5:8080/cams/front/
";
        assert_eq!(setup.settings(), expected);
        assert!(!setup.notes().contains("pi1"), "{}", setup.notes());
    }

    #[test]
    fn shared_name_comes_with_a_note() {
        let setup = setup("cams.local", "cams.local:50080", "cams.local:50021");
        assert!(setup.settings().contains("FTP server  cams.local\n"));
        assert!(setup.notes().contains("cannot resolve cams.local"));
    }

    #[test]
    fn listener_that_is_off_gets_the_address_that_the_advice_opens() {
        let setup = setup("fd00::5", "", "");
        let settings = setup.settings();
        let notes = setup.notes();

        assert!(settings.contains("FTP server  fd00::5\nFTP port    50021\n"), "{settings}");
        assert!(settings.contains("https://[fd00::5]:50080/"), "{settings}");
        assert!(notes.contains("FTP is off on pi1") && notes.contains(r#""[fd00::5]:50021""#), "{notes}");
        assert!(notes.contains("HTTP is off on pi1"), "{notes}");
        assert!(setup.json().upload_url.is_none() && setup.json().ftp_address.is_none());
    }

    #[test]
    fn loopback_listener_is_reported() {
        let notes = setup("192.168.1.5", "127.0.0.1:50081", "192.168.1.5:21").notes();
        assert!(notes.contains("HTTP on pi1 accepts only") && !notes.contains("FTP"), "{notes}");
    }
}
