//! Authenticates requests, and routes them to their handlers.
//!
//! Invariants:
//! - a request is checked against the access keys as of its arrival, so no node serves data for a revoked key
//!   (`browser` makes an exception for the cluster's status);
//! - a secret that has crossed the network unencrypted is refused, unless its access key allows http;
//! - signed requests are passed on as they are, because the signature covers them;
//! - CORS rules apply only to signed requests, so they never open a browser's session or password to another
//!   origin.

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
use node::access::web::authority::{HttpsCertificate, authority};
use s3s::{Body, S3Error, s3_error};
use store::{AccessKey, AccessRole, Keyring, Store};

use super::{
    queue::{BodyWithPermit, RequestPermit, RequestQueue},
    waiters::Waiters,
};
use crate::{
    body::RequestBody,
    camera_refusals::Uploader,
    cors,
    errors::{to_s3, with_status},
    page::{self, WebPage},
    parse::{
        auth_header::{ClaimedAuth, is_from_foreign_page},
        percent::decoded,
    },
    plain,
    responses::{harden, identify, refusal, text_response},
    s3::{self, S3Service},
};

const WELCOME: &str = "\
This is rusty-kv, which keeps files on several boards.

A file is at /BUCKET/PATH. The user name is the id of an access key, and the password is its secret.
S3 clients use this address too, with the same id and secret.";
/// The path prefix of the node's own pages and calls. No bucket can be named `-`.
pub(super) const OWN_PAGES: &str = "/-/";
const ROOT_CERTIFICATE: &str = "/-/ca.crt";

/// The state that all connections share.
pub struct HttpServer {
    pub store: Store,
    pub https: HttpsCertificate,
    pub page: WebPage,
    pub(super) s3: S3Service,
    queue: RequestQueue,
    waiters: Waiters,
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

/// The properties of a connection that its requests depend on.
#[derive(Clone, Copy, Debug)]
pub struct ClientConnection {
    pub from: IpAddr,
    pub is_encrypted: bool,
}

impl ClientConnection {
    /// Whether the traffic is safe from eavesdroppers: it is encrypted, or stays on this board.
    pub fn is_private(self) -> bool {
        self.is_encrypted || self.from.is_loopback()
    }
}

impl HttpServer {
    pub fn new(store: Store, monitor: Arc<Monitor>) -> HttpServer {
        let s3 = S3Service(store.clone());
        HttpServer {
            store,
            https: HttpsCertificate::default(),
            page: WebPage::new(monitor),
            s3,
            queue: RequestQueue::new(),
            waiters: Waiters::new(),
        }
    }

    /// Handles one request: queues it, routes it by its authentication, and adds the common response headers.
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

        // The handler consumes the request, so save the parts that are needed afterwards.
        let uri = request.uri().clone();
        let is_body_read = request.body().is_read();
        let auth_method = AuthMethod::of(&request);
        let is_s3 = !matches!(auth_method, AuthMethod::Unsigned(_));
        // Only these routes ignore cookies and passwords, which browsers add by themselves.
        let cors = matches!(auth_method, AuthMethod::Signed | AuthMethod::Form)
            .then(|| cors::CorsRequest::of(&request));

        let can_expire = !is_s3 && !uri.path().starts_with(OWN_PAGES);

