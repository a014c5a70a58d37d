//! Builds example commands that use a new access key with common HTTP and S3 clients. Does no I/O.
//!
//! The lines use https, unless the access key allows http. An S3 client never sends the secret, so it also
//! gets http if the boards' certificate lacks the address. curl is told to fail if a request is refused, so
//! that a script notices it and no error text replaces a picture.
//!
//! In an open cluster anybody could have forged the node's response, so every part of it is quoted for the
//! shell.

use std::net::SocketAddr;

use client::NewAccessKey;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::v1::{AccessKey, AccessRole, Bucket, WhenFull};

use crate::terminal::quote::quote;

/// The file that the user writes the authority's certificate to.
const AUTHORITY_FILE: &str = "rusty-kv-ca.pem";
/// Placeholder for an unknown folder.
const CAMERA_PLACEHOLDER: &str = "CAMERA/";
/// The bucket that is proposed for repositories.
pub const RESTIC_BUCKET: &str = "restic";

/// The bucket and folders that the examples use. The access key grants access to all of them.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyScope {
    pub bucket: String,
    /// The folder within the bucket. It is empty, or ends with a slash.
    pub folder: String,
    /// A folder with pictures directly in it, in the same form as `folder`; `None` if none is known. The
    /// nodes serve the newest picture only of such a folder.
    pub camera: Option<String>,
    /// The bucket for a restic repository; `None` if the access key opens no suitable one.
    pub backup_bucket: Option<BackupBucket>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct BackupBucket {
    pub name: String,
    pub exists: bool,
}

/// Where and how a program reaches the cluster.
struct Endpoint<'a> {
    address: &'a str,
    is_https: bool,
}

/// One example: shell commands that are ready to paste.
pub struct Recipe {
    /// What the lines are for, as the beginning of a sentence.
    pub purpose: String,
    pub lines: String,
}

impl KeyScope {
    /// Returns the scope of an access key with this prefix. A key for all buckets gets `default_bucket`.
    /// Returns `None` if the prefix is not a line of text, because most programs could not name such objects.
    pub fn of(prefix: &[u8], default_bucket: &str) -> Option<KeyScope> {
        let prefix = str::from_utf8(prefix).ok().filter(|prefix| !prefix.contains(char::is_control))?;
        let (bucket, folder) = prefix.split_once('/').unwrap_or((default_bucket, ""));
        let end = if folder.is_empty() || folder.ends_with('/') { "" } else { "/" };
        Some(KeyScope {
            bucket: bucket.into(),
            folder: format!("{folder}{end}"),
            camera: None,
            backup_bucket: None,
        })
    }

    /// Returns the prefix of all keys in this scope.
    pub fn prefix(&self) -> String {
        format!("{}/{}", self.bucket, self.folder)
    }

    /// Sets `camera` to the folder of the first picture among `keys`.
    pub fn with_camera<'a>(self, keys: impl IntoIterator<Item = &'a [u8]>) -> KeyScope {
        let folder = |key: &'a [u8]| {
            let path = str::from_utf8(key).ok()?.strip_prefix(&self.bucket)?.strip_prefix('/')?;
            let name = path.rsplit('/').next().filter(|name| rules::media::is_picture(name, None))?;
            Some(path[..path.len() - name.len()].to_owned())
                .filter(|folder| !folder.contains(char::is_control))
        };
        let camera = keys.into_iter().find_map(folder);
        KeyScope { camera, ..self }
    }

    /// Chooses `backup_bucket`: never an album, nor a bucket whose rules would delete parts of a repository.
    /// `is_limited` says that the access key is restricted to this scope.
    pub fn with_backup(self, is_limited: bool, buckets: &[Bucket]) -> KeyScope {
        let is_safe = |name: &String| buckets.iter().filter(|bucket| bucket.name == *name).all(keeps_all);
        let name = if is_limited {
            Some(self.bucket.clone()).filter(|name| is_for_backups(name) && is_safe(name))
        } else {
            let numbered = (2..).map(|number| format!("{RESTIC_BUCKET}-{number}"));
            std::iter::once(RESTIC_BUCKET.into()).chain(numbered).find(is_safe)
        };

        let backup_bucket =
            name.map(|name| BackupBucket { exists: buckets.iter().any(|bucket| bucket.name == name), name });
        KeyScope { backup_bucket, ..self }
    }

    /// Returns the arguments of the command that creates `bucket`. A repository gets no trash: full disks would
    /// evict pictures before the files that restic has pruned.
    pub fn create_arguments(&self, bucket: &str) -> String {
        let is_for_restic = self.backup_bucket.as_ref().is_some_and(|backup| backup.name == bucket);
        format!("bucket create {}{}", quote(bucket), if is_for_restic { " --trash off" } else { "" })
    }
}

