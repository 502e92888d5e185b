//! Finds out whether the containers of a Docker engine reach the gateway. A firewall such as ufw drops their packets.

use std::net::TcpListener;
use std::time::Duration;

use conclave_backends::{Backend, BackendError, Container, State, Tool};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::engine::Engine;
use crate::{BackendOptions, Options};

/// The output of the tool `reach`.
pub const REACHED: &str = "reached";
pub const UNREACHED: &str = "unreached";
pub const FIREWALL_REMEDY: &str = "check containers.gateway_url, and let the machine's firewall admit the engine's bridges \
    to that port, as with `ufw allow in on br-+ to any port PORT`";
const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// Higher exit codes stand for signals.
const LAST_ORDINARY_CODE: i32 = 125;

/// The time of the last probe, and whether it found the way blocked.
pub type LastProbe = Mutex<Option<(Instant, bool)>>;

/// Names the firewall as a possible cause of a program's failure.
pub async fn explain(engine: &Engine, container: &Container) -> Option<String> {
    if engine.root.is_none() || !matches!(container.state, State::Exited { code: 1..=LAST_ORDINARY_CODE, .. }) {
        return None;
    }
    let mut last = engine.firewall.lock().await;
    if last.is_none_or(|(time, _)| time.elapsed() > REPEAT_AFTER) {
        let reached = probe(&*engine.backend, &engine.options, &container.project).await;
        *last = Some((Instant::now(), reached == Ok(false)));
    }
    let url = engine.options.url_in_containers();
    last.is_some_and(|(_, is_blocked)| is_blocked).then(|| format!("containers cannot reach {url}: {FIREWALL_REMEDY}"))
}

/// Probes without a cluster, whether the gateway runs or not. Returns `None` for Kubernetes.
pub async fn probe_gateway(options: &Options, listen: &str) -> Option<Result<bool, BackendError>> {
    const NAME: &str = "doctor";
    let BackendOptions::Docker { socket, folder } = &options.backend else { return None };
    let _stand_in = TcpListener::bind(listen);
    let was_missing = !folder.exists();
    let root = folder.join(NAME);
    let backend = conclave_backends::docker(options.for_docker(NAME.into(), socket.clone(), &root));
    let reached = probe(&*backend, options, NAME).await;
    let _ = backend.remove_project(NAME).await;
    let _ = std::fs::remove_dir_all(root);
    if was_missing {
        let _ = std::fs::remove_dir(folder);
    }
    Some(reached)
}

async fn probe(backend: &dyn Backend, options: &Options, project: &str) -> Result<bool, BackendError> {
    let (host, port) = options.gateway_in_containers();
    let address = &format!("{host}:{port}");
    match backend.run_tool(Tool::Reach { project, address }).await?.as_str() {
        REACHED => Ok(true),
        UNREACHED => Ok(false),
        output => Err(BackendError::Failed(output.into())),
    }
}
