//! Writes that require the state which the client has read.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::methods::Call;
use conclave_proto::v1::*;
use serde_json::{Value, json};

use crate::TestCluster;

const ROOM: &str = "rooms/lab";
const QUEUE: &str = "rooms/lab/queues/q";
const DOCUMENT: &str = "rooms/lab/documents/a";

struct Lab {
    cluster: TestCluster,
    client: Client,
}

impl Lab {
    async fn start() -> Result<Lab> {
        let cluster = TestCluster::start().await?;
        Ok(Lab { client: cluster.add_room("lab").await?, cluster })
    }

    async fn must(&self, line: &str, body: Value) -> Result<Value> {
        self.cluster.must(&line.replacen(' ', " rooms/lab/", 1), body).await
    }

    async fn text_at(&self, path: &str, pointer: &str) -> Result<String> {
        let answer = self.must(&format!("GET {path}"), Value::Null).await?;
        Ok(answer.pointer(pointer).and_then(Value::as_str).unwrap().to_owned())
    }

    async fn revision(&self) -> Result<u64> {
        Ok(self.text_at("state:describe", "/revision").await?.parse()?)
    }

    /// Checks that the request is refused for this reason, and changes nothing.
    async fn refuses<R: Call + Clone>(&self, request: R, reason: ErrorReason) -> Result<()> {
        let before = self.revision().await?;
        assert_eq!(self.client.call(request).await.err().and_then(|error| error.reason), Some(reason));
        assert_eq!(self.revision().await?, before);
        Ok(())
    }

    /// Checks that the request takes effect, and that its retry succeeds without a second one.
    async fn accepts<R: Call + Clone>(&self, mut request: R) -> Result<()> {
        let before = self.revision().await?;
        *request.request_id_mut().unwrap() = format!("after-{before}");
        self.client.call(request.clone()).await?;
        let after = self.revision().await?;
        self.client.call(request).await?;
        assert!(before < after && after == self.revision().await?);
        Ok(())
    }

    async fn needs_etag<R: Call + Clone>(&self, stale: &str, fresh: &str, with: impl Fn(String) -> R) -> Result<()> {
        for etag in [stale, "no etag"] {
            self.refuses(with(etag.into()), ErrorReason::EtagMismatch).await?;
        }
        self.accepts(with(fresh.into())).await
    }

    async fn append_text(&self, text: &str) -> Result<()> {
        self.must("POST documents/a:edit", json!({"root": "text", "edits": [{"insert": text}]})).await.map(drop)
    }
}

#[tokio::test]
async fn etag_of_a_queue_follows_its_settings_and_not_its_items() -> Result<()> {
    let lab = Lab::start().await?;
    lab.must("POST queues/q", json!({})).await?;
    let etag = async || lab.text_at("queues/q", "/queue/etag").await;
    let stale = etag().await?;
    lab.must("PATCH queues/q", json!({"settings": {"maxInFlight": 7}})).await?;
    let fresh = etag().await?;
    lab.must("POST queues/q/items", json!({"items": [{"text": "a"}]})).await?;

    lab.needs_etag(&stale, &fresh, |etag| PurgeItemsRequest { parent: QUEUE.into(), etag, ..Default::default() })
        .await?;
    let settings = Some(QueueSettings { max_in_flight: Some(8), ..Default::default() });
    let update =
        |etag| UpdateQueueRequest { name: QUEUE.into(), settings: settings.clone(), etag, ..Default::default() };
    lab.needs_etag(&stale, &fresh, update).await?;
    let delete = |etag| DeleteQueueRequest { name: QUEUE.into(), etag, ..Default::default() };
    lab.needs_etag(&fresh, &etag().await?, delete).await?;
    lab.refuses(delete(fresh), ErrorReason::QueueNotFound).await
}

