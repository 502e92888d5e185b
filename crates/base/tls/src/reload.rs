//! Reloads credentials when the contents of their files change.
//!
//! A thread reads the files periodically and compares their bytes. Modification times and file system notifications
//! would miss some changes, such as Kubernetes' swap of a symbolic link to a folder.

use std::fmt;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use crate::TlsError;
use crate::credentials::{Contents, Credentials, Files};

/// Time between two readings of the certificate and key files. Changed files take effect once two readings in a row
/// return the same contents.
const READ_INTERVAL: Duration = Duration::from_millis(300);

/// The newest valid credentials. The reloading thread ends soon after this value is dropped.
pub(crate) struct Reloading {
    current: Mutex<Credentials>,
}

impl Reloading {
    /// Loads the files, and starts the thread that reloads them.
    #[expect(clippy::disallowed_methods, reason = "reading files blocks, and the simulation uses no TLS")]
    pub fn start(files: Files) -> Result<Arc<Reloading>, TlsError> {
        let contents = files.read()?;
        let reloading = Arc::new(Reloading { current: Mutex::new(files.parse(&contents)?) });
        if !files.is_empty() {
            let (watcher, target) = (Watcher::new(files, contents), Arc::downgrade(&reloading));
            let spawned = thread::Builder::new().name("tls-reload".to_owned()).spawn(move || watcher.run(&target));
            spawned.map_err(|error| TlsError::ReloadThread(error.to_string()))?;
        }
        Ok(reloading)
    }

    pub fn current(&self) -> Credentials {
        self.current.lock().clone()
    }
}

impl fmt::Debug for Reloading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reloading").finish_non_exhaustive()
    }
}

/// Detects changes to the certificate and key files.
pub(crate) struct Watcher {
    files: Files,
    in_use: Contents,
    previous_reading: Result<Contents, TlsError>,
    /// True if a warning was already logged for the invalid files in `previous_reading`. Ensures that one bad change of
    /// the files causes only one warning.
    has_reported: bool,
}

impl Watcher {
    pub fn new(files: Files, in_use: Contents) -> Watcher {
        Watcher { files, previous_reading: Ok(in_use.clone()), in_use, has_reported: false }
    }

    #[expect(clippy::disallowed_methods, reason = "reading files blocks, and the simulation uses no TLS")]
    fn run(mut self, target: &Weak<Reloading>) {
        loop {
            // Poll instead of waiting for file notifications. Those do not arrive on network file systems, and a watch
            // on a file is lost when Kubernetes swaps the symbolic link that leads to the file.
            thread::sleep(READ_INTERVAL);
            let Some(target) = target.upgrade() else { return };
            match self.check() {
                Ok(None) => {}
                Ok(Some(credentials)) => {
                    *target.current.lock() = credentials;
                    tracing::info!("reloaded the TLS certificates");
                }
                Err(error) => tracing::warn!(%error, "cannot reload the TLS certificates; the old ones stay in use"),
            }
        }
    }

    /// Reads the files once. Returns new credentials if the files have changed and this call reads the same contents as
    /// the previous call. Requiring two equal readings avoids loading the files at a moment when the certificate is
    /// already replaced but its key is not.
    pub fn check(&mut self) -> Result<Option<Credentials>, TlsError> {
        let reading = self.files.read();
        if reading != self.previous_reading {
            self.previous_reading = reading;
            self.has_reported = false;
            return Ok(None);
        }
        if reading.as_ref() == Ok(&self.in_use) {
            return Ok(None);
        }
        // Parse invalid files again at each check, even if they have not changed. The files may have been rejected only
        // because a certificate was not valid yet.
        match reading.and_then(|contents| Ok((self.files.parse(&contents)?, contents))) {
            Ok((credentials, contents)) => {
                self.in_use = contents;
                Ok(Some(credentials))
            }
            Err(_) if self.has_reported => Ok(None),
            Err(error) => {
                self.has_reported = true;
                Err(error)
            }
        }
    }
}
