//! Unpacks a gateway's bundle of unary writes. Each is verified, admitted and answered as if it had come alone.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use conclave_auth::CLAIMS_HEADER;
use conclave_proto::internal::v1::bundle_service_server::BundleService;
use conclave_proto::internal::v1::{BundledAnswer, BundledCall, CallBundleRequest, CallBundleResponse};
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use http::{HeaderMap, HeaderName, HeaderValue};
use prost::Message;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::yield_now;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

use super::calls::PublicApi;
use super::services::start_write;
use crate::faults::{Fault, OVERLOADED_RETRY};

const CLAIMS: HeaderName = HeaderName::from_static(CLAIMS_HEADER);
/// Length of a gRPC message's prefix.
const PREFIX_BYTES: usize = 5;
/// Limit on the calls of one bundle, well above what gateways send.
const MAX_CALLS: usize = 1_024;
/// Keeps a response within the gateway's limit, even if each answer has 4 MiB.
const MAX_ANSWERS_PER_RESPONSE: usize = 8;

#[derive(Clone)]
pub struct Bundles {
    api: PublicApi,
    /// Limits the concurrent calls of all bundles.
    places: Arc<Semaphore>,
}

impl Bundles {
    pub fn new(api: PublicApi, at_once: usize) -> Bundles {
        Bundles { api, places: Arc::new(Semaphore::new(at_once)) }
    }

    async fn serve(&self, bundle: CallBundleRequest, responses: &mpsc::Sender<Result<CallBundleResponse, Status>>) {
        let claims = &bundle.claims;
        let calls =
            (0..).zip(bundle.calls).map(|(index, call)| async move { answer(index, self.run(call, claims).await) });
        let mut ready = calls.collect::<FuturesUnordered<_>>().ready_chunks(MAX_ANSWERS_PER_RESPONSE);
        while let Some(answers) = ready.next().await {
            // The channel has space for every answer, so this fails only if the gateway has gone.
            let _ = responses.try_send(Ok(CallBundleResponse { answers }));
            // One sync ends the writes of many shards. Let their answers share the next response.
            yield_now().await;
        }
    }

    async fn run(&self, call: BundledCall, claims: &[Bytes]) -> Result<Bytes, Status> {
        let _place = self.places.try_acquire().map_err(|_| Fault::overloaded(OVERLOADED_RETRY))?;
        let claims = claims.get(call.claims_index as usize).ok_or_else(Fault::token_missing)?;
        let claims = HeaderValue::from_maybe_shared(claims.clone()).map_err(|_| Fault::token_invalid())?;
        let metadata = MetadataMap::from_headers(HeaderMap::from_iter([(CLAIMS, claims)]));
        let request = Request::from_parts(metadata, Default::default(), call.request);
        start_write(&self.api, &call.path, request).ok_or_else(|| ApiError::unimplemented("the method"))?.await
    }
}

#[tonic::async_trait]
impl BundleService for Bundles {
    type CallBundleStream = ReceiverStream<Result<CallBundleResponse, Status>>;

    async fn call_bundle(
        &self,
        request: Request<CallBundleRequest>,
    ) -> Result<Response<Self::CallBundleStream>, Status> {
        let (bundles, bundle) = (self.clone(), request.into_inner());
        if !(1..=MAX_CALLS).contains(&bundle.calls.len()) {
            return Err(ApiError::field_invalid("calls", "must have 1 to 1,024 elements").into());
        }
        let (responses, stream) = mpsc::channel(bundle.calls.len());
        // The calls have their own task, so that a gateway that stops reading cannot stall them while they hold locks.
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = bundles.serve(bundle, &responses) => {}
                () = responses.closed() => {}
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

/// Decodes a request for `serve`, and returns the response with its gRPC prefix.
pub async fn transcode<'a, R: Message + Default, A: Message>(
    request: Request<Bytes>,
    serve: impl FnOnce(Request<R>) -> BoxFuture<'a, Result<Response<A>, Status>>,
) -> Result<Bytes, Status> {
    let (metadata, extensions, message) = request.into_parts();
    let message = R::decode(message).map_err(|error| ApiError::new(ErrorReason::Malformed, error.to_string()))?;
    let response = serve(Request::from_parts(metadata, extensions, message)).await?.into_inner();
    let length = response.encoded_len();
    let mut framed = BytesMut::with_capacity(PREFIX_BYTES + length);
    framed.put_uint(length as u64, PREFIX_BYTES);
    response.encode_raw(&mut framed);
    Ok(framed.freeze())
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
