//! Fuzzes the file with a user's login: a client certificate and its private key.

use std::cell::OnceCell;

use client::Logins;

use crate::{pki, scratch::Scratch};

thread_local! {
    static FOLDERS: OnceCell<[Scratch; 2]> = const { OnceCell::new() };
}

/// Checks that any file yields a login or none, and that a login does not change when it is stored again.
pub fn login_file(bytes: &[u8]) {
    FOLDERS.with(|folders| {
        let [input_dir, output_dir] = folders.get_or_init(|| [Scratch::new(), Scratch::new()]);
        input_dir.put(&format!("{}.toml", "07".repeat(16)), bytes);

        for login in Logins::at(input_dir.path().to_owned()).load() {
            let _ = (login.grant(), login.tls(), login.trusts(&trust::hash_of(pki::AUTHORITY)));

            let logins = Logins::at(output_dir.path().to_owned());
            logins.store(&login).expect("memory can be written");
            let reloaded = logins.matching(None).expect("in order").pop().expect("just written");
            assert_eq!(
                (reloaded.cluster_id, &reloaded.cluster_name),
                (login.cluster_id, &login.cluster_name),
                "of another cluster"
            );
            assert_eq!(
                (reloaded.grant(), reloaded.tls().is_ok()),
                (login.grant(), login.tls().is_ok()),
                "it lets another one in"
            );
            assert_eq!(reloaded.peers, login.peers, "it leads elsewhere");
        }
    });
}
