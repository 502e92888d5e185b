//! Runs SeaweedFS as an S3-compatible store. Call this only inside [`enclosed`](crate::site::enclosed()).

use std::path::PathBuf;

use anyhow::{Context, Result};
use conclave_objects::{Objects, StoreUrl};
use conclave_workload::patience::eventually;
use tempfile::TempDir;

use crate::process::{Launch, Process};

/// Environment variable, set by `cargo xtask test`, with the path of the program `weed`.
const PROGRAM: &str = "CONCLAVE_SEAWEEDFS";
/// SeaweedFS creates the bucket at the first write.
const URL: &str = "s3://conclave/files";
/// The object that shows readiness. It is never deleted, because a write that timed out could bring it back.
const PROBE_KEY: &str = "ready";
/// The network namespace is the test's own, so the default ports are free.
const ENDPOINT: &str = "http://127.0.0.1:8333";
/// SeaweedFS has Unix sockets with fixed names in /tmp, so it gets a /tmp of its own. Its folder and its program
/// may lie in the real one, so it reaches them through a mount and a descriptor.
const SCRIPT: &str = "exec 3<\"$0\" && mkdir -p /run/seaweedfs && mount --bind \"$1\" /run/seaweedfs && \
    cd /run/seaweedfs && mount -t tmpfs tmpfs /tmp && \
    exec env -i AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test-secret /proc/self/fd/3 server -dir=. -s3 \
    -ip=127.0.0.1 -master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=32 -volume.minFreeSpace=0";

/// The variables with which a gateway or a worker uses the store.
pub const SETTINGS: [(&str, &str); 4] = [
    ("CONCLAVE_CLUSTER_OBJECT_STORE", URL),
    ("AWS_ENDPOINT_URL", ENDPOINT),
    ("AWS_ACCESS_KEY_ID", "test"),
    ("AWS_SECRET_ACCESS_KEY", "test-secret"),
];

/// A running store. Dropping it kills the server.
pub struct ObjectStore {
    pub process: Process,
    pub objects: Objects,
    _folder: TempDir,
}

/// Returns the path of the server's program.
pub fn program() -> Result<PathBuf> {
    std::env::var_os(PROGRAM).map(PathBuf::from).context("SeaweedFS is not installed; `cargo xtask test` installs it")
}

/// Returns [`SETTINGS`] as the environment of a process.
pub fn environment() -> Vec<(String, String)> {
    SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

impl ObjectStore {
    pub fn start() -> Result<ObjectStore> {
        let folder = tempfile::tempdir()?;
        let mut command = Vec::from(["unshare", "--mount", "sh", "-c", SCRIPT].map(str::to_owned));
        command.extend([program()?.display().to_string(), folder.path().display().to_string()]);
        let launch = Launch { command, environment: Vec::new() };
        let mut process = Process::new("seaweedfs".to_owned(), launch, folder.path().join("log"));
        process.start()?;
        let objects = Objects::open(&URL.parse::<StoreUrl>().map_err(anyhow::Error::msg)?, &environment())?;
        Ok(ObjectStore { process, objects, _folder: folder })
    }

    /// Writes twice, because a new SeaweedFS takes one write and then holds all others for up to 15 seconds.
    pub async fn wait_until_ready(&self) -> Result<()> {
        for _ in 0..2 {
            let write = || async { Ok(self.objects.put(PROBE_KEY, "yes".into()).await?) };
            eventually("an object store", write).await.with_context(|| self.process.log())?;
        }
        Ok(())
    }

    /// Returns the keys of all objects except the probe.
    pub async fn keys(&self) -> Result<Vec<String>> {
        let mut keys: Vec<_> = self.objects.list("").await?.into_iter().map(|(key, _)| key).collect();
        keys.retain(|key| key != PROBE_KEY);
        Ok(keys)
    }
}
