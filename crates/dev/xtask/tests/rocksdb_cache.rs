//! The C++ wrapper compiles RocksDB once for all profiles, wherever cargo puts the output of a build script.

use std::fs;
use std::process::Command;

#[test]
fn profiles_share_the_cache_in_every_layout() {
    let dir = tempfile::tempdir().unwrap();
    let target = dir.path().join("target");
    fs::create_dir(dir.path().join("rocksdb")).unwrap();
    fs::write(dir.path().join("rocksdb/db.cc"), "int open() { return 0; }").unwrap();
    fs::write(dir.path().join("rocksdb_lib_sources.txt"), "db.cc\n").unwrap();

    // Since cargo 1.100, a package's hash is a directory of its own.
    for (profile, hash) in [("debug", "-1a"), ("debug", "/2b"), ("release", "/3c")] {
        let out_dir = |package| target.join(format!("{profile}/build/{package}{hash}/out"));
        fs::create_dir_all(out_dir("librocksdb-sys")).unwrap();

        let mut compiler = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/compiler/cxx"));
        compiler.args(["-I", "rocksdb", "-I"]).arg(out_dir("lz4-sys")).args([
            "-o",
            "db.o",
            "-c",
            "rocksdb/db.cc",
        ]);
        compiler.env("OUT_DIR", out_dir("librocksdb-sys")).env("CARGO_TARGET_DIR", &target);
        assert!(compiler.env_remove("RUSTY_KV_ROCKSDB_CACHE").current_dir(&dir).status().unwrap().success());

        // Break the source, so that only the cache can provide the object file from now on.
        fs::write(dir.path().join("rocksdb/db.cc"), "#error compiled again").unwrap();
    }
}
