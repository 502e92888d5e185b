//! Keeps a worker's stream to each host open.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use conclave_budget::Footprint;
use conclave_proto::internal::v1::{DrawItemsRequest, DrawItemsResponse};
use prost::Message;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use super::RETRY_PAUSE;
use crate::core::Core;
use crate::frames::framed;
use crate::routing::ShardHost;
use crate::stream::upstream::Upstream;
use crate::wire::{self, Onward, Part};

const PATH: &str = "/conclave.internal.v1.HostPoolService/DrawItems";

pub enum News {
    Response(DrawItemsResponse),
    Lost(Option<Status>),
}

/// News with its host, and the stream on which to answer it. A grant thus never reaches a later stream.
type Envelope = (Arc<str>, mpsc::Sender<Part>, News);

pub struct Links {
    dialer: Dialer,
    links: BTreeMap<Arc<str>, Link>,
    news: mpsc::Receiver<Envelope>,
}

struct Link {
    requests: Option<mpsc::Sender<Part>>,
    _task: AbortOnDropHandle<()>,
}

#[derive(Clone)]
struct Dialer {
    core: Arc<Core>,
    onward: Onward,
    footprint: Footprint,
    start: Bytes,
    news: mpsc::Sender<Envelope>,
}

impl Links {
    pub fn new(core: Arc<Core>, onward: Onward, footprint: Footprint, start: Bytes) -> Links {
        let (sender, news) = mpsc::channel(1);
        Links { dialer: Dialer { core, onward, footprint, start, news: sender }, links: BTreeMap::new(), news }
    }

    pub fn set_hosts(&mut self, hosts: BTreeMap<Arc<str>, ShardHost>) {
        self.links.retain(|address, _| hosts.contains_key(address));
        for (address, host) in hosts {
            let spawn = || AbortOnDropHandle::new(tokio::spawn(self.dialer.clone().keep_open(host)));
            self.links.entry(address).or_insert_with(|| Link { requests: None, _task: spawn() });
        }
    }

    /// Cancel-safe.
    pub async fn next(&mut self) -> (Arc<str>, News) {
        let (host, requests, news) = self.news.recv().await.expect("the dialer has a sender");
        if let Some(link) = self.links.get_mut(&host) {
            link.requests = Some(requests);
        }
        (host, news)
    }

    pub fn grant(&self, host: &str, grant: u32, allows_suspect: bool) {
        if let Some(requests) = self.links.get(host).and_then(|link| link.requests.as_ref()) {
            // A host has one grant at a time, so this fails only on a broken stream, whose loss is reported.
            let _ = requests.try_send(Part::Data(framed(&DrawItemsRequest {
                grant,
                allows_suspect,
                ..Default::default()
            })));
        }
    }
}

impl Dialer {
    async fn keep_open(self, host: ShardHost) {
        loop {
            let (requests, body) = wire::written();
            let Err(status) = self.read(&host, &requests, body).await;
            if self.news.send((host.address.clone(), requests, News::Lost(status))).await.is_err() {
                return;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn read(
        &self,
        host: &ShardHost,
        requests: &mpsc::Sender<Part>,
        body: tonic::body::Body,
    ) -> Result<Infallible, Option<Status>> {
        requests.try_send(Part::Data(self.start.clone())).map_err(|_| None)?;
        let opened = self.core.stream_pool.call(&host.address, self.onward.request(PATH, None, body)).await;
        let (response, guard) = opened.map_err(|_| None)?;
        if let refusal @ Some(_) = wire::status_of(response.headers()) {
            return Err(refusal);
        }
        let mut upstream = Upstream::new(host.clone(), response.into_body(), guard, &self.footprint);
        loop {
            for run in upstream.read().await? {
                for message in run.messages() {
                    let _undelivered = self.footprint.kept().of(message.len());
                    let response = DrawItemsResponse::decode(run.payload_bytes(message)).map_err(|_| None)?;
                    self.news
                        .send((host.address.clone(), requests.clone(), News::Response(response)))
                        .await
                        .map_err(|_| None)?;
                }
            }
        }
    }
}
