//! Editors that insert text tokens such as `[w3-17]` into documents, building on each other's edits.
//!
//! If the outcome of pushing an update is unknown, the editor discards its copy of the document. An editor's copy
//! therefore holds only committed updates. So if the server rejects a later update for lack of its dependencies, the
//! server has lost committed data.
//!
//! After discarding its copy, the editor takes a new Yjs client id. Keeping the old id could give two different updates
//! the same client id and clock.

use bytes::Bytes;
use conclave_client::UpdateKind;
use conclave_document::{Edit, Replica};
use conclave_proto::v1::{OpenDocumentRequest, PushUpdateRequest, PushUpdateResponse};
use conclave_types::YjsClient;

use super::actor::{ANSWER_WITHIN, Actor, Attached};
use super::reply::CallResult;
use super::{DOCUMENTS, document_name};
use crate::history::{Answer, Call, Value};
use crate::news::{Assembly, News, ROOT, news};

/// Chance in percent, on each timer tick, that an editor fetches the other editors' updates.
const CATCHING_UP: usize = 10;
/// Chance in percent, on each timer tick, that an editor closes its session and opens a new one.
const LEAVING: usize = 2;

/// One editor's state for one document.
struct DocumentEditor {
    document: u16,
    writer: u32,
    serial: u32,
    replica: Replica,
}

pub async fn edit(mut actor: Actor) {
    let mut hands: Vec<DocumentEditor> = (0..DOCUMENTS).map(|document| DocumentEditor::new(&actor, document)).collect();
    while let Some(attached) = actor.attach().await {
        while actor.turn().await {
            let document = actor.dice.roll(hands.len());
            let hand = &mut hands[document];
            if actor.dice.roll(100) < CATCHING_UP {
                hand.catch_up(&actor).await;
            }
            let known = hand.insert_text_and_push_update(&mut actor, &attached).await;
            if !known {
                hand.restart_with_new_client_id(&actor);
                break;
            }
            if actor.dice.roll(100) < LEAVING {
                break;
            }
        }
        attached.close().await;
    }
}

impl DocumentEditor {
    fn new(actor: &Actor, document: u16) -> DocumentEditor {
        let writer = actor.recorder.allocate_writer_number();
        DocumentEditor { document, writer, serial: 0, replica: Replica::new(YjsClient(u64::from(writer))) }
    }

    fn restart_with_new_client_id(&mut self, actor: &Actor) {
        *self = DocumentEditor::new(actor, self.document);
    }

    /// Inserts a unique piece of text, such as `[w3-17]`, into the local document and pushes the update. Returns true
    /// if the push was acknowledged.
    async fn insert_text_and_push_update(&mut self, actor: &mut Actor, attached: &Attached) -> bool {
        self.serial += 1;
        let value = Value { writer: self.writer, serial: self.serial };
        let Some(update) = self.edit(actor, value) else { return false };
        let name = document_name(&actor.name, self.document);
        let request = PushUpdateRequest { name, update, ..Default::default() };
        let call = Call::Push { document: self.document, value };
        let send = || attached.session.push_update(request);
        let pushed = |response: &PushUpdateResponse| (response.revision, Answer::Done);
        matches!(actor.ask(Some(attached.number), call, send, pushed).await, CallResult::Done(_))
    }

    /// Returns an update that inserts the text of `value`, such as `[w3-17]`. The text goes at the start of the
    /// document, at its end, or just after a `]`, so that it never splits an earlier value.
    fn edit(&mut self, actor: &mut Actor, value: Value) -> Option<Bytes> {
        let text = self.replica.text(ROOT);
        let at = match actor.dice.roll(4) {
            0 => 0,
            1 => text.len(),
            _ => {
                let from = actor.dice.roll(text.len() + 1);
                text[from..].find(']').map_or(text.len(), |end| from + end + 1)
            }
        };
        // The document contains only ASCII, so the byte offset `at` is also the Yjs position.
        self.replica.edit(ROOT, &[Edit { at: at as u32, delete: 0, insert: value.token() }]).ok()
    }

    /// Fetches and applies the updates that the editor's copy of the document lacks. A failed fetch is ignored. If an
    /// update fails to apply, the editor discards its copy.
    async fn catch_up(&mut self, actor: &Actor) {
        let vector = self.replica.state_vector();
        let name = document_name(&actor.name, self.document);
        let missing = tokio::time::timeout(ANSWER_WITHIN, missing(&actor.client, name, vector)).await;
        if let Ok(Some(updates)) = missing
            && updates.iter().any(|update| self.replica.apply(update).is_err())
        {
            self.restart_with_new_client_id(actor);
        }
    }
}

/// Fetches the updates that are missing from `state_vector`. Returns `None` if the document cannot be read now.
async fn missing(client: &conclave_client::Client, name: String, state_vector: Bytes) -> Option<Vec<Bytes>> {
    let request = OpenDocumentRequest { name, state_vector, create: Some(false), ..Default::default() };
    let mut stream = client.open_document(request).await.ok()?;
    let (mut assembly, mut updates) = (Assembly::default(), Vec::new());
    loop {
        let told = stream.next().await?.ok()?;
        match &told.kind {
            UpdateKind::Live(_) => return Some(updates),
            _ => {
                if let News::Updates(more) = news(told, &mut assembly).ok()? {
                    updates.extend(more);
                }
            }
        }
    }
}
