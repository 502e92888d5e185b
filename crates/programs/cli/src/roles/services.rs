//! Lists the native services that every gateway answers, and the jobs that every worker runs.

use std::sync::Arc;

use conclave_archives::projects::trash as project_trash;
use conclave_containers::Containers;
use conclave_edge::{Edge, Environment, Limits, ServiceContext, Services, refusal};
use conclave_gateway::{FileObjects, ServiceHandler};
use conclave_proto::status::ApiError;
use conclave_proto::v1::TrashRecord;
use conclave_records::Result;
use conclave_records::trash::{Change, Kinds};
use conclave_worker::Worker;
use futures::future::BoxFuture;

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
    let tables = conclave_table_server::add_methods(&mut services, tables, models);
    conclave_trash::add_methods(&mut services, Arc::new(TrashHelpers { tables, ledger: ledger.clone() }));
    Arc::new(move |call| services.answer(call))
}

struct TrashHelpers {
    tables: conclave_table_server::Router,
    ledger: conclave_usage::Ledger,
}

impl conclave_trash::Helpers for TrashHelpers {
    fn restore_named(&self, ctx: ServiceContext, record: TrashRecord, new_path: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.tables.restore_from_trash(&ctx, record, new_path).await })
    }

    fn space_left<'a>(&'a self, project: &'a str, room: &'a str) -> BoxFuture<'a, Result<Option<(u64, ApiError)>>> {
        Box::pin(self.ledger.space_left(project, room))
    }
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
    conclave_archives::projects::add_jobs(&mut worker, deletion.clone(), project_cleanup(containers.clone()));
    project_trash::add_jobs(&mut worker, project_hooks(environment, deletion, containers.clone()));
    conclave_records::trash::add_jobs(&mut worker, kept_records());
    conclave_containers::add_jobs(&mut worker, containers);
    conclave_schedules::add_jobs(&mut worker);
    conclave_services::add_jobs(&mut worker, containers);
    conclave_webhooks::add_jobs(&mut worker, config.webhooks.clone());
    conclave_table_server::add_jobs(&mut worker);
    conclave_trash::add_jobs(&mut worker);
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

/// Lists the records that follow their room or project into the trash.
fn kept_records() -> Kinds {
    let others =
        [conclave_schedules::keeper(), conclave_services::keeper(), conclave_mail::keeper(), conclave_routes::keeper()];
    Kinds(others.into_iter().chain(conclave_webhooks::keepers()).collect())
}

fn project_hooks(environment: &Environment, deletion_edge: Edge, containers: Containers) -> project_trash::Hooks {
    project_trash::Hooks {
        edge: Edge::new(project_trash::EDGE, environment.clone(), Limits::default()),
        deletion_edge,
        close: Box::new(move |edge, project| {
            let containers = containers.clone();
            Box::pin(async move {
                kept_records().follow(&edge, &project, &Change::ProjectDeleted).await?;
                containers.delete_project(&project).await
            })
        }),
        reopen: Box::new(|edge, project, restore_ms| {
            Box::pin(async move {
                conclave_runs::end_interrupted(&edge, &project, restore_ms).await?;
                kept_records().follow(&edge, &project, &Change::ProjectRestored).await
            })
        }),
    }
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
