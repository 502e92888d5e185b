//! Tests corrupted updates, updates with missing dependencies, and tiny updates that encode a huge number of elements.
//! The documents must stay readable.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{ClientError, Session, UpdateKind};
use conclave_document::{Replica, decode_state_vector};
use conclave_proto::v1::{DescribeDocumentRequest, Document, ErrorReason as Reason, OpenDocumentRequest};
use conclave_tests::scale::small_or_full;
use conclave_types::{Clocks, YjsClient};
use conclave_workload::news::{Assembly, News, ROOT, news};
use serde_json::Value;

use super::Scenario;
use crate::bad_input::calls::documents::push;
use crate::bad_input::expected::{invalid_yjs_update, missing_dependencies_error};
use crate::bad_input::place::{Fixture, ROOM};
use crate::bad_input::updates;

/// Number of rounds of random edits per seed. Each round uses a new Yjs client id.
const ROUNDS: u64 = 25;
const EDITS_OF_A_ROUND: u32 = 40;

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    let mut all: Vec<(&'static str, Scenario<'_>)> = vec![
        ("many updates whose parents are missing", Box::pin(updates_with_missing_dependencies_are_refused(place))),
        ("a run of 2^31 - 1 elements in seven bytes", Box::pin(huge_garbage_collected_range_is_accepted(place))),
        ("an update that was known", Box::pin(duplicate_update_is_ignored_and_partial_overlap_refused(place))),
        ("an element inside a letter", Box::pin(element_whose_parent_is_a_character_is_accepted(place))),
    ];
    for seed in 1..=small_or_full(1, 4) {
        all.push(("updates that were tampered with", Box::pin(tampered(place, seed))));
    }
    all
}

/// The server refuses updates with missing dependencies instead of buffering them. With no growing buffer to process,
/// each further update costs the same as the first.
async fn updates_with_missing_dependencies_are_refused(place: &Fixture) -> Result<()> {
    let document = "rooms/here/documents/orphans";
    let session = Session::open(&place.client, ROOM).await?;
    session.push_update(push(document, updates::letter(1))).await?;
    let count: u64 = small_or_full(1_000, 8_000);
    let orphans = (0..count).map(|number| updates::orphan(number % 100 + 2, number + 1));
    let answers = push_all(&session, document, orphans).await;
    ensure!(answers.len() as u64 == count, "{} answers", answers.len());
    for answer in answers {
        missing_dependencies_error().check(&answer.err().context("an update without its parent was taken")?)?;
    }
    session.close().await;
    let (described, _) = check_document_is_still_readable(place, document).await?;
    ensure!(described.update_count == 1, "{} updates are kept", described.update_count);
    Ok(())
}

/// The server must accept an update with a huge range of garbage-collected elements, because Yjs itself writes such
/// ranges. The cost of processing the update must depend on its size in bytes, not on the number of elements.
async fn huge_garbage_collected_range_is_accepted(place: &Fixture) -> Result<()> {
    let document = "rooms/here/documents/run";
    place.client.push_update(push(document, updates::longest_garbage_collected_range())).await?;
    place.client.push_update(push(document, updates::letter(2))).await?;
    let (_, clocks) = check_document_is_still_readable(place, document).await?;
    ensure!(clocks == Clocks::from([(YjsClient(1), 0x7fff_ffff), (YjsClient(2), 1)]), "{clocks:?}");
    Ok(())
}

/// Pushes an element whose parent is a text character instead of a container. The server accepts the update, because it
/// validates the update alone and does not look up the parent. When the server loads the document, it garbage-collects
/// the element, as Yjs does.
async fn element_whose_parent_is_a_character_is_accepted(place: &Fixture) -> Result<()> {
    let document = "rooms/here/documents/inside";
    let (letter, inside) = (updates::letter(1), updates::element_with_a_character_as_parent(2, 1));
    for update in [&letter, &inside] {
        place.client.push_update(push(document, update.clone())).await?;
    }
    let mut replica = Replica::new(YjsClient(3));
    for update in [&letter, &inside] {
        replica.apply(update)?;
    }
    ensure!(replica.clocks().len() == 2, "a reader knows of {:?}", replica.clocks());
    check_document_is_still_readable(place, document).await.map(drop)
}

/// Pushing an update that the document already contains changes nothing. The server refuses an update that contains
/// both already stored edits and new edits.
async fn duplicate_update_is_ignored_and_partial_overlap_refused(place: &Fixture) -> Result<()> {
    let document = "rooms/here/documents/known";
    let mut replica = Replica::new(YjsClient(5));
    let first = replica.insert(ROOT, 0, "known")?;
    let second = replica.insert(ROOT, 5, " well")?;
    let both = replica.diff(&Clocks::new())?;
    let pushed = place.client.push_update(push(document, first.clone())).await?;
    let again = place.client.push_update(push(document, first)).await?;
    ensure!(again.revision == pushed.revision, "{again:?} after {pushed:?}");
    let overlapping = place.client.push_update(push(document, both)).await.err().context("a half known update")?;
    missing_dependencies_error().check(&overlapping)?;
    place.client.push_update(push(document, second)).await?;
    let (described, _) = check_document_is_still_readable(place, document).await?;
    ensure!(described.update_count == 2, "{} updates are kept", described.update_count);
    Ok(())
}

