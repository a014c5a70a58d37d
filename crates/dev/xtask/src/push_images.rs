//! `cargo xtask push-images`: publishes the images of a release directory as one multi-architecture image.
//!
//! - Nothing is sent unless both archives match `SHA256SUMS`, and each contains the architecture in its name.
//! - A tag is set only when both images are in the registry, so it never names half a release.
//! - It needs no container engine. skopeo uses the credentials of `skopeo login` or `docker login`.
//!
//! The two images are combined in a temporary *OCI layout*: a directory of blobs, with an `index.json`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::arch::Arch;
use crate::args::PushImagesArgs;
use crate::packages;
use crate::shell;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const ARCHITECTURES: [Arch; 2] = [Arch::Amd64, Arch::Arm64];
const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";

pub fn run(args: &PushImagesArgs) -> Result<(), String> {
    for arch in ARCHITECTURES {
        verify(&args.from, &archive_name(arch))?;
    }
    packages::install_missing(packages::REGISTRY)?;

    let layout = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))?;
    let layout = layout.path();
    let images = ARCHITECTURES.into_iter().map(|arch| unpack(&args.from, arch, layout));
    write_index(layout, &images.collect::<Result<Vec<_>, _>>()?)?;

    for tag in std::iter::once(VERSION).chain(args.latest.then_some("latest")) {
        let mut copy = Command::new("skopeo");
        copy.args(["copy", "--all", "--preserve-digests", "--retry-times", "3"]);
        shell::run(copy.arg(format!("oci:{}", layout.display())).arg(format!("docker://{}:{tag}", args.to)))?;
    }
    Ok(())
}

fn archive_name(arch: Arch) -> String {
    format!("rusty-kv-{VERSION}-{}.oci.tar", arch.name())
}

/// Checks the file `name` in `dir` against its entry in `SHA256SUMS`.
fn verify(dir: &Path, name: &str) -> Result<(), String> {
    let list = dir.join("SHA256SUMS");
    let sums = fs::read_to_string(&list).map_err(|error| format!("{}: {error}", list.display()))?;
    let expected_sum = sums.lines().find_map(|line| line.strip_suffix(name)?.strip_suffix("  "));
    let expected_sum = expected_sum.ok_or_else(|| {
        format!("{} does not list {name}; check out the tag of that release", list.display())
    })?;

    if sha256(&dir.join(name))? != expected_sum {
        return Err(format!("{name} does not match {}; nothing was pushed", list.display()));
    }
    Ok(())
}

/// Copies the image into the OCI layout, and returns its entry for an index.
fn unpack(release: &Path, arch: Arch, layout: &Path) -> Result<Value, String> {
    let image = format!("oci:{}:{}", layout.display(), arch.name());
    // A relative path, because skopeo would end the path at a colon in the directory's name.
    let mut copy = Command::new("skopeo");
    copy.current_dir(release).args([
        "copy",
        "--quiet",
        &format!("oci-archive:{}", archive_name(arch)),
        &image,
    ]);
    shell::run(&mut copy)?;

    let inspect =
        |flags: &[&str]| shell::output(Command::new("skopeo").arg("inspect").args(flags).arg(&image));
    let config: Value = serde_json::from_str(&inspect(&["--config"])?)
        .map_err(|error| format!("the configuration in {}: {error}", archive_name(arch)))?;
    let platform = platform(&config, arch)?;

    let mut entry = add_blob(layout, "application/vnd.oci.image.manifest.v1+json", &inspect(&["--raw"])?)?;
    entry["platform"] = platform;
    Ok(entry)
}

/// Returns the `platform` field of an image's index entry, or an error if the image is not for `arch`.
/// Engines choose an image by this field, without looking inside.
fn platform(config: &Value, arch: Arch) -> Result<Value, String> {
    if config["architecture"] != arch.name() {
        return Err(format!("{} is for {}; nothing was pushed", archive_name(arch), config["architecture"]));
    }
    Ok(json!({ "os": config["os"], "architecture": config["architecture"] }))
}

/// Makes an index of these images the only entry of the layout.
fn write_index(layout: &Path, images: &[Value]) -> Result<(), String> {
    let index = |entries: &[Value]| {
        json!({ "schemaVersion": 2, "mediaType": INDEX_TYPE, "manifests": entries }).to_string()
    };
    let entry = add_blob(layout, INDEX_TYPE, &index(images))?;
    fs::write(layout.join("index.json"), index(&[entry])).map_err(|error| format!("index.json: {error}"))
}

/// Stores the text under its digest, and returns its descriptor.
fn add_blob(layout: &Path, media_type: &str, text: &str) -> Result<Value, String> {
    let new = layout.join("new");
    let with_path = |error: std::io::Error| format!("{}: {error}", new.display());
    fs::write(&new, text).map_err(with_path)?;
    let digest = sha256(&new)?;
    fs::rename(&new, layout.join("blobs/sha256").join(&digest)).map_err(with_path)?;
    Ok(json!({ "mediaType": media_type, "digest": format!("sha256:{digest}"), "size": text.len() }))
}

fn sha256(file: &Path) -> Result<String, String> {
    let input = fs::File::open(file).map_err(|error| format!("{}: {error}", file.display()))?;
    let line = shell::output(Command::new("sha256sum").stdin(input))?;
    Ok(line.split(' ').next().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_and_intact_archives_pass() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name, text| fs::write(dir.path().join(name), text).unwrap();
        write("SHA256SUMS", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad  an.oci.tar\n");
        write("an.oci.tar", "abc");
        assert_eq!(verify(dir.path(), "an.oci.tar"), Ok(()));

        write("oci.tar", "abc");
        assert!(verify(dir.path(), "oci.tar").unwrap_err().contains("does not list"));
        write("an.oci.tar", "abd");
        assert!(verify(dir.path(), "an.oci.tar").unwrap_err().contains("does not match"));
    }

    #[test]
    fn image_of_another_architecture_is_refused() {
        let config = json!({ "os": "linux", "architecture": "amd64" });
        assert_eq!(platform(&config, Arch::Amd64).as_ref(), Ok(&config));
        assert!(platform(&config, Arch::Arm64).is_err());
    }
}
