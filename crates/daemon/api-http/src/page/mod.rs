//! The web page: what browsers show for `http://pi1.local:50080/`.
//!
//! - `assets`: its static files, which need no login; the head of `files/index.html` lists what tests can
//!   rely on;
//! - `browse`, `hours`: folders and files; `changes`: delete and keep; `moves`; `uploads`: new files;
//! - `download`, `album_files`, `archive`, `zip_writer`: several files as a zip archive;
//! - `share`: links to single files;
//! - `trash`: listing and restoring deleted files;
//! - `thumbnails`: small pictures; `cluster`: the state of the cluster, and its alerts;
//! - `cluster_details`, `buckets`: roles, disks and buckets for the cluster view;
//! - `params`, `json`, `error`: the form of calls and responses.
//!
//! A *call* is a request of the page below `/-/`; most return JSON. A call reads a bounded part of the state,
//! however large the state is. The *viewer* is the person who is logged in, with the rights of an access key.

mod album_files;
mod archive;
mod assets;
mod browse;
mod buckets;
mod changes;
mod cluster;
mod cluster_details;
mod download;
mod error;
mod hours;
mod json;
mod moves;
mod params;
mod share;
#[cfg(test)]
mod tests;
mod thumbnails;
mod trash;
mod uploads;
mod zip_writer;

use std::{sync::Arc, time::Duration};

use alerts::Monitor;
use hyper::{Method, Response, http::request::Parts};
use node::{Node, access::web::session_token::SessionToken};
use s3s::Body;
use serde::Serialize;
use store::{Access, AccessKey, Handle, KEPT, Principal};
use tokio::{sync::Semaphore, time::timeout};

use self::{cluster::ClusterSummary, cluster_details::ClusterDetails, error::busy, params::Params};
use crate::{body::RequestBody, thumbnails::Thumbnails};

pub use assets::respond as serve_asset;
pub use error::{ErrorCode, PageError};
pub use json::{for_own_page, json};
pub use share::{SHARED, open as shared};

/// How many calls may read the state at a time. Each can take a few megabytes, if pictures are small and
/// many.
const READS_MAX: usize = 4;
/// How long a call waits for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The state that the page's calls share.
pub struct WebPage {
    /// Permits for calls that read the state.
    reads: Semaphore,
    /// Permits for downloads of zip archives.
    archives: Arc<Semaphore>,
    monitor: Arc<Monitor>,
    pub thumbnails: Arc<Thumbnails>,
}

/// The response of `/-/state`.
#[derive(Serialize)]
struct StateResponse {
    #[serde(flatten)]
    cluster: ClusterSummary,
    viewer: Viewer,
    /// Present only if the viewer may read everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<ClusterDetails>,
    /// A token that logs the browser in at another board; `None` if the call came with a password.
    pass: Option<String>,
}

#[derive(Serialize)]
struct Viewer {
    /// The name of the viewer's access key.
    name: String,
    /// The key prefix that the access key is limited to.
    prefix: String,
    may_delete: bool,
    /// Whether the viewer may copy files into the bucket `kept`.
    may_keep: bool,
    may_upload: bool,
}

impl WebPage {
    pub fn new(monitor: Arc<Monitor>) -> WebPage {
        WebPage {
            reads: Semaphore::new(READS_MAX),
            archives: Arc::new(Semaphore::new(download::ARCHIVES_MAX)),
            monitor,
            thumbnails: Arc::default(),
        }
    }

    /// Whether this node has lost its quorum, so that a read barrier would only time out.
    pub fn is_cut_off(&self) -> bool {
        self.monitor.is_cut_off()
    }

    /// Answers `/-/state`, which needs no quorum. `pass` continues the viewer's session at another board.
    pub async fn state(
        &self,
        node: &Node,
        key: AccessKey,
        pass: Option<&SessionToken>,
    ) -> Result<Response<Body>, PageError> {
        let report = self.monitor.current().await;
        let principal = Principal::Key(key.clone());
        let cluster = ClusterSummary::of(node, &report, &principal);
        let cluster =
            cluster.ok_or_else(|| PageError::new(ErrorCode::Away, "this board belongs to no cluster"))?;
        let details = principal.may(Access::Read, b"").then(|| ClusterDetails::of(node, &report));

        let viewer = Viewer {
            name: key.name,
            prefix: String::from_utf8_lossy(&key.prefix).into_owned(),
            may_delete: principal.check_any(Access::Change).is_ok(),
            may_keep: principal.may(Access::Add, KEPT.as_bytes()),
            may_upload: principal.check_any(Access::Add).is_ok(),
        };
        Ok(json(&StateResponse { cluster, viewer, details, pass: pass.map(SessionToken::text) }))
    }

    /// Routes an authenticated call that needs a quorum: any but the state, login and logout.
    pub async fn call(
        &self,
        store: &Handle,
        request: &Parts,
        body: RequestBody,
    ) -> Result<Response<Body>, PageError> {
        let params = Params::of(&request.uri);
        match (&request.method, request.uri.path()) {
            (&Method::GET, "/-/thumbnail") => {
                thumbnails::respond(&self.thumbnails, store, &params, &request.headers).await
            }
            (&Method::GET, "/-/trash-thumbnail") => {
                thumbnails::of_trashed(&self.thumbnails, store, &params, &request.headers).await
            }
            (&Method::GET, "/-/album") => Ok(json(&uploads::album_of_folder(&params)?)),
            (&Method::GET, path) => {
                let permit = timeout(PERMIT_TIMEOUT, self.reads.acquire()).await;
                let _permit = permit.map_err(|_| busy())?;
                match path {
                    "/-/buckets" => buckets::list(store).await,
                    "/-/bucket-size" => buckets::size(store, &params).await,
                    "/-/cameras" => browse::cameras(store, &params).await,
                    "/-/days" => browse::days(store, &params).await,
                    "/-/day" => browse::day(store, &params).await,
                    "/-/hours" => hours::first_files(store, &params).await,
                    "/-/folder" => browse::folder(store, &params).await,
                    "/-/file" => browse::file(store, &params).await,
                    "/-/kept" => Ok(json(&changes::kept_copy(store, &params).await?)),
                    "/-/download" => download::respond(&self.archives, store, &params).await,
                    "/-/download-size" => download::size(&self.archives, store, &params).await,
                    "/-/trash" => trash::list(store, &params).await,
                    "/-/trashes" => trash::sizes(store).await,
                    _ => Err(PageError::wrong()),
                }
            }
            (&Method::POST, "/-/delete") => {
                changes::delete(store, params.key()?, params.number("revision")?).await?;
                Ok(json(&()))
            }
            (&Method::POST, "/-/move-to-trash") => trash::delete(store, &params).await,
            (&Method::POST, "/-/restore") => trash::restore(store, &params).await,
            (&Method::POST, "/-/restore-folder") => trash::restore_folder(store, &params).await,
            (&Method::POST, "/-/prepare-upload") => {
                uploads::prepare(store, &params).await?;
                Ok(json(&()))
            }
            (&Method::POST, "/-/upload") => {
                Ok(json(&uploads::upload(store, &params, &request.headers, body).await?))
            }
            (&Method::POST, "/-/prepare-move") => Ok(json(&moves::prepare(store, &params).await?)),
            (&Method::POST, "/-/move") => Ok(json(&moves::move_file(store, &params).await?)),
            (&Method::POST, "/-/share") => share::create(&self.thumbnails, store, &params).await,
            (&Method::POST, "/-/keep") => Ok(json(&changes::keep(store, &params).await?)),
            _ => Err(PageError::wrong()),
        }
    }
}
