//! The page for people: what browsers show of `http://pi1.local:50080/`.
//!
//! - `shell`: its files, which everybody gets; `files/index.html` begins with what tests can rely on;
//! - `refusal`: what the page is told instead of an answer;
//! - `looks`: calls that show folders and files; `changes`: calls that change something;
//! - `thumbnails`: small pictures; `boards`: the state of the cluster; `room`: the board with the least room;
//! - `answers`: the form of calls and answers.
//!
//! The page asks by calls below `/-/`, and gets JSON. A call reads a bounded part of the state, however much
//! there is. The caller of [`Page::call`] knows who asks, and has made a read barrier.

mod answers;
mod boards;
mod changes;
mod looks;
mod refusal;
mod room;
mod shell;
mod thumbnails;

use std::{sync::Arc, time::Duration};

use hyper::{Method, Response, http::request::Parts};
use node::{Node, objects::KEPT, web_access::pass::Pass};
use s3s::Body;
use serde::Serialize;
use tokio::{sync::Semaphore, time::timeout};

use self::{
    answers::Asked,
    boards::{Cluster, Since},
    refusal::busy,
    room::Rooms,
};
use super::{Access, Visitor};

pub use answers::{for_own_page, json};
pub use refusal::{Refusal, Why};
pub use shell::answer as shell;

/// Calls that read the state at a time. Each can take a few megabytes, if pictures are small and many.
const LOOKS_MAX: usize = 4;
/// How long a call waits for its turn.
const TURN_TIMEOUT_MS: u64 = 10_000;

/// What the page's calls share.
pub struct Page {
    looks: Semaphore,
    since: Since,
    rooms: Rooms,
}

/// What the page knows of the cluster and of its viewer.
#[derive(Serialize)]
struct State {
    #[serde(flatten)]
    cluster: Cluster,
    viewer: Viewer,
    /// Logs the browser in at another board; `None` if the browser has no session of ours.
    pass: Option<String>,
}

#[derive(Serialize)]
struct Viewer {
    /// Of the access key.
    name: String,
    /// Beginning of the keys that it opens.
    prefix: String,
    may_delete: bool,
    may_keep: bool,
}

impl Page {
    pub fn new() -> Page {
        Page { looks: Semaphore::new(LOOKS_MAX), since: Since::default(), rooms: Rooms::default() }
    }

    /// Notes when boards come and go, and how much room they have, until the node stops.
    pub async fn watch(&self, node: &Arc<Node>) {
        tokio::join!(self.since.watch(node), self.rooms.watch(node));
    }

    /// `pass`: for another board.
    pub fn state(
        &self,
        node: &Node,
        visitor: &Visitor,
        pass: Option<&Pass>,
    ) -> Result<Response<Body>, Refusal> {
        let cluster = self.since.cluster(node, &self.rooms);
        let cluster =
            cluster.ok_or_else(|| Refusal::new(Why::Away, "this board belongs to no cluster yet"))?;
        let own = &visitor.key.prefix;
        let viewer = Viewer {
            name: visitor.key.name.clone(),
            prefix: String::from_utf8_lossy(own).into_owned(),
            may_delete: visitor.may(Access::Change, own),
            may_keep: visitor.may(Access::Add, KEPT.as_bytes()),
        };
        Ok(json(&State { cluster, viewer, pass: pass.map(Pass::text) }))
    }

    /// Answers everything that needs a quorum and an access key.
    pub async fn call(
        &self,
        node: &Arc<Node>,
        visitor: &Visitor,
        request: &Parts,
    ) -> Result<Response<Body>, Refusal> {
        let asked = Asked::of(&request.uri);
        match (&request.method, request.uri.path()) {
            (&Method::GET, "/-/thumbnail") => {
                thumbnails::answer(node, visitor, &asked, &request.headers).await
            }
            (&Method::GET, path) => {
                let turn = timeout(Duration::from_millis(TURN_TIMEOUT_MS), self.looks.acquire()).await;
                let _turn = turn.map_err(|_| busy())?;
                match path {
                    "/-/cameras" => looks::cameras(node, visitor, &asked).await,
                    "/-/days" => looks::days(node, visitor, &asked).await,
                    "/-/day" => looks::day(node, visitor, &asked).await,
                    "/-/folder" => looks::folder(node, visitor, &asked).await,
                    "/-/file" => looks::file(node, visitor, &asked).await,
                    _ => Err(Refusal::wrong()),
                }
            }
            (&Method::POST, "/-/delete") => {
                changes::delete(node, visitor, &asked.text("key")?, asked.number("revision")?).await?;
                Ok(json(&()))
            }
            (&Method::POST, "/-/keep") => Ok(json(&changes::keep(node, visitor, &asked.text("key")?).await?)),
            _ => Err(Refusal::wrong()),
        }
    }
}
