//! Searches a queue, counts its dead letters, and chooses the dead letters of a redrive.
//!
//! No index exists, so writes pay nothing. Each call examines a bounded part of the queue and returns a page token.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use conclave_proto::v1;
use conclave_room::Refusal;
use conclave_room::read::{self, ItemView, ItemViews, ItemsByNumber};
use conclave_room_wire::items::queue_item_to_wire;
use conclave_room_wire::refusal::refused;
use conclave_types::limits::MAX_BATCH_ITEMS;
use conclave_types::{QueueName, RoomUid, ShardId};

use super::filter::{Filter, cause_of};
use super::reads;
use crate::faults::{self, Fault};
use crate::fields;
use crate::page::Page;
use crate::shard::tables::SnapshotTables;
use crate::shard::{Shard, broken};

/// Limits of the items that one call examines. They keep a call at tens of milliseconds.
const MAX_EXAMINED_ITEMS: usize = 5_000;
const MAX_EXAMINED_BYTES: usize = 8 << 20;
/// Maximum number of causes in one response, which must fit into a message.
const MAX_CAUSES: usize = 1_000;

/// One queue at one moment.
pub struct QueueSnapshot {
    tables: SnapshotTables,
    shard_id: ShardId,
    room: RoomUid,
    name: QueueName,
    revision: u64,
}

/// The dead letters that one call of a redrive tries to move.
pub struct RedrivePage {
    pub items: Vec<u64>,
    /// Numbers that the redrive has yet to examine.
    rest: Range<u64>,
}

impl QueueSnapshot {
    pub fn take(shard: &Shard, room: RoomUid, name: QueueName) -> Result<Self, Fault> {
        let tables = shard.snapshot_tables();
        let revision = read::revision(&tables, shard.id(), room).map_err(broken)?.map_or(0, |revision| revision.0);
        Ok(QueueSnapshot { tables, shard_id: shard.id(), room, name, revision })
    }

    pub fn search(&self, request: &v1::SearchItemsRequest) -> Result<v1::SearchItemsResponse, Fault> {
        let filter = Filter::new(&request.text, &request.source_queue, &request.cause)?;
        let mut page = Page::new(fields::page_size(request.page_size)?);
        let mut add = |mut item: v1::QueueItem| {
            if let Some(content) = item.content.as_mut().filter(|_| request.max_body_bytes > 0) {
                content.body.truncate(request.max_body_bytes as usize);
            }
            if page.add(item) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        let next_page_token = match (request.dead_letters, request.state) {
            (true, 0) => self.visit_newest_dead_letters(&request.page_token, &filter, &mut add)?,
            (true, _) => return Err(Fault::field_invalid("state", "must not be set beside dead_letters")),
            (false, _) => self.visit_items_in_state(request, &filter, &mut add)?,
        };
        Ok(v1::SearchItemsResponse { items: page.resources, next_page_token, revision: self.revision })
    }

    pub fn count(&self, request: &v1::CountDeadLettersRequest) -> Result<v1::CountDeadLettersResponse, Fault> {
        let filter = Filter::new(&request.text, &request.source_queue, "")?;
        let mut causes = BTreeMap::new();
        let next_page_token = self.visit_newest_dead_letters(&request.page_token, &filter, &mut |item| {
            if causes.len() == MAX_CAUSES {
                return ControlFlow::Break(());
            }
            let dead = item.dead_letter.unwrap_or_default();
            let consumer = dead.failures.last().map_or("", |failure| &failure.consumer);
            let counted = causes.entry(cause_of(&dead)).or_insert_with_key(|cause: &String| v1::DeadLetterCause {
                cause: cause.clone(),
                last_time: dead.time,
                consumer: consumer.to_owned(),
                ..Default::default()
            });
            counted.count += 1;
            counted.first_time = dead.time;
            if counted.consumer != consumer {
                counted.consumer.clear();
            }
            ControlFlow::Continue(())
        })?;
        let mut causes: Vec<_> = causes.into_values().collect();
        causes.sort_by_key(|cause| Reverse(cause.count));
        Ok(v1::CountDeadLettersResponse { causes, next_page_token, revision: self.revision })
    }

    /// Chooses the oldest dead letters that the request selects, so that they return in the order in which they failed.
    pub fn plan_redrive(&self, request: &v1::RedriveItemsRequest) -> Result<RedrivePage, Fault> {
        let filter = Filter::new(&request.text, &request.source_queue, &request.cause)?;
        let queue = self.by_number()?;
        let numbers = parse_token(&request.page_token, queue)?;
        let views: ItemViews<'_> = if request.items.is_empty() {
            queue.oldest_first(numbers.clone())
        } else {
            fields::check_batch_size("items", request.items.len())?;
            let named: BTreeSet<u64> = request.items.iter().copied().filter(|item| numbers.contains(item)).collect();
            Box::new(named.into_iter().flat_map(move |item| queue.oldest_first(item..item + 1)))
        };
        let mut items = Vec::new();
        let stop = visit_dead_letters(views, &filter, &mut |item| {
            if items.len() == MAX_BATCH_ITEMS {
                return ControlFlow::Break(());
            }
            items.push(item.item);
            ControlFlow::Continue(())
        })?;
        Ok(RedrivePage { items, rest: stop.unwrap_or(numbers.end)..numbers.end })
    }

