//! Browser sessions: a browser logs in once, and sends a session token in a cookie from then on.
//!
//! - A token allows reading files, and the calls of the web page (below `/-/`). Only those calls change
//!   anything, and only if the page itself makes them: browsers send cookies automatically, but also name the
//!   request's origin.
//! - An open page polls `/-/state`, and that call renews its token. Only a node that knows all logouts does so,
//!   or a token could outlive the record of its logout.
//! - A logout always clears the cookie. If the cluster can record it, it also ends the session at other nodes.
//! - Like a password, a token needs a private connection, or an access key that allows http.

use std::time::Duration;

use hyper::{
    HeaderMap, Method, Request, Response,
    header::{AUTHORIZATION, CACHE_CONTROL, HeaderValue, ORIGIN, SET_COOKIE, VARY},
};
use node::{
    access::web::{
        authority,
        session_token::{SessionToken, no_cookie},
    },
    engine::requests::READ_TIMEOUT,
};
use s3s::{Body, S3Error};
use serde::Serialize;
use store::{Access, AccessKey, Keyring, Principal};
use tokio::time::timeout;

use super::server::{ClientConnection, HttpServer, OWN_PAGES, may_ask_for_password};
use crate::{
    body::RequestBody,
    errors::to_s3,
    page::{ErrorCode, PageError, for_own_page, json},
    parse::auth_header::is_from_foreign_page,
    plain,
};

const SEC_FETCH_SITE: &str = "sec-fetch-site";
/// How long a logout waits for the cluster: longer than an election, and shorter than the page waits.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(7);

#[derive(Serialize)]
struct LogoutResponse {
    /// True if the logout was recorded, or there was no valid session. False if only this node's cookie is
    /// cleared, so that the browser may still be logged in at other nodes.
    is_everywhere: bool,
}

/// A browser that is logged in.
struct BrowserSession {
    key: AccessKey,
    token: SessionToken,
}

impl HttpServer {
    /// Authenticates and answers a call of the web page. Errors become JSON responses.
    ///
    /// `password` is the id and the secret of an access key. If it is `None`, the session token is used.
    pub async fn page_call(
        &self,
        client: ClientConnection,
        password: Option<(String, String)>,
        request: Request<RequestBody>,
    ) -> Response<Body> {
        let result = self.try_page_call(client, password, request).await;
        result.unwrap_or_else(|refusal| refusal.respond())
    }

