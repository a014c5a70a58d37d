//! The current AWS CLI and boto3, and s3cmd.

use std::fs;
use std::path::Path;
use std::time::Duration;

use e2e::web::{AccessKey, Program, Request};
use e2e::{Cluster, Discovery};

use super::failover::{beside, survives_leader_kill};
use super::files::{assert_same, date, export_authority, write};

pub const BOTO3_CLIENT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/boto3_client.py");
/// Time for Python to start and begin writing.
const BEGINNING: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn boto3() {
    let cluster = Cluster::new("http-boto3", 3, Discovery::Mdns).serving_http();
    let home = home(&cluster);
    let python = Program::find("python", &home);
    let mut cluster = cluster.closed().await;
    let key = prepared(&cluster).await;
    let python = python.with_key(&key);
    export_authority(&cluster, &home.join("ca.pem"));

    let leader = cluster.settled().await;
    let endpoint = beside(&cluster, leader);
    let [http, https] = ["http", "https"].map(|scheme| format!("{scheme}://{endpoint}"));
    print!("{}", python.run_ok(&[BOTO3_CLIENT, "calls", &http, "photos"]));
    print!("{}", python.run_ok(&[BOTO3_CLIENT, "calls", &https, "photos", "ca.pem"]));

    let steady = python.start(&[BOTO3_CLIENT, "steady", &https, "photos", "ca.pem"]);
    tokio::time::sleep(BEGINNING).await;
    print!("{}", survives_leader_kill(&mut cluster, leader, steady).await.out);
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn aws_cli() {
    let cluster = Cluster::new("http-aws", 3, Discovery::Peers).serving_http();
    let home = home(&cluster);
    let aws = Program::find("aws", &home);
    let cluster = cluster.formed().await;
    let key = prepared(&cluster).await;
    let authority = export_authority(&cluster, &home.join("ca.pem"));
    let aws = aws.with_key(&key).with("AWS_CA_BUNDLE", &authority.to_string_lossy());
    fill(&home);

    for (scheme, node) in [("http", 0), ("https", 1)] {
        let address = cluster.nodes[node].http_address();
        let endpoint = format!("--endpoint-url={scheme}://{address}");
        let run_ok = |args: &[&str]| aws.run_ok(&[&[endpoint.as_str()], args].concat());

        // The film is large enough for a multipart upload.
        run_ok(&["s3", "cp", "film.mp4", "s3://photos/film.mp4"]);
        let sync = ["s3", "sync", "--no-progress", "folder", "s3://photos/folder"];
        run_ok(&sync);
        assert_eq!(run_ok(&sync), "", "everything is there already");

        let listed = run_ok(&["s3", "ls", "--recursive", "s3://photos/"]);
        assert!(listed.contains(" 20000000 film.mp4\n"), "{listed}");
        assert!(listed.contains(" 300000 folder/b/picture 3.jpg\n"), "{listed}");

        run_ok(&["s3", "cp", "s3://photos/film.mp4", "film back.mp4"]);
        assert_same(&home.join("film back.mp4"), &home.join("film.mp4"));
        run_ok(&["s3", "sync", "s3://photos/folder", &format!("back by {scheme}")]);
        assert_same(&home.join(format!("back by {scheme}")), &home.join("folder"));
        let exact = ["s3", "sync", "--exact-timestamps", "s3://photos/folder", &format!("back by {scheme}")];
        assert_eq!(run_ok(&exact), "", "nothing has changed");

        let once =
            ["s3api", "put-object", "--bucket=photos", "--key=once", "--if-none-match=*", "--body=film.mp4"];
        run_ok(&once);
        aws.run(&[&[endpoint.as_str()], &once[..]].concat()).assert_failure("PreconditionFailed");

        if scheme == "http" {
            // In the region us-east-1, aws would presign the URL with signature version 2.
            let signed = run_ok(&["--region=home", "s3", "presign", "s3://photos/folder/a/picture 1.jpg"]);
            let mut request = Request::new(&address, "GET", "");
            request.path = signed.trim().split_once(&address).expect("it is an address here").1.into();
            let picture = request.send().await.unwrap().expect("200").body;
            assert!(
                picture == fs::read(home.join("folder/a/picture 1.jpg")).unwrap(),
                "other bytes by {signed}"
            );
        }

        run_ok(&["s3", "rm", "--recursive", "s3://photos/"]);
        assert_eq!(run_ok(&["s3", "ls", "--recursive", "s3://photos/"]), "");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn s3cmd() {
    let cluster = Cluster::new("http-s3cmd", 3, Discovery::Peers).serving_http();
    let home = home(&cluster);
    let s3cmd = Program::find("s3cmd", &home);
    let cluster = cluster.formed().await;
    let key = prepared(&cluster).await;
    fill(&home);

    let address = cluster.nodes[0].http_address();
    let settings = format!(
        "[default]\naccess_key = {}\nsecret_key = {}\nhost_base = {address}\nhost_bucket = {address}\n\
         ca_certs_file = {}\n",
        key.id,
        key.secret,
        export_authority(&cluster, &home.join("ca.pem")).display()
    );
    fs::write(home.join(".s3cfg"), settings).unwrap();

    s3cmd.run_ok(&["put", "film.mp4", "s3://photos/film.mp4"]);
    s3cmd.run_ok(&["get", "s3://photos/film.mp4", "back.mp4"]);
    assert_same(&home.join("back.mp4"), &home.join("film.mp4"));

    s3cmd.run_ok(&["sync", "folder/", "s3://photos/folder/"]);
    assert_eq!(s3cmd.run_ok(&["sync", "folder/", "s3://photos/folder/"]), "", "everything is there already");
    let listed = s3cmd.run_ok(&["ls", "--recursive", "s3://photos/"]);
    assert!(listed.contains("s3://photos/folder/b/picture 3.jpg\n"), "{listed}");

    fs::create_dir(home.join("back")).unwrap();
    s3cmd.run_ok(&["sync", "s3://photos/folder/", "back/"]);
    assert_same(&home.join("back"), &home.join("folder"));

    s3cmd.run_ok(&["del", "--recursive", "--force", "s3://photos/"]);
    assert_eq!(s3cmd.run_ok(&["ls", "--recursive", "s3://photos/"]), "");
    cluster.assert_no_panics();
}

/// Creates the user's home directory.
fn home(cluster: &Cluster) -> std::path::PathBuf {
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    home
}

async fn prepared(cluster: &Cluster) -> AccessKey {
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("photos").await;
    key
}

fn fill(home: &Path) {
    write(&home.join("film.mp4"), 0, 20_000_000);
    for (seed, name) in (1..).zip(["a/picture 1.jpg", "a/picture 2.jpg", "b/picture 3.jpg"]) {
        let path = home.join("folder").join(name);
        write(&path, seed, seed * 100_000);
        // aws sends a file again if it was modified in the second of its upload.
        date(&path, seed);
    }
}
