//! Services: programs that start with a room's run and stop with it. This crate is a client of `conclave.v1`, and must
//! not know hosts, shards or container engines.
//!
//! A [`spec`] describes a service, and [`records`] defines what is stored. Gateways [`manage`], [`observe`] and
//! [`control`] services. Workers turn [`changes`] into a [`goal`] for each service of a room, and [`supervise`] it:
//! they [`launch`] its container, and call its [`endpoints`]. Its [`tokens`] end with their [`tethers`].

mod spec;

mod records;

mod control;
mod images;
mod manage;
mod observe;

mod changes;
mod events;
mod goal;
mod supervise;
mod update;

mod endpoints;
mod health;
mod keys;
mod launch;
mod secrets;

mod tethers;
mod tokens;
mod trash;

use std::sync::Arc;

use conclave_containers::Containers;
use conclave_edge::Services;
use conclave_worker::Worker;

pub use tethers::ClusterTethers;
pub use trash::keeper;

/// The name in the scope `manage`.
const SERVICE: &str = "services";

/// Serves `SupervisorService`.
pub fn add_methods(services: &mut Services, containers: &Containers) {
    let reader = Arc::new(spec::Reader::default());
    let for_create = manage::Tools { reader: reader.clone(), containers: containers.clone() };
    let for_update = for_create.clone();
    let for_restart = containers.clone();
    services.add(SERVICE, move |ctx, request| manage::create(ctx, request, for_create.clone()));
    services.add(SERVICE, move |ctx, request| manage::update(ctx, request, for_update.clone()));
    services.add(SERVICE, move |ctx, request| manage::render(ctx, request, reader.clone()));
    services.add(SERVICE, manage::delete);
    services.add(SERVICE, observe::get);
    services.add(SERVICE, observe::list);
    services.add(SERVICE, move |ctx, request| control::restart(ctx, request, for_restart.clone()));
    services.add(SERVICE, control::wake);
    services.add(SERVICE, control::start_container);
}

/// Lets the worker start, restart and stop services.
pub fn add_jobs(worker: &mut Worker, containers: &Containers) {
    conclave_records::links::add_jobs(worker);
    worker.listen(changes::jobs);
    worker.handle(changes::KIND, changes::apply);
    worker.handle(events::KIND, events::deliver);
    for kind in [supervise::START, supervise::WATCH] {
        let containers = containers.clone();
        worker.handle(kind, move |attempt| supervise::step(attempt, containers.clone()));
    }
}
