//! Passes the methods of `TableService` on, and does the waiting of a watch.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services};
use conclave_proto::v1::{self, WatchTableRequest, WatchTableResponse};
use tokio::time::{Instant, sleep_until};

use crate::{Family, Need, Router, authorize};

/// Longest wait of a watch, and thus the time for which it can outlast its credential.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Least time between two looks of one watch, which the writes to all of a room's tables wake.
const MIN_INTERVAL: Duration = Duration::from_millis(50);

pub fn add(services: &mut Services, router: &Router) {
    router.forward::<v1::CreateTableRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::GetTableRequest>(services, Family::Tables, Need::Read);
    router.forward::<v1::ListTablesRequest>(services, Family::Tables, Need::Read);
    router.forward::<v1::RenameTableRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::AlterTableRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::InsertTableRowsRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::MergeTableRowsRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::UpdateTableRowsRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::DeleteTableRowsRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::SearchTableRequest>(services, Family::Tables, Need::Read);
    // The engine checks each table that the statement names.
    router.forward::<v1::QueryTablesRequest>(services, Family::Tables, Need::Read);
    router.forward::<v1::ListTableVersionsRequest>(services, Family::Tables, Need::Read);
    router.forward::<v1::RestoreTableRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::OptimizeTableRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::CreateTableIndexRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::DeleteTableIndexRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::CreateTableBranchRequest>(services, Family::Tables, Need::Write);
    router.forward::<v1::ListTableBranchesRequest>(services, Family::Tables, Need::Read);
    let router = router.clone();
    let guard =
        |ctx: &ServiceContext, request: &WatchTableRequest| authorize(ctx, Family::Tables, Need::Read, &request.name);
    services.add_guarded("tables", guard, move |ctx, request| watch(router.clone(), ctx, request));
}

async fn watch(
    router: Router,
    ctx: ServiceContext,
    request: WatchTableRequest,
) -> Result<WatchTableResponse, ClientError> {
    let deadline = Instant::now() + MAX_WAIT.min(Duration::from_millis(request.wait_ms.into()));
    loop {
        let looked = Instant::now();
        let seen = Box::pin(router.revision(&ctx, &request.name)).await?;
        let response = router.call(&ctx, request.clone()).await?;
        if response.version != request.after_version || Instant::now() >= deadline {
            return Ok(response);
        }
        Box::pin(router.changed(&ctx, &request.name, seen, deadline.saturating_duration_since(Instant::now()))).await?;
        if Instant::now() >= deadline || ctx.edge.closing().is_cancelled() {
            return Ok(response);
        }
        sleep_until(looked + MIN_INTERVAL).await;
    }
}
