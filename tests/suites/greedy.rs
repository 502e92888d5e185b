//! One token opens as much as it may, and then sends or reads slowly or not at all. No process may exceed 1 GiB, and
//! another project must go on.
//!
//! There is one test for each protocol. The cases of the API's protocols come from its descriptor. Without
//! `CONCLAVE_FULL`, a crowd has only four clients, which is enough to try a new case. `CONCLAVE_GREEDY=ReadFile,Watch`
//! selects cases by parts of their names, and `--no-capture` shows each case's memory.

mod api;
mod backlog;
mod crowd;
mod edges;
mod http2;
mod scene;
mod tcp;
mod witness;

use anyhow::Result;
use conclave_tests::memory_limit::MemoryLimit;
use conclave_tests::node::{report_skipped, test_name};

use self::api::Protocol;
use self::scene::Scene;

/// Defines a test that runs the cases which `cases` returns for a scene.
macro_rules! greedy_tests {
    ($($name:ident: $cases:expr,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() -> Result<()> {
            Box::pin(run($cases)).await
        }
    )*};
}

greedy_tests! {
    grpc: async |scene: &Scene| api::cases(scene, Protocol::Grpc).await,
    grpc_web: async |scene: &Scene| api::cases(scene, Protocol::GrpcWeb).await,
    socket_calls: async |scene: &Scene| api::cases(scene, Protocol::Socket).await,
    json: async |scene: &Scene| api::cases(scene, Protocol::Json).await,
    files: edges::files,
    editors: edges::editors,
    meshagent: edges::meshagent,
    agents_and_parc: edges::agents_and_parc,
    models: edges::models,
    hooks_routes_and_mail: edges::hooks_routes_and_mail,
}

async fn run(cases: impl AsyncFnOnce(&Scene) -> Result<Vec<crowd::Case>>) -> Result<()> {
    let Ok(limit) = MemoryLimit::new().inspect_err(|lack| report_skipped(&test_name(), lack)) else { return Ok(()) };
    let mut scene = Box::pin(Scene::start(limit)).await?;
    let cases = Box::pin(cases(&scene)).await?;
    Box::pin(scene.withstand(cases)).await
}
