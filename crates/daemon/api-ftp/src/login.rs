//! Authentication: the user name is the id of an access key, and the password is its secret.
//!
//! FTP sends the secret unencrypted. So except over loopback, a login succeeds only if the access key allows
//! that (`allow_http`), and the secret of any other key is not asked for.

use store::AccessKey;

use crate::{
    error::FtpError,
    session::{Session, User},
};

/// The state of a connection's login, between USER and PASS.
#[derive(Default)]
pub struct Login {
    /// The access key id from USER, which the next PASS consumes.
    id: Option<String>,
}

impl Login {
    /// Handles USER. Fails only if this node knows that the access key may not be sent unencrypted. PASS decides
    /// all else, so a node that lags refuses no camera here.
    pub async fn user(&mut self, session: &Session, id: String) -> Result<(), FtpError> {
        // The id is kept even after a refusal, to warn a client that sends its secret all the same.
        let id = self.id.insert(id);
        let store = &session.server.store;
        if store.node().member().is_some()
            && let Ok(Some(key)) = store.local_keyring().find(id).await
        {
            check_unencrypted_use(session, &key, String::new)?;
        }
        Ok(())
    }

    /// Handles PASS. All wrong credentials get the same reply, which reveals nothing about the secret. The
    /// log has the reason.
    pub async fn pass(&mut self, session: &Session, secret: String) -> Result<User, FtpError> {
        let id = self.id.take().ok_or_else(|| FtpError::new(503, "send USER first"))?;
        let Session { server, from, .. } = session;

        let rejected = |why: String| FtpError::new(530, why).replying(530, "Authentication failed");
        // Cameras stop trying after a 530. The only transient reply to PASS is 421.
        let unavailable = |error: store::Error| {
            FtpError::from(error).replying(421, "The cluster is unavailable; try again later")
        };

        let keyring = server.store.keyring_for_upload(&id, &secret, *from).await.map_err(unavailable)?;
        let Some(key) = keyring.verify(&id, &secret, *from).await.map_err(unavailable)? else {
            // An unknown user name stays out of the log: it may be the secret, entered in the wrong field.
            let why = match keyring.find(&id).await.map_err(unavailable)? {
                Some(key) => format!("the password is not the secret of the access key {}", key.id),
                None => "the user name is not the id of an access key".to_owned(),
            };
            return Err(rejected(why));
        };

        check_unencrypted_use(session, &key, || format!(". {}", keyring.report_exposed(&key, *from)))?;
        Ok(User::new(key))
    }
}

/// Fails if this access key may not be sent from the client's address. `advice` ends the error's text.
fn check_unencrypted_use(
    session: &Session,
    key: &AccessKey,
    advice: impl FnOnce() -> String,
) -> Result<(), FtpError> {
    if session.from.is_loopback() || key.allow_http {
        return Ok(());
    }

    let why = format!(
        "the access key {} may not be sent unencrypted; make one with `rusty-kv camera add NAME` or \
         `rusty-kv key new NAME --allow-http`{}",
        key.id,
        advice()
    );
    let error = FtpError::new(530, why);
    session.record_refusal(key, None, &error);
    Err(error)
}
