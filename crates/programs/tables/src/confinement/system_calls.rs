//! Takes away all system calls but those for computing and for files, through seccomp.
//!
//! The others fail with `ENOSYS`, upon which libraries fall back to an older call, as from `clone3` to `clone`. None of
//! the listed calls opens a socket, starts a program, or reaches another process.

use std::collections::BTreeMap;

use libc::c_long;
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, TargetArch,
};

/// Landlock decides which files these reach. It does not govern modes, owners, times and attributes, so the calls that
/// change them are missing.
const FILES: &[c_long] = &[
    libc::SYS_openat,
    libc::SYS_close,
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_lseek,
    libc::SYS_copy_file_range,
    libc::SYS_ftruncate,
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_statx,
    libc::SYS_faccessat,
    libc::SYS_readlinkat,
    libc::SYS_getcwd,
    libc::SYS_getdents64,
    libc::SYS_unlinkat,
    libc::SYS_renameat2,
];

const MEMORY: &[c_long] =
    &[libc::SYS_brk, libc::SYS_mmap, libc::SYS_mremap, libc::SYS_munmap, libc::SYS_mprotect, libc::SYS_madvise];

const THREADS: &[c_long] = &[
    libc::SYS_futex,
    libc::SYS_set_robust_list,
    libc::SYS_rseq,
    libc::SYS_sched_yield,
    libc::SYS_sched_getaffinity,
    libc::SYS_sigaltstack,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_restart_syscall,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_geteuid,
    libc::SYS_exit,
    libc::SYS_exit_group,
];

const TIME_AND_RANDOMNESS: &[c_long] = &[
    libc::SYS_clock_gettime,
    libc::SYS_gettimeofday,
    libc::SYS_clock_nanosleep,
    libc::SYS_nanosleep,
    libc::SYS_getrandom,
];

/// Older forms of the calls above, which the C library of this processor uses.
#[cfg(target_arch = "x86_64")]
const OF_PROCESSOR: &[c_long] = &[
    libc::SYS_open,
    libc::SYS_stat,
    libc::SYS_lstat,
    libc::SYS_fstat,
    libc::SYS_newfstatat,
    libc::SYS_access,
    libc::SYS_readlink,
    libc::SYS_unlink,
    libc::SYS_rename,
    libc::SYS_renameat,
    libc::SYS_time,
];
/// The last is `renameat`, which the crate `libc` does not name here.
#[cfg(target_arch = "aarch64")]
const OF_PROCESSOR: &[c_long] = &[libc::SYS_fstat, libc::SYS_newfstatat, 38];
#[cfg(target_arch = "riscv64")]
const OF_PROCESSOR: &[c_long] = &[libc::SYS_fstat, libc::SYS_newfstatat];
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64", target_arch = "riscv64")))]
const OF_PROCESSOR: &[c_long] = &[];

/// `F_SETOWN` is missing, because it would let a file send signals to another process.
const FCNTL_COMMANDS: [i32; 7] =
    [libc::F_DUPFD_CLOEXEC, libc::F_GETFD, libc::F_SETFD, libc::F_GETFL, libc::F_GETLK, libc::F_SETLK, libc::F_SETLKW];

/// Filters the calls of all threads. Does nothing if the processor or the kernel has no filters.
pub fn restrict() -> Result<(), BackendError> {
    if let Ok(processor) = TargetArch::try_from(std::env::consts::ARCH) {
        let _ = seccompiler::apply_filter_all_threads(&filter(processor)?);
    }
    Ok(())
}

fn filter(processor: TargetArch) -> Result<BpfProgram, BackendError> {
    let always = [FILES, MEMORY, THREADS, TIME_AND_RANDOMNESS, OF_PROCESSOR].concat();
    let mut allowed: BTreeMap<i64, _> = always.into_iter().map(|call| (call as _, Vec::new())).collect();
    let thread = libc::CLONE_THREAD as u64;
    let commands = FCNTL_COMMANDS.map(|command| argument(1, SeccompCmpOp::Eq, command as u64));
    allowed.extend([
        (libc::SYS_clone as _, vec![argument(0, SeccompCmpOp::MaskedEq(thread), thread)?]),
        // `abort` sends a signal to its own thread.
        (libc::SYS_tgkill as _, vec![argument(0, SeccompCmpOp::Eq, std::process::id().into())?]),
        (libc::SYS_fcntl as _, commands.into_iter().collect::<Result<_, _>>()?),
    ]);
    SeccompFilter::new(allowed, SeccompAction::Errno(libc::ENOSYS as u32), SeccompAction::Allow, processor)?.try_into()
}

fn argument(index: u8, comparison: SeccompCmpOp, value: u64) -> Result<SeccompRule, BackendError> {
    SeccompRule::new(vec![SeccompCondition::new(index, SeccompCmpArgLen::Dword, comparison, value)?])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All arguments are invalid, so a call that passed the filter would have no effect, and fail with another error.
    #[test]
    #[expect(unsafe_code, reason = "the calls have no safe form")]
    fn calls_that_reach_beyond_the_process_do_not_exist() {
        let calls = [
            ("socket", libc::SYS_socket),
            ("connect", libc::SYS_connect),
            ("io_uring_setup", libc::SYS_io_uring_setup),
            ("ptrace", libc::SYS_ptrace),
            ("process_vm_readv", libc::SYS_process_vm_readv),
            ("pidfd_getfd", libc::SYS_pidfd_getfd),
            ("kill", libc::SYS_kill),
            ("tgkill", libc::SYS_tgkill),
            ("fcntl", libc::SYS_fcntl),
            ("ioctl", libc::SYS_ioctl),
            ("execve", libc::SYS_execve),
            ("fchmodat", libc::SYS_fchmodat),
            ("truncate", libc::SYS_truncate),
            ("open_by_handle_at", libc::SYS_open_by_handle_at),
        ];
        let exists = |call| {
            let invalid = c_long::from(i32::MAX) | c_long::MIN;
            // SAFETY: no argument is a mapped address, an open descriptor or the id of a process.
            unsafe { libc::syscall(call, invalid, invalid, invalid, invalid, invalid, invalid) };
            std::io::Error::last_os_error().raw_os_error() != Some(libc::ENOSYS)
        };
        let filtered = || {
            seccompiler::apply_filter(&filter(std::env::consts::ARCH.try_into().unwrap()).unwrap()).unwrap();
            assert!(exists(libc::SYS_close));
            Vec::from_iter(calls.into_iter().filter(|(_, call)| exists(*call)))
        };
        assert_eq!(std::thread::scope(|scope| scope.spawn(filtered).join().unwrap()), []);
    }
}
