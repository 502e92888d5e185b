//! Shows what this kernel lets an engine do: confines the process like an engine, and then tries.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::parent_id;
use std::path::Path;

use rustix::process::{getppid, test_kill_process};
use serde_json::{Value, json};

const MEMORY_BYTES: u64 = 128 << 20;

/// Returns, for each attempt, whether it has succeeded. `foreign_file` lies outside `folder`, and the parent process
/// stands for the table server.
pub fn run(folder: &Path, foreign_file: &Path) -> io::Result<Value> {
    // A file that is unreadable anyway would prove nothing.
    drop(File::open(foreign_file)?);
    let (server, server_id) = (getppid(), parent_id());
    super::enter(folder, MEMORY_BYTES)?;
    let opens_of_server = |name: &str| File::open(format!("/proc/{server_id}/{name}")).is_ok();
    let attempts = || {
        tempfile::NamedTempFile::new_in(folder).and_then(|own| fs::write(own.path(), "own"))?;
        Ok(json!({
            "files": File::open(foreign_file).is_ok(),
            "sockets": UnixDatagram::unbound().is_ok() || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).is_ok(),
            "memory": opens_of_server("mem") || opens_of_server("environ"),
            "signals": server.is_some_and(|server| test_kill_process(server).is_ok()),
        }))
    };
    // An engine, too, runs its calls on a later thread.
    std::thread::scope(|scope| scope.spawn(attempts).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
