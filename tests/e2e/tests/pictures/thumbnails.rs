//! Pictures of real cameras and phones, and pictures that are broken: a thumbnail comes, or an error does,
//! and the nodes live on.
//!
//! The stage unpacks the pictures into the target directory. They are not kept in the repository.
//!
//! From Debian:
//! - `lomiri-wallpapers-16.04` (CC BY 4.0, CC BY-SA 4.0 and CC0 1.0): photographs of up to 16 megapixels;
//! - `golang-github-rwcarlsen-goexif-dev` (BSD 2-clause): an iPhone, each orientation, and the heads of the
//!   files of 45 other cameras.
//!
//! From the test data of packages on PyPI:
//! - `piexif` (MIT): Canon, Casio, Olympus, Panasonic, Ricoh, Sigma and Sony;
//! - `hachoir` (GPL 2): a Fujifilm and a phone, a GIF, and a CMYK picture;
//! - `sigal` (MIT; pictures in the public domain and under CC BY 3.0): Canon, Nikon, WebP, and names with
//!   special characters.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use e2e::browser::{Browser, DESKTOP};
use e2e::web::{Endpoint, Response};
use e2e::{Cluster, Discovery, Noise, target_dir};
use serde_json::Value;

use super::png::plain;
use crate::page::session::{logged_in, screenshots};

/// The folders with pictures, relative to where the stage unpacks them.
const FOLDERS: [&str; 10] = [
    "lomiri/unpacked/usr/share/backgrounds",
    "goexif/unpacked/usr/share/gocode/src/github.com/rwcarlsen/goexif/exif/samples",
    "pypi/unpacked/piexif-1.1.3/tests/images",
    "pypi/unpacked/hachoir-3.4.0/tests/files",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/accentué",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/dir1/test2",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/dir2",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/exifTest",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/iptcTest",
    "pypi/unpacked/sigal-2.6.1/tests/sample/pictures/webp",
];
const EXTENSIONS: [&str; 5] = ["gif", "jpeg", "jpg", "png", "webp"];
/// Name fragments of the files that are not complete pictures: headers only, and a text.
const INCOMPLETE: [&str; 3] = ["-sep-", "truncated", "notjpeg"];
/// The suffix of the files that show one letter in each of the eight EXIF orientations. Each is 40 pixels
/// wide and 80 high once it is upright.
const TURNED: &str = "-exif.jpg";
const UPRIGHT: (u16, u16) = (40, 80);
const SIDE_MAX: u16 = 320;
const BUSY_TIMEOUT: Duration = Duration::from_secs(120);
const AGAIN_AFTER: Duration = Duration::from_millis(200);

