//! `cargo xtask bench nats`, `bench rabbitmq`, `bench yjs`, `bench etcd`, `bench calls` and `bench libraries`: installs
//! the other system, then compares Conclave with it.
//!
//! RabbitMQ, etcd and Redis are Debian packages ([`setup`]), and the Yjs servers are npm packages ([`packages`]). NATS
//! has no up-to-date package, so this command builds it with Go, at the release pinned in `bench/compare/nats/go.mod`.
//! The NATS binary is kept next to cargo's target directory.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, Result, bail};

use crate::cargo::{COMPARISON, Cargo};
use crate::packages::{self, LANCEDB, YJS_SERVERS};
use crate::setup::{self, Purpose};
use crate::{ONE_WORKER, engine, replace_process};

/// Folder of the `go.mod` that pins the NATS version, relative to the workspace root.
const PIN: &str = "bench/compare/nats";
/// Environment variable that names an etcd binary to use instead of the one on the path.
const ETCD_VARIABLE: &str = "CONCLAVE_ETCD";
const MODULE: &str = "github.com/nats-io/nats-server/v2";
/// Go's standard install location, which is not always on `PATH`.
const GO_INSTALLED: &str = "/usr/local/go/bin";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peer {
    Nats,
    RabbitMq,
    /// Hocuspocus and y-websocket.
    Yjs,
    Etcd,
    /// BullMQ and nats-py.
    Libraries,
    LanceDb,
}

impl Peer {
    /// Returns the system to compare with, if the arguments of `bench` name one.
    pub fn named(arguments: &[String]) -> Option<Peer> {
        let all = [Peer::Nats, Peer::RabbitMq, Peer::Yjs, Peer::Etcd, Peer::Libraries, Peer::LanceDb];
        all.into_iter().find(|peer| arguments.first().is_some_and(|name| peer.benchmarks().contains(&name.as_str())))
    }

    pub fn purpose(self) -> Purpose {
        match self {
            // These comparisons need only the system packages that building Conclave needs.
            Peer::Nats | Peer::Yjs | Peer::LanceDb => Purpose::Build,
            Peer::RabbitMq => Purpose::RabbitMq,
            Peer::Etcd if std::env::var_os(ETCD_VARIABLE).is_some() => Purpose::Build,
            Peer::Etcd => Purpose::Etcd,
            Peer::Libraries => Purpose::Redis,
        }
    }

    fn benchmarks(self) -> &'static [&'static str] {
        match self {
            Peer::Nats => &["nats", "calls", "files"],
            Peer::RabbitMq => &["rabbitmq"],
            Peer::Yjs => &["yjs"],
            Peer::Etcd => &["etcd"],
            Peer::Libraries => &["libraries"],
            Peer::LanceDb => &["tables"],
        }
    }
}

/// Builds the comparison benchmark and replaces this process with it, passing on `arguments`.
pub fn run(cargo: &Cargo, peer: Peer, arguments: &[String]) -> Result<ExitCode> {
    let brought = match peer {
        Peer::Nats | Peer::Libraries => Some(("CONCLAVE_NATS_SERVER", build_nats_server_if_missing(cargo)?)),
        Peer::RabbitMq => None,
        Peer::LanceDb => Some((LANCEDB.variable, LANCEDB.installed(cargo.root(), &cargo.tools())?)),
        Peer::Yjs => Some((YJS_SERVERS.variable, install_yjs_servers(cargo)?)),
        Peer::Etcd => Some((ETCD_VARIABLE, etcd_server()?)),
    };
    let product = cargo.named_or_shipped_binary()?;
    let mut command = Command::new(cargo.build_load_generator(COMPARISON)?);
    command.args(arguments).env("CONCLAVE_BIN", product).envs([ONE_WORKER]).envs(brought).current_dir(cargo.root());
    if peer == Peer::Libraries || peer == Peer::Etcd && arguments.get(1).is_some_and(|group| group == "rooms") {
        for pins in [&packages::TYPESCRIPT_LIBRARY, &packages::BULLMQ, &packages::PYTHON_LIBRARY] {
            command.env(pins.variable, pins.installed(cargo.root(), &cargo.tools())?);
        }
    }
    if peer == Peer::LanceDb {
        command.env(engine::VARIABLE, cargo.named_or_shipped_engine()?);
    }
    replace_process(command)
}