        let mut permit = self.queue.enter(client.from).await;
        let result = if permit.is_none() {
            Err(queue_full())
        } else if is_upload
            && !can_expire
            && let Err(error) = plain::refuse_ttl(&uri)
        {
            Err(error)
        } else {
            match auth_method {
                AuthMethod::Signed => self.serve_signed(client, request).await,
                AuthMethod::Form => self.serve_form(client, &uploader, request).await,
                AuthMethod::Preflight => self.serve_preflight(client, request).await,
                AuthMethod::Unsigned(password) => {
                    self.serve_unsigned(client, &uploader, password, &mut permit, request).await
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

    /// Checks that this node can serve, and returns the access keys after a read barrier.
    async fn keyring(&self, client: ClientConnection) -> Result<Keyring, S3Error> {
        self.check_serving()?;
        self.store.keyring(client.from).await.map_err(to_s3)
    }

    /// Passes a signed request to the S3 service, which verifies the signature with the keyring.
    async fn serve_signed(
        &self,
        client: ClientConnection,
        mut request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        let keyring = self.keyring(client).await?;
        request.extensions_mut().insert(keyring);
        s3::call(&self.s3, request).await
    }

    /// Stores the file of a presigned form. A form without a signature is refused.
    async fn serve_form(
        &self,
        client: ClientConnection,
        uploader: &Uploader,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        let is_foreign = is_from_foreign_page(request.headers());
        let uri = request.uri().clone();
        match s3::SignedForm::read(request).await? {
            Some(form) => form.store(&self.keyring(client).await?, uploader).await,
            None if is_foreign => Err(cross_origin_error()),
            None => {
                self.check_serving()?;
                Ok(refusal(self.unauthenticated(client, uri.path()).await?, false))
            }
        }
    }

    async fn serve_preflight(
        &self,
        client: ClientConnection,
        request: Request<RequestBody>,
    ) -> Result<Response<Body>, S3Error> {
        cors::preflight(&self.keyring(client).await?, &request.into_parts().0).await
    }

    /// Routes a request without an S3 signature: to the page's files, a shared link, the root certificate, a
    /// call of the page, or a stored file. `password` is the id and the secret of an access key.
    /// A read gives up its `permit` while it waits for a change.
    async fn serve_unsigned(
        &self,
        client: ClientConnection,
        uploader: &Uploader,
        password: Option<(String, String)>,
        permit: &mut Option<RequestPermit>,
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
            let keyring = self.keyring(client).await;
            return page::shared(&self.s3, &self.page.thumbnails, &self.store, keyring, request).await;
        }
        if is_read && path == ROOT_CERTIFICATE {
            return self.root_certificate().await;
        }
        if path.starts_with(OWN_PAGES) {
            return Ok(self.page_call(client, password, request).await);
        }

        self.check_serving()?;
        if path == "/" && is_read {
            self.require_access_keys(client).await?;
            return Ok(text_response(StatusCode::OK, WELCOME));
        }
        if !is_read && is_from_foreign_page(request.headers()) {
            return Err(cross_origin_error());
        }

        let Some((id, secret)) = password else { return self.serve_file_to_browser(client, request).await };
        let keyring = match *request.method() {
            Method::PUT | Method::POST => self.store.keyring_for_upload(&id, &secret, client.from).await,
            _ => self.store.keyring(client.from).await,
        };
        let keyring = keyring.map_err(to_s3)?;
        let key = self.verify(&keyring, client, path, &id, &secret).await?;

        // The sender is identified first, so that a camera that is refused for using http is recorded too.
        uploader.identify(&key);
        check_encryption(&keyring, client, &key)?;

        let Some(wait) = plain::Wait::of(&request)? else {
            return plain::respond(&self.s3, keyring.handle(key), request).await;
        };
        *permit = None;
        let (store, _turn) = self.waiters.wait(&self.store, client.from, &key, &wait).await?;
        *permit = Some(self.queue.enter(client.from).await.ok_or_else(queue_full)?);
        plain::respond(&self.s3, store, request).await
    }

    /// Serves the root certificate for https. It needs no login, because a device must have it before it can
    /// log in safely.
    async fn root_certificate(&self) -> Result<Response<Body>, S3Error> {
        self.check_serving()?;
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

    /// Fails unless this node is a member of a cluster.
    pub(super) fn check_serving(&self) -> Result<(), S3Error> {
        if self.store.node().member().is_none() {
            return Err(s3_error!(ServiceUnavailable, "this node is starting, or belongs to no cluster yet"));
        }
        Ok(())
    }

    /// Returns all access keys, possibly stale. Fails if the cluster has none.
    async fn require_access_keys(&self, client: ClientConnection) -> Result<Vec<AccessKey>, S3Error> {
        let keys = self.store.local_keyring().all().await.map_err(to_s3)?;
        if !keys.is_empty() {
            return Ok(keys);
        }

        // A node that has just started may have yet to learn of them.
        let keys = self.store.keyring(client.from).await.map_err(to_s3)?.all().await.map_err(to_s3)?;
        if !keys.is_empty() {
            return Ok(keys);
        }

        Err(s3_error!(
            AccessDenied,
            "requests are refused until an access key exists; `sudo rusty-kv key new NAME` on a board makes \
             one"
        ))
    }

    /// Returns, as `Ok`, the error for a client that wants `path` without valid credentials.
    pub(super) async fn unauthenticated(
        &self,
        client: ClientConnection,
        path: &str,
    ) -> Result<S3Error, S3Error> {
        if !may_ask_for_password(client, &self.require_access_keys(client).await?, path) {
            return Ok(s3_error!(
                AccessDenied,
                "use https; over http, others in the network could read the password. For a device whose key allows \
                 http, check the bucket in its URL"
            ));
        }

        let message = "an access key is needed: its id as user name, its secret as password";
        Ok(with_status(StatusCode::UNAUTHORIZED, "Unauthorized", message))
    }

    /// Authenticates a call of the page. Returns the access key `id`, if the secret is right and the key may be
    /// used on this connection.
    pub(super) async fn authenticate(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        id: &str,
        secret: &str,
    ) -> Result<AccessKey, S3Error> {
        let key = self.verify(keyring, client, OWN_PAGES, id, secret).await?;
        check_encryption(keyring, client, &key)?;
        Ok(key)
    }

    /// Returns the access key `id` if the secret is right. The caller must still call `check_encryption`.
    async fn verify(
        &self,
        keyring: &Keyring,
        client: ClientConnection,
        path: &str,
        id: &str,
        secret: &str,
    ) -> Result<AccessKey, S3Error> {
        let Some(key) = keyring.verify(id, secret, client.from).await.map_err(to_s3)? else {
            let mut refusal = self.unauthenticated(client, path).await?;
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

/// Fails if the connection is not private, unless the access key allows http.
fn check_encryption(keyring: &Keyring, client: ClientConnection, key: &AccessKey) -> Result<(), S3Error> {
    if client.is_private() || key.allow_http {
        return Ok(());
    }
    Err(s3_error!(
        AccessDenied,
        "this access key is not for http: use https, or make a key with --allow-http for a device that \
         cannot. {}",
        keyring.report_exposed(key, client.from)
    ))
}

fn queue_full() -> S3Error {
    s3_error!(SlowDown, "too many requests are waiting; try again")
}

fn cross_origin_error() -> S3Error {
    s3_error!(AccessDenied, "cross-origin requests may not change anything")
}

/// Returns whether a client that wants `path` may be asked for its password.
///
/// After a 401, a browser or `wget` sends whatever password it has. But cameras that know only http also wait
/// for the 401. So where others could read the password, it is asked for only if an access key that allows http
/// is of use there. That is judged by the bucket, because the folder would tell a guest the cameras' names.
pub(super) fn may_ask_for_password(client: ClientConnection, keys: &[AccessKey], path: &str) -> bool {
    let name = decoded(path.trim_start_matches('/')).unwrap_or_default();
    let bucket = format!("{}/", name.split('/').next().unwrap_or_default());
    let is_of_use = |key: &AccessKey| match path {
        "/" => true,
        _ if path.starts_with(OWN_PAGES) => key.role != AccessRole::Add,
        _ => key.prefix.starts_with(bucket.as_bytes()) || bucket.as_bytes().starts_with(&key.prefix),
    };
    client.is_private() || keys.iter().any(|key| key.allow_http && is_of_use(key))
}

#[cfg(test)]
mod tests {
    use store::fixture::access_key;

    use super::*;

    #[test]
    fn a_password_that_others_could_read_is_asked_for_only_where_it_could_be_accepted() {
        let paths = [
            "/",
            "/cams/front/1.jpg",
            "/c%61ms/nobody/",
            "/cams",
            "/cams2/1.jpg",
            "/photos/1.jpg",
            "/-/state",
        ];
        let asked = |from: &str, is_encrypted, keys: &[AccessKey]| -> Vec<&str> {
            let client = ClientConnection { from: from.parse().unwrap(), is_encrypted };
            paths.into_iter().filter(|path| may_ask_for_password(client, keys, path)).collect()
        };
        let key = |role, prefix, allow_http| AccessKey { allow_http, ..access_key(role, prefix) };
        let owner = key(AccessRole::Write, "", false);
        let camera = key(AccessRole::Add, "cams/front/", true);
        let frame = key(AccessRole::Read, "photos/", true);

        let laptop = "192.168.1.9";
        assert_eq!(asked(laptop, false, std::slice::from_ref(&owner)), [""; 0]);
        assert_eq!(asked(laptop, false, &[owner.clone(), camera]), paths[..4]);
        assert_eq!(asked(laptop, false, &[owner, frame]), ["/", "/photos/1.jpg", "/-/state"]);
        assert_eq!(asked(laptop, false, &[key(AccessRole::Write, "", true)]), paths);
        assert_eq!(asked(laptop, true, &[]), paths);
        assert_eq!(asked("127.0.0.1", false, &[]), paths);
    }
}
