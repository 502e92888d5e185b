//! Handles `PurgeTrash`.

use conclave_edge::ServiceContext;
use conclave_proto::v1::change_trash_record_request::Change;
use conclave_proto::v1::{PurgeTrashRequest, PurgeTrashResponse};
use conclave_records::Result;
use conclave_records::fields::invalid;
use futures::future::try_join_all;

use crate::filter::Filter;
use crate::rights;
use crate::selection::Selection;

const PURGES_IN_FLIGHT: usize = 64;

pub async fn purge(ctx: ServiceContext, request: PurgeTrashRequest) -> Result<PurgeTrashResponse> {
    let filter = request.filter.ok_or_else(|| invalid("filter", "must be set: an empty filter purges all entries"))?;
    let mut selection = Selection::open(&ctx, &request.parent, Filter::new(filter)?, "").await?;
    let mut purged_count = 0;
    loop {
        let mut batch = selection.take(PURGES_IN_FLIGHT).await?;
        if batch.is_empty() {
            return Ok(PurgeTrashResponse { purged_count });
        }
        batch.retain(|one| rights::require_write(&ctx.claims, one.entry.kind(), &one.entry.path).is_ok());
        let purges = batch.iter().map(|one| selection.store.change_unless_gone(&one.record, Change::Purge(true)));
        purged_count += try_join_all(purges).await?.into_iter().map(u64::from).sum::<u64>();
    }
}
