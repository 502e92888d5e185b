//! Fixture of the editor tests: a cluster with a room, and helpers that connect editors to it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use conclave_auth::{AccessibleRooms, GrantedPath, NewTokenContents, PathRights, Rights, Role, TokenKey};
use conclave_client::Client;
use conclave_document::Replica;
use conclave_proto::v1::{DescribeDocumentRequest, ListDocumentsRequest, OpenDocumentRequest, PushUpdateRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::fixture::{Size, with_cluster_of};
use conclave_tests::node::{Editor, EditorOptions, Kit, Protocol, Release, report_skipped};
use conclave_tests::progress::Progress;
use conclave_types::{Timestamp, YjsClient};
use conclave_workload::news::{Assembly, News, ROOT, news, root_text_from_json};
use tokio::sync::Mutex;
use tokio::time::timeout;

pub const ROOM: &str = "letters";
/// Test timeout, far above the normal duration. Each wait within a test also has its own timeout.
pub const TEST_WITHIN: Duration = Duration::from_secs(150);
pub const HOUR: Duration = Duration::from_secs(3_600);

/// A cluster with a room, and the addresses and credentials that editors and gRPC clients need.
pub struct Fixture {
    pub kit: Kit,
    pub cluster: Arc<Mutex<Cluster>>,
    pub gateway: String,
    pub client: Client,
    pub key: TokenKey,
    /// Admin token.
    pub token: String,
}

/// Runs one test on a new cluster. `name` is the name of the calling test function, which is printed if the test is
/// skipped.
pub async fn play(name: &str, test: impl AsyncFnOnce(&Fixture) -> Result<()>) {
    play_on(Size::REPLICATED, name, test).await;
}

/// Like [`play`], but for a test that writes much data and injects no fault.
pub async fn play_bulk(name: &str, test: impl AsyncFnOnce(&Fixture) -> Result<()>) {
    play_on(Size::for_bulk_data(), name, test).await;
}

async fn play_on(size: Size, name: &str, test: impl AsyncFnOnce(&Fixture) -> Result<()>) {
    let kit = match Kit::find() {
        Ok(kit) => kit,
        Err(lack) => return report_skipped(name, &lack),
    };
    with_cluster_of(size, |cluster| async move {
        let scene = Fixture::open(kit, cluster).await?;
        timeout(TEST_WITHIN, test(&scene)).await.context("the test took too long")??;
        let panics = scene.cluster.lock().await.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    })
    .await;
}

impl Fixture {
    async fn open(kit: Kit, cluster: Arc<Mutex<Cluster>>) -> Result<Fixture> {
        let (client, table, gateway) = {
            let cluster = cluster.lock().await;
            cluster.wait_for_latest_feature_level().await?;
            (cluster.client_with_room("program", ROOM).await?, cluster.table().await?, cluster.address())
        };
        let key = conclave_tests::cluster::signing_key(&table)?;
        let token = minted(&key, Rights::admin(), now()?)?;
        Ok(Fixture { kit, cluster, gateway, client, key, token })
    }

    pub fn opening<'a>(&'a self, protocol: Protocol, document: &'a str) -> EditorOptions<'a> {
        EditorOptions { protocol, gateway: &self.gateway, room: ROOM, document, token: &self.token, create: None }
    }

    /// Returns the protocols of the Yjs providers from npm, plus pycrdt if it is installed. If pycrdt is missing,
    /// reports the pycrdt part of the test as skipped.
    pub fn protocols(&self) -> Vec<Protocol> {
        let python = self.kit.python().inspect_err(|lack| report_skipped("pycrdt among the editors", lack));
        Protocol::ALL.into_iter().chain(python.is_ok().then_some(Protocol::Pycrdt)).collect()
    }

    /// Returns every tested release of the Yjs providers, plus pycrdt if it is installed.
    pub fn releases(&self) -> Vec<Release> {
        let python = self.protocols().into_iter().filter(|protocol| *protocol == Protocol::Pycrdt);
        Release::ALL.into_iter().chain(python.map(Protocol::newest)).collect()
    }

    /// Opens an editor with an admin token and waits until it is synced.
    pub async fn editor(&self, protocol: Protocol, document: &str) -> Result<Editor> {
        let mut editor = self.kit.open(self.opening(protocol, document))?;
        editor.event("synced").await?;
        Ok(editor)
    }

    /// Reads the document's text over gRPC. The read is linearizable, so it includes all acknowledged edits.
    pub async fn text(&self, document: &str) -> Result<String> {
        let request = DescribeDocumentRequest { name: name_of(document), ..Default::default() };
        root_text_from_json(&self.client.describe_document(request).await?.json)
    }

    pub async fn has_document(&self, document: &str) -> Result<bool> {
        let request = ListDocumentsRequest { parent: format!("rooms/{ROOM}"), ..Default::default() };
        let listed = self.client.list_documents(request).await?;
        Ok(listed.documents.iter().any(|found| found.name == name_of(document)))
    }

    /// Follows a document over gRPC and counts its updates in `progress`. Returns only on error.
    pub async fn follow(&self, document: &str, progress: &Progress) -> Result<()> {
        let request = OpenDocumentRequest { name: name_of(document), ..Default::default() };
        let mut stream = self.client.open_document(request).await?.reconnecting(TEST_WITHIN);
        let mut assembly = Assembly::default();
        while let Some(update) = stream.next().await {
            if let News::Updates(updates) = news(update?, &mut assembly)? {
                progress.note(updates.len() as u64);
            }
        }
        bail!("the document's stream ended")
    }

    /// Appends each word to the document in its own Yjs update. Pushes an update only once the previous one is durable.
    pub async fn write(&self, document: &str, words: &[String]) -> Result<()> {
        let mut replica = Replica::new(YjsClient(7));
        for word in words {
            let end = replica.text(ROOT).len() as u32;
            let update = replica.insert(ROOT, end, word)?;
            let request = PushUpdateRequest { name: name_of(document), update, ..Default::default() };
            self.client.push_update(request).await?;
        }
        Ok(())
    }
}

pub fn name_of(document: &str) -> String {
    format!("rooms/{ROOM}/documents/{document}")
}

pub fn minted(key: &TokenKey, rights: Rights, at: Timestamp) -> Result<String> {
    let spec = NewTokenContents {
        participant: "writer".parse()?,
        role: Role::User,
        rooms: AccessibleRooms::All,
        rights,
        lifetime: HOUR,
    };
    Ok(conclave_auth::mint(key, &spec, at))
}

pub fn now() -> Result<Timestamp> {
    Ok(Timestamp(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64))
}

/// Returns permissions for a single path pattern, read-only or editable.
pub fn rights_for_one_path(pattern: &str, read_only: bool) -> Rights {
    let paths = vec![GrantedPath { pattern: pattern.into(), read_only }];
    Rights { sync: PathRights::Paths(paths), ..Default::default() }
}

/// Returns `count` distinct words for one writer to type. The writer inserts each word in one edit, so that the letters
/// of different writers' words never interleave.
pub fn words(writer: &str, count: usize) -> Vec<String> {
    (0..count).map(|index| format!("{writer}{index};")).collect()
}

/// Returns true if the text consists of exactly these words, in any order.
pub fn text_consists_of_words<'a>(text: &str, words: impl IntoIterator<Item = &'a String>) -> bool {
    let found: Vec<&str> = text.split_inclusive(';').collect();
    let words: Vec<&str> = words.into_iter().map(String::as_str).collect();
    found.len() == words.len() && BTreeSet::from_iter(found) == BTreeSet::from_iter(words)
}
