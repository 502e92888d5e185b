//! Starts the server processes of the systems that Conclave is compared with, and gives each process a name for the
//! benchmark results.

use std::net::TcpStream;
use std::path::Path;

use anyhow::{Context, Result};
use conclave_tests::process::{Launch, Process};

use crate::cluster::Processes;

/// Number of servers in another system's cluster; equals the number of Conclave hosts.
pub const SERVERS: usize = 3;
/// Command prefix that makes the kernel kill the command when this program exits for any reason.
pub const KILL_WITH_PARENT: [&str; 3] = ["setpriv", "--pdeathsig", "KILL"];

/// Starts a server process. The process ends when the returned value is dropped, and also when this program is killed.
///
/// `command` must either be the server or replace itself with the server by `exec`. It must not start the server as a
/// child process.
pub fn start(name: &str, command: &[&str], environment: &[(&str, String)], folder: &Path) -> Result<Process> {
    let launch = Launch {
        command: KILL_WITH_PARENT.iter().chain(command).map(|word| (*word).to_owned()).collect(),
        environment: environment.iter().map(|(key, value)| ((*key).to_owned(), value.clone())).collect(),
    };
    let mut process = Process::new(name.to_owned(), launch, folder.join(format!("{name}.log")));
    process.start()?;
    Ok(process)
}

/// Fails if `address` does not accept TCP connections.
pub fn listens(address: &str) -> Result<()> {
    TcpStream::connect(address).map(drop).with_context(|| format!("nobody listens on {address}"))
}

/// Fails if a server has exited, with the tail of that server's log.
pub fn ensure_running(servers: &mut [Process]) -> Result<()> {
    for server in servers {
        if let Some(status) = server.ended()? {
            let log = server.log();
            let lines: Vec<&str> = log.lines().collect();
            let from = lines.len().saturating_sub(20);
            anyhow::bail!("{} ended with {status}\n{}", server.name(), lines[from..].join("\n"));
        }
    }
    Ok(())
}

/// Lists the load generator and the servers, named by role: the server at index `leader`, then the followers.
pub fn processes(servers: &[Process], leader: usize) -> Result<Processes> {
    let mut named = vec![("generator".to_owned(), std::process::id())];
    let mut order: Vec<usize> = (0..servers.len()).collect();
    order.sort_by_key(|server| *server != leader);
    for (place, server) in order.into_iter().enumerate() {
        let name = if place == 0 { "leader".to_owned() } else { format!("follower {place}") };
        named.push((name, servers[server].pid().context("a server does not run")?));
    }
    Ok(named)
}
