//! Who comes in: the user name is the id of an access key, and the password is its secret.
//!
//! Beyond this board the secret crosses the network in clear. So it opens nothing there, unless its access
//! key is made for that. Wrong secrets are answered later each time.

use std::time::Duration;

use tokio::time::sleep;

use crate::{
    error::FtpError,
    session::{Session, User},
};

const FIRST_DELAY_MS: u64 = 500;
const DELAY_MAX_MS: u64 = 10_000;
/// After so many doublings, the delay is as long as it gets.
const DOUBLINGS_MAX: u32 = 5;

/// The login of one connection.
#[derive(Default)]
pub struct Login {
    /// From USER, for the next PASS.
    id: Option<String>,
    /// How many secrets were wrong.
    wrong: u32,
}

impl Login {
    pub fn user(&mut self, id: String) {
        self.id = Some(id);
    }

    /// Every failure has the same reply, which reveals nothing about the secret. The log has the reason.
    pub async fn pass(&mut self, session: &Session, secret: String) -> Result<User, FtpError> {
        let id = self.id.take().ok_or_else(|| FtpError::new(503, "send USER first"))?;
        let Session { server, from, .. } = session;
        let failed = || FtpError::new(530, "Authentication failed");
        let verified = async { server.store.keyring().await?.verify(&id, &secret).await };
        let key = verified.await.map_err(|error| {
            server.log_failure("", *from, &FtpError::from(error).why);
            failed()
        })?;
        let Some(key) = key else {
            server.store.node().tls().refused(*from, "a wrong access key or secret, over FTP");
            let delay_ms = (FIRST_DELAY_MS << self.wrong).min(DELAY_MAX_MS);
            self.wrong = (self.wrong + 1).min(DOUBLINGS_MAX);
            sleep(Duration::from_millis(delay_ms)).await;
            return Err(failed());
        };
        if !from.is_loopback() && !key.allow_http {
            let why = "everybody in the network can read the secret of an access key that is used for FTP; \
                       make one with `rusty-kv key new NAME --allow-http`";
            server.log_failure(&id, *from, why);
            return Err(failed());
        }
        Ok(User::new(key))
    }
}
