//! Tests what the page shows when a user's edit is refused.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_document::Replica;
use conclave_proto::v1::{DescribeDocumentRequest, PushUpdateRequest};
use conclave_tests::browser::{Kit, WindowOptions};
use conclave_tests::cluster::Cluster;
use conclave_tests::fixture::{Size, with_cluster_of};
use conclave_types::YjsClient;
use conclave_types::limits::MAX_DOCUMENT_BYTES;
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{DARK, LIGHT, ROOM, TEST_WITHIN, kit, save_screenshot};

/// Size of the pasted picture. The size is 100 bytes below 5 MiB, so that the picture and its encoding overhead
/// together make a 5 MB value in the document.
const PICTURE_BYTES: usize = (5 << 20) - 100;
/// Approximate number of bytes by which the document is below its size limit before the web page writes to it.
const FREE_BYTES: usize = 1 << 20;
const PARAGRAPH: &str = "This paragraph was typed below a picture of 5 MB.";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_says_why_an_edit_is_not_saved() {
    let Some(kit) = kit("the_page_says_why_an_edit_is_not_saved") else { return };
    with_cluster_of(Size::for_bulk_data(), |cluster| async move {
        let test = check_full_document_error_shown(&kit, cluster);
        timeout(TEST_WITHIN, test).await.context("the test took too long")?
    })
    .await;
}

async fn check_full_document_error_shown(kit: &Kit, cluster: Arc<Mutex<Cluster>>) -> Result<()> {
    let (client, token, address) = {
        let cluster = cluster.lock().await;
        (cluster.client_with_room("program", ROOM).await?, cluster.token("page").await?, cluster.address())
    };
    cluster.lock().await.wait_for_latest_feature_level().await?;
    fill(&client, &format!("rooms/{ROOM}/documents/notes")).await?;
    let mut browser = kit.start()?;
    let window = browser.open(&format!("{address}/#room={ROOM}&token={token}"), LIGHT).await?;
    browser.until(window, "to be live", |seen| seen.state == "live").await?;

    let line = format!("{}\n", "x".repeat(99));
    browser.paste(window, &line.repeat(2 * FREE_BYTES / line.len())).await?;
    browser.until(window, "a refusal", |seen| seen.durability == "refused").await?;
    let is_reason =
        |texts: &[String]| texts.iter().all(|text| text.starts_with("Not saved: the document would be over"));
    browser.wait_for_element_texts(window, "#durability", is_reason).await?;

    browser.press(window, "Control+Z").await?;
    browser.until(window, "that the refusal is over", |seen| seen.durability == "kept").await?;
    browser.write(window, "short").await?;
    browser.until(window, "the next edit", |seen| seen.text == "short" && seen.durability == "kept").await?;
    let heard = browser.heard().await?;
    ensure!(heard.complaints.is_empty(), "{:?}", heard.complaints);
    Ok(())
}

/// Fills a document until about [`FREE_BYTES`] remain below its size limit. The filler goes into a Yjs root type that
/// the page does not display.
async fn fill(client: &Client, document: &str) -> Result<()> {
    const PIECE_BYTES: usize = 500_000;
    let mut replica = Replica::new(YjsClient(7));
    let text = "x".repeat(PIECE_BYTES);
    for _ in 0..(MAX_DOCUMENT_BYTES as usize - FREE_BYTES) / PIECE_BYTES {
        let update = replica.insert("ballast", 0, &text)?;
        let request = PushUpdateRequest { name: document.to_owned(), update, ..Default::default() };
        client.push_update(request).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tiptap_shows_why_a_pasted_picture_is_not_saved() {
    let Some(kit) = kit("tiptap_shows_why_a_pasted_picture_is_not_saved") else { return };
    with_cluster_of(Size::for_bulk_data(), |cluster| async move {
        let test = check_page_explains_refused_large_picture(&kit, cluster);
        timeout(TEST_WITHIN, test).await.context("the test took too long")?
    })
    .await;
}

async fn check_page_explains_refused_large_picture(kit: &Kit, cluster: Arc<Mutex<Cluster>>) -> Result<()> {
    let (client, token, address) = {
        let cluster = cluster.lock().await;
        (cluster.client_with_room("program", ROOM).await?, cluster.token("writer").await?, cluster.address())
    };
    cluster.lock().await.wait_for_latest_feature_level().await?;
    let mut browser = kit.start()?;
    let page = browser.serve("tiptap").await?;
    let socket = address.replacen("http", "ws", 1);
    let url = format!("{page}#url={socket}/hocuspocus/{ROOM}&name=letter&token={token}");
    let writer = browser.open(&url, WindowOptions { width: 560, height: 420, ..LIGHT }).await?;
    let reader = browser.open(&url, WindowOptions { width: 560, height: 420, ..DARK }).await?;
    let is_saved = |texts: &[String]| texts == ["Saved"];
    for window in [writer, reader] {
        browser.wait_for_element_texts(window, "#saved", is_saved).await?;
    }

    browser.paste_picture(writer, PICTURE_BYTES).await?;
    browser.write(writer, PARAGRAPH).await?;
    let reason = "Not saved: a picture of 5 MB in `default`; at most 3 MB";
    browser.wait_for_element_texts(writer, "#refusal", |texts| texts == [reason]).await?;
    browser.wait_for_element_texts(writer, "#saved", is_saved).await?;
    for window in [writer, reader] {
        browser.wait_for_element_texts(window, ".tiptap p", |texts| texts.iter().any(|text| text == PARAGRAPH)).await?;
        // Check that the refused picture is not shown: its image element remains, but has no `src`.
        browser.wait_for_element_texts(window, ".tiptap img[src]", |pictures| pictures.is_empty()).await?;
    }
    save_screenshot(&mut browser).await?;

    let request = DescribeDocumentRequest { name: format!("rooms/{ROOM}/documents/letter"), ..Default::default() };
    let json = client.describe_document(request).await?.json;
    ensure!(json.contains(PARAGRAPH) && !json.contains("data:image"), "a program reads {json}");
    let heard = browser.heard().await?;
    ensure!(heard.complaints.is_empty(), "{:?}", heard.complaints);
    Ok(())
}