fn etcd_server() -> Result<PathBuf> {
    match std::env::var_os(ETCD_VARIABLE).map(PathBuf::from) {
        Some(path) if path.is_file() => Ok(std::path::absolute(path)?),
        Some(path) => bail!("{ETCD_VARIABLE} is `{}`, which is no file; name a binary `etcd`", path.display()),
        None => setup::find("etcd", &[]).context("there is no `etcd` on the path"),
    }
}

fn install_yjs_servers(cargo: &Cargo) -> Result<PathBuf> {
    if !packages::has_node() {
        bail!("the comparison with servers of Yjs installs them with npm: put Node and npm on the path");
    }
    YJS_SERVERS.installed(cargo.root(), &cargo.tools())
}

/// Returns the path of the pinned NATS server, building it if needed.
fn build_nats_server_if_missing(cargo: &Cargo) -> Result<PathBuf> {
    let pin = cargo.root().join(PIN);
    let pinned = std::fs::read_to_string(pin.join("go.mod")).context("cannot read the pin")?;
    let version = pinned_version(&pinned).with_context(|| format!("{PIN}/go.mod names no version of {MODULE}"))?;
    let server = cargo.tools().join(format!("nats-server-{version}"));
    if !server.is_file() {
        build(&pin, &server).with_context(|| go_install_hint(&pinned))?;
    }
    Ok(server)
}

fn build(pin: &Path, server: &Path) -> Result<()> {
    let go = setup::find("go", &[GO_INSTALLED.into()]).context("there is no `go` on the path")?;
    println!("== building {}", server.display());
    std::fs::create_dir_all(server.parent().unwrap_or(server)).context("cannot make the folder of tools")?;
    // Build under a temporary name. `with_extension` is unsuitable here, because it would replace the last part of the
    // version number in the file name.
    let unfinished = server.with_file_name("nats-server.next");
    let mut command = Command::new(go);
    command.args(["build", "-mod=readonly", "-o"]).arg(&unfinished).arg(MODULE);
    let status = command.current_dir(pin).stdin(Stdio::null()).status().context("cannot run go")?;
    if !status.success() {
        bail!("nats-server does not build: {status}");
    }
    std::fs::rename(&unfinished, server).context("cannot keep nats-server")
}

fn go_install_hint(go_mod: &str) -> String {
    let version = go_mod.lines().find_map(|line| line.strip_prefix("go ")).unwrap_or("of a later version");
    format!(
        "the comparison with NATS builds its server with Go {version}, or any from 1.21 on that may fetch that one; \
         Debian's package golang is too old: take it from https://go.dev/dl and put its bin folder on the path"
    )
}

/// Extracts the version from a line such as `require github.com/nats-io/nats-server/v2 v2.15.3 // indirect`.
fn pinned_version(go_mod: &str) -> Option<&str> {
    go_mod.lines().find_map(|line| {
        let (_, version) = line.split_once(MODULE)?;
        version.split_whitespace().next().filter(|version| version.starts_with('v'))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nats_version_is_read_from_the_require_line_of_go_mod() {
        let go_mod = "go 1.27.0\n\ntool github.com/nats-io/nats-server/v2\n\nrequire (\n\tgolang.org/x/sys v0.50.0\n\t\
                      github.com/nats-io/nats-server/v2 v2.15.3 // indirect\n)\n";
        assert_eq!(pinned_version(go_mod), Some("v2.15.3"));
        assert!(go_install_hint(go_mod).contains("Go 1.27.0"));
    }

    #[test]
    fn bench_argument_that_names_another_system_selects_it_for_comparison() {
        let named = |name: &str| Peer::named(&[name.to_owned()]);
        assert_eq!((named("nats"), named("rabbitmq"), named("send")), (Some(Peer::Nats), Some(Peer::RabbitMq), None));
        assert_eq!((named("yjs"), Peer::named(&[])), (Some(Peer::Yjs), None));
        assert_eq!((named("etcd"), named("calls")), (Some(Peer::Etcd), Some(Peer::Nats)));
    }
}
