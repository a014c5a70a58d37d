//! Authenticates requests, and routes them to their handlers.
//!
//! Invariants:
//! - a request is checked against the access keys as they are when it comes: a revoked one opens no node that can
//!   answer at all;
//! - beyond this board, a secret that crosses the network in clear opens nothing, unless its access key is
//!   made for that;
//! - signed requests are passed on as they are, because the signature covers them;
//! - CORS rules apply only to signed requests, so they never open a browser's session or password to another origin.

use std::{
    net::IpAddr,
    sync::{Arc, atomic::Ordering},
};

use alerts::Monitor;
use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{
        CACHE_CONTROL, CONNECTION, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderValue,
    },
};
use node::web_access::authority::{HttpsCertificate, authority};
use s3s::{Body, S3Error, s3_error, service::S3Service};
use store::{AccessKey, Keyring, Store};

use super::queue::{BodyWithPermit, RequestQueue};
use crate::{
    body::RequestBody,
    camera_refusals::Uploader,
    cors,
    errors::{to_s3, with_status},
    page::{self, WebPage},
    parse::auth_header::{ClaimedAuth, is_from_foreign_page},
    plain,
    responses::{harden, identify, refusal, text_response},
    s3,
};

const WELCOME: &str = "\
This is rusty-kv, which keeps files on several boards.

A file is at /BUCKET/PATH. The user name is the id of an access key, and the password is its secret.
S3 clients use this address too, with the same id and secret.";
/// Where the node has pages of its own. No bucket has this name.
const OWN_PAGES: &str = "/-/";
const ROOT_CERTIFICATE: &str = "/-/ca.crt";

/// What all connections share.
pub struct HttpServer {
    pub store: Store,
    pub https: HttpsCertificate,
    pub page: WebPage,
    pub(super) s3: S3Service,
    queue: RequestQueue,
}

/// How a request is authenticated.
enum AuthMethod {
    /// By an S3 signature in its URL or headers.
    Signed,
    /// By an S3 signature in its body, if it has one.
    Form,
    /// Not at all: a browser asks whether it may send a request.
    Preflight,
    /// By this id and secret, or by the cookie of a browser session.
    Unsigned(Option<(String, String)>),
}

impl AuthMethod {
    fn of<B>(request: &Request<B>) -> AuthMethod {
        if cors::is_preflight(request) {
            return AuthMethod::Preflight;
        }
        match ClaimedAuth::of(request.uri(), request.headers()) {
            ClaimedAuth::Signed => AuthMethod::Signed,
            ClaimedAuth::Nobody if s3::is_form(request) => AuthMethod::Form,
            ClaimedAuth::Nobody => AuthMethod::Unsigned(None),
            // Browsers also send a password that they know with the signed form of another site.
            ClaimedAuth::Password { .. }
                if s3::is_form(request) && is_from_foreign_page(request.headers()) =>
            {
                AuthMethod::Form
            }
            ClaimedAuth::Password { id, secret } => AuthMethod::Unsigned(Some((id, secret))),
        }
    }
}

/// What matters of a connection for its requests.
#[derive(Clone, Copy, Debug)]
pub struct ClientConnection {
    pub from: IpAddr,
    pub is_encrypted: bool,
}

impl ClientConnection {
    /// Whether nobody else can read what is sent.
    pub fn is_private(self) -> bool {
        self.is_encrypted || self.from.is_loopback()
    }
}

impl HttpServer {
    pub fn new(store: Store, monitor: Arc<Monitor>) -> HttpServer {
        let s3 = s3::service(&store);
        HttpServer {
            store,
            https: HttpsCertificate::default(),
            page: WebPage::new(monitor),
            s3,
            queue: RequestQueue::new(),
        }
    }

