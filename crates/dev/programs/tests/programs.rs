//! Smoke tests of both programs. Because this file exists, `cargo test` builds `server` and `client` before
//! it runs any test.

use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn both_programs_report_their_version() {
    for (program, name) in
        [(env!("CARGO_BIN_EXE_server"), "rusty-kvd"), (env!("CARGO_BIN_EXE_client"), "rusty-kv")]
    {
        let output = Command::new(program).arg("--version").env_clear().output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("{name} {}\n", env!("CARGO_PKG_VERSION"))
        );
    }
}

#[test]
fn both_programs_write_their_manual() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("manual-{}", std::process::id()));
    for (program, name, page, flag) in [
        (env!("CARGO_BIN_EXE_server"), "rusty-kvd", "rusty-kvd.8", "peers"),
        (env!("CARGO_BIN_EXE_client"), "rusty-kv", "rusty-kv-cluster-create.1", "voters"),
    ] {
        let write = |dir: &Path| Command::new(program).arg("--write-manual").arg(dir).env_clear().output();
        let output = write(&dir).unwrap();
        assert!(output.status.success(), "{output:?}");
        for file in [page.to_owned(), format!("{name}.bash"), format!("{name}.fish"), format!("_{name}")] {
            assert!(fs::read_to_string(dir.join(&file)).unwrap().contains(flag), "{file}");
        }

        let onto_a_file = write(&dir.join(page)).unwrap();
        assert!(!onto_a_file.status.success());
        assert!(String::from_utf8_lossy(&onto_a_file.stderr).contains("cannot write the manual"));
    }
    fs::remove_dir_all(dir).unwrap();
}
