//! Holds a process's connection to the container engine.

use std::path::PathBuf;
use std::sync::Arc;

use conclave_backends::{Backend, BackendError, Container, KubernetesOptions, Labels};
use conclave_edge::{Edge, Room};
use conclave_proto::v1::{ErrorReason, RunContainerRequest};
use tokio::sync::{OnceCell, RwLock};

use crate::error::{failure, of_backend};
use crate::folders::helper::Helper;
use crate::name::Name;
use crate::{BackendOptions, OpenSync, Options, Result};

/// Returns the cluster's id, once a host has told it.
pub type ClusterId = Box<dyn Fn() -> Option<String> + Send + Sync>;

/// The containers of a cluster, as one gateway or worker sees them. Clones are cheap.
#[derive(Clone)]
pub struct Containers(Arc<Shared>);

struct Shared {
    edge: Edge,
    options: Option<Options>,
    gateway_url: String,
    cluster: ClusterId,
    open_sync: OpenSync,
    engine: OnceCell<Arc<Engine>>,
}

/// A configured back end, with all that its operations need.
pub struct Engine {
    pub edge: Edge,
    pub options: Options,
    pub backend: Arc<dyn Backend>,
    /// The cluster's part of `containers.folder`, unless sidecars hold the room files.
    pub root: Option<PathBuf>,
    /// Present if this process lacks the rights to the files of containers.
    pub helper: Option<Arc<Helper>>,
    pub firewall: crate::firewall::LastProbe,
    pub open_sync: OpenSync,
    /// False once no container may start any more. Each start holds the lock for reading.
    pub accepts_starts: RwLock<bool>,
}

impl Containers {
    /// Without `options`, rooms have no containers, and running one is refused.
    pub fn new(edge: Edge, options: Option<Options>, cluster: ClusterId, open_sync: OpenSync) -> Containers {
        let gateway_url = options.as_ref().map(Options::url_in_containers).unwrap_or_default();
        Containers(Arc::new(Shared { edge, options, gateway_url, cluster, open_sync, engine: OnceCell::new() }))
    }

    /// Returns the URL at which containers reach a gateway; empty without a back end.
    pub fn gateway_url(&self) -> &str {
        &self.0.gateway_url
    }

    pub fn has_backend(&self) -> bool {
        self.0.options.is_some()
    }

    /// Refuses a request that could never start. Accepts all without a back end.
    pub fn check(&self, request: &RunContainerRequest) -> Result<()> {
        self.0.options.iter().try_for_each(|options| crate::spec::check(options, request))
    }

    /// Lets the host name that a request has deferred lead to its container. Can be repeated.
    pub async fn announce(&self, project: &str, container: &str) -> Result<()> {
        self.engine().await?.backend.announce(&Name::parse(project, container)?.key()).await.map_err(of_backend)
    }

    pub(crate) async fn engine(&self) -> Result<Arc<Engine>> {
        self.0.engine.get_or_try_init(|| async { self.open().map(Arc::new) }).await.cloned()
    }

    pub(crate) fn options(&self) -> Result<&Options> {
        let unset = "this cluster runs no containers: set containers.backend, or use `conclave dev --containers`";
        self.0.options.as_ref().ok_or_else(|| failure(ErrorReason::ContainersUnsupported, unset))
    }

    fn open(&self) -> Result<Engine> {
        let Shared { edge, cluster, open_sync, .. } = &*self.0;
        let options = self.options()?.clone();
        let cluster = cluster().ok_or_else(|| failure(ErrorReason::NoLeader, "no host has answered yet"))?;
        let limits = options.limits;
        let (backend, root) = match options.backend.clone() {
            BackendOptions::Docker { socket, folder } => {
                let root = folder.join(&cluster);
                (conclave_backends::docker(options.for_docker(cluster, socket, &root)), Some(root))
            }
            BackendOptions::Kubernetes { namespace, sidecar_image, sidecar_pull_secrets, pod_spec } => {
                let allowed_images = options.allowed_with_replacements();
                let kubernetes = KubernetesOptions {
                    cluster,
                    namespace,
                    sidecar_image,
                    sidecar_pull_secrets,
                    pod_spec,
                    allowed_images,
                    limits,
                };
                (conclave_backends::kubernetes(kubernetes).map_err(of_backend)?, None)
            }
        };
        let helper = root
            .clone()
            .filter(|_| !rustix::process::geteuid().is_root())
            .map(|root| Helper::new(edge.clone(), backend.clone(), root));
        let accepts_starts = RwLock::new(true);
        Ok(Engine {
            edge: edge.clone(),
            options,
            backend,
            root,
            helper,
            firewall: Default::default(),
            open_sync: *open_sync,
            accepts_starts,
        })
    }
}

impl Engine {
    /// Returns the system room with a project's leases and image jobs.
    pub fn records(&self, project: &str) -> Room {
        self.edge.project_room(project, "containers")
    }

    pub async fn get(&self, name: &Name) -> Result<Container> {
        self.backend.inspect(&name.key()).await.map_err(of_backend)
    }

    pub async fn find(&self, name: &Name) -> Result<Option<Container>> {
        match self.backend.inspect(&name.key()).await {
            Err(BackendError::NotFound) => Ok(None),
            found => found.map(Some).map_err(of_backend),
        }
    }

    /// Lists the containers that have all these labels.
    pub async fn list(&self, labels: &[(&str, &str)]) -> Result<Vec<Container>> {
        let labels: Labels = labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        self.backend.list(&labels).await.map_err(of_backend)
    }
}