    pub async fn respond(
        &self,
        client: ClientConnection,
        request: Request<Incoming>,
    ) -> Response<BodyWithPermit<Body>> {
        let is_upload = matches!(*request.method(), Method::PUT | Method::POST);
        let _in_flight = is_upload.then(|| self.store.node().uploads().begin());
        let mut request = request.map(RequestBody::new);
        let endpoint = s3::Endpoint::of(client.is_encrypted, request.headers());
        request.extensions_mut().insert(endpoint);
        let uploader = Uploader::default();
        request.extensions_mut().insert(uploader.clone());
        let uri = request.uri().clone();
        let is_body_read = request.body().is_read();
        let auth_method = AuthMethod::of(&request);
        let is_s3 = !matches!(auth_method, AuthMethod::Unsigned(_));
        // Only these routes ignore cookies and passwords, which browsers add by themselves.
        let cors = matches!(auth_method, AuthMethod::Signed | AuthMethod::Form)
            .then(|| cors::CorsRequest::of(&request));
        let permit = self.queue.enter(client.from).await;
        let result = if permit.is_none() {
            Err(s3_error!(SlowDown, "too many requests are waiting; try again"))
        } else {
            match auth_method {
                AuthMethod::Signed => self.serve_signed(request).await,
                AuthMethod::Form => self.serve_form(client, &uploader, request).await,
                AuthMethod::Preflight => self.serve_preflight(request).await,
                AuthMethod::Unsigned(password) => {
                    self.serve_unsigned(client, &uploader, password, request).await
                }
            }
        };
        let mut response = result.unwrap_or_else(|error| refusal(error, is_s3));
        if is_upload {
            uploader.record_if_refused(&self.store, uri.path(), &response);
        }
        if permit.is_none() || !is_body_read.load(Ordering::Relaxed) {
            // Nobody will read the rest of the body, so no other request can follow it.
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if let Some(cors) = cors {
            cors.allow(&self.store.local_keyring(), response.headers_mut()).await;
        }
        if is_s3 {
            identify(&mut response, client.from);
        }
        harden(&mut response);
        response.map(|body| BodyWithPermit::new(body, permit))
    }

    async fn keyring(&self) -> Result<Keyring, S3Error> {
        self.check_serving().await?;
        self.store.keyring().await.map_err(to_s3)
    }

    async fn serve_signed(&self, mut request: Request<RequestBody>) -> Result<Response<Body>, S3Error> {
        let keyring = self.keyring().await?;
        request.extensions_mut().insert(keyring);
        s3::call(&self.s3, request).await
    }

    async fn serve_form(
        &self,
        client: ClientConnection,
        uploader: &Uploader,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        let is_foreign = is_from_foreign_page(request.headers());
        match s3::SignedForm::read(request).await? {
            Some(form) => form.store(&self.keyring().await?, uploader).await,
            None if is_foreign => Err(cross_origin_error()),
            None => {
                self.check_serving().await?;
                Ok(refusal(unauthenticated(client, &self.require_access_keys().await?), false))
            }
        }
    }

    async fn serve_preflight(&self, request: Request<RequestBody>) -> Result<Response<Body>, S3Error> {
        cors::preflight(&self.keyring().await?, &request.into_parts().0).await
    }

    async fn serve_unsigned(
        &self,
        client: ClientConnection,
        uploader: &Uploader,
        password: Option<(String, String)>,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        let path = request.uri().path();
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        let is_own = path == "/" || path.starts_with(OWN_PAGES);
        if let Some(response) = page::serve_asset(&request)
            && (is_own || password.is_none())
        {
            return Ok(response);
        }
        if is_read && path.starts_with(page::SHARED) {
            return page::shared(&self.s3, &self.store, &self.keyring().await?, request).await;
        }
        if is_read && path == ROOT_CERTIFICATE {
            return self.root_certificate().await;
        }
        if path.starts_with(OWN_PAGES) {
            return Ok(self.page_call(client, password, request).await);
        }
        self.check_serving().await?;
        if path == "/" && is_read {
            self.require_access_keys().await?;
            return Ok(text_response(StatusCode::OK, WELCOME));
        }
        if !is_read && is_from_foreign_page(request.headers()) {
            return Err(cross_origin_error());
        }
        let Some((id, secret)) = password else { return self.serve_file_to_browser(client, request).await };
        let keyring = match *request.method() {
            Method::PUT | Method::POST => self.store.keyring_for_upload(&id, &secret).await,
            _ => self.store.keyring().await,
        };
        let keyring = keyring.map_err(to_s3)?;
        let key = self.verify(&keyring, client, &id, &secret).await?;
        uploader.identify(&key);
        check_encryption(client, &key)?;
        plain::respond(&self.s3, keyring.handle(key), request).await
    }

    /// Everybody gets it, because a device needs it before it can log in safely.
    async fn root_certificate(&self) -> Result<Response<Body>, S3Error> {
        self.check_serving().await?;
        let root = authority(self.store.node()).await.map_err(|error| to_s3(error.into()))?.root_pem();
        let mut response = Response::new(Body::from(root));
        let headers = response.headers_mut();
        // Safari offers to install a response of this type, unless it is an attachment.
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-x509-ca-cert"));
        headers.insert(CONTENT_DISPOSITION, HeaderValue::from_static("inline; filename=\"rusty-kv-ca.crt\""));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        // The usual policy, `sandbox`, lets a browser refuse the download.
        headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static("default-src 'none'"));
        Ok(response)
    }

