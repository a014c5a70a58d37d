//! How login files and tokens are read. No cluster answers, so exit code 3 shows that the login or token was
//! accepted and the client tried to connect.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use crate::common::timing::run_until_it_says;
use crate::common::{User, expect, nowhere};
use client::{Login, Logins};
use proto::v1::{AdmitResponse, Certificate};
use trust::{Authority, Grant, KeyPair, Principal, Role, Subject, Token, UnixSecs};

const NOW: UnixSecs = UnixSecs(1_700_000_000);
const YEAR_S: u64 = 365 * 86_400;

/// Stores a login as a node would grant it, and returns the file's path. The cluster is called `name`, and
/// its id is the byte `cluster`, repeated.
fn log_in(user: &User, cluster: u8, name: &str) -> PathBuf {
    let cluster_id = [cluster; 16];
    let authority = Authority::make(cluster_id, name, NOW).unwrap();
    let key = KeyPair::make().unwrap();
    let grant = Grant { role: Role::Write, prefix: Vec::new() };
    let leaf = authority
        .sign(
            &key.csr().unwrap(),
            &Subject { cluster_id, who: Principal::Client { id: 7, grant } },
            NOW,
            YEAR_S,
        )
        .unwrap();

    let certificate = Certificate {
        leaf: leaf.into(),
        authorities: vec![authority.cert_der().to_vec().into()],
        time_s: NOW.0,
    };
    let response = AdmitResponse {
        certificate: Some(certificate),
        cluster_id: cluster_id.to_vec().into(),
        cluster_name: name.into(),
        ..AdmitResponse::default()
    };
    Logins::at(user.home.join(".config/rusty-kv/logins")).store(&Login::of(response, &key).unwrap()).unwrap()
}

#[test]
fn a_login_that_others_can_read_is_not_used_until_its_owner_has_decided() {
    let user = User::new("login-mode");
    let file = log_in(&user, 1, "home");
    let get = ["get", "k", "--timeout", "300ms", "--addr", &nowhere()];
    expect(user.run(&get), 3);

    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    let (_, stderr) = expect(user.run(&get), 7);
    let mend = format!("chmod 600 {}", file.display());
    assert!(
        stderr.contains("0644") && stderr.contains(&mend) && stderr.contains("rusty-kv logout"),
        "{stderr}"
    );

    fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    expect(user.run(&get), 3);
}

#[test]
fn a_damaged_login_is_named_with_the_way_out_and_is_in_the_way_of_no_other() {
    let user = User::new("login-damage");
    let (home, shed) = (log_in(&user, 1, "home"), log_in(&user, 2, "shed"));
    let intact = fs::read_to_string(&home).unwrap();
    let nowhere = nowhere();
    let get = |cluster: &[&str]| {
        user.run(&[&["get", "k", "--timeout", "300ms", "--addr", &nowhere], cluster].concat())
    };

    let key = intact.lines().find(|line| line.starts_with("key = ")).unwrap();
    for damaged in ["", "no login", &intact[..intact.len() / 2], &intact.replace(key, "key = \"AAAA\"")] {
        fs::write(&home, damaged).unwrap();
        for cluster in [&[][..], &["--cluster", "home"], &["--cluster", "01010101"]] {
            let (_, stderr) = expect(get(cluster), 7);
            assert!(stderr.contains(home.to_str().unwrap()) && stderr.contains(" login TOKEN"), "{stderr}");
            assert!(!stderr.contains(&key[7..40]), "no secret is shown: {stderr}");
        }
        expect(get(&["--cluster", "shed"]), 3);
    }

    fs::remove_file(&home).unwrap();
    expect(get(&[]), 3);
    assert!(shed.exists());
}

#[test]
fn a_token_may_come_on_stdin_alone_or_in_the_line_it_was_printed_in() {
    let user = User::new("token-stdin");
    let nowhere = nowhere();
    let login = |input: &str, timeout: &str| {
        user.run_with_input(&["login", "-", "--timeout", timeout, "--addr", &nowhere], input.as_bytes())
    };

    let token = Token::make([7; 32]).unwrap().to_string();
    let utf16: String = token.chars().chain(['\r', '\n']).flat_map(|c| [c, '\0']).collect();
    let saved = [format!("\u{feff}{token}\r\n"), format!("\r\n“{token}”\u{a0}"), utf16];
    for input in [token.clone(), format!("{token}\n"), format!("rusty-kv login {token}\nmore\n")]
        .into_iter()
        .chain(saved)
    {
        // An error that names the address shows that the token was read.
        expect(run_until_it_says(&nowhere, Duration::from_millis(300), |timeout| login(&input, timeout)), 3);
    }

    let half = &token[..token.len() - 7];
    for (input, why) in
        [("", "no token came on stdin"), ("\n", "no token came on stdin"), (half, "copied in full")]
    {
        let (_, stderr) = expect(login(input, "60s"), 2);
        assert!(stderr.contains(why), "{stderr}");
    }

    let socket = ["cluster", "join", "-", "--socket", "none.sock"];
    expect(user.run_with_input(&socket, half.as_bytes()), 2);
    expect(user.run_with_input(&socket, token.as_bytes()), 3);
}
