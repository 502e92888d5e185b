//! Takes away all files but the engine's own, through Landlock.

use std::error::Error;
use std::mem::MaybeUninit;
use std::os::fd::RawFd;
use std::path::Path;

use landlock::{
    ABI, Access, AccessFs, AccessNet, PathBeneath, PathFd, Ruleset, RulesetAttr, RulesetCreatedAttr, Scope,
    make_bitflags, path_beneath_rules,
};

/// An older kernel enforces the part that it knows.
const VERSION: ABI = ABI::V6;
/// SQLite would otherwise seed `random()` with the time and the process id.
const RANDOMNESS: &str = "/dev/urandom";

/// Allows only regular files directly in `folder`. Without links, the table server can safely move and remove them.
///
/// Landlock also hides the memory and the environment of other processes, even from root.
pub fn restrict(folder: &Path) -> Result<(), Box<dyn Error + Send + Sync>> {
    let own = make_bitflags!(AccessFs::{ReadFile | WriteFile | Truncate | MakeReg | RemoveFile | ReadDir});
    Ruleset::default()
        .handle_access(AccessFs::from_all(VERSION))?
        .handle_access(AccessNet::from_all(VERSION))?
        .scope(Scope::from_all(VERSION))?
        .create()?
        .add_rule(PathBeneath::new(PathFd::new(folder)?, own))?
        .add_rules(path_beneath_rules([RANDOMNESS], AccessFs::ReadFile))?
        .restrict_self()?;
    Ok(())
}

/// Closes what the table server's own parent has left open, such as the pipe of `--cluster-token-file <(…)`.
#[expect(unsafe_code, reason = "an inherited descriptor has no owner that could close it")]
pub fn close_inherited() {
    let entries = std::fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
    let open: Vec<RawFd> = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    for descriptor in open.into_iter().filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: the process has one thread, and no value owns a descriptor. That of the listing is closed already,
        // so closing it again only fails.
        unsafe { libc::close(descriptor) };
    }
}

/// Makes the C library read the machine's time zone, which it then keeps for SQLite's modifier `localtime`.
#[expect(unsafe_code, reason = "rustix has no calls of the C library")]
pub fn load_time_zone() {
    let mut local = MaybeUninit::uninit();
    // SAFETY: both pointers are valid during the call, and the result is not read.
    unsafe { libc::localtime_r(&0, local.as_mut_ptr()) };
}