async fn tampered(place: &Fixture, seed: u64) -> Result<()> {
    let document = format!("rooms/here/documents/tampered-{seed}");
    let session = Session::open(&place.client, ROOM).await?;
    let mut random = Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut answers: BTreeMap<Option<Reason>, usize> = BTreeMap::new();
    for round in 0..ROUNDS {
        let updates = edits(&mut random, round).with_context(|| format!("seed {seed}, round {round}"))?;
        for answer in push_all(&session, &document, updates).await {
            let reason = match answer {
                Ok(_) => None,
                Err(error) => Some(typed(&error).with_context(|| format!("seed {seed}, round {round}"))?),
            };
            *answers.entry(reason).or_default() += 1;
        }
    }
    session.close().await;
    for reason in [None, Some(Reason::UpdateInvalid), Some(Reason::NeedSync)] {
        ensure!(answers.contains_key(&reason), "seed {seed}: nothing was answered with {reason:?}: {answers:?}");
    }
    check_document_is_still_readable(place, &document).await.with_context(|| format!("seed {seed}: {answers:?}"))?;
    Ok(())
}

/// Generates one round of random edits. Each update is returned twice: first a corrupted copy, then the original.
fn edits(random: &mut Random, round: u64) -> Result<Vec<Bytes>> {
    let author = round * 10 + 100;
    let mut replica = Replica::new(YjsClient(author));
    let mut updates = Vec::new();
    for edit in 0..EDITS_OF_A_ROUND {
        let len = replica.text(ROOT).len() as u32;
        let update = match random.below(8) {
            0 => updates::everything(author + 1 + u64::from(edit % 9)),
            1 if len > 0 => replica.diff(&Clocks::new())?,
            2 | 3 if len > 0 => {
                let at = random.below(len);
                replica.delete(ROOT, at, 1 + random.below((len - at).min(5)))?
            }
            _ => replica.insert(ROOT, random.below(len + 1), ["a", "bc", "hello"][random.below(3) as usize])?,
        };
        updates.extend([mutated(&update, random), update]);
    }
    Ok(updates)
}

/// Changes, inserts or removes a few random bytes.
fn mutated(update: &[u8], random: &mut Random) -> Bytes {
    let mut bytes = update.to_vec();
    for _ in 0..1 + random.below(3) {
        let at = random.below(bytes.len() as u32) as usize;
        match random.below(6) {
            0 => bytes[at] = random.below(256) as u8,
            1 => bytes[at] = random.below(12) as u8,
            2 => bytes[at] ^= 1 << random.below(8),
            3 => bytes.insert(at, random.below(12) as u8),
            4 if bytes.len() > 1 => drop(bytes.remove(at)),
            _ => bytes[at] = bytes[at].wrapping_add(1),
        }
    }
    bytes.into()
}

/// A seeded random number generator (xorshift).
struct Random(u64);

impl Random {
    fn below(&mut self, limit: u32) -> u32 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        ((self.0 >> 20) % u64::from(limit.max(1))) as u32
    }
}

/// Checks that a refused update got `NeedSync` or `UpdateInvalid`, and returns that reason.
fn typed(error: &ClientError) -> Result<Reason> {
    match error.reason {
        Some(Reason::NeedSync) => missing_dependencies_error().check(error)?,
        _ => invalid_yjs_update("update").check(error)?,
    }
    error.reason.context("no reason")
}

/// Pushes all updates, pipelined, and returns their results.
async fn push_all(
    session: &Session,
    document: &str,
    updates: impl IntoIterator<Item = Bytes>,
) -> Vec<Result<(), ClientError>> {
    let mut replies = Vec::new();
    for update in updates {
        session.ready().await;
        replies.push(session.push_update(push(document, update)));
    }
    futures::future::join_all(replies).await.into_iter().map(|reply| reply.map(drop)).collect()
}

/// Checks that `DescribeDocument` and `OpenDocument` still work on the document. A reader that applies the streamed
/// updates must end up with the same state vector as the host.
async fn check_document_is_still_readable(place: &Fixture, name: &str) -> Result<(Document, Clocks)> {
    let describe = DescribeDocumentRequest { name: name.into(), ..Default::default() };
    let described = place.client.describe_document(describe).await.context("describe the document")?;
    let json: Value = serde_json::from_str(&described.json)?;
    ensure!(json.is_object(), "described as {json}");

    let open = OpenDocumentRequest { name: name.into(), create: Some(false), ..Default::default() };
    let mut stream = place.client.open_document(open).await.context("open the document")?;
    let (mut replica, mut assembly) = (Replica::new(YjsClient(1 << 50)), Assembly::default());
    let clocks = loop {
        let update = stream.next().await.context("the document's stream ended")??;
        if let UpdateKind::Live(live) = &update.kind {
            break decode_state_vector(&live.state_vector)?;
        }
        if let News::Updates(updates) = news(update, &mut assembly)? {
            for update in updates {
                replica.apply(&update).context("a reader cannot apply what it was sent")?;
            }
        }
    };
    ensure!(!replica.has_updates_awaiting_dependencies(), "something is missing");
    ensure!(replica.clocks() == clocks, "{:?} instead of {clocks:?}", replica.clocks());
    Ok((described.document.context("no document")?, clocks))
}