impl Endpoint<'_> {
    /// Returns the URL of `path`, which is empty or begins with a slash.
    fn url(&self, path: &str) -> String {
        let scheme = if self.is_https { "https" } else { "http" };
        format!("{scheme}://{}{}", self.address, encode_url_path(path))
    }

    /// Returns `program`, with the option that makes it trust the cluster's root if it needs one.
    fn command(&self, program: &str, trust_flag: &str) -> String {
        if self.is_https { format!("{program} {trust_flag} {AUTHORITY_FILE}") } else { program.into() }
    }
}

/// Whether the rules of the bucket never delete a file.
pub fn keeps_all(bucket: &Bucket) -> bool {
    bucket.rules.is_none_or(|rules| rules.keep_s == 0 && rules.when_full() == WhenFull::Refuse)
}

/// Guesses from its name whether a bucket is for backups. Nothing else distinguishes such a bucket from an
/// album that is still empty.
pub fn is_for_backups(bucket: &str) -> bool {
    bucket.contains(RESTIC_BUCKET) || bucket.contains("backup")
}

/// Returns the examples that the key's role allows. `address` is where a node serves HTTP, and `program` is how
/// the user calls this program.
pub fn recipes(new_key: &NewAccessKey, address: &str, scope: &KeyScope, program: &str) -> Vec<Recipe> {
    let wants_https = !new_key.key.allow_http;
    let mut recipes = vec![curl(new_key, &Endpoint { address, is_https: wants_https }, scope)];
    let role = new_key.key.role();
    if role == AccessRole::Add {
        return recipes;
    }

    let address = &without_mdns(address, &new_key.addresses);
    let endpoint = Endpoint { address, is_https: wants_https && !is_public(address) };
    recipes.push(rclone(new_key, &endpoint, scope));

    // An existing bucket keeps its trash, which may hold other files than restic's.
    if let Some(BackupBucket { name, exists: false }) = &scope.backup_bucket
        && role == AccessRole::Write
    {
        recipes.push(Recipe {
            purpose: "before a backup with restic, create its bucket here".into(),
            lines: format!("{program} {}\n", scope.create_arguments(name)),
        });
    }
    recipes.push(aws(new_key, &endpoint, scope));
    recipes
}

/// Whether the address is a public IP address, which no board's certificate covers.
fn is_public(address: &str) -> bool {
    address.parse::<SocketAddr>().is_ok_and(|at| !trust::is_private_address(at.ip()))
}

/// Replaces a `.local` address with that of one board, because the official builds of rclone and restic do
/// not resolve mDNS. A board without a network address reports only its name; then this returns loopback.
fn without_mdns(address: &str, addresses: &[String]) -> String {
    let Some((_, port)) = address.rsplit_once(".local:") else { return address.into() };
    board_address(addresses).map_or_else(|| format!("127.0.0.1:{port}"), Into::into)
}

/// Returns the first address that needs no mDNS.
fn board_address(addresses: &[String]) -> Option<&str> {
    addresses.iter().map(String::as_str).find(|address| !address.contains(".local:"))
}

/// Returns warnings about the examples with this address: when they fail, or are not encrypted.
pub fn caveats(address: &str, addresses: &[String]) -> Vec<&'static str> {
    let mut caveats = Vec::new();
    if address.contains(".local:") {
        caveats.push(if board_address(addresses).is_some() {
            "rclone and restic do not resolve .local, so the lines for S3 clients name one board and fail while \
             it is off; `rusty-kv cluster set --shared-address IP` gives all boards one address"
        } else {
            "the board has no network address, and rclone and restic do not resolve .local: the lines for S3 \
             clients work only on the board itself, until you put its IP address in them"
        });
    }
    if is_public(&without_mdns(address, addresses)) {
        caveats.push(
            "the board's address is not a private one, so its certificate does not cover it, and the lines for \
             S3 clients send files unencrypted: for https, use the board's name in .local, .lan or .home.arpa",
        );
    }
    caveats
}