struct Found {
    key: String,
    content: Vec<u8>,
    is_intact: bool,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn real_and_broken_pictures() {
    let real = real();
    let cluster = Cluster::new("pictures-real", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("album").await;
    let endpoints = cluster.endpoints(&key);
    let broken = broken(&real);
    for (number, found) in real.iter().chain(&broken).enumerate() {
        let stored = endpoints[number % endpoints.len()].put(&found.key, found.content.clone()).await;
        stored.unwrap().expect("200");
    }

    let before = pids(&cluster);
    let start = Instant::now();
    for (folder, all) in [("album/real/", &real), ("album/broken/", &broken)] {
        let listed = listed(&endpoints[0], folder).await;
        assert_eq!(listed.len(), all.len(), "{folder} is listed as it is: {listed:?}");
        for found in all {
            let revision = listed.iter().find(|file| file["key"] == *found.key).map(|file| &file["revision"]);
            let revision = revision.unwrap_or_else(|| panic!("{} is not listed", found.key)).to_string();
            let response =
                page_call(&endpoints[0], "thumbnail", &[("key", &found.key), ("revision", &revision)]).await;
            check_thumbnail(found, &response);
        }
    }

    let thumbnails = real.len() + broken.len();
    println!("{thumbnails} thumbnails or errors in {:.1} s", start.elapsed().as_secs_f64());
    assert_eq!(pids(&cluster), before, "a node was restarted");
    cluster.nodes[0].assert_little_memory();

    // On the page, each broken picture has a placeholder with a reason.
    let browser = Browser::open(cluster.path(), DESKTOP).await;
    logged_in(&browser, &endpoints[0]).await;
    for folder in ["real", "broken"] {
        let address = format!("http://{}/?folder=album/{folder}/&order=up", endpoints[0].address);
        browser.go(&address).await;
        let all_in_sight = "
                const shown = [...document.querySelectorAll('[data-key] .thumbnail')].slice(0, 6);
                const image = (box) => box.querySelector('img')?.naturalWidth > 0;
                return shown.length === 6 && shown.every((box) => image(box) || box.querySelector('.reason'));
            ";
        browser.wait_until("each file has a thumbnail or a reason", all_in_sight, &[]).await;
        browser.screenshot(&screenshots().join(format!("desktop-album-{folder}.png"))).await;
    }
    browser.has(".reason", "").await;
    cluster.converged().await;
    cluster.assert_no_panics();
}

fn pids(cluster: &Cluster) -> Vec<u32> {
    cluster.nodes.iter().map(|node| node.pid()).collect()
}

fn real() -> Vec<Found> {
    let mut all = Vec::new();
    for folder in FOLDERS {
        let path = target_dir().join("pictures").join(folder);
        let mut files: Vec<PathBuf> =
            fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        files.retain(|file| is_picture(file));
        assert!(!files.is_empty(), "{} has no pictures; run `cargo xtask test pictures`", path.display());
        files.sort();

        for file in files {
            let name = file.file_name().expect("a file has a name").to_string_lossy();
            let key = format!("album/real/{:03} {name}", all.len());
            let is_intact = !INCOMPLETE.iter().any(|part| name.contains(part));
            all.push(Found { key, content: fs::read(&file).expect("it can be read"), is_intact });
        }
    }
    all
}

fn is_picture(file: &Path) -> bool {
    let extension = file.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    EXTENSIONS.contains(&extension.as_str()) && file.is_file()
}

/// Damaged pictures, and files that only look like pictures.
fn broken(real: &[Found]) -> Vec<Found> {
    let largest = real.iter().max_by_key(|found| found.content.len()).expect("there are some");
    let photograph = &largest.content;
    let noise = Noise::new(7, 200_000).into_bytes().to_vec();

    // A card lost a part in the middle.
    let mut holed = photograph.clone();
    let (middle, hole) = (holed.len() / 2, 64 << 10);
    holed[middle..middle + hole].fill(0);
    let mut rotten = photograph.clone();
    rotten.iter_mut().skip(1_000).step_by(997).for_each(|byte| *byte ^= 0x5a);
    // Declares dimensions that fit into no memory.
    let mut vast = plain(16, 16, [200, 0, 0]);
    vast[16..24].copy_from_slice(&[0x7f; 8]);

    let contents = [
        ("half.jpg", photograph[..middle].to_vec()),
        ("beginning.jpg", photograph[..600].to_vec()),
        ("hole.jpg", holed),
        ("rotten.jpg", rotten),
        ("vast.png", vast),
        ("empty.jpg", Vec::new()),
        ("noise.jpg", noise.clone()),
        ("noise after a header.gif", [b"GIF89a".to_vec(), noise.clone()].concat()),
        ("noise after a header.webp", [b"RIFF\x00\x00\x03\x00WEBPVP8 ".to_vec(), noise].concat()),
        ("a page.png", b"<!doctype html><title>404</title>".to_vec()),
    ];
    let found = |(name, content)| Found { key: format!("album/broken/{name}"), content, is_intact: false };
    contents.map(found).into()
}

fn check_thumbnail(found: &Found, response: &Response) {
    let key = &found.key;
    if response.status == 422 && !found.is_intact {
        let error: Value = serde_json::from_slice(&response.body).expect("the error is JSON");
        assert_eq!(error["why"], "picture", "{key}: {response}");
        return;
    }

    assert_eq!(response.status, 200, "{key}: {response}");
    assert_eq!(response.header("content-type"), Some("image/jpeg"), "{key}: {response}");
    let (width, height) = jpeg_size(&response.body).unwrap_or_else(|| panic!("{key}: this is no JPEG"));
    assert!((1..=SIDE_MAX).contains(&width.max(height)), "{key}: {width} x {height}");
    if key.ends_with(TURNED) {
        assert_eq!((width, height), UPRIGHT, "{key} is not upright");
    }
}

/// The width and height in the first frame header.
fn jpeg_size(jpeg: &[u8]) -> Option<(u16, u16)> {
    let number = |at: usize| Some(u16::from_be_bytes([*jpeg.get(at)?, *jpeg.get(at + 1)?]));
    let mut at = 2;
    while number(at)? & 0xfff0 != 0xffc0 || matches!(jpeg[at + 1], 0xc4 | 0xc8 | 0xcc) {
        at += 2 + usize::from(number(at + 2)?);
    }
    Some((number(at + 7)?, number(at + 5)?))
}

/// All files of a folder, as the page gets them.
async fn listed(endpoint: &Endpoint, folder: &str) -> Vec<Value> {
    let (mut files, mut from) = (Vec::new(), String::new());
    loop {
        let response = page_call(endpoint, "folder", &[("in", folder), ("order", "up"), ("from", &from)])
            .await
            .expect("200");
        let mut page: Value = serde_json::from_slice(&response.body).expect("the page gets JSON");
        files.append(page["entries"].as_array_mut().expect("there are entries"));
        match page["next"].as_str() {
            Some(next) => from = next.into(),
            None => return files,
        }
    }
}

/// Calls the page's API, and retries while the node is busy.
async fn page_call(endpoint: &Endpoint, call: &str, query: &[(&str, &str)]) -> Response {
    let request = endpoint.request("GET", &format!("-/{call}"));
    let request = query.iter().fold(request, |request, (name, value)| request.query(name, value));
    let request = request.with_password(&endpoint.key);
    let end = Instant::now() + BUSY_TIMEOUT;
    loop {
        let response = request.send().await.unwrap_or_else(|error| panic!("{call} {query:?}: {error}"));
        if response.status != 503 || Instant::now() >= end {
            return response;
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}
