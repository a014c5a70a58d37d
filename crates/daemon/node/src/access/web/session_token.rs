//! Browser authentication, by a session token that any node can verify because the access key's secret is in the
//! replicated state. No node stores sessions, only their logouts.
//!
//! A session token names an access key and two expiry times, and has a MAC keyed with the access key's secret:
//! `ID.UNTIL.USE_BY.MAC`. Revoking the access key invalidates it.
//! - A browser keeps one in a cookie, which scripts cannot read and other sites cannot send.
//! - A link can carry a short-lived one, which the browser exchanges for a cookie.
//!
//! A new session gets a *login id*, and its tokens are `ID.UNTIL.USE_BY.MAC-LOGIN`. Renewals and links to other
//! nodes keep that id, so one logout ends them all. A session that began below feature level 12 has no id, and
//! never gets one: its cookies at two nodes would get different ones, and a logout would only seem complete.

use hyper::{
    HeaderMap,
    header::{COOKIE, HeaderValue},
};
use proto::v1::Reason;
use replica::state::{AccessKey, BrowserLogin, LOGOUT_KEPT_S, Logout, Logouts};

use crate::{Error, clock, error::not_executed};

/// How long a browser stays logged in without a visit.
pub const SESSION_S: u64 = 90 * 86_400;
const _: () = assert!(SESSION_S < LOGOUT_KEPT_S, "a logout outlives the tokens that it ends");
/// A cookie is replaced at this age. If every response did that, a late one would often bring back the cookie
/// that a logout has cleared.
const RENEW_AFTER_S: u64 = 3_600;
/// How long a link can be used.
pub const LINK_S: u64 = 3_600;
/// Domain separation from anything else derived from a secret.
const CONTEXT: &str = "rusty-kv 2026-12-20 14:02:11 pass for browsers";
/// The cookie's name over https. Because of its prefix, a browser sends the cookie only over https, and
/// accepts it from no other host.
const HTTPS_COOKIE: &str = "__Host-rusty-kv";
const PLAIN_COOKIE: &str = "rusty-kv";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionToken {
    pub key_id: String,
    /// The end of the session, in seconds since 1970.
    until_s: u64,
    /// When this token stops being accepted. In a cookie this equals `until_s`; in a link it is usually
    /// earlier.
    use_by_s: u64,
    /// `None` if the session began below feature level 12, and in a link that starts a session.
    pub login: Option<BrowserLogin>,
    mac: blake3::Hash,
}

impl SessionToken {
    /// Creates the cookie token for a new session.
    pub fn session(key: &AccessKey, login: Option<BrowserLogin>, now_s: u64) -> SessionToken {
        SessionToken::new(key, login, now_s + SESSION_S, now_s + SESSION_S)
    }

    /// Creates the token for a link that starts a full session in each browser that opens it.
    pub fn link(key: &AccessKey, now_s: u64) -> SessionToken {
        SessionToken::new(key, None, now_s + SESSION_S, now_s + LINK_S)
    }

    /// Returns whether this is a token from [`SessionToken::link`].
    pub fn starts_session(&self) -> bool {
        self.login.is_none() && self.until_s.checked_sub(self.use_by_s) == Some(SESSION_S - LINK_S)
    }

    /// Creates the token for a link that continues the session at another node, without extending it.
    pub fn onwards(&self, key: &AccessKey, now_s: u64) -> SessionToken {
        let link = SessionToken::new(key, self.login, self.until_s, self.until_s.min(now_s + LINK_S));
        // In the first second of a cookie without an id, the link would equal one that starts a session.
        if link.starts_session() {
            SessionToken::new(key, None, link.until_s, link.use_by_s - 1)
        } else {
            link
        }
    }

    /// Exchanges this link token for the cookie token of `login`, without extending the session.
    pub fn used(&self, key: &AccessKey, login: Option<BrowserLogin>) -> SessionToken {
        SessionToken::new(key, login, self.until_s, self.until_s)
    }

    /// Returns a token that extends the session; `None` if this one is younger than `RENEW_AFTER_S`. The
    /// caller must have verified this token.
    pub fn renewed(&self, key: &AccessKey, now_s: u64) -> Option<SessionToken> {
        let left_s = self.until_s.saturating_sub(now_s);
        (left_s <= SESSION_S - RENEW_AFTER_S).then(|| SessionToken::session(key, self.login, now_s))
    }

    /// Returns the record that ends the token's login at all nodes; `None` if it has no login id.
    pub fn logout(&self) -> Option<Logout> {
        self.login.map(|login| Logout { login, until_s: self.until_s, at_s: None })
    }

