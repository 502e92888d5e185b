//! Tests restoring a version of a document that editors have open.

use anyhow::ensure;
use conclave_proto::v1::restore_document_request::Target;
use conclave_proto::v1::{CreateDocumentVersionRequest, RestoreDocumentRequest};
use conclave_tests::node::Protocol::{Hocuspocus, YWebsocket};

use crate::editors::scene::{name_of, play};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn editing_and_undo_still_work_after_a_version_is_restored() {
    play("editing_and_undo_still_work_after_a_version_is_restored", async |scene| {
        let (document, name) = ("notes/restored", name_of("notes/restored"));
        let mut ada = scene.editor(YWebsocket, document).await?;
        let mut bob = scene.editor(Hocuspocus, document).await?;
        ada.append("ab").await?;
        ada.append("cd").await?;
        bob.until("the good text", |state| state.is_settled() && state.text == "abcd").await?;
        let save = CreateDocumentVersionRequest { name: name.clone(), label: "good".into(), ..Default::default() };
        let version = scene.client.create_document_version(save).await?.version;
        bob.delete(0, 2).await?;
        ada.until("what is left", |state| state.text == "cd").await?;
        ada.append("ef").await?;
        bob.until("the bad text", |state| state.is_settled() && state.text == "cdef").await?;

        let target = Some(Target::Version(version));
        scene.client.restore_document(RestoreDocumentRequest { name, target, ..Default::default() }).await?;
        for editor in [&mut ada, &mut bob] {
            editor.until("the good text again", |state| state.text == "abcd").await?;
        }
        // Restoring the earlier version has already removed Ada's last edit. Her undo therefore reverts her
        // second-to-last edit.
        ada.undo().await?;
        bob.until("without her second word", |state| state.text == "ab").await?;
        ada.redo().await?;
        bob.until("with it again", |state| state.text == "abcd").await?;
        bob.append("gh").await?;
        ada.until("what follows", |state| state.is_settled() && state.text == "abcdgh").await?;
        ensure!(scene.text(document).await? == "abcdgh", "a program reads something else");
        Ok(())
    })
    .await;
}
