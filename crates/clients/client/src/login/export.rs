//! Exports a login as PEM files, for gRPC programs in other languages.
//!
//! Only their owner can read the files. They replace those of an earlier export, but no others.

use std::path::{self, PathBuf};
use std::time::{Duration, SystemTime};

use super::file::{Login, replace};
use crate::error::{Error, Kind};
use crate::home;

/// The file with the TLS server name. It also marks a directory as an export, so it is written first.
const SERVER_NAME_FILE: &str = "server-name";

/// The arguments of [`Login::export`]: the directory to write into.
#[derive(Clone, Debug)]
pub struct ExportLoginRequest {
    dir: PathBuf,
}

impl ExportLoginRequest {
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        ExportLoginRequest { dir: dir.into() }
    }
}

/// The details that a program needs in order to use an exported login.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ExportedLogin {
    /// The name in the certificate of every node, whatever its address.
    pub server_name: String,
    /// When the exported certificate expires. The files are not renewed automatically.
    pub expires: SystemTime,
}

impl Login {
    /// Writes `ca.pem`, `cert.pem`, `key.pem` and `server-name` into a directory, which is created if it is
    /// missing. Fails rather than overwrite files that are not from an earlier export.
    pub fn export(&self, request: ExportLoginRequest) -> Result<ExportedLogin, Error> {
        let ExportLoginRequest { dir } = &request;
        let credentials = &self.credentials;
        let expires = credentials.expires().map_err(|error| {
            Error::new(Kind::Verification, format!("the login is damaged: {error}"), "log in again")
        })?;

        let server_name = trust::server_name(&self.cluster_id.0).to_str().into_owned();
        let files = [
            (SERVER_NAME_FILE, format!("{server_name}\n")),
            ("ca.pem", credentials.authorities.iter().map(|authority| trust::to_pem(authority)).collect()),
            ("cert.pem", trust::to_pem(&credentials.leaf)),
            ("key.pem", credentials.key_pem()),
        ];

        let write_error = |error| Error::file(format!("cannot write into {}", dir.display()), error);
        let dir = path::absolute(dir).map_err(write_error)?;
        if !dir.join(SERVER_NAME_FILE).exists()
            && let Some(other) = files.iter().map(|(name, _)| dir.join(name)).find(|path| path.exists())
        {
            let message = format!("nothing was written, because {} is not from an export", other.display());
            return Err(Error::new(Kind::Usage, message, "choose another directory"));
        }

        home::make(&dir).map_err(write_error)?;
        for (name, text) in files {
            replace(&dir, &dir.join(name), text.as_bytes()).map_err(write_error)?;
        }
        Ok(ExportedLogin { server_name, expires: SystemTime::UNIX_EPOCH + Duration::from_secs(expires.0) })
    }
}
