//! The programs and the library of AWS in their newest versions, and s3cmd.

use std::fs;
use std::path::Path;
use std::time::Duration;

use e2e::web::{AccessKey, Program, Request};
use e2e::{Cluster, Way, skip};

use super::failover::{beside, outlives_the_leader};
use super::files::{assert_same, export_authority, write};

pub const STORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/boto3_client.py");
/// Python has started by then, and has begun to write.
const BEGINNING: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn boto3() {
    let cluster = Cluster::new("http-boto3", 3, Way::Mdns).serving_http();
    let home = home(&cluster);
    let Some(python) = Program::find("python", &home) else { return skip("boto3 could not be fetched") };
    let mut cluster = cluster.closed().await;
    let key = prepared(&cluster).await;
    let python = python.with_key(&key);
    export_authority(&cluster, &home.join("ca.pem"));

    let leader = cluster.settled().await;
    let door = beside(&cluster, leader);
    let [http, https] = ["http", "https"].map(|scheme| format!("{scheme}://{door}"));
    print!("{}", python.does(&[STORY, "calls", &http, "photos"]));
    print!("{}", python.does(&[STORY, "calls", &https, "photos", "ca.pem"]));
    let steady = python.start(&[STORY, "steady", &https, "photos", "ca.pem"]);
    tokio::time::sleep(BEGINNING).await;
    print!("{}", outlives_the_leader(&mut cluster, leader, steady).await.out);
    cluster.equal().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn aws_cli() {
    let cluster = Cluster::new("http-aws", 3, Way::Peers).serving_http();
    let home = home(&cluster);
    let Some(aws) = Program::find("aws", &home) else { return skip("aws could not be fetched") };
    let cluster = cluster.formed().await;
    let key = prepared(&cluster).await;
    let authority = export_authority(&cluster, &home.join("ca.pem"));
    let aws = aws.with_key(&key).with("AWS_CA_BUNDLE", &authority.to_string_lossy());
    fill(&home);

    for (scheme, node) in [("http", 0), ("https", 1)] {
        let address = cluster.nodes[node].http_address();
        let endpoint = format!("--endpoint-url={scheme}://{address}");
        let does = |args: &[&str]| aws.does(&[&[endpoint.as_str()], args].concat());
        // The first is sent in parts.
        does(&["s3", "cp", "film.mp4", "s3://photos/film.mp4"]);
        let sync = ["s3", "sync", "--no-progress", "folder", "s3://photos/folder"];
        does(&sync);
        assert_eq!(does(&sync), "", "everything is there already");
        let listed = does(&["s3", "ls", "--recursive", "s3://photos/"]);
        assert!(listed.contains(" 20000000 film.mp4\n"), "{listed}");
        assert!(listed.contains(" 300000 folder/b/picture 3.jpg\n"), "{listed}");
        does(&["s3", "cp", "s3://photos/film.mp4", "film back.mp4"]);
        assert_same(&home.join("film back.mp4"), &home.join("film.mp4"));
        does(&["s3", "sync", "s3://photos/folder", &format!("back by {scheme}")]);
        assert_same(&home.join(format!("back by {scheme}")), &home.join("folder"));

        let once =
            ["s3api", "put-object", "--bucket=photos", "--key=once", "--if-none-match=*", "--body=film.mp4"];
        does(&once);
        aws.run(&[&[endpoint.as_str()], &once[..]].concat()).failed_with("PreconditionFailed");

        if scheme == "http" {
            // In the region us-east-1, aws signs addresses by version 2.
            let signed = does(&["--region=home", "s3", "presign", "s3://photos/folder/a/picture 1.jpg"]);
            let mut request = Request::new(&address, "GET", "");
            request.path = signed.trim().split_once(&address).expect("it is an address here").1.into();
            let picture = request.send().await.unwrap().expect("200").body;
            assert!(
                picture == fs::read(home.join("folder/a/picture 1.jpg")).unwrap(),
                "other bytes by {signed}"
            );
        }
        does(&["s3", "rm", "--recursive", "s3://photos/"]);
        assert_eq!(does(&["s3", "ls", "--recursive", "s3://photos/"]), "");
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by the stage `http`"]
async fn s3cmd() {
    let cluster = Cluster::new("http-s3cmd", 3, Way::Peers).serving_http();
    let home = home(&cluster);
    let Some(s3cmd) = Program::find("s3cmd", &home) else { return skip("s3cmd could not be fetched") };
    let cluster = cluster.formed().await;
    let key = prepared(&cluster).await;
    fill(&home);
    let address = cluster.nodes[0].http_address();
    let settings = format!(
        "[default]\naccess_key = {}\nsecret_key = {}\nhost_base = {address}\nhost_bucket = {address}\n\
         use_https = False\n",
        key.id, key.secret
    );
    fs::write(home.join(".s3cfg"), settings).unwrap();

    s3cmd.does(&["put", "film.mp4", "s3://photos/film.mp4"]);
    s3cmd.does(&["get", "s3://photos/film.mp4", "back.mp4"]);
    assert_same(&home.join("back.mp4"), &home.join("film.mp4"));
    s3cmd.does(&["sync", "folder/", "s3://photos/folder/"]);
    assert_eq!(s3cmd.does(&["sync", "folder/", "s3://photos/folder/"]), "", "everything is there already");
    let listed = s3cmd.does(&["ls", "--recursive", "s3://photos/"]);
    assert!(listed.contains("s3://photos/folder/b/picture 3.jpg\n"), "{listed}");
    fs::create_dir(home.join("back")).unwrap();
    s3cmd.does(&["sync", "s3://photos/folder/", "back/"]);
    assert_same(&home.join("back"), &home.join("folder"));
    s3cmd.does(&["del", "--recursive", "--force", "s3://photos/"]);
    assert_eq!(s3cmd.does(&["ls", "--recursive", "s3://photos/"]), "");
    cluster.assert_no_panics();
}

/// The folder of the user of a cluster.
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
        write(&home.join("folder").join(name), seed, seed * 100_000);
    }
}