#[tokio::test]
async fn etag_of_limits_follows_them_and_not_the_use() -> Result<()> {
    let lab = Lab::start().await?;
    let etags = async |path: &str, limits: Value| {
        let etag = async || lab.text_at(&format!("{path}:describe"), "/limitsEtag").await;
        let stale = etag().await?;
        lab.must(&format!("PATCH {path}:limits"), json!({"limits": limits})).await?;
        let fresh = etag().await?;
        lab.must(&format!("PUT {path}/a"), json!({"text": "a"})).await?;
        anyhow::Ok((stale, fresh))
    };
    let (stale, fresh) = etags("state", json!({"maxChanges": 7})).await?;
    let limits = Some(StateLimits { max_entries: 9, ..Default::default() });
    let update = |etag| UpdateStateLimitsRequest { parent: ROOM.into(), limits, etag, ..Default::default() };
    lab.needs_etag(&stale, &fresh, update).await?;

    let (stale, fresh) = etags("files", json!({"downloadGrace": "7s"})).await?;
    let limits = Some(FileLimits { max_files: 9, ..Default::default() });
    let update = |etag| UpdateFileLimitsRequest { parent: ROOM.into(), limits, etag, ..Default::default() };
    lab.needs_etag(&stale, &fresh, update).await
}

#[tokio::test]
async fn stream_is_not_deleted_with_data_that_was_not_seen() -> Result<()> {
    let lab = Lab::start().await?;
    let append = async || {
        lab.must("POST streams/a", json!({"text": "a"})).await?;
        lab.text_at("streams/a", "/stream/etag").await
    };
    let (stale, fresh) = (append().await?, append().await?);
    assert_eq!(lab.text_at("streams", "/streams/0/etag").await?, fresh);
    let delete = |etag| DeleteStreamRequest { name: format!("{ROOM}/streams/a"), etag, ..Default::default() };
    lab.needs_etag(&stale, &fresh, delete).await
}

#[tokio::test]
async fn deletion_of_a_failed_job_does_not_cancel_its_redrive() -> Result<()> {
    let lab = Lab::start().await?;
    lab.must("POST queues/q/items", json!({"items": [{"text": "a", "keepResult": "600s"}]})).await?;
    let receive =
        async || anyhow::Ok(lab.must("POST queues/q:receive", json!({})).await?["deliveries"][0]["id"].take());
    lab.must("POST queues/q:nack", json!({"deliveries": [receive().await?], "reject": true})).await?;
    let stale = lab.text_at("jobs/q-1", "/job/etag").await?;
    lab.must("POST queues/q.dead:redrive", json!({"items": [1]})).await?;
    let fresh = lab.text_at("jobs/q-1", "/job/etag").await?;
    let attempt = json!({"attempt": receive().await?["attempt"], "progress": {"text": "half"}});
    lab.must("PATCH jobs/q-1", attempt).await?;

    let delete = |etag| DeleteJobRequest { name: format!("{ROOM}/jobs/q-1"), etag, ..Default::default() };
    let stranger = lab.cluster.scoped_token("eve", "lab", &["queues.submit"])?;
    let (_, answer) = lab.cluster.ask(&stranger, &format!("DELETE {ROOM}/jobs/q-1?etag={stale}"), Value::Null).await?;
    assert!(answer.to_string().contains("JOB_NOT_FOUND"), "{answer}");
    lab.needs_etag(&stale, &fresh, delete).await
}

#[tokio::test]
async fn renaming_spares_a_successor_and_allows_typing() -> Result<()> {
    let lab = Lab::start().await?;
    let create = async || {
        lab.append_text("a").await?;
        lab.text_at("documents/a", "/document/etag").await
    };
    let stale = create().await?;
    lab.must("DELETE documents/a", Value::Null).await?;
    let fresh = create().await?;
    lab.append_text("b").await?;
    let (name, new_name) = (|| DOCUMENT.into(), || format!("{ROOM}/documents/b"));
    let rename = |etag| RenameDocumentRequest { name: name(), new_name: new_name(), etag, ..Default::default() };
    lab.needs_etag(&stale, &fresh, rename).await
}

#[tokio::test]
async fn restore_undoes_no_edit_that_was_not_seen() -> Result<()> {
    let lab = Lab::start().await?;
    let edit = async |text| {
        lab.append_text(text).await?;
        anyhow::Ok(lab.text_at("documents/a", "/document/revision").await?.parse::<u64>()?)
    };
    edit("a").await?;
    lab.must("POST documents/a:versions", json!({})).await?;
    let version = lab.text_at("documents/a:versions", "/versions/0/version").await?.parse()?;
    let (stale, fresh) = (edit("b").await?, edit("c").await?);
    let target = Some(restore_document_request::Target::Version(version));
    let restore =
        |if_revision| RestoreDocumentRequest { name: DOCUMENT.into(), target, if_revision, ..Default::default() };
    lab.refuses(restore(stale), ErrorReason::ConditionFailed).await?;
    lab.accepts(restore(fresh)).await
}
