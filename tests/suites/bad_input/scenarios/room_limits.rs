//! Tests the limits on the number of documents in a room and on the size of a document.

use anyhow::{Context, Result, ensure};
use conclave_client::Session;
use conclave_proto::v1::{DescribeDocumentRequest, ErrorReason as Reason, OpenDocumentRequest};
use conclave_types::limits::{MAX_DOCUMENT_BYTES, MAX_DOCUMENTS_PER_ROOM, UPDATE_PART_BYTES};
use tonic::Code;

use super::Scenario;
use crate::bad_input::calls::documents::{delete, push};
use crate::bad_input::expected::refused;
use crate::bad_input::place::{Fixture, make_room};
use crate::bad_input::updates;

/// Bytes reserved in each Yjs update for the encoding around its content.
const ENVELOPE_BYTES: usize = 64;

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        (
            "more documents than a room may hold",
            Box::pin(new_document_is_refused_when_the_room_is_at_its_document_limit(place)),
        ),
        ("a document over 32 MiB", Box::pin(update_over_the_document_size_limit_is_refused(place))),
    ]
}

async fn new_document_is_refused_when_the_room_is_at_its_document_limit(place: &Fixture) -> Result<()> {
    let room = "rooms/library";
    make_room(&place.client, room).await?;
    let name = |number: u32| format!("{room}/documents/books/{number}");
    let session = Session::open(&place.client, room).await?;
    let mut replies = Vec::new();
    for number in 0..MAX_DOCUMENTS_PER_ROOM {
        session.ready().await;
        replies.push(session.push_update(push(&name(number), updates::letter(1))));
    }
    for reply in replies {
        reply.await?;
    }
    let limit = refused(Code::ResourceExhausted, Reason::DocumentLimit);
    let one_more = name(MAX_DOCUMENTS_PER_ROOM);
    let pushed = session.push_update(push(&one_more, updates::letter(1))).await;
    limit.check(&pushed.err().context("pushed into one too many")?)?;
    let open = OpenDocumentRequest { name: one_more.clone(), ..Default::default() };
    limit.check(&place.client.open_document(open).await.err().context("opened one too many")?)?;
    // The room is at its document limit. Existing documents can still be edited, and after one is deleted a new one can
    // be created.
    session.push_update(push(&name(0), updates::letter(2))).await?;
    session.delete_document(delete(&name(1))).await?;
    session.push_update(push(&one_more, updates::letter(1))).await?;
    session.close().await;
    Ok(())
}

async fn update_over_the_document_size_limit_is_refused(place: &Fixture) -> Result<()> {
    let document = "rooms/elsewhere/documents/large";
    let content = UPDATE_PART_BYTES - ENVELOPE_BYTES;
    let fit = MAX_DOCUMENT_BYTES / UPDATE_PART_BYTES as u64;
    let session = Session::open(&place.client, "rooms/elsewhere").await?;
    for client in 1..=fit {
        let pushed = session.push_update(push(document, updates::binary(client, content))).await;
        pushed.with_context(|| format!("half a mebibyte, number {client}"))?;
    }
    let limit = refused(Code::ResourceExhausted, Reason::DocumentTooLarge).with("limit", MAX_DOCUMENT_BYTES);
    let limit = limit.telling("actual");
    let over = session.push_update(push(document, updates::binary(fit + 1, content))).await;
    limit.check(&over.err().context("no end of it")?)?;
    // The document is almost at its size limit. The server must still accept a small update that fits.
    session.push_update(push(document, updates::letter(fit + 2))).await?;
    session.close().await;
    // `DescribeDocument` must fail with `TooLarge`, because the document's JSON exceeds the response size limit.
    let describe = DescribeDocumentRequest { name: document.into(), ..Default::default() };
    let described = place.client.describe_document(describe).await.err().context("described")?;
    ensure!(described.reason == Some(Reason::TooLarge), "{described:?}");
    place.client.delete_document(delete(document)).await?;
    Ok(())
}