    fn new(key: &AccessKey, login: Option<BrowserLogin>, until_s: u64, use_by_s: u64) -> SessionToken {
        let mac = mac(key, login, until_s, use_by_s);
        SessionToken { key_id: key.id.clone(), until_s, use_by_s, login, mac }
    }

    /// Parses a session token without verifying it.
    pub fn read(text: &str) -> Option<SessionToken> {
        // Split from the right: ids of later versions may contain anything.
        let mut parts = text.rsplitn(4, '.');
        let last = parts.next()?;
        let (mac, login) = match last.split_once('-') {
            Some((mac, login)) => (mac, Some(parse_login(login)?)),
            None => (last, None),
        };
        let mac = blake3::Hash::from_hex(mac).ok()?;

        let mut number = || parts.next()?.parse().ok();
        let use_by_s = number()?;
        let until_s = number()?;
        Some(SessionToken { key_id: parts.next()?.to_owned(), until_s, use_by_s, login, mac })
    }

    /// Returns whether the token was signed with the secret of this access key, and has not expired. The caller
    /// must still check that its login has not ended.
    pub fn is_good(&self, key: &AccessKey, now_s: u64) -> bool {
        let expected = mac(key, self.login, self.until_s, self.use_by_s);
        // Hashes are compared in constant time.
        key.id == self.key_id && expected == self.mac && now_s < self.use_by_s
    }

    pub fn text(&self) -> String {
        format!("{}.{}.{}.{}{}", self.key_id, self.until_s, self.use_by_s, self.mac, login_suffix(self.login))
    }

    /// Finds the session token among the cookies of a request, without verifying it.
    pub fn of(headers: &HeaderMap, is_encrypted: bool) -> Option<SessionToken> {
        let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs = cookies.flat_map(|value| value.split(';')).filter_map(|pair| pair.split_once('='));
        pairs
            .find(|(name, _)| name.trim() == cookie_name(is_encrypted))
            .and_then(|(_, text)| SessionToken::read(text.trim()))
    }

    /// Returns the `Set-Cookie` value that makes a browser keep the session token.
    pub fn cookie(&self, is_encrypted: bool, now_s: u64) -> HeaderValue {
        cookie(&self.text(), is_encrypted, self.until_s.saturating_sub(now_s))
    }
}

/// Returns a login id for a session that begins now, with the access key that has these `logouts`.
pub fn new_login(logouts: &Logouts) -> Result<BrowserLogin, Error> {
    let random = getrandom::u64().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    Ok(logouts.new_login(clock::now().ms, random))
}

/// Returns the `Set-Cookie` value that makes a browser forget its session token.
pub fn no_cookie(is_encrypted: bool) -> HeaderValue {
    cookie("", is_encrypted, 0)
}

fn cookie(text: &str, is_encrypted: bool, age_s: u64) -> HeaderValue {
    let name = cookie_name(is_encrypted);
    let secure = if is_encrypted { "; Secure" } else { "" };
    let cookie = format!("{name}={text}; Path=/; Max-Age={age_s}; HttpOnly; SameSite=Strict{secure}");
    HeaderValue::try_from(cookie).expect("ids of access keys are letters and digits")
}

fn cookie_name(is_encrypted: bool) -> &'static str {
    if is_encrypted { HTTPS_COOKIE } else { PLAIN_COOKIE }
}

fn mac(key: &AccessKey, login: Option<BrowserLogin>, until_s: u64, use_by_s: u64) -> blake3::Hash {
    let mac_key = blake3::derive_key(CONTEXT, key.secret.as_bytes());
    blake3::keyed_hash(&mac_key, format!("{}.{until_s}.{use_by_s}{}", key.id, login_suffix(login)).as_bytes())
}

/// Returns the end of a token that has this login id, which is empty without one.
fn login_suffix(login: Option<BrowserLogin>) -> String {
    login.map(|login| format!("-{}-{}", login.started_ms, login.random)).unwrap_or_default()
}

