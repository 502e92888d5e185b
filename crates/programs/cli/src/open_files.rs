//! Raises the process's limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit on open files to the hard limit. Many systems start a process with a soft limit of 1,024,
/// which a thousand clients or a few gigabytes of large items would exhaust.
pub fn raise_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    // If the system refuses, the old limit stays. `conclave doctor` and the metric `process_max_fds` show it.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}
