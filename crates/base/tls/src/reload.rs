//! Reloads credentials when the contents of their files change.
//!
//! A thread reads the files periodically and compares their bytes. Modification times and file system notifications
//! would miss some changes, such as Kubernetes' swap of a symbolic link to a folder.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use crate::credentials::{Contents, Credentials, Files};
use crate::{TlsError, TlsStatus};

/// Time between two readings of the certificate and key files. Changed files take effect once two readings in a row
/// return the same contents.
const READ_INTERVAL: Duration = Duration::from_millis(300);
/// Time between two warnings about an overdue renewal, so that any recent part of the log has one.
const EXPIRY_WARNING_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The newest valid credentials. The reloading thread ends soon after this value is dropped.
pub(crate) struct Reloading {
    current: Mutex<Credentials>,
    failed_handshakes: AtomicU64,
}

impl Reloading {
    /// Loads the files, and starts the thread that reloads them.
    #[expect(clippy::disallowed_methods, reason = "reading files blocks, and the simulation uses no TLS")]
    pub fn start(files: Files) -> Result<Arc<Reloading>, TlsError> {
        let contents = files.read()?;
        let credentials = files.parse(&contents)?;
        // The hosts' CA files may hold a CA that this node's file lacks, so a rejection does not prevent the start.
        if let Some(error) = &credentials.own_ca_rejection {
            tracing::warn!(%error, "other nodes may refuse this node's certificate");
        }
        let watcher = (!files.is_empty()).then(|| Watcher::new(files, contents, &credentials));
        let reloading = Arc::new(Reloading { current: Mutex::new(credentials), failed_handshakes: AtomicU64::new(0) });
        if let Some(watcher) = watcher {
            let target = Arc::downgrade(&reloading);
            let spawned = thread::Builder::new().name("tls-reload".to_owned()).spawn(move || watcher.run(&target));
            spawned.map_err(|error| TlsError::ReloadThread(error.to_string()))?;
        }
        Ok(reloading)
    }

    pub fn current(&self) -> Credentials {
        self.current.lock().clone()
    }

    pub fn count_failed_handshake(&self) {
        self.failed_handshakes.fetch_add(1, Ordering::Relaxed);
    }

    pub fn status(&self) -> TlsStatus {
        let Credentials { expiries, own_ca_rejection, .. } = self.current();
        TlsStatus { expiries, own_ca_rejection, failed_handshakes: self.failed_handshakes.load(Ordering::Relaxed) }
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
    /// True if the CA file in use accepts the certificate in use. New files must then fit together too.
    is_accepted_by_own_ca: bool,
    last_expiry_warning: Option<Instant>,
}

impl Watcher {
    pub fn new(files: Files, in_use: Contents, credentials: &Credentials) -> Watcher {
        Watcher {
            files,
            previous_reading: Ok(in_use.clone()),
            in_use,
            has_reported: false,
            is_accepted_by_own_ca: credentials.own_ca_rejection.is_none(),
            last_expiry_warning: None,
        }
    }

    #[expect(clippy::disallowed_methods, reason = "reading files blocks, and the simulation uses no TLS")]
    fn run(mut self, target: &Weak<Reloading>) {
        while let Some(target) = target.upgrade() {
            match self.check() {
                Ok(None) => {}
                Ok(Some(credentials)) => {
                    *target.current.lock() = credentials;
                    tracing::info!("reloaded the TLS certificates");
                }
                Err(error) => tracing::warn!(%error, "cannot reload the TLS certificates; the old ones stay in use"),
            }
            self.warn_of_overdue_renewals(&target);
            // Poll instead of waiting for file notifications. Those do not arrive on network file systems, and a watch
            // on a file is lost when Kubernetes swaps the symbolic link that leads to the file.
            thread::sleep(READ_INTERVAL);
        }
    }

    fn warn_of_overdue_renewals(&mut self, target: &Reloading) {
        if self.last_expiry_warning.is_some_and(|last| last.elapsed() < EXPIRY_WARNING_INTERVAL) {
            return;
        }
        let now = SystemTime::now();
        for expiry in target.current().expiries.iter().filter(|expiry| expiry.is_renewal_overdue(now)) {
            tracing::warn!("{}: renew the certificate", expiry.describe(now));
            self.last_expiry_warning = Some(Instant::now());
        }
    }

    fn parse_replacement(&self, contents: &Contents) -> Result<Credentials, TlsError> {
        match self.files.parse(contents)? {
            Credentials { own_ca_rejection: Some(error), .. } if self.is_accepted_by_own_ca => Err(error),
            credentials => Ok(credentials),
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
        match reading.and_then(|contents| Ok((self.parse_replacement(&contents)?, contents))) {
            Ok((credentials, contents)) => {
                self.in_use = contents;
                self.is_accepted_by_own_ca = credentials.own_ca_rejection.is_none();
                self.last_expiry_warning = None;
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
