//! Lists the native services that every gateway answers, and the jobs that every worker runs.

use std::sync::Arc;

use conclave_containers::Containers;
use conclave_edge::{Edge, Environment, Limits, Services, refusal};
use conclave_gateway::{FileObjects, ServiceHandler};
use conclave_worker::Worker;

use crate::config::{EdgesConfig, JobsConfig};

/// Returns the handler of all methods with `KIND_SERVICE`.
pub(super) fn handler(
    edge: Edge,
    ledger: &conclave_usage::Ledger,
    environment: &Environment,
    containers: &Containers,
    operations: Option<&Arc<conclave_operations::Operations>>,
    config: &EdgesConfig,
) -> Arc<ServiceHandler> {
    let mut services = Services::new(edge);
    conclave_runs::add_methods(&mut services);
    conclave_containers::add_methods(&mut services, containers);
    conclave_archives::add_methods(&mut services);
    conclave_schedules::add_methods(&mut services);
    conclave_services::add_methods(&mut services, containers);
    conclave_webhooks::add_methods(&mut services);
    conclave_mail::add_methods(&mut services, &config.mail.options);
    conclave_routes::add_methods(&mut services, config.route_domains.clone());
    conclave_models::add_methods(&mut services);
    conclave_usage::add_methods(&mut services, ledger);
    if let Some(operations) = operations {
        operations.add_methods(&mut services);
    }
    let tables = Edge::new("tables", environment.clone(), Limits::default());
    let models = conclave_table_server::MemoryModels {
        proxy: conclave_models::service(tables.clone(), config.models.proxy.clone()),
        chat: config.models.memory_models.clone(),
        embedding: config.models.embedding_model.clone(),
    };
    conclave_table_server::add_methods(&mut services, tables, models);
    Arc::new(move |call| services.answer(call))
}

pub(super) fn tethers(environment: &Environment) -> Arc<dyn conclave_auth::tether::Tethers> {
    Arc::new(conclave_services::ClusterTethers(Edge::new("tethers", environment.clone(), Limits::default())))
}

/// Returns a worker with all listeners and handlers.
pub(super) fn worker(
    environment: &Environment,
    containers: &Containers,
    config: &JobsConfig,
    objects: Option<FileObjects>,
) -> Worker {
    let mut worker = Worker::new(Edge::new("worker", environment.clone(), Limits::default()), config.lease);
    conclave_mail::add_jobs(&mut worker);
    conclave_archives::add_jobs(&mut worker);
    conclave_routes::add_jobs(&mut worker);
    conclave_runs::add_jobs(&mut worker, config.run_quiet);
    let deletion = Edge::new(conclave_archives::projects::EDGE, environment.clone(), Limits::default());
    conclave_archives::projects::add_jobs(&mut worker, deletion, project_cleanup(containers.clone()));
    conclave_containers::add_jobs(&mut worker, containers);
    conclave_schedules::add_jobs(&mut worker);
    conclave_services::add_jobs(&mut worker, containers);
    conclave_webhooks::add_jobs(&mut worker, config.webhooks.clone());
    conclave_table_server::add_jobs(&mut worker);
    conclave_worker::objects::schedule_deletions(&mut worker, config.object_grace);
    // Without a store, the jobs wait for a worker that has one.
    if let Some(objects) = objects {
        conclave_worker::objects::delete_with(&mut worker, move |prefix| {
            let objects = objects.clone();
            async move { objects.delete(&prefix).await.map_err(refusal) }
        });
    }
    if conclave_faults::CAN_INJECT
        && let Ok(kinds) = std::env::var("FAULTS_DISTURBED_JOBS")
    {
        disturb(&mut worker, &kinds);
    }
    worker
}

/// Interrupts and repeats the jobs whose kinds start with `prefix`. A crash can cost a lease, so the steps double.
fn disturb(worker: &mut Worker, prefix: &str) {
    worker.wrap_handlers(|kind, handler| {
        if !kind.name.starts_with(prefix) {
            return handler;
        }
        Arc::new(move |attempt| {
            let runs = conclave_worker::disturb(handler.clone(), attempt, |limit| 2 * limit);
            Box::pin(async {
                let [_, second] = runs.await;
                second
            })
        })
    });
}

/// Removes what a deleted project has outside its own rooms.
fn project_cleanup(containers: conclave_containers::Containers) -> Arc<conclave_archives::projects::Cleanup> {
    Arc::new(move |edge, project| {
        let containers = containers.clone();
        Box::pin(async move {
            conclave_mail::delete_project(&edge, &project).await?;
            containers.delete_project(&project).await?;
            conclave_routes::delete_project(edge, project).await
        })
    })
}