fn curl(new_key: &NewAccessKey, endpoint: &Endpoint<'_>, scope: &KeyScope) -> Recipe {
    let url = |folder: &str| endpoint.url(&format!("/{}/{folder}", scope.bucket));

    let (what, fail_flag, action) = match new_key.key.role() {
        AccessRole::Read => {
            // A bucket has a folder for each camera, so a key for a single folder is probably for one camera.
            let (what, folder) = match &scope.camera {
                None if scope.folder.is_empty() => {
                    ("fetch the newest picture of the folder CAMERA", CAMERA_PLACEHOLDER)
                }
                camera => {
                    ("fetch the newest picture of a camera", camera.as_deref().unwrap_or(&scope.folder))
                }
            };
            (what, "-f", format!("-o latest.jpg {}", quote(&(url(folder) + "latest"))))
        }
        // The node names the picture, because this access key could not store a second one of the same name.
        AccessRole::Add => (
            "store a picture",
            "--fail-with-body",
            format!("-F file=@picture.jpg {}", quote(&url(&scope.folder))),
        ),
        _ => {
            ("store a picture", "--fail-with-body", format!("-T picture.jpg {}", quote(&url(&scope.folder))))
        }
    };

    let prerequisite = if endpoint.is_https {
        format!(", after `rusty-kv ca export > {AUTHORITY_FILE}`")
    } else {
        String::new()
    };
    Recipe {
        purpose: format!("to {what} with curl{prerequisite}"),
        lines: format!(
            "{} -u {} {action}\n",
            endpoint.command(&format!("curl {fail_flag}"), "--cacert"),
            quote(&format!("{}:{}", new_key.key.id, new_key.secret))
        ),
    }
}

fn rclone(new_key: &NewAccessKey, endpoint: &Endpoint<'_>, scope: &KeyScope) -> Recipe {
    let remote = remote_name(&new_key.key);
    let location = quote(&format!("{remote}:{}/{}", scope.bucket, scope.folder));
    let (what, action) = match new_key.key.role() {
        AccessRole::Read => ("list the objects", format!("ls {location}")),
        _ => ("copy a folder", format!("copy photos {location}")),
    };

    // Without `no_check_bucket`, rclone creates a mistyped bucket. rclone 1.60 cannot store the root in a remote.
    let lines = format!(
        "rclone config create {} s3 provider=Minio access_key_id={} secret_access_key={} endpoint={} \
         no_check_bucket=true\n\
         {} {action}\n",
        quote(&remote),
        quote(&new_key.key.id),
        quote(&new_key.secret),
        quote(&endpoint.url("")),
        endpoint.command("rclone", "--ca-cert"),
    );
    let note = if endpoint.is_https { ", which needs --ca-cert in every later command too" } else { "" };
    Recipe { purpose: format!("to {what} with rclone{note}"), lines }
}

/// Returns the name of the rclone remote. It is that of the access key, so that a second key does not replace
/// the first one's remote. rclone allows few characters, and takes a leading hyphen for a flag.
fn remote_name(key: &AccessKey) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    let name: String = key.name.chars().map(|c| if is_allowed(c) { c } else { '_' }).collect();
    match name.trim_matches(['_', '-']) {
        "" => key.id.clone(),
        name => name.into(),
    }
}

/// Returns the example for the AWS CLI. For a writer with a backup bucket, it includes restic, which reads
/// the same variables.
fn aws(new_key: &NewAccessKey, endpoint: &Endpoint<'_>, scope: &KeyScope) -> Recipe {
    let KeyScope { bucket, folder, .. } = scope;
    let location = quote(&format!("s3://{bucket}/{folder}"));
    let login = format!(
        "export AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={} AWS_DEFAULT_REGION=us-east-1\n",
        quote(&new_key.key.id),
        quote(&new_key.secret)
    );
    // An exported AWS_CA_BUNDLE would make rclone 1.60 fail in this shell.
    let aws =
        format!("{} --endpoint-url {}", endpoint.command("aws", "--ca-bundle"), quote(&endpoint.url("")));
    let store = format!("{aws} s3 cp picture.jpg {location}\n");

    let (purpose, lines) = match (new_key.key.role(), &scope.backup_bucket) {
        (AccessRole::Read, _) => ("to list the objects with aws", format!("{aws} s3 ls {location}\n")),
        (_, None) => ("to store a picture with aws", store),
        (_, Some(BackupBucket { name, .. })) => {
            let path = if folder.is_empty() { remote_name(&new_key.key) } else { format!("{folder}restic") };
            let repository = quote(&format!("s3:{}", endpoint.url(&format!("/{name}/{path}"))));
            (
                "to begin a backup with restic, or store a picture with aws",
                format!("{} -r {repository} init\n{store}", endpoint.command("restic", "--cacert")),
            )
        }
    };
    Recipe { purpose: purpose.into(), lines: login + &lines }
}

