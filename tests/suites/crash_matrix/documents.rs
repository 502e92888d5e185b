//! Crash tests for the last step of a document compaction. That step, the swap, replaces the stored updates with one
//! merged update.

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_document::Replica;
use conclave_proto::v1::{DescribeDocumentRequest, PushUpdateRequest};
use conclave_tests::faults::run_with_fault_injection;
use conclave_tests::promise;
use conclave_types::YjsClient;
use conclave_workload::news::{ROOT, root_text_from_json};
use conclave_workload::patience::eventually;
use tokio::time::timeout;

use super::{ROOM, VICTIM, layout_with_disk_images};

/// Number of large text insertions. Together they exceed 64 KiB of updates, the size at which a document compaction
/// starts.
const PASTES: usize = 12;
const PASTE_BYTES: usize = 8 << 10;
/// Timeout of one attempt to push an update. Without the timeout, the push would hang while the leader is paused at its
/// crash point.
const ATTEMPT: Duration = Duration::from_secs(5);

/// Crashes a host just before, and just after, compaction replaces a document's updates with their merged form. The
/// document's content must be the same in both cases.
#[test]
fn document_is_intact_after_a_crash_before_or_after_compaction_replaces_its_updates() {
    run_with_fault_injection(layout_with_disk_images(), &[], async |site| {
        let client = site.cluster().client_with_room("author", ROOM).await?;
        for (round, point) in ["compaction-swap", "compaction-swapped"].into_iter().enumerate() {
            let document = format!("rooms/{ROOM}/documents/pasted-{round}");
            site.restart_with_crash_point(VICTIM, point)?;
            let text = paste(&client, &document).await?;
            site.stopped(VICTIM).await?;
            site.cut_power(&[VICTIM])?;
            site.start_without_crash_point(VICTIM)?;
            site.make_leader(VICTIM, ROOM).await?;
            let describe = DescribeDocumentRequest { name: document, ..Default::default() };
            let described = || async { Ok(client.describe_document(describe.clone()).await?) };
            let served = root_text_from_json(&eventually("a document", described).await?.json)?;
            promise!(
                served == text,
                "after a crash at {point} a document of {} bytes has {}",
                text.len(),
                served.len()
            );
        }
        Ok(())
    });
}

async fn paste(client: &Client, document: &str) -> Result<String> {
    let mut replica = Replica::new(YjsClient(1));
    for number in 0..PASTES {
        let mut pasted = format!("paste {number} ");
        pasted.push_str(&"x".repeat(PASTE_BYTES));
        let update = replica.insert(ROOT, 0, &pasted)?;
        let push = PushUpdateRequest { name: document.to_owned(), update, ..Default::default() };
        // Retrying is safe, because pushing an update twice has no further effect.
        let pushed = || async { Ok(timeout(ATTEMPT, client.push_update(push.clone())).await??) };
        eventually("a paste", pushed).await?;
    }
    let text = replica.text(ROOT);
    ensure!(text.len() > PASTES * PASTE_BYTES, "{} bytes were typed", text.len());
    Ok(text)
}
