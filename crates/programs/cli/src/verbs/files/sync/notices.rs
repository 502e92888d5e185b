//! Learns from Linux which local paths have changed.
//!
//! The notices are read when a pass begins, so the pass sees every change before it. A library that delivers them from
//! a thread could not promise that.

use std::collections::{BTreeSet, HashMap};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::io::Errno;

/// Bounds the reading while programs write without a pause.
const MAX_NOTICES: usize = 100_000;

#[derive(Default)]
pub struct Notices {
    /// `None` if changes may go unnoticed, as beyond the system's limits.
    queue: Option<OwnedFd>,
    prefixes: HashMap<i32, String>,
}

impl Notices {
    pub fn start() -> Notices {
        Notices { queue: inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).ok(), ..Default::default() }
    }

    pub fn watch(&mut self, folder: &OwnedFd, prefix: &str) {
        let Some(queue) = &self.queue else { return };
        let changes = WatchFlags::CREATE
            | WatchFlags::DELETE
            | WatchFlags::MOVE
            | WatchFlags::MODIFY
            | WatchFlags::ATTRIB
            | WatchFlags::CLOSE_WRITE;
        match inotify::add_watch(queue, format!("/proc/self/fd/{}", folder.as_raw_fd()), changes) {
            Ok(watch) => drop(self.prefixes.insert(watch, prefix.to_owned())),
            Err(_) => *self = Notices::default(),
        }
    }

    /// Returns the paths that have changed since the last call, or `None` if any may have.
    pub fn take(&mut self) -> Option<BTreeSet<String>> {
        let mut buffer = [MaybeUninit::uninit(); 4_096];
        let mut reader = inotify::Reader::new(self.queue.as_ref()?, &mut buffer);
        let mut paths = BTreeSet::new();
        for _ in 0..MAX_NOTICES {
            let notice = match reader.next() {
                Err(Errno::AGAIN) => return Some(paths),
                read => read.ok()?,
            };
            if notice.events().intersects(ReadFlags::QUEUE_OVERFLOW | ReadFlags::UNMOUNT) {
                return None;
            } else if notice.events().contains(ReadFlags::IGNORED) {
                self.prefixes.remove(&notice.wd());
            } else if let Some(name) = notice.file_name() {
                paths.insert(format!("{}{}", self.prefixes.get(&notice.wd())?, name.to_str().ok()?));
            }
        }
        None
    }
}
