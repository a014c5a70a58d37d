//! Plain curl requests with basic authentication, as cameras and people send them.

use std::fs;

use e2e::web::{AccessKey, Program};
use e2e::{Cluster, Discovery};

use super::files::{assert_same, export_authority, write};

const PICTURE_BYTES: u64 = 500_000;

/// curl with the login of an access key, in the folder that has the files.
struct Curl {
    program: Program,
    login: String,
}

impl Curl {
    /// Returns the HTTP status and the output. curl succeeds even if the status is an error.
    #[track_caller]
    fn ask(&self, args: &[&str]) -> (String, String) {
        let always =
            ["--silent", "--show-error", "--user", &self.login, "--write-out", "%{stderr}%{http_code}"];
        let output = self.program.run(&[&always, args].concat()).assert_success();
        (output.err, output.out)
    }

    #[track_caller]
    fn run_ok(&self, args: &[&str]) -> String {
        let (status, out) = self.ask(args);
        assert!(status.starts_with('2'), "{args:?}: {status}: {out}");
        out
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn put_get_resume_and_post() {
    let cluster = Cluster::new("http-curl", 3, Discovery::Peers).serving_http().formed().await;
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    let program = Program::find("curl", &home);
    let curl =
        |key: AccessKey| Curl { program: program.clone(), login: format!("{}:{}", key.id, key.secret) };
    let user = curl(cluster.access_key("laptop", &[]).await);
    let camera = curl(cluster.access_key("front", &["--role", "add", "--prefix", "cams/front/"]).await);
    cluster.bucket("cams").await;

    let url = |node: usize, path: &str| format!("http://{}{path}", cluster.nodes[node].http_address());
    let file = |name: &str| home.join(name);
    write(&file("1.jpg"), 1, PICTURE_BYTES);
    write(&file("2.jpg"), 2, PICTURE_BYTES);

    // A file keeps its name if the URL ends with a slash.
    user.run_ok(&["-T", "1.jpg", &url(0, "/cams/mine/")]);
    let stored = url(1, "/cams/mine/1.jpg");
    user.run_ok(&["-o", "full.jpg", &stored]);
    assert_same(&file("full.jpg"), &file("1.jpg"));
    let head = user.run_ok(&["--head", &stored]).to_lowercase();
    for line in ["content-length: 500000", "content-type: image/jpeg", "etag:", "last-modified:"] {
        assert!(head.contains(line), "no {line} in {head}");
    }

    user.run_ok(&["-r", "499990-", "-o", "end", &stored]);
    let content = fs::read(file("1.jpg")).unwrap();
    assert_eq!(fs::read(file("end")).unwrap(), content[499_990..]);
    fs::write(file("part.jpg"), &content[..123_456]).unwrap();
    user.run_ok(&["-C", "-", "-o", "part.jpg", &stored]);
    assert_same(&file("part.jpg"), &file("1.jpg"));

    // A camera posts pictures, one as the whole body and one in a form, and the nodes name them.
    let front = url(2, "/cams/front/");
    let raw = ["-i", "-H", "Content-Type: image/jpeg", "--data-binary", "@1.jpg", &front];
    let first = posted(&camera, &raw);
    let second = posted(&camera, &["-i", "-F", "picture=@2.jpg;type=image/jpeg", &front]);
    assert!(first < second, "{second} does not come after {first}");
    for (path, picture) in [(first.as_str(), "1.jpg"), (&second, "2.jpg"), ("/cams/front/latest", "2.jpg")] {
        for node in 0..cluster.nodes.len() {
            user.run_ok(&["-o", "fetched.jpg", &url(node, path)]);
            assert_same(&file("fetched.jpg"), &file(picture));
        }
    }
    assert_eq!(camera.ask(&[&url(0, &first)]).0, "403", "the camera may only store");

    // An event with two pictures. All are stored, and the response points to the first picture.
    fs::write(file("event.xml"), "<event>motion</event>").unwrap();
    let event = ["-F", "event=@event.xml;type=application/xml", "-F", "scene=@1.jpg", "-F", "plate=@2.jpg"];
    let scene = posted(&camera, &[&["-i", &front], &event[..]].concat());
    for (end, sent) in [(".jpg", "1.jpg"), ("-2.jpg", "2.jpg"), (".xml", "event.xml")] {
        user.run_ok(&["-o", "fetched", &url(0, &scene.replace(".jpg", end))]);
        assert_same(&file("fetched"), &file(sent));
    }

    let too_many = ["-F", "event=@event.xml"].repeat(17);
    assert_eq!(user.ask(&[&[url(0, "/cams/many/").as_str()], &too_many[..]].concat()).0, "400");
    assert!(!user.run_ok(&[&url(0, "/cams?list-type=2")]).contains("many/"));

    // https is on the same port.
    export_authority(&cluster, &file("ca.pem"));
    let encrypted = stored.replace("http:", "https:");
    user.run_ok(&["--cacert", "ca.pem", "-o", "encrypted.jpg", &encrypted]);
    assert_same(&file("encrypted.jpg"), &file("1.jpg"));

    user.run_ok(&["-X", "DELETE", &stored]);
    assert_eq!(user.ask(&[&stored]).0, "404");
    cluster.assert_no_panics();
}

/// Posts a picture and returns the path that it was given.
#[track_caller]
fn posted(curl: &Curl, args: &[&str]) -> String {
    let (status, response) = curl.ask(args);
    assert_eq!(status, "201", "{response}");

    let location = response.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("location").then(|| value.trim().to_owned())
    });
    let location = location.unwrap_or_else(|| panic!("no Location header: {response}"));
    let path = location.find("/cams/front/").map(|at| location[at..].to_owned());
    let path = path.unwrap_or_else(|| panic!("it is elsewhere: {location}"));
    assert!(path.ends_with(".jpg") && path.contains('T'), "{path} contains no timestamp");
    path
}
