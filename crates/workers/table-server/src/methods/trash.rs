//! Serves the deletions that go to the trash, and brings their entries back.

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::internal::v1::{DatabaseHead, RestoreDatabase};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use prost::Message;

use crate::{Family, Need, Router, authorize};

pub fn add(services: &mut Services, router: &Router) {
    let purges = |request: &v1::DeleteDatabaseRequest| request.purge;
    serve(services, router, Family::Sql, purges, |trash_id| v1::DeleteDatabaseResponse { trash_id });
    let purges = |request: &v1::DeleteTableRequest| request.purge;
    serve(services, router, Family::Tables, purges, |trash_id| v1::DeleteTableResponse { trash_id });
    let purges = |request: &v1::DeleteTableBranchRequest| request.purge;
    serve(services, router, Family::Tables, purges, |_| v1::DeleteTableBranchResponse {});
    let purges = |request: &v1::DeleteMemoryRequest| request.purge;
    serve(services, router, Family::Memory, purges, |trash_id| v1::DeleteMemoryResponse { trash_id });
}

impl Router {
    /// Brings back a database, table or memory, at `new_path` unless that is empty. `record` must have its payload.
    pub async fn restore_from_trash(
        &self,
        ctx: &ServiceContext,
        record: v1::TrashRecord,
        new_path: String,
    ) -> Result<(), ClientError> {
        let head = DatabaseHead::decode(record.payload).map_err(|_| refusal(ApiError::internal("a trash entry")))?;
        let request = RestoreDatabase { entry: record.entry, revision: record.revision, head: Some(head), new_path };
        self.restore(ctx, &record.holder, request).await
    }
}

fn serve<R: Call>(
    services: &mut Services,
    router: &Router,
    family: Family,
    purges: fn(&R) -> bool,
    response: fn(String) -> R::Response,
) {
    let guard = move |ctx: &ServiceContext, request: &R| {
        authorize(ctx, family, Need::Write, request.resource())?;
        if purges(request) && !ctx.claims.rights.purge {
            Err(refusal(ApiError::scope_missing("purge")))
        } else {
            Ok(())
        }
    };
    let router = router.clone();
    services.add_guarded("tables", guard, move |ctx, request| {
        let router = router.clone();
        async move { router.reply(&ctx, request).await.map(|reply| response(reply.trash_id)) }
    });
}
