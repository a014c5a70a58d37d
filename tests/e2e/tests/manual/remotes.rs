//! The three kinds of remote in docs/mirror.md, as real servers on the sandbox's loopback.
//!
//! "Step 1" is that page's step "Name the remote".

use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;

use e2e::web::{AccessKey, Running};
use e2e::{Cluster, eventually, fetched};
use serde_json::Value;

use super::page::Page;
use super::terminal::Terminal;
use crate::keys::LIMIT_S;

/// A script that starts an SSH server with the usual three host keys, and the user `me`, whose private key is
/// `/run/id_ed25519`. As on many a NAS, its shell finds no file under the path that SFTP has for it.
const SSHD: &str = r#"
    sed -i '/^sshd:/d; /^me:/d' /etc/passwd
    printf '%s\n' 'sshd:*:64000:65534::/run/sshd:/bin/false' 'me:*:64001:65534::/run/me:/bin/sh' >>/etc/passwd
    echo '127.0.0.1 localhost nas.example.com' >/etc/hosts
    install -d /run/sshd
    install -d -o me /run/me /run/me/.ssh
    ssh-keygen -q -t ed25519 -N '' -f /run/id_ed25519
    install -o me -m 600 /run/id_ed25519.pub /run/me/.ssh/authorized_keys
    printf '%s\n' 'ListenAddress 127.0.0.1' 'Subsystem sftp internal-sftp' >sshd_config
    install -d /run/me/bin
    printf '%s\n' '#!/bin/sh' 'exec /usr/bin/md5sum ${1:+"/volume1/$1"}' >/run/me/bin/md5sum
    chmod 755 /run/me/bin/md5sum
    echo 'SetEnv PATH=/run/me/bin:/usr/bin:/bin' >>sshd_config
    for type in rsa ecdsa ed25519; do
        ssh-keygen -q -t $type -N '' -f host_$type
        echo "HostKey $PWD/host_$type" >>sshd_config
    done
    sshd=$(readlink bin/sshd)
    libraries=$(echo "${sshd%/sbin/sshd}"/lib/*-linux-gnu)
    LD_LIBRARY_PATH=$libraries exec "$sshd" -D -e -f "$PWD/sshd_config"
"#;
const GARAGE_CONFIG: &str = r#"
    metadata_dir = "meta"
    data_dir = "data"
    replication_factor = 1
    rpc_bind_addr = "127.0.0.1:3901"
    rpc_public_addr = "127.0.0.1:3901"
    rpc_secret = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
    [s3_api]
    api_bind_addr = "127.0.0.1:3900"
    s3_region = "garage"
"#;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Garage,
    Sftp,
    Friend,
}

impl Kind {
    pub const ALL: [Kind; 3] = [Kind::Garage, Kind::Sftp, Kind::Friend];

    pub fn program(self) -> PathBuf {
        match self {
            Kind::Garage => fetched("garage/bin/garage", "keys"),
            Kind::Sftp => fetched("openssh/unpacked/usr/sbin/sshd", "keys"),
            Kind::Friend => e2e::binary("server"),
        }
    }

    /// The commands of step 1.
    fn recipe(self) -> &'static [&'static str] {
        match self {
            Kind::Garage => &["s3.example.com"],
            Kind::Sftp => &["install -m 600 id_ed25519", "ssh-keyscan", "away sftp"],
            Kind::Friend => &["100.64.0.7"],
        }
    }
}

pub struct Remote<'a> {
    kind: Kind,
    /// What readers type for the placeholders of step 1.
    values: Vec<(&'static str, String)>,
    /// A friend has a second access key for the albums.
    albums_key: Option<AccessKey>,
    _server: Option<Running>,
    _cluster: Option<Cluster>,
    operator: Terminal<'a>,
}

impl<'a> Remote<'a> {
    pub async fn start(kind: Kind, page: &'a Page) -> Remote<'a> {
        let operator = Terminal::new(page);
        let mut remote =
            Remote { kind, values: Vec::new(), albums_key: None, _server: None, _cluster: None, operator };
        match kind {
            Kind::Garage => remote.start_garage().await,
            Kind::Sftp => remote.start_sshd().await,
            Kind::Friend => remote.start_cluster().await,
        }
        remote
    }

    /// Follows step 1.
    pub fn name_at(&self, terminal: &mut Terminal) {
        for (example, value) in &self.values {
            terminal.substitute(example, value);
        }
        if self.kind == Kind::Sftp {
            terminal.run("cp /run/id_ed25519 .");
        }
        for part in self.kind.recipe() {
            terminal.follow(part);
        }
    }

    /// Repeats step 1 with the access key for the albums. Does nothing unless the remote is a friend's
    /// cluster.
    pub fn name_albums_at(&self, terminal: &mut Terminal) {
        let Some(AccessKey { id, secret }) = &self.albums_key else { return };
        let step = terminal.page.command("100.64.0.7").replace("create away", "create away2");
        terminal.run(&step.replace("=ID", &format!("={id}")).replace("=SECRET", &format!("={secret}")));
        terminal.substitute("away:annas-albums", "away2:annas-albums");
    }

    /// From now on, step 1 uses a credential that may read.
    pub fn allow_reading(&mut self) {
        if self.kind == Kind::Friend {
            self.ask_friend("key new anna-back", "key new anna-albums-back");
        }
    }

    async fn start_garage(&mut self) {
        self.operator.install("garage", &self.kind.program());
        fs::write("/etc/garage.toml", GARAGE_CONFIG).unwrap();
        self.serve("exec garage server", &[3900, 3901]).await;

        let key = AccessKey { id: format!("GK{}", "1a".repeat(12)), secret: "2b".repeat(32) };
        let AccessKey { id, secret } = &key;
        self.operator.run(&format!(
            "garage layout assign --zone home --capacity 1G $(garage node id --quiet | cut -d@ -f1)
             garage layout apply --version 1
             garage bucket create annas
             garage key import --yes {id} {secret}
             garage bucket allow --read --write annas --key {id}
             garage bucket create annas-albums
             garage bucket allow --read --write annas-albums --key {id}"
        ));

        self.values.push(("https://s3.example.com", "http://127.0.0.1:3900".into()));
        self.values.push(("REGION", "garage".into()));
        self.use_key(id, secret);
    }

    async fn start_sshd(&mut self) {
        self.operator.install("sshd", &self.kind.program());
        self.serve(SSHD, &[22]).await;
    }

    async fn start_cluster(&mut self) {
        let cluster = super::cluster("manual-friend", 1).await;
        self.operator = Terminal::on_board(self.operator.page, &cluster.nodes[0]);
        self.values.push(("100.64.0.7:50080", cluster.nodes[0].http_address()));
        self._cluster = Some(cluster);
        self.ask_friend("key new anna --role add", "key new anna-albums --role add");
    }

    async fn serve(&mut self, script: &str, ports: &[u16]) {
        let server = self.operator.start(script);
        for port in ports {
            let connect = async || TcpStream::connect(("127.0.0.1", *port)).map_err(|_| server.printed());
            eventually(LIMIT_S, "the server listens", connect, Result::is_ok).await.unwrap();
        }
        self._server = Some(server);
    }

    fn ask_friend(&mut self, for_cameras: &str, for_albums: &str) {
        let key = self.new_key(for_cameras);
        self.use_key(&key.id, &key.secret);
        self.albums_key = Some(self.new_key(for_albums));
    }

    fn new_key(&self, part: &str) -> AccessKey {
        self.operator.follow_with(part, "--json >key.json");
        let key: Value = serde_json::from_slice(&fs::read(self.operator.path("key.json")).unwrap()).unwrap();
        AccessKey { id: key["id"].as_str().unwrap().into(), secret: key["secret"].as_str().unwrap().into() }
    }

    fn use_key(&mut self, id: &str, secret: &str) {
        self.values.push(("access_key_id=ID", format!("access_key_id={id}")));
        self.values.push(("secret_access_key=SECRET", format!("secret_access_key={secret}")));
    }
}
