//! Because this test exists, `cargo test` builds `server` and `client` before it runs any test.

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
