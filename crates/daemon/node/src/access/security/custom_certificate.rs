//! The owner's own certificate for https, which is reloaded whenever its files change.
//!
//! - Files that cannot be used never replace a certificate that could be loaded, because a renewal writes them one
//!   after the other. They are reported in the status instead.
//! - Handshakes never wait for the files.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use config::HttpsFiles;
use proto::v1 as wire;
use rustls::ServerConfig;
use tokio::{task::spawn_blocking, time::sleep};
use trust::{CustomCertificate, PEM_FILE_MAX_BYTES};

/// How often the files are read. Their contents are compared instead of their times, because certbot replaces
/// links, and a board's clock does not order file times.
const RELOAD_PERIOD: Duration = Duration::from_secs(5);

/// The contents of the certificate file and the key file, or why they cannot be read.
type Contents = Result<(Vec<u8>, Vec<u8>), String>;

#[derive(Debug, Default)]
pub struct CertificateStore {
    state: Mutex<CertificateState>,
}

#[derive(Debug, Default)]
struct CertificateState {
    /// The last certificate that could be loaded.
    served: Option<CustomCertificate>,
    /// Why the current files cannot be used; `None` if they can.
    problem: Option<String>,
}

impl CertificateStore {
    /// The TLS configuration for a client that asks for this name, if the certificate covers it.
    pub fn config_for(&self, name: &str) -> Option<Arc<ServerConfig>> {
        self.state.lock().unwrap().served.as_ref()?.config_for(name)
    }

    /// Returns the served certificate's validity and any problem with the files; `None` until they are read.
    pub fn status(&self) -> Option<wire::CustomCertificate> {
        let CertificateState { served, problem } = &*self.state.lock().unwrap();
        (served.is_some() || problem.is_some()).then(|| wire::CustomCertificate {
            problem: problem.clone().unwrap_or_default(),
            not_before_s: served.as_ref().map_or(0, |served| served.not_before.0),
            not_after_s: served.as_ref().map_or(0, |served| served.not_after.0),
        })
    }

    /// Loads the files whenever they change. Never returns.
    pub async fn follow(&self, files: &HttpsFiles) {
        let mut previous = None;
        loop {
            let paths = files.clone();
            let result =
                spawn_blocking(move || Ok((read_pem(&paths.certificate)?, read_pem(&paths.key)?))).await;
            if let Ok(contents) = result
                && previous.as_ref() != Some(&contents)
            {
                self.load(&contents, &files.certificate);
                previous = Some(contents);
            }
            sleep(RELOAD_PERIOD).await;
        }
    }

    /// Serves the certificate in `contents`, or else records the problem. `path` is only for the journal.
    fn load(&self, contents: &Contents, path: &Path) {
        let loaded = contents.as_ref().map_err(String::clone).and_then(|(chain, key)| {
            CustomCertificate::from_pem(chain, key).map_err(|error| error.to_string())
        });

        match loaded {
            Ok(certificate) => {
                log::info!(path:% = path.display(); "loaded the certificate for https");
                *self.state.lock().unwrap() = CertificateState { served: Some(certificate), problem: None };
            }
            Err(problem) => {
                log::warn!(path:% = path.display(); "cannot use the certificate for https: {problem}");
                self.state.lock().unwrap().problem = Some(problem);
            }
        }
    }
}

/// Reads a regular file of at most `PEM_FILE_MAX_BYTES`. The error is a message for the owner.
fn read_pem(path: &Path) -> Result<Vec<u8>, String> {
    let read = || {
        // Opening a pipe would block.
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a file"));
        }

        let mut bytes = Vec::new();
        if File::open(path)?.take(PEM_FILE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes)? > PEM_FILE_MAX_BYTES
        {
            return Err(io::Error::other(format!("it is larger than {} KiB", PEM_FILE_MAX_BYTES >> 10)));
        }
        Ok(bytes)
    };
    read().map_err(|error| format!("cannot read {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use storage::testing::Scratch;

    use super::*;

    #[test]
    fn only_small_regular_files_are_read() {
        let dir = Scratch::create();
        let file = dir.join("chain.pem");
        assert!(read_pem(&file).unwrap_err().contains("chain.pem: No such file"));
        assert!(read_pem(Path::new("/dev/zero")).unwrap_err().ends_with("not a file"));

        fs::write(&file, vec![0; PEM_FILE_MAX_BYTES]).unwrap();
        assert_eq!(read_pem(&file).unwrap().len(), PEM_FILE_MAX_BYTES);
        fs::write(&file, vec![0; PEM_FILE_MAX_BYTES + 1]).unwrap();
        assert!(read_pem(&file).unwrap_err().ends_with("larger than 64 KiB"));
    }
}
