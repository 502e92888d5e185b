//! Finds out whether a program has a file open for writing. Its later writes would vanish with a replaced file.

use std::fs::File;

use super::Folder;

impl Folder {
    /// False if the system cannot tell, which needs the file's owner or `CAP_LEASE`.
    pub fn has_writer(&self, path: &str) -> bool {
        self.open(path).ok().flatten().is_some_and(is_lease_refused)
    }
}

#[cfg(target_os = "linux")]
fn is_lease_refused(file: File) -> bool {
    // NFS refuses leases for other reasons too.
    rustix::fs::fstatfs(&file).is_ok_and(|disk| disk.f_type != rustix::fs::NFS_SUPER_MAGIC)
        && take_lease(&file).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}

/// Linux grants a read lease only for a file without writers, in whatever container they are. A later writer waits
/// until the file is closed, or for `fs.lease-break-time`.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix and nix have no leases")]
pub(super) fn take_lease(file: &File) -> std::io::Result<()> {
    const F_SETSIG: i32 = 10;
    let descriptor = std::os::fd::AsRawFd::as_raw_fd(file);
    // SAFETY: the descriptor is open, and both commands take only a number.
    let control = |command: i32, number: i32| unsafe { libc::fcntl(descriptor, command, number) };
    // That writer causes a signal, and the usual one would end this process.
    let is_granted = control(F_SETSIG, libc::SIGURG) == 0 && control(libc::F_SETLEASE, libc::F_RDLCK) == 0;
    if is_granted { Ok(()) } else { Err(std::io::Error::last_os_error()) }
}

#[cfg(not(target_os = "linux"))]
fn is_lease_refused(_: File) -> bool {
    false
}
