//! Unpacks a gateway's bundles of unary writes. Each write is verified, admitted and answered as if it had come alone.

use std::sync::Arc;

use bytes::Bytes;
use conclave_auth::CLAIMS_HEADER;
use conclave_auth::Claims;
use conclave_proto::internal::v1::bundle_service_server::BundleService;
use conclave_proto::internal::v1::{BundledAnswer, BundledCall, CallBundleRequest, CallBundleResponse};
use conclave_proto::status::ApiError;
use futures::stream::{self, FuturesUnordered};
use futures::{Stream, StreamExt};
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::yield_now;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status, Streaming};

use super::calls::PublicApi;
use super::services::find_write;
use crate::faults::{Fault, OVERLOADED_RETRY};

const CLAIMS: HeaderName = HeaderName::from_static(CLAIMS_HEADER);
/// Limit on the calls of one bundle, well above what gateways send.
const MAX_CALLS: usize = 1_024;
/// Size from which a response takes no further answer.
const RESPONSE_BYTES: usize = 256 << 10;

#[derive(Clone)]
pub struct Bundles {
    api: PublicApi,
    /// Limits the concurrent calls of all bundles.
    places: Arc<Semaphore>,
    /// Number of unsent answers at which the host stops reading a stream.
    max_unanswered: usize,
}

impl Bundles {
    pub fn new(api: PublicApi, at_once: usize) -> Bundles {
        Bundles { api, places: Arc::new(Semaphore::new(at_once)), max_unanswered: at_once + 2 * MAX_CALLS }
    }

    fn open(
        &self,
        bundles: impl Stream<Item = Result<CallBundleRequest, Status>> + Send + Unpin + 'static,
    ) -> Response<BoxStream<CallBundleResponse>> {
        let (answers, ready) = mpsc::channel(self.max_unanswered);
        let own = self.clone();
        tokio::spawn(async move { until_closed(&answers, own.start_all(bundles, &answers)).await });
        Response::new(Box::pin(stream::unfold(ready, async |mut ready| Some((Ok(gather(&mut ready).await?), ready)))))
    }

    /// Stops at a malformed bundle, whose calls get no answer.
    async fn start_all(
        &self,
        mut bundles: impl Stream<Item = Result<CallBundleRequest, Status>> + Unpin,
        answers: &mpsc::Sender<BundledAnswer>,
    ) {
        let mut indexes = 0..=u32::MAX;
        while let Some(Ok(CallBundleRequest { claims, calls })) = bundles.next().await
            && calls.len() <= MAX_CALLS
        {
            let mut started = Vec::with_capacity(calls.len());
            for (call, index) in calls.into_iter().zip(&mut indexes) {
                let Ok(space) = answers.clone().reserve_owned().await else { return };
                started.push((call, index, space));
            }
            // The calls have their own task and space for their answers, so that a gateway that stops reading cannot
            // stall them while they hold locks.
            let (own, answers) = (self.clone(), answers.clone());
            tokio::spawn(async move {
                let claims: Vec<_> = claims.into_iter().take(MAX_CALLS).map(|one| own.verify(one)).collect();
                let (own, claims) = (&own, &claims);
                let calls = started.into_iter().map(|(call, index, space)| async move {
                    space.send(answer(index, own.run(call, claims).await));
                });
                until_closed(&answers, calls.collect::<FuturesUnordered<_>>().collect()).await;
            });
        }
    }

    fn verify(&self, claims: Bytes) -> Result<Arc<Claims>, Status> {
        let claims = HeaderValue::from_maybe_shared(claims).map_err(|_| Fault::token_invalid())?;
        Ok(self.api.serving.claims(&MetadataMap::from_headers(HeaderMap::from_iter([(CLAIMS, claims)])))?)
    }

    async fn run(&self, call: BundledCall, claims: &[Result<Arc<Claims>, Status>]) -> Result<Bytes, Status> {
        let _place = self.places.try_acquire().map_err(|_| Fault::overloaded(OVERLOADED_RETRY))?;
        let claims = claims.get(call.claims_index as usize).ok_or_else(Fault::token_missing)?;
        let start = find_write(&call.path).ok_or_else(|| ApiError::unimplemented("the method"))?;
        Ok(start(&self.api, claims.clone()?, call.request).await?.0)
    }
}

#[tonic::async_trait]
impl BundleService for Bundles {
    type CallBundlesStream = BoxStream<CallBundleResponse>;

    async fn call_bundles(
        &self,
        request: Request<Streaming<CallBundleRequest>>,
    ) -> Result<Response<Self::CallBundlesStream>, Status> {
        Ok(self.open(request.into_inner()))
    }
}

/// Cancels `work` when the gateway has gone.
async fn until_closed(answers: &mpsc::Sender<BundledAnswer>, work: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = work => {}
        () = answers.closed() => {}
    }
}

async fn gather(ready: &mut mpsc::Receiver<BundledAnswer>) -> Option<CallBundleResponse> {
    let mut answers = vec![ready.recv().await?];
    // One log entry ends the writes of several bundles. Let their answers share the response.
    yield_now().await;
    let mut bytes = answers[0].encoded_len();
    while bytes < RESPONSE_BYTES
        && let Ok(answer) = ready.try_recv()
    {
        bytes += answer.encoded_len();
        answers.push(answer);
    }
    Some(CallBundleResponse { answers })
}

fn answer(call_index: u32, result: Result<Bytes, Status>) -> BundledAnswer {
    match result {
        Ok(response) => BundledAnswer { call_index, response, ..Default::default() },
        Err(status) => {
            let refusal = status.into_http::<()>();
            let pair =
                |(name, value): (&HeaderName, &HeaderValue)| (name.to_string(), value.as_bytes().to_vec().into());
            BundledAnswer { call_index, trailers: refusal.headers().iter().map(pair).collect(), ..Default::default() }
        }
    }
}