fn parse_login(text: &str) -> Option<BrowserLogin> {
    let (started_ms, random) = text.split_once('-')?;
    Some(BrowserLogin { started_ms: started_ms.parse().ok()?, random: random.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use replica::{WallTime, state::AccessRole};

    use super::*;

    const NOW_S: u64 = 1_797_759_492;
    const LOGIN: Option<BrowserLogin> = Some(BrowserLogin { started_ms: 5, random: 7 });

    fn key(id: &str, secret: &str) -> AccessKey {
        AccessKey {
            id: id.into(),
            secret: secret.into(),
            name: "phone".into(),
            role: AccessRole::Write,
            prefix: Vec::new(),
            allow_http: false,
            made: WallTime::default(),
        }
    }

    fn is_good(token: &str, key: &AccessKey, now_s: u64) -> bool {
        SessionToken::read(token).is_some_and(|token| token.is_good(key, now_s))
    }

    #[test]
    fn a_pass_is_good_at_every_node_until_it_ends() {
        let key = key("RKPHONE", "secret");
        let session = SessionToken::session(&key, LOGIN, NOW_S).text();
        assert!(is_good(&session, &key, NOW_S) && is_good(&session, &key, NOW_S + SESSION_S - 1));
        assert!(!is_good(&session, &key, NOW_S + SESSION_S));
        let link = SessionToken::link(&key, NOW_S).text();
        assert!(is_good(&link, &key, NOW_S + LINK_S - 1) && !is_good(&link, &key, NOW_S + LINK_S));
    }

    #[test]
    fn nobody_makes_a_pass_without_the_secret() {
        let mine = key("RKPHONE", "secret");
        let other = key("RKADMIN", "other");
        let token = SessionToken::session(&mine, LOGIN, NOW_S);
        let text = token.text();
        assert!(!is_good(&text, &key("RKPHONE", "new secret"), NOW_S), "the key was revoked and made again");
        assert!(!is_good(&text, &key("RKOTHER", "secret"), NOW_S));

        let renamed = text.replace("RKPHONE", "RKADMIN");
        assert!(!is_good(&renamed, &other, NOW_S) && !is_good(&renamed, &key("RKADMIN", "secret"), NOW_S));
        for (old, new) in [(token.until_s, token.until_s + 1), (token.until_s, u64::MAX)] {
            assert!(!is_good(&text.replace(&old.to_string(), &new.to_string()), &mine, NOW_S));
        }

        for other_login in ["", "-5-8", "-6-7", "-5", "-5-7-"] {
            assert!(!is_good(&text.replace("-5-7", other_login), &mine, NOW_S), "{other_login}");
        }

        // A link does not become a session by itself.
        let link = SessionToken::link(&mine, NOW_S);
        let longer = link.text().replace(&link.use_by_s.to_string(), &link.until_s.to_string());
        assert!(!is_good(&longer, &mine, NOW_S));

        for wrong in ["", ".", "...", "RKPHONE", "RKPHONE.1.1.", "a.b.c.d", "RKPHONE.9.9.00", "\u{e9}.1.1.0"]
        {
            assert_eq!(SessionToken::read(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_session_does_not_get_longer_by_going_on_at_another_node() {
        let key = key("RKPHONE", "secret");
        let session = SessionToken::session(&key, LOGIN, NOW_S);
        let later_s = NOW_S + SESSION_S - 60;
        let onwards = session.onwards(&key, later_s);
        assert!(onwards.is_good(&key, later_s) && !onwards.is_good(&key, NOW_S + SESSION_S));
        assert_eq!(onwards.used(&key, onwards.login), session);
    }

    #[test]
    fn renewals_and_links_to_other_nodes_stay_in_their_login() {
        let key = key("RKPHONE", "secret");
        assert!(SessionToken::link(&key, NOW_S).starts_session());
        for login in [LOGIN, None] {
            let session = SessionToken::session(&key, login, NOW_S);
            assert_eq!(session.renewed(&key, NOW_S + RENEW_AFTER_S).unwrap().login, login);
            for now_s in NOW_S - 2..NOW_S + 2 {
                let onwards = session.onwards(&key, now_s);
                assert!(onwards.login == login && !onwards.starts_session() && onwards.is_good(&key, now_s));
            }
        }
    }

    #[test]
    fn a_browser_gets_its_pass_as_a_cookie_and_sends_it_back() {
        let key = key("RKPHONE", "secret");
        let token = SessionToken::session(&key, LOGIN, NOW_S);
        for is_encrypted in [false, true] {
            let cookie = token.cookie(is_encrypted, NOW_S).to_str().unwrap().to_owned();
            assert_eq!(cookie.contains("; Secure"), is_encrypted);
            assert!(cookie.contains("; HttpOnly; SameSite=Strict") && cookie.contains("Max-Age=7776000"));

            let (pair, _) = cookie.split_once(';').unwrap();
            let sent = format!("theme=dark; {pair}; other=1");
            let headers: HeaderMap = [(COOKIE, sent.parse().unwrap())].into_iter().collect();
            assert_eq!(SessionToken::of(&headers, is_encrypted), Some(token.clone()));
            assert_eq!(
                SessionToken::of(&headers, !is_encrypted),
                None,
                "one that others can read is not for https"
            );
        }

        assert!(no_cookie(true).to_str().unwrap().contains("__Host-rusty-kv=; Path=/; Max-Age=0"));
        assert_eq!(SessionToken::of(&HeaderMap::new(), true), None);
    }
}