    /// Returns the page token after a command has moved some of the page's items. The command may have stopped at its
    /// byte limit, or have been a retry that moved nothing now. So the token points at the first item that remains.
    pub fn token_after_redrive(&self, page: RedrivePage, moved: u64) -> Result<String, Fault> {
        let queue = ItemsByNumber::open(&self.tables, self.shard_id, self.room, &self.name).map_err(broken)?;
        if let Some(queue) = queue.filter(|_| moved > 0) {
            for item in page.items {
                if queue.contains(item).map_err(broken)? {
                    return Ok(token(item..page.rest.end));
                }
            }
        }
        Ok(token(page.rest))
    }

    fn by_number(&self) -> Result<ItemsByNumber<'_>, Fault> {
        let queue = ItemsByNumber::open(&self.tables, self.shard_id, self.room, &self.name).map_err(broken)?;
        queue.ok_or_else(|| refused(Refusal::QueueNotFound))
    }

    /// Returns the next page token.
    fn visit_newest_dead_letters(
        &self,
        page_token: &str,
        filter: &Filter,
        visit: Visitor<'_>,
    ) -> Result<String, Fault> {
        let queue = self.by_number()?;
        let numbers = parse_token(page_token, queue)?;
        let stop = visit_dead_letters(queue.newest_first(numbers.clone()), filter, visit)?;
        Ok(stop.map(|item| token(numbers.start..item + 1)).unwrap_or_default())
    }

    /// Returns the next page token.
    fn visit_items_in_state(
        &self,
        request: &v1::SearchItemsRequest,
        filter: &Filter,
        visit: Visitor<'_>,
    ) -> Result<String, Fault> {
        let state = reads::item_status(request.state)?;
        let mut after = reads::parse_page_token(&request.page_token)?;
        let items = read::scan_items(&self.tables, self.shard_id, self.room, &self.name, state, after.as_deref());
        let mut budget = Budget::default();
        for found in items.map_err(broken)?.ok_or_else(|| refused(Refusal::QueueNotFound))? {
            let (view, position) = found.map_err(broken)?;
            if budget.examine(view)?.is_none_or(|item| filter.selects(&item) && visit(item).is_break()) {
                return Ok(reads::token(&after.unwrap_or_default()));
            }
            after = Some(position);
        }
        Ok(String::new())
    }
}

/// Takes a selected item, or breaks to leave it for the next page.
type Visitor<'a> = &'a mut dyn FnMut(v1::QueueItem) -> ControlFlow<()>;

/// Returns the number of the first item that is left for the next page.
fn visit_dead_letters(views: ItemViews<'_>, filter: &Filter, visit: Visitor<'_>) -> Result<Option<u64>, Fault> {
    let mut budget = Budget::default();
    for view in views {
        let view = view.map_err(broken)?;
        let number = view.number;
        let is_dead = view.dead.is_some();
        if budget.examine(view)?.is_none_or(|item| is_dead && filter.selects(&item) && visit(item).is_break()) {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

#[derive(Default)]
struct Budget {
    items: usize,
    bytes: usize,
}

impl Budget {
    /// Decodes an item, or returns `None` if the call has examined enough.
    fn examine(&mut self, view: ItemView) -> Result<Option<v1::QueueItem>, Fault> {
        self.items += 1;
        self.bytes += view.page_bytes();
        let fits = self.items <= MAX_EXAMINED_ITEMS && self.bytes <= MAX_EXAMINED_BYTES;
        fits.then(|| queue_item_to_wire(view).map_err(|reason| faults::unreadable(&reason))).transpose()
    }
}

fn token(numbers: Range<u64>) -> String {
    if numbers.is_empty() { String::new() } else { format!("{}-{}", numbers.start, numbers.end) }
}

fn parse_token(token: &str, queue: ItemsByNumber<'_>) -> Result<Range<u64>, Fault> {
    if token.is_empty() {
        return Ok(0..queue.last_item.saturating_add(1));
    }
    let numbers: Option<Range<u64>> =
        token.split_once('-').and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
    let numbers = numbers.filter(|numbers| !numbers.is_empty());
    numbers.ok_or_else(|| Fault::field_invalid("page_token", "is not one that this method returned"))
}
