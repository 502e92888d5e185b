//! Tests a page with a Tiptap editor in two Chromium windows. `tests/console` tests the console's own editor.
//!
//! With `CONCLAVE_PICTURE=<file>`, the test saves a screenshot of the windows to that file.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::DescribeDocumentRequest;
use conclave_tests::browser::{Kit, WindowOptions};
use conclave_tests::cluster::Cluster;
use conclave_tests::fixture::{Size, with_cluster_of};
use conclave_tests::node::report_skipped;
use tokio::sync::Mutex;
use tokio::time::timeout;

const ROOM: &str = "lobby";
/// Test timeout, far above the normal duration. Each wait within a test also has its own timeout.
const TEST_WITHIN: Duration = Duration::from_secs(150);
const LIGHT: WindowOptions = WindowOptions { dark: false, width: 560, height: 420 };
/// Size of the pasted picture. The size is 100 bytes below 5 MiB, so that the picture and its encoding overhead
/// together make a 5 MB value in the document.
const PICTURE_BYTES: usize = (5 << 20) - 100;
const PARAGRAPH: &str = "This paragraph was typed below a picture of 5 MB.";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tiptap_shows_why_a_pasted_picture_is_not_saved() {
    let kit = match Kit::find() {
        Ok(kit) => kit,
        Err(lack) => return report_skipped("tiptap_shows_why_a_pasted_picture_is_not_saved", &lack),
    };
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
    let writer = browser.open(&url, LIGHT).await?;
    let reader = browser.open(&url, WindowOptions { dark: true, ..LIGHT }).await?;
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
    if let Some(path) = std::env::var_os("CONCLAVE_PICTURE") {
        browser.picture(path.as_ref()).await?;
    }

    let request = DescribeDocumentRequest { name: format!("rooms/{ROOM}/documents/letter"), ..Default::default() };
    let json = client.describe_document(request).await?.json;
    ensure!(json.contains(PARAGRAPH) && !json.contains("data:image"), "a program reads {json}");
    let complaints = browser.complaints().await?;
    ensure!(complaints.is_empty(), "{complaints:?}");
    Ok(())
}