    async fn try_page_call(
        &self,
        client: ClientConnection,
        password: Option<(String, String)>,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, PageError> {
        let (request, body) = request.into_parts();
        let headers = &request.headers;
        let is_read = request.method == Method::GET;

        if !is_read && is_from_foreign_page(headers) {
            return Err(cross_origin_error());
        }
        if request.method == Method::POST && request.uri.path() == "/-/logout" {
            let logout = timeout(LOGOUT_TIMEOUT, self.log_out(client, headers)).await;
            let mut response = json(&LogoutResponse { is_everywhere: matches!(logout, Ok(Ok(true))) });
            response.headers_mut().insert(SET_COOKIE, no_cookie(client.is_encrypted));
            return Ok(response);
        }

        self.check_serving()?;
        let is_state = is_read && request.uri.path() == "/-/state";
        let is_login = !is_read && request.uri.path() == "/-/login";

        // Two calls fall back to this node's possibly stale access keys: the state, and the login by a link
        // from another board. So a viewer can see why nothing else works without a quorum. The cookie from
        // that link opens nothing else without its access key, which every other call checks again.
        let may_be_stale = is_state || is_login && password.is_none();
        let keyring = if !may_be_stale {
            self.store.keyring(client.from).await?
        } else if self.page.is_cut_off() {
            self.store.local_keyring()
        } else {
            // The page must learn the state even while a busy link delays the barrier.
            let keyring = timeout(READ_TIMEOUT, self.store.keyring(client.from)).await;
            keyring.ok().and_then(Result::ok).unwrap_or_else(|| self.store.local_keyring())
        };
        if is_login {
            return self.log_in(&keyring, client, password, headers).await;
        }

        let (key, token) = match password {
            Some((id, secret)) => (self.authenticate(&keyring, client, &id, &secret).await?, None),
            None => self
                .session(&keyring, client, headers)
                .await
                .map(|session| (session.key, Some(session.token)))?,
        };

        // A change that relies on the cookie must name its origin, or the check above proves nothing.
        let names_origin = headers.contains_key(ORIGIN) || headers.contains_key(SEC_FETCH_SITE);
        if !is_read && token.is_some() && !names_origin {
            return Err(cross_origin_error());
        }

        if is_state {
            keyring.record_use(&key);
            let now_s = authority::time(self.store.node()).await?.0;
            let renewed = token.as_ref().and_then(|token| token.renewed(&key, now_s));
            let link_token = token.map(|token| token.onwards(&key, now_s));
            let mut response = self.page.state(self.store.node(), key, link_token.as_ref()).await?;
            if let Some(renewed) = renewed
                && !keyring.may_be_stale()
            {
                response.headers_mut().insert(SET_COOKIE, renewed.cookie(client.is_encrypted, now_s));
            }
            return Ok(response);
        }

        self.page.call(&keyring.handle(key), &request, body).await
    }

    /// Starts a session and sets its cookie. The client sends either the id and the secret of an access key,
    /// or a login link's token as `Authorization: Bearer`.
    async fn log_in(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        password: Option<(String, String)>,
        headers: &HeaderMap,
    ) -> Result<Response<Body>, PageError> {
        let now_s = authority::time(self.store.node()).await?.0;
        let (key, token) = match password {
            Some((id, secret)) => {
                let key = self.authenticate(keyring, client, &id, &secret).await?;
                let token = SessionToken::session(&key, Some(keyring.new_browser_login(&key).await?), now_s);
                (key, token)
            }
            None => {
                let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
                let link =
                    header.and_then(|header| header.strip_prefix("Bearer ")).and_then(SessionToken::read);
                let Some(link) = link else { return Err(not_logged_in(keyring, client).await?) };
                let BrowserSession { key, token } = self.verify_token(keyring, client, link).await?;
                let login = if token.starts_session() {
                    Some(keyring.new_browser_login(&key).await?)
                } else {
                    token.login
                };
                let token = token.used(&key, login);
                (key, token)
            }
        };
        Principal::Key(key).check_any(Access::Read)?;

        let mut response = json(&());
        response.headers_mut().insert(SET_COOKIE, token.cookie(client.is_encrypted, now_s));
        Ok(response)
    }

    /// Ends the session of the request's cookie at all nodes. Returns false if that is impossible, because the
    /// session has no login id, or this node has no quorum.
    async fn log_out(&self, client: ClientConnection, headers: &HeaderMap) -> Result<bool, PageError> {
        let Some(token) = SessionToken::of(headers, client.is_encrypted) else { return Ok(true) };
        self.check_serving()?;
        if self.page.is_cut_off() {
            return Ok(false);
        }

        let keyring = self.store.keyring(client.from).await?;
        let BrowserSession { key, token } = match self.verify_token(&keyring, client, token).await {
            Err(refusal) if refusal.why == ErrorCode::Ended => return Ok(true),
            session => session?,
        };
        let Some(logout) = token.logout() else { return Ok(false) };
        keyring.log_out(key, logout).await?;
        Ok(true)
    }

    /// Serves a GET or HEAD to a browser that is logged in. Any other request fails as unauthenticated.
    pub async fn serve_file_to_browser(
        &self,
        client: ClientConnection,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        if !is_read || SessionToken::of(request.headers(), client.is_encrypted).is_none() {
            return Err(self.unauthenticated(client, request.uri().path()).await?);
        }

        let keyring = self.store.keyring(client.from).await.map_err(to_s3)?;
        let Ok(BrowserSession { key, .. }) = self.session(&keyring, client, request.headers()).await else {
            return Err(self.unauthenticated(client, request.uri().path()).await?);
        };

        let mut response = plain::respond(&self.s3, keyring.handle(key), request).await?;
        let headers = response.headers_mut();
        for_own_page(headers);
        // By default the browser must revalidate, so that its cache shows no file after a logout.
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("private, no-cache"));
        headers.insert(VARY, HeaderValue::from_static("cookie"));
        Ok(response)
    }

    /// Returns the verified session from the request's cookie.
    async fn session(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        headers: &HeaderMap,
    ) -> Result<BrowserSession, PageError> {
        match SessionToken::of(headers, client.is_encrypted) {
            Some(token) => self.verify_token(keyring, client, token).await,
            None => Err(not_logged_in(keyring, client).await?),
        }
    }

    /// Checks the token's MAC and expiry, that it has not logged out, and that its access key may be used on
    /// this connection. Records the use of the key.
    async fn verify_token(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        token: SessionToken,
    ) -> Result<BrowserSession, PageError> {
        let now_s = authority::time(self.store.node()).await?.0;
        let key = keyring.find(&token.key_id).await?;
        let key = key.filter(|key| token.is_good(key, now_s)).ok_or_else(ended)?;
        if let Some(login) = token.login
            && keyring.logouts(&key).await?.has_ended(login)
        {
            return Err(ended());
        }

        if !client.is_private() && !key.allow_http {
            return Err(use_https());
        }

        keyring.record_use(&key);
        Ok(BrowserSession { key, token })
    }
}

/// Returns, as `Ok`, the error for a client without credentials. `Err` means that the access keys could not
/// be read.
async fn not_logged_in(keyring: &Keyring, client: ClientConnection) -> Result<PageError, PageError> {
    let keys = keyring.all().await?;
    if keys.is_empty() {
        return Ok(PageError::new(ErrorCode::Login, "there is no access key yet"));
    }
    if !may_ask_for_password(client, &keys, OWN_PAGES) {
        return Ok(use_https());
    }
    Ok(PageError::new(ErrorCode::Login, "log in to see the pictures"))
}

fn ended() -> PageError {
    PageError::new(
        ErrorCode::Ended,
        "you are logged out: the session or the link has ended, or its access key was revoked or rotated",
    )
}

fn cross_origin_error() -> PageError {
    PageError::new(ErrorCode::Forbidden, "cross-origin requests may not change anything")
}

fn use_https() -> PageError {
    PageError::new(
        ErrorCode::Https,
        "over http, others in the network could read what you log in with; use https",
    )
}
