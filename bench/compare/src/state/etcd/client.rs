//! A minimal client of etcd's gRPC API, built on the same libraries and HTTP/2 settings as Conclave's client.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::codec::MessageCodec;
use futures::{StreamExt, stream};
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Streaming};

use super::messages::{
    CHANGE, COMPARE_MOD_REVISION, Compare, PutRequest, PutResponse, RangeRequest, RangeResponse, RequestOp,
    StatusRequest, StatusResponse, TxnRequest, TxnResponse, WatchCreateRequest, WatchRequest, WatchResponse,
};
use crate::state::client::{Client, Entry, WatchMessage, Watcher};

const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
const MAX_RESPONSE_BYTES: usize = 40 << 20;
/// Time limit for a status call. The limit is needed because an etcd member that has not yet joined its cluster accepts
/// connections but does not answer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// One connection to one member of the etcd cluster.
pub struct EtcdClient {
    channel: Channel,
    key_space: String,
}

impl EtcdClient {
    pub async fn connect(url: &str, key_space: &str) -> Result<EtcdClient> {
        let endpoint = Endpoint::from_shared(url.to_owned())?
            .tcp_nodelay(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        Ok(EtcdClient { channel: endpoint.connect().await?, key_space: key_space.to_owned() })
    }

    pub async fn status(&self) -> Result<StatusResponse> {
        let call = self.call("/etcdserverpb.Maintenance/Status", StatusRequest {});
        tokio::time::timeout(STATUS_TIMEOUT, call).await.context("the member does not answer")?
    }

    fn full_key(&self, key: &str) -> Bytes {
        format!("{}/{key}", self.key_space).into()
    }

    async fn call<Q: Message + 'static, R: Message + Default + 'static>(
        &self,
        path: &'static str,
        request: Q,
    ) -> Result<R> {
        let path = PathAndQuery::from_static(path);
        let codec = MessageCodec::<Q, R>::default();
        Ok(self.ready().await?.unary(Request::new(request), path, codec).await?.into_inner())
    }

    async fn ready(&self) -> Result<Grpc<Channel>> {
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES);
        grpc.ready().await?;
        Ok(grpc)
    }
}

impl Client for EtcdClient {
    type Watcher = EtcdWatcher;

    async fn put(&self, key: &str, value: Bytes) -> Result<u64> {
        let request = PutRequest { key: self.full_key(key), value };
        let response: PutResponse = self.call("/etcdserverpb.KV/Put", request).await?;
        Ok(response.header.context("the response has no header")?.revision)
    }

    async fn put_if(&self, key: &str, value: Bytes, revision: u64) -> Result<Option<u64>> {
        let key = self.full_key(key);
        let request = TxnRequest {
            compare: vec![Compare { target: COMPARE_MOD_REVISION, key: key.clone(), mod_revision: Some(revision) }],
            success: vec![RequestOp { request_put: Some(PutRequest { key, value }) }],
        };
        let response: TxnResponse = self.call("/etcdserverpb.KV/Txn", request).await?;
        let header = response.header.context("the response has no header")?;
        Ok(response.succeeded.then_some(header.revision))
    }

    async fn get(&self, key: &str) -> Result<Entry> {
        let request = RangeRequest { key: self.full_key(key) };
        let mut response: RangeResponse = self.call("/etcdserverpb.KV/Range", request).await?;
        let found = response.kvs.pop().with_context(|| format!("the key {key} is absent"))?;
        Ok(Entry { value: found.value, revision: found.mod_revision })
    }

    async fn watch(&self) -> Result<EtcdWatcher> {
        // All of this client's keys start with `key_space` and a `/`. The character `0` follows `/` in ASCII, so a
        // range that ends here covers exactly those keys.
        let range_end = format!("{}0", self.key_space).into();
        let create_request = Some(WatchCreateRequest { key: self.full_key(""), range_end });
        let requests = stream::iter([WatchRequest { create_request }]).chain(stream::pending());
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let codec = MessageCodec::<WatchRequest, WatchResponse>::default();
        let responses = self.ready().await?.streaming(Request::new(requests), path, codec).await?.into_inner();
        let mut watcher = EtcdWatcher { responses };
        ensure!(watcher.next_response().await?.created, "the first response does not confirm the watch");
        Ok(watcher)
    }
}

pub struct EtcdWatcher {
    responses: Streaming<WatchResponse>,
}

impl EtcdWatcher {
    async fn next_response(&mut self) -> Result<WatchResponse> {
        let response = self.responses.message().await?.context("the watch ended")?;
        ensure!(!response.canceled, "etcd cancelled the watch: {}", response.cancel_reason);
        Ok(response)
    }
}

impl Watcher for EtcdWatcher {
    async fn next(&mut self) -> Result<WatchMessage> {
        let events = self.next_response().await?.events;
        Ok(WatchMessage::Changes(CHANGE.revisions(events.iter().map(Bytes::as_ref))?))
    }
}
