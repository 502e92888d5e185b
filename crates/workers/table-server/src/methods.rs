//! Lists the methods that gateways pass to table servers, and checks their scopes.

mod datasets;
mod memory;
mod trash;

use conclave_client::ClientError;
use conclave_edge::{Edge, ServiceContext, Services, refusal};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
pub use memory::MemoryModels;

use crate::{Family, Need, Router};

/// Serves the methods of databases, tables, memories and spools. Must be called inside a tokio runtime.
pub fn add_methods(services: &mut Services, edge: Edge, models: MemoryModels) -> Router {
    let router = Router::new(edge);
    router.forward::<v1::CreateDatabaseRequest>(services, Family::Sql, Need::Write);
    router.forward::<v1::GetDatabaseRequest>(services, Family::Sql, Need::Read);
    router.forward::<v1::ListDatabasesRequest>(services, Family::Sql, Need::Read);
    router.forward::<v1::ExportDatabaseRequest>(services, Family::Sql, Need::Read);
    // Only the engine can tell whether a statement writes.
    router.forward::<v1::ExecuteSqlRequest>(services, Family::Sql, Need::Read);
    router.forward::<v1::ReadSqlRowsRequest>(services, Family::Sql, Need::Read);
    router.forward::<v1::ImportSqlRowsRequest>(services, Family::Sql, Need::Write);
    router.forward_checked::<v1::WriteSpoolRequest>(services, None);
    router.forward_checked::<v1::ReadSpoolRequest>(services, None);
    router.forward_checked::<v1::DeleteSpoolRequest>(services, None);
    datasets::add(services, &router);
    memory::add(services, &router, models);
    trash::add(services, &router);
    router
}

impl Router {
    /// Serves a method that the engine implements, for callers that pass [`authorize`].
    pub fn forward<R: Call>(&self, services: &mut Services, family: Family, need: Need) {
        self.forward_checked::<R>(services, Some((family, need)));
    }

    /// Without `scope`, the scope of any family is enough.
    fn forward_checked<R: Call>(&self, services: &mut Services, scope: Option<(Family, Need)>) {
        let router = self.clone();
        let guard = move |ctx: &ServiceContext, request: &R| match scope {
            Some((family, need)) => authorize(ctx, family, need, request.resource()),
            None => authorize_any(ctx),
        };
        services.add_guarded("tables", guard, move |ctx, request| {
            let router = router.clone();
            async move { router.call(&ctx, request).await }
        });
    }
}

/// Checks the scope for the name in `rooms/{room}/{collection}/{name}`. For a bare room, any name is enough.
pub fn authorize(ctx: &ServiceContext, family: Family, need: Need, resource: &str) -> Result<(), ClientError> {
    match resource.splitn(4, '/').nth(3) {
        Some(name) => ctx.claims.rights.require_named(family, need, name).map_err(refusal),
        None if ctx.claims.rights.grants_any_name(family, need) => Ok(()),
        None => Err(refusal(ApiError::scope_missing(family.scope()))),
    }
}

fn authorize_any(ctx: &ServiceContext) -> Result<(), ClientError> {
    let is_granted = Family::ALL.into_iter().any(|family| ctx.claims.rights.grants_any_name(family, Need::Read));
    if is_granted { Ok(()) } else { Err(refusal(ApiError::scope_missing("sql, tables or memory"))) }
}
