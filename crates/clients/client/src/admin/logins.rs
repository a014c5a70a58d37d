//! Manages the logins of a closed cluster. All requests are safe to retry, except the one that
//! creates a token.

use proto::v1::{self, Reason};

use crate::client::Client;
use crate::error::Error;
use crate::fault::Effect;

/// The maximum number of logins in one `RestoreLogins` request.
const LOGINS_PER_RESTORE: usize = 256;

impl Client {
    /// Creates a client token like [`Client::new_token`]. Logins that are made with it are called `name`.
    pub async fn new_named_token(
        &self,
        token: v1::NewTokenRequest,
        name: &str,
    ) -> Result<v1::NewTokenResponse, Error> {
        let request = v1::NewNamedTokenRequest { token: Some(token), name: name.into() };
        self.send_admin(Effect::Possible, request, async |node, request| {
            node.logins().new_named_token(request).await
        })
        .await
    }

    /// Lists all logins, including revoked ones, the oldest first.
    pub async fn list_logins(&self) -> Result<Vec<v1::Login>, Error> {
        let response = self.send_admin(Effect::None, v1::ListLoginsRequest {}, async |node, request| {
            node.logins().list_logins(request).await
        });
        response.await.map(|response| response.logins)
    }

    /// Revokes a login and the token that it was made with. Returns whether there is such a login.
    pub async fn revoke_login(&self, id: u64) -> Result<bool, Error> {
        let response = self.send_admin(Effect::None, v1::RevokeLoginRequest { id }, async |node, request| {
            node.logins().revoke_login(request).await
        });

        // A client that revokes its own login may see the success only as a refused retry.
        let is_own = self.options.login.as_ref().is_some_and(|login| login.id() == Some(id));
        match response.await {
            Err(error) if is_own && error.reason == Reason::NotAdmitted => Ok(true),
            response => response.map(|response| response.found),
        }
    }

    /// Revokes this client's own login, unless it is revoked already.
    pub async fn log_out(&self) -> Result<(), Error> {
        let response = self.send_admin(Effect::None, v1::LogOutRequest {}, async |node, request| {
            node.logins().log_out(request).await
        });
        match response.await {
            // The revocation closes the connection, so it is the next attempt that confirms it.
            Err(error) if error.reason == Reason::NotAdmitted => Ok(()),
            response => response.map(drop),
        }
    }

    /// Returns the cluster's record of this client's login.
    pub async fn who_am_i(&self) -> Result<v1::WhoAmIResponse, Error> {
        self.send_admin(Effect::None, v1::WhoAmIRequest {}, async |node, request| {
            node.logins().who_am_i(request).await
        })
        .await
    }

    /// Restores the logins and revocations of a backup. A login that the cluster has revoked stays revoked.
    pub async fn restore_logins(&self, logins: &[v1::Login]) -> Result<(), Error> {
        for batch in logins.chunks(LOGINS_PER_RESTORE) {
            let request = v1::RestoreLoginsRequest { logins: batch.to_vec() };
            self.send_admin(Effect::None, request, async |node, request| {
                node.logins().restore_logins(request).await
            })
            .await?;
        }
        Ok(())
    }
}
