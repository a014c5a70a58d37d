//! Browsers at the door: they log in once, and show a pass from then on.
//!
//! - A pass opens files for reading, and the calls of the page. Only these change anything, and only for the
//!   page itself: browsers send cookies by themselves, but also say which page asks.
//! - Like a password, a pass needs a private connection, or an access key that is made for http.

use hyper::{
    HeaderMap, Method, Request, Response,
    header::{AUTHORIZATION, CACHE_CONTROL, HeaderValue, ORIGIN, SET_COOKIE, VARY},
};
use node::{
    requests::{blocking, read_barrier},
    web_access::{
        authority,
        pass::{Pass, no_cookie},
    },
};
use replica::state::{self, AccessKey, AccessRole};
use s3s::{Body, S3Error};

use super::{
    arrival::Arrival,
    door::{Door, Visit, unproven},
};
use crate::{
    Access, Visitor,
    failures::refused,
    page::{Refusal, Why, for_own_page, json},
    parse::claim::is_from_foreign_page,
    plain,
};

const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// A browser that is logged in.
struct Session {
    key: AccessKey,
    pass: Pass,
}

impl Door {
    /// Answers a call of the page.
    pub async fn call(
        &self,
        visit: Visit,
        password: Option<(String, String)>,
        request: Request<Arrival>,
    ) -> Response<Body> {
        let answered = self.answer_call(visit, password, request).await;
        answered.unwrap_or_else(|refusal| refusal.answer())
    }

    async fn answer_call(
        &self,
        visit: Visit,
        password: Option<(String, String)>,
        request: Request<Arrival>,
    ) -> Result<Response<Body>, Refusal> {
        let (request, _) = request.into_parts();
        let (headers, reads) = (&request.headers, request.method == Method::GET);
        if !reads && is_from_foreign_page(headers) {
            return Err(foreign());
        }
        if !reads && request.uri.path() == "/-/logout" {
            let mut answer = json(&());
            answer.headers_mut().insert(SET_COOKIE, no_cookie(visit.is_encrypted));
            return Ok(answer);
        }
        self.is_open().await?;
        let is_state = reads && request.uri.path() == "/-/state";
        match read_barrier(&self.node).await {
            // Whoever was let in before may see why nothing else works now.
            Err(_) if is_state => {}
            reached => reached?,
        }
        if !reads && request.uri.path() == "/-/login" {
            return self.log_in(visit, password, headers).await;
        }
        let (key, pass) = match password {
            Some((id, secret)) => (self.key(visit, id, &secret).await?, None),
            None => self.session(visit, headers).await.map(|session| (session.key, Some(session.pass)))?,
        };
        let says_who_asks = headers.contains_key(ORIGIN) || headers.contains_key(SEC_FETCH_SITE);
        if !reads && pass.is_some() && !says_who_asks {
            return Err(foreign());
        }
        let visitor = Visitor { key, is_signed: false };
        if is_state {
            let now_s = authority::time(&self.node).await?.0;
            let onwards = pass.map(|pass| pass.onwards(&visitor.key, now_s));
            return self.page.state(&self.node, &visitor, onwards.as_ref());
        }
        self.page.call(&self.node, &visitor, &request).await
    }

    /// Begins a session for whoever sends the id and the secret of an access key, or the pass of a link.
    async fn log_in(
        &self,
        visit: Visit,
        password: Option<(String, String)>,
        headers: &HeaderMap,
    ) -> Result<Response<Body>, Refusal> {
        let now_s = authority::time(&self.node).await?.0;
        let (key, pass) = match password {
            Some((id, secret)) => {
                let key = self.key(visit, id, &secret).await?;
                let pass = Pass::session(&key, now_s);
                (key, pass)
            }
            None => {
                let given = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
                let link = given.and_then(|given| given.strip_prefix("Bearer ")).and_then(Pass::read);
                let Some(link) = link else { return Err(self.stranger(visit).await?) };
                let Session { key, pass } = self.admit(visit, link).await?;
                let pass = pass.used(&key);
                (key, pass)
            }
        };
        let visitor = Visitor { key, is_signed: false };
        if visitor.key.role == AccessRole::Add {
            return Err(visitor.refusal(Access::Read).into());
        }
        let mut answer = json(&());
        answer.headers_mut().insert(SET_COOKIE, pass.cookie(visit.is_encrypted, now_s));
        Ok(answer)
    }

    /// Gives a file to a browser that is logged in. Everybody else is asked for a password.
    pub async fn show(&self, visit: Visit, request: Request<Arrival>) -> Result<Response<Body>, S3Error> {
        let reads = matches!(*request.method(), Method::GET | Method::HEAD);
        if !reads || Pass::of(request.headers(), visit.is_encrypted).is_none() {
            return Err(unproven(visit, &self.keys().await?));
        }
        read_barrier(&self.node).await.map_err(refused)?;
        let Ok(Session { key, .. }) = self.session(visit, request.headers()).await else {
            return Err(unproven(visit, &self.keys().await?));
        };
        let visitor = Visitor { key, is_signed: false };
        let mut answer = plain::answer(&self.node, &self.s3, visitor, request).await?;
        let headers = answer.headers_mut();
        for_own_page(headers);
        // The browser asks again each time, so nobody sees a file from its memory after logging out.
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("private, no-cache"));
        headers.insert(VARY, HeaderValue::from_static("cookie"));
        Ok(answer)
    }

    async fn session(&self, visit: Visit, headers: &HeaderMap) -> Result<Session, Refusal> {
        match Pass::of(headers, visit.is_encrypted) {
            Some(pass) => self.admit(visit, pass).await,
            None => Err(self.stranger(visit).await?),
        }
    }

    async fn admit(&self, visit: Visit, pass: Pass) -> Result<Session, Refusal> {
        let now_s = authority::time(&self.node).await?.0;
        let (state, id) = (self.node.state(), pass.key_id.clone());
        let key = blocking(move || state::access_key(&*state, &id)).await?;
        let Some(key) = key.filter(|key| pass.is_good(key, now_s)) else {
            return Err(Refusal::new(
                Why::Ended,
                "you are logged out: the session or the link has ended, or its access key was revoked",
            ));
        };
        if !visit.is_private() && !key.allow_http {
            return Err(use_https());
        }
        Ok(Session { key, pass })
    }

    /// What somebody is told who has shown nothing.
    async fn stranger(&self, visit: Visit) -> Result<Refusal, Refusal> {
        let keys = self.known_keys().await?;
        if keys.is_empty() {
            return Ok(Refusal::new(Why::Login, "there is no access key yet"));
        }
        if !visit.is_private() && !keys.iter().any(|key| key.allow_http) {
            return Ok(use_https());
        }
        Ok(Refusal::new(Why::Login, "log in to see the pictures"))
    }
}

fn foreign() -> Refusal {
    Refusal::new(Why::Forbidden, "a page of somebody else may not change anything here")
}

fn use_https() -> Refusal {
    Refusal::new(Why::Https, "over http, others in the network could read what you log in with; use https")
}
