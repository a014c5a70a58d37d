//! Who may come in: finds out who sends a request, and passes it to those who answer it.
//!
//! Invariants:
//! - a request is judged by the access keys as they are when it comes: a revoked one opens no node that can
//!   answer at all;
//! - beyond this board, a secret that crosses the network in clear opens nothing, unless its access key is
//!   made for that;
//! - signed requests are passed on as they are, because the signature covers them.

use std::{
    net::IpAddr,
    sync::{Arc, atomic::Ordering},
};

use hyper::{
    Method, Request, Response, StatusCode,
    body::Incoming,
    header::{CONNECTION, HeaderValue},
};
use node::{
    Node,
    membership::features::is_active,
    requests::{blocking, read_barrier},
    web_access::authority::Https,
};
use replica::state::{self, AccessKey};
use s3s::{Body, S3Error, s3_error, service::S3Service};
use tokio::time::{Instant, sleep};

use super::{
    arrival::Arrival,
    guesses::Guesses,
    refusals::{harden, refusal, told},
};
use crate::{
    Visitor,
    failures::{refused, with_status},
    page::{self, Page},
    parse::claim::{Claim, is_from_foreign_page},
    plain, s3,
};

const WELCOME: &str = "\
This is rusty-kv, which keeps files on several boards.

A file is at /BUCKET/PATH. The user name is the id of an access key, and the password is its secret.
Programs for S3 use this address too, with the same id and secret.";
/// Where the node has pages of its own. No bucket has this name.
const OWN_PAGES: &str = "/-/";

/// What all connections share.
pub struct Door {
    pub node: Arc<Node>,
    pub https: Https,
    pub page: Page,
    pub(super) s3: S3Service,
    guesses: Guesses,
}

/// What matters of a connection for its requests.
#[derive(Clone, Copy, Debug)]
pub struct Visit {
    pub from: IpAddr,
    pub is_encrypted: bool,
}

impl Visit {
    /// Whether nobody else can read what is sent.
    pub fn is_private(self) -> bool {
        self.is_encrypted || self.from.is_loopback()
    }
}

impl Door {
    pub fn new(node: Arc<Node>) -> Door {
        let s3 = s3::service(&node);
        Door { node, https: Https::default(), page: Page::new(), s3, guesses: Guesses::default() }
    }