/// Percent-encodes a path for a URL, keeping its slashes.
fn encode_url_path(path: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');
    utf8_percent_encode(path, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: &str = "192.168.1.5:50080";

    /// Returns the commands of all examples for such an access key.
    fn lines(role: AccessRole, prefix: &str, allow_http: bool) -> String {
        lines_at(ADDRESS, role, prefix, allow_http)
    }

    fn lines_at(address: &str, role: AccessRole, prefix: &str, allow_http: bool) -> String {
        let key = AccessKey {
            id: "RKID".into(),
            name: "my laptop".into(),
            role: role.into(),
            prefix: prefix.as_bytes().to_vec().into(),
            allow_http,
            ..AccessKey::default()
        };
        let new_key = NewAccessKey { key, secret: "S3cret".into(), addresses: vec![address.into()] };
        let scope = KeyScope::of(prefix.as_bytes(), "photos").unwrap().with_backup(!prefix.is_empty(), &[]);
        recipes(&new_key, address, &scope, "rusty-kv").into_iter().map(|recipe| recipe.lines).collect()
    }

    #[test]
    fn a_key_that_may_write_is_ready_for_every_program() {
        let expected = "\
curl --fail-with-body --cacert rusty-kv-ca.pem -u RKID:S3cret -T picture.jpg https://192.168.1.5:50080/cams/front/
rclone config create my_laptop s3 provider=Minio access_key_id=RKID secret_access_key=S3cret endpoint=https://192.168.1.5:50080 no_check_bucket=true
rclone --ca-cert rusty-kv-ca.pem copy photos my_laptop:cams/front/
export AWS_ACCESS_KEY_ID=RKID AWS_SECRET_ACCESS_KEY=S3cret AWS_DEFAULT_REGION=us-east-1
aws --ca-bundle rusty-kv-ca.pem --endpoint-url https://192.168.1.5:50080 s3 cp picture.jpg s3://cams/front/
";
        assert_eq!(lines(AccessRole::Write, "cams/front", false), expected);
    }

    #[test]
    fn restic_gets_a_bucket_of_its_own_that_deletes_nothing() {
        for (prefix, path) in
            [("", "restic/my_laptop"), ("restic/", "restic/my_laptop"), ("backups/pc", "backups/pc/restic")]
        {
            let text = lines(AccessRole::Write, prefix, false);
            let bucket = path.split('/').next().unwrap();
            let (_, rest) =
                text.split_once(&format!("\nrusty-kv bucket create {bucket} --trash off\n")).unwrap();
            let init = format!("\nrestic --cacert rusty-kv-ca.pem -r s3:https://{ADDRESS}/{path} init\n");
            assert!(rest.contains(&init), "{text}");
        }

        let rules = Some(proto::v1::BucketRules { keep_s: 60, ..Default::default() });
        let buckets = [Bucket { name: "restic".into(), rules, ..Bucket::default() }];
        let chosen = |prefix: &[u8]| {
            let scope = KeyScope::of(prefix, "photos").unwrap().with_backup(!prefix.is_empty(), &buckets);
            scope.backup_bucket.map(|bucket| bucket.name)
        };
        assert_eq!(
            [chosen(b""), chosen(b"restic/"), chosen(b"holiday/")],
            [Some("restic-2".into()), None, None]
        );
    }

    #[test]
    fn no_line_turns_off_the_trash_of_an_existing_bucket() {
        let key = AccessKey { role: AccessRole::Write.into(), ..AccessKey::default() };
        let new_key = NewAccessKey { key, secret: "S3cret".into(), addresses: Vec::new() };
        let buckets = [Bucket { name: "backups".into(), ..Bucket::default() }];
        let scope = KeyScope::of(b"backups/", "photos").unwrap().with_backup(true, &buckets);

        let text: String =
            recipes(&new_key, ADDRESS, &scope, "rusty-kv").into_iter().map(|recipe| recipe.lines).collect();
        assert!(text.contains("\nrestic ") && !text.contains("--trash"), "{text}");
    }

    #[test]
    fn s3_clients_get_no_mdns_name() {
        let key = AccessKey { role: AccessRole::Write.into(), ..AccessKey::default() };
        let new_key = NewAccessKey { key, secret: "S3cret".into(), addresses: Vec::new() };
        let all = recipes(&new_key, "pi1.local:50080", &KeyScope::of(b"", "photos").unwrap(), "rusty-kv");
        assert!(all[0].lines.contains("https://pi1.local:50080/"));
        for Recipe { lines, .. } in &all[1..] {
            assert!(lines.contains("//127.0.0.1:50080") && !lines.contains(".local"), "{lines}");
        }

        assert!(caveats("pi1.local:50080", &[])[0].contains("only on the board"));
        assert!(caveats("203.0.113.7:50080", &[])[0].contains("certificate"));
        assert!(caveats(ADDRESS, &[]).is_empty() && caveats("[fd00::5]:50080", &[]).is_empty());

        let shared = ["cams.local:50080", "10.0.0.1:50080"].map(String::from);
        assert_eq!(without_mdns(&shared[0], &shared), shared[1]);
        assert!(caveats(&shared[0], &shared)[0].contains("--shared-address"));
        assert!(caveats(&shared[0], &["203.0.113.7:50080".into()])[1].contains("unencrypted"));
    }

    #[test]
    fn a_key_gets_no_line_that_it_could_not_use() {
        let camera =
            "curl --fail-with-body -u RKID:S3cret -F file=@picture.jpg http://192.168.1.5:50080/photos/\n";
        assert_eq!(lines(AccessRole::Add, "", true), camera);
        let reader = lines(AccessRole::Read, "cams/", false);
        assert!(reader.starts_with("curl -f --cacert "), "{reader}");
        assert!(reader.contains("-o latest.jpg https://192.168.1.5:50080/cams/CAMERA/latest\n"), "{reader}");
        assert!(
            !reader.contains("restic") && !reader.contains(" cp ") && !reader.contains(" copy "),
            "{reader}"
        );
    }

    #[test]
    fn the_newest_picture_is_asked_for_where_pictures_are() {
        let camera = |prefix: &str, keys: &[&str]| {
            let scope = KeyScope::of(prefix.as_bytes(), "photos").unwrap();
            scope.with_camera(keys.iter().map(|key| key.as_bytes())).camera
        };
        let keys = ["cams/about.txt", "cams/front door/1.JPG", "cams/yard/2.jpg"];
        assert_eq!(camera("cams/", &keys).as_deref(), Some("front door/"));
        assert_eq!(camera("cams/", &["cams/1.jpg"]).as_deref(), Some(""));
        assert_eq!(camera("cams/", &keys[..1]), None);

        let key = AccessKey { role: AccessRole::Read.into(), ..AccessKey::default() };
        let new_key = NewAccessKey { key, secret: "S3cret".into(), addresses: Vec::new() };
        let scope = KeyScope::of(b"cams/", "photos").unwrap().with_camera(keys.map(str::as_bytes));
        assert!(
            recipes(&new_key, ADDRESS, &scope, "rusty-kv")[0].lines.ends_with("/cams/front%20door/latest\n")
        );
        assert!(lines(AccessRole::Read, "cams/front/", false).contains("/cams/front/latest\n"));
    }

    #[test]
    fn nothing_crosses_the_network_in_clear_unless_that_is_allowed() {
        for role in [AccessRole::Read, AccessRole::Add, AccessRole::Write] {
            let text = lines(role, "", false);
            assert!(text.contains("https://") && !text.contains("http://"), "{text}");
            let text = lines(role, "", true);
            assert!(!text.contains("https://") && !text.contains(AUTHORITY_FILE), "{text}");
        }
    }

    #[test]
    fn only_signed_requests_use_http_where_the_certificate_lacks_the_address() {
        let text = lines_at("203.0.113.7:50080", AccessRole::Write, "", false);
        let (curl, signed) = text.split_once('\n').unwrap();
        assert!(curl.contains(" https://"), "{curl}");
        assert!(signed.contains("http://") && !signed.contains("https://"), "{signed}");
    }

    #[test]
    fn rclone_knows_the_cluster_by_the_name_of_the_access_key() {
        for (name, expected) in [
            ("laptop-2", "laptop-2"),
            ("Tom's \"old\" laptop", "Tom_s__old__laptop"),
            ("--config=$(id)\n", "config___id"),
            ("\u{43a}\u{43e}\u{442}", "RKID"),
        ] {
            let key = AccessKey { id: "RKID".into(), name: name.into(), ..AccessKey::default() };
            assert_eq!(remote_name(&key), expected);
        }
    }

    #[test]
    fn names_are_safe_in_a_shell_and_in_a_url() {
        let text = lines(AccessRole::Write, "cams/my cat's/", true);
        assert!(text.contains("/cams/my%20cat%27s/\n"), "{text}");
        assert!(text.contains(r"'my_laptop:cams/my cat'\''s/'"), "{text}");
        for prefix in [&b"cams/\xff"[..], b"cams/\x1b[2J", b"cams/a\nb"] {
            assert_eq!(KeyScope::of(prefix, "photos"), None);
        }
    }
}
