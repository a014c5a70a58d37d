//! Authentication: the user name is the id of an access key, and the password is its secret.
//!
//! FTP sends the secret unencrypted. So except over loopback, a login succeeds only if the access key allows
//! that (`allow_http`).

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
    /// Handles USER. The id is not checked until PASS.
    pub fn user(&mut self, id: String) {
        self.id = Some(id);
    }

    /// Handles PASS. All rejected credentials get the same reply, which reveals nothing about the secret. The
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

        if !from.is_loopback() && !key.allow_http {
            let error = rejected(format!(
                "the access key {id} may not be sent unencrypted; make one with `rusty-kv camera add NAME` or \
                 `rusty-kv key new NAME --allow-http`"
            ));
            session.record_refusal(&key, None, &error);
            return Err(error);
        }
        Ok(User::new(key))
    }
}