    pub(super) async fn check_serving(&self) -> Result<(), S3Error> {
        if self.store.node().member().is_none() {
            return Err(s3_error!(ServiceUnavailable, "this node is starting, or belongs to no cluster yet"));
        }
        self.store.require_level(store::levels::OBJECTS).await.map_err(to_s3)
    }

    /// All access keys; an error if there are none.
    pub(super) async fn require_access_keys(&self) -> Result<Vec<AccessKey>, S3Error> {
        let keys = self.store.local_keyring().all().await.map_err(to_s3)?;
        if !keys.is_empty() {
            return Ok(keys);
        }
        // A node that has just started may have yet to learn of them.
        let keys = self.store.keyring().await.map_err(to_s3)?.all().await.map_err(to_s3)?;
        if !keys.is_empty() {
            return Ok(keys);
        }
        Err(s3_error!(
            AccessDenied,
            "requests are refused until an access key exists; `sudo rusty-kv key new NAME` on a board makes \
             one"
        ))
    }

    /// The access key with this id, if the secret is right and may come this way.
    pub(super) async fn authenticate(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        id: &str,
        secret: &str,
    ) -> Result<AccessKey, S3Error> {
        let key = self.verify(keyring, client, id, secret).await?;
        check_encryption(client, &key)?;
        Ok(key)
    }

    async fn verify(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        id: &str,
        secret: &str,
    ) -> Result<AccessKey, S3Error> {
        let Some(key) = keyring.verify(id, secret, client.from).await.map_err(to_s3)? else {
            let mut refusal = unauthenticated(client, &self.require_access_keys().await?);
            if refusal.status_code() == Some(StatusCode::UNAUTHORIZED) {
                refusal.set_message(
                    "the user or the password is wrong; they are the id and the secret of an access key",
                );
            }
            return Err(refusal);
        };
        Ok(key)
    }
}

fn check_encryption(client: ClientConnection, key: &AccessKey) -> Result<(), S3Error> {
    if client.is_private() || key.allow_http {
        return Ok(());
    }
    Err(s3_error!(
        AccessDenied,
        "this access key is not for http, where everybody can read its secret: use https, or make a key \
         with --allow-http for a device that cannot"
    ))
}

fn cross_origin_error() -> S3Error {
    s3_error!(AccessDenied, "cross-origin requests may not change anything")
}

/// The error for an unauthenticated client.
///
/// After status 401, a browser asks for the password and sends it. So where others could read that, it is
/// directed to https. Cameras that know only http wait for the 401, too, so it is sent once there is an access
/// key for them.
pub(super) fn unauthenticated(client: ClientConnection, keys: &[AccessKey]) -> S3Error {
    if !client.is_private() && !keys.iter().any(|key| key.allow_http) {
        return s3_error!(
            AccessDenied,
            "use https; over http, others in the network could read the password"
        );
    }
    let message = "an access key is needed: its id as user name, its secret as password";
    with_status(StatusCode::UNAUTHORIZED, "Unauthorized", message)
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::access_key};

    use super::*;

    #[test]
    fn nobody_is_asked_for_a_password_that_others_could_read() {
        let key = |allow_http| AccessKey { allow_http, ..access_key(AccessRole::Add, "") };
        let status = |from: &str, is_encrypted, keys: &[AccessKey]| {
            let client = ClientConnection { from: from.parse().unwrap(), is_encrypted };
            unauthenticated(client, keys).status_code().unwrap()
        };
        let laptop = "192.168.1.9";
        assert_eq!(status(laptop, false, &[key(false)]), StatusCode::FORBIDDEN);
        assert_eq!(status(laptop, false, &[key(false), key(true)]), StatusCode::UNAUTHORIZED);
        assert_eq!(status(laptop, true, &[key(false)]), StatusCode::UNAUTHORIZED);
        assert_eq!(status("127.0.0.1", false, &[key(false)]), StatusCode::UNAUTHORIZED);
    }
}