    pub async fn answer(&self, visit: Visit, request: Request<Incoming>) -> Response<Body> {
        let request = request.map(Arrival::new);
        let is_read = request.body().is_read();
        let claim = Claim::of(request.uri(), request.headers());
        let is_signed = claim == Claim::Signed;
        let answered = match claim {
            Claim::Signed => self.signed(request).await,
            Claim::Password { id, secret } => self.unsigned(visit, Some((id, secret)), request).await,
            Claim::Nobody => self.unsigned(visit, None, request).await,
        };
        let mut answer = answered.unwrap_or_else(|error| refusal(error, is_signed));
        if !is_read.load(Ordering::Relaxed) {
            // Nobody will read the rest of the body, so no other request can follow it.
            answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        harden(answer.headers_mut());
        answer
    }

    async fn signed(&self, request: Request<Arrival>) -> Result<Response<Body>, S3Error> {
        self.is_open().await?;
        read_barrier(&self.node).await.map_err(refused)?;
        pass_to_s3(&self.s3, request).await
    }

    async fn unsigned(
        &self,
        visit: Visit,
        password: Option<(String, String)>,
        request: Request<Arrival>,
    ) -> Result<Response<Body>, S3Error> {
        let (path, reads) = (request.uri().path(), matches!(*request.method(), Method::GET | Method::HEAD));
        let is_own = path == "/" || path.starts_with(OWN_PAGES);
        if let Some(answer) = page::shell(&request).filter(|_| is_own || password.is_none()) {
            return Ok(answer);
        }
        if path.starts_with(OWN_PAGES) {
            return Ok(self.call(visit, password, request).await);
        }
        self.is_open().await?;
        if path == "/" && reads {
            self.keys().await?;
            return Ok(told(StatusCode::OK, WELCOME));
        }
        if !reads && is_from_foreign_page(request.headers()) {
            return Err(s3_error!(AccessDenied, "a page of somebody else may not change anything here"));
        }
        let Some((id, secret)) = password else { return self.show(visit, request).await };
        read_barrier(&self.node).await.map_err(refused)?;
        let key = self.key(visit, id, &secret).await?;
        plain::answer(&self.node, &self.s3, Visitor { key, is_signed: false }, request).await
    }

    pub(super) async fn is_open(&self) -> Result<(), S3Error> {
        if self.node.member().is_none() {
            return Err(s3_error!(ServiceUnavailable, "this node is starting, or belongs to no cluster yet"));
        }
        // Older nodes would end on what is written here.
        if !is_active(&self.node, 1).await.map_err(refused)? {
            return Err(s3_error!(
                ServiceUnavailable,
                "not every node of the cluster has the version that this needs; upgrade them all"
            ));
        }
        Ok(())
    }

    /// All access keys; an error if there are none.
    pub(super) async fn keys(&self) -> Result<Vec<AccessKey>, S3Error> {
        let known = self.known_keys().await?;
        if !known.is_empty() {
            return Ok(known);
        }
        // A node that has just started may have yet to learn of them.
        read_barrier(&self.node).await.map_err(refused)?;
        let known = self.known_keys().await?;
        if !known.is_empty() {
            return Ok(known);
        }
        Err(s3_error!(
            AccessDenied,
            "nobody is served before there is an access key; `sudo rusty-kv key new NAME` on a board \
             makes one"
        ))
    }

    pub(super) async fn known_keys(&self) -> Result<Vec<AccessKey>, S3Error> {
        let state = self.node.state();
        blocking(move || state::access_keys(&*state)).await.map_err(refused)
    }

    /// The access key with this id, if the secret is right and may come this way.
    pub(super) async fn key(&self, visit: Visit, id: String, secret: &str) -> Result<AccessKey, S3Error> {
        let state = self.node.state();
        let found = blocking(move || state::access_key(&*state, &id)).await;
        let found = found.map_err(refused)?;
        let Some(key) = found.filter(|key| is_same(&key.secret, secret)) else {
            let refusal = unproven(visit, &self.keys().await?);
            self.node.tls().refused(visit.from, "a wrong access key or secret");
            sleep(self.guesses.note(visit.from, Instant::now())).await;
            return Err(refusal);
        };
        if visit.is_private() || key.allow_http {
            return Ok(key);
        }
        Err(s3_error!(
            AccessDenied,
            "this access key is not for http, where everybody can read its secret: use https, or make a key \
             with --allow-http for a device that cannot"
        ))
    }
}

/// Passes a request to the calls of S3. They find the visitor among its extensions, or check its signature.
pub async fn pass_to_s3(s3: &S3Service, request: Request<Arrival>) -> Result<Response<Body>, S3Error> {
    let answered = s3::call(s3, request.map(Body::http_body_unsync)).await;
    answered.map_err(|_| s3_error!(InternalError, "the answer could not be written"))
}

/// The comparison of two BLAKE3 hashes takes the same time wherever they differ.
fn is_same(secret: &str, given: &str) -> bool {
    blake3::hash(secret.as_bytes()) == blake3::hash(given.as_bytes())
}

/// What somebody is told who has proven nothing.
///
/// After status 401, a browser asks for the password and sends it. So where others could read that, it is
/// told to use https. Cameras that know only http wait for the 401, too, so it is sent once there is an access
/// key for them.
pub(super) fn unproven(visit: Visit, keys: &[AccessKey]) -> S3Error {
    if !visit.is_private() && !keys.iter().any(|key| key.allow_http) {
        return s3_error!(
            AccessDenied,
            "use https; over http, others in the network could read the password"
        );
    }
    let line = "an access key is needed: its id as user name, its secret as password";
    with_status(StatusCode::UNAUTHORIZED, "Unauthorized", line)
}

#[cfg(test)]
mod tests {
    use replica::{WallTime, state::AccessRole};

    use super::*;

    #[test]
    fn nobody_is_asked_for_a_password_that_others_could_read() {
        let key = |allow_http| AccessKey {
            id: "id".into(),
            secret: "secret".into(),
            name: "camera".into(),
            role: AccessRole::Add,
            prefix: Vec::new(),
            allow_http,
            made: WallTime::default(),
        };
        let status = |from: &str, is_encrypted, keys: &[AccessKey]| {
            let visit = Visit { from: from.parse().unwrap(), is_encrypted };
            unproven(visit, keys).status_code().unwrap()
        };
        let laptop = "192.168.1.9";
        assert_eq!(status(laptop, false, &[key(false)]), StatusCode::FORBIDDEN);
        assert_eq!(status(laptop, false, &[key(false), key(true)]), StatusCode::UNAUTHORIZED);
        assert_eq!(status(laptop, true, &[key(false)]), StatusCode::UNAUTHORIZED);
        assert_eq!(status("127.0.0.1", false, &[key(false)]), StatusCode::UNAUTHORIZED);
    }
}
