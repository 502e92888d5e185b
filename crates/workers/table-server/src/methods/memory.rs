//! Serves memories. An engine has no network, so the gateway reads the [`sources`] and asks the [`models`].

mod extraction;
mod files;
mod models;
mod sources;

use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
pub use models::MemoryModels;
use tokio::time::{Instant, timeout};

use crate::{Family, Need, Router, authorize};

/// Longest wait for embeddings in a call that also works without them.
const OPTIONAL_EMBEDDING_TIME: Duration = Duration::from_secs(10);
/// Time after which `OptimizeMemory` starts no further batch of embeddings.
const CATCH_UP_TIME: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, ClientError>;

/// One authorized call of a memory.
struct Visit {
    ctx: ServiceContext,
    router: Router,
    models: Arc<MemoryModels>,
    /// The memory's resource name.
    name: String,
}

pub fn add(services: &mut Services, router: &Router, models: MemoryModels) {
    router.forward::<v1::CreateMemoryRequest>(services, Family::Memory, Need::Write);
    router.forward::<v1::GetMemoryRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::ListMemoriesRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::ListMemoryRecordsRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::DeleteMemoryRecordsRequest>(services, Family::Memory, Need::Write);
    router.forward::<v1::ListMemorySourcesRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::DeleteMemorySourcesRequest>(services, Family::Memory, Need::Write);
    router.forward::<v1::ExtractMemoryTextRequest>(services, Family::Memory, Need::Write);
    router.forward::<v1::QueryMemoryRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::ListMissingEmbeddingsRequest>(services, Family::Memory, Need::Read);
    router.forward::<v1::PutMemoryEmbeddingsRequest>(services, Family::Memory, Need::Write);
    let models = Arc::new(models);
    serve(services, router, &models, Need::Write, upsert);
    serve(services, router, &models, Need::Write, ingest);
    serve(services, router, &models, Need::Read, recall);
    serve(services, router, &models, Need::Write, optimize);
}

fn serve<R: Call, F>(
    services: &mut Services,
    router: &Router,
    models: &Arc<MemoryModels>,
    need: Need,
    handler: fn(Visit, R) -> F,
) where
    F: Future<Output = Result<R::Response>> + Send + 'static,
{
    let (router, models) = (router.clone(), models.clone());
    let guard = move |ctx: &ServiceContext, request: &R| authorize(ctx, Family::Memory, need, request.resource());
    services.add_guarded("tables", guard, move |ctx: ServiceContext, request: R| {
        let visit = Visit { ctx, router: router.clone(), models: models.clone(), name: request.resource().to_owned() };
        handler(visit, request)
    });
}

async fn upsert(visit: Visit, request: v1::UpsertMemoryRecordsRequest) -> Result<v1::UpsertMemoryRecordsResponse> {
    let response = visit.call(request).await?;
    optional(Box::pin(visit.embed_missing())).await;
    Ok(response)
}

async fn ingest(visit: Visit, mut request: v1::IngestMemoryRequest) -> Result<v1::IngestMemoryResponse> {
    let files::Gathered { sources, gone, skipped } = Box::pin(sources::gather(&visit, &mut request)).await?;
    let source_count = sources.len() as u64;
    let (mut sources, model) = Box::pin(extraction::enrich(&visit, &request, sources)).await?;
    sources.extend(gone);
    let response = visit.call(v1::IngestMemoryRequest { sources, ..request }).await?;
    optional(Box::pin(visit.embed_missing())).await;
    Ok(v1::IngestMemoryResponse { source_count, model, skipped_files: skipped.into_iter().collect(), ..response })
}

async fn recall(visit: Visit, mut request: v1::RecallMemoryRequest) -> Result<v1::RecallMemoryResponse> {
    let needs_vector = request.vector.is_empty() && !request.query.trim().is_empty();
    if let (true, Some(model)) = (needs_vector, &visit.models.embedding) {
        let vectors = optional(Box::pin(models::embed(&visit, model, vec![request.query.clone()]))).await;
        request.vector = vectors.unwrap_or_default().pop().unwrap_or_default();
        request.model.clone_from(model);
    }
    visit.call(request).await
}

async fn optimize(visit: Visit, request: v1::OptimizeMemoryRequest) -> Result<v1::OptimizeMemoryResponse> {
    let removed_bytes = visit.call(request).await?.removed_bytes;
    Ok(v1::OptimizeMemoryResponse { removed_bytes, embedded_count: Box::pin(visit.embed_missing()).await? })
}

impl Visit {
    async fn call<R: Call>(&self, request: R) -> Result<R::Response> {
        Box::pin(self.router.call(&self.ctx, request)).await
    }

    /// Returns the resource name of the room.
    fn room(&self) -> String {
        Vec::from_iter(self.name.split('/').take(2)).join("/")
    }

    /// Computes missing embeddings in batches, and returns their number. A later call continues if this is dropped.
    async fn embed_missing(&self) -> Result<u64> {
        let Some(model) = &self.models.embedding else { return Ok(0) };
        let (started, mut count) = (Instant::now(), 0);
        while started.elapsed() < CATCH_UP_TIME {
            let missing = v1::ListMissingEmbeddingsRequest { name: self.name.clone(), model: model.clone() };
            let mut embeddings = self.call(missing).await?.embeddings;
            if embeddings.is_empty() {
                break;
            }
            let texts = embeddings.iter().map(|embedding| embedding.text.clone()).collect();
            let vectors = models::embed(self, model, texts).await?;
            embeddings.iter_mut().zip(vectors).for_each(|(embedding, vector)| embedding.vector = vector);
            let (name, model) = (self.name.clone(), model.clone());
            let put = v1::PutMemoryEmbeddingsRequest { name, model, embeddings, ..Default::default() };
            count += self.call(put).await?.embedded_count;
        }
        Ok(count)
    }
}

/// Waits a short time for embeddings, so that a provider's failure stops neither writes nor recall.
async fn optional<T>(work: impl Future<Output = Result<T>>) -> Option<T> {
    let result = timeout(OPTIONAL_EMBEDDING_TIME, work).await.ok()?;
    result.inspect_err(|error| tracing::warn!(%error, "memory continues without embeddings")).ok()
}

fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, rule))
}

fn at_most(field: &str, limit: usize, actual: usize) -> Result<()> {
    if actual > limit { Err(refusal(ApiError::too_large(field, limit, actual))) } else { Ok(()) }
}
