//! Validates an update before it is stored and relayed, and extracts the clocks that it adds and requires.
//!
//! [`validate`] reads only the update's bytes, not the document. It takes linear time, does not recurse, and never
//! allocates based on a client-supplied count. [`validate`] and `UpdateClocks::fit` together ensure that the stored
//! updates of a document have no clock gaps, which is this crate's main invariant. Without gaps, yrs can apply every
//! stored update at once and keeps none pending.
//!
//! Two checks need the document as well as the update: a Yjs item's parent must be a shared type, and the item's left
//! and right neighbours must have the same parent. These checks run when the document is loaded
//! ([`places`](crate::places)).

mod causality;
mod trial_apply;

use conclave_types::{AddedClocks, RequiredClock, UpdateClocks, YjsClient};
use yrs::Update;
use yrs::updates::decoder::Decode;

use crate::guard;
use crate::places::{MAX_NESTED_TYPES, Places};
use crate::structure::{self, Block, Bounds, Content, Id, Place, Visitor};
use causality::{Link, Step};

/// The reason why a Yjs update is invalid. The fault is always the client's, so retrying does not help.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UpdateError {
    #[error("update has {bytes} bytes, more than {limit}")]
    TooLarge { bytes: usize, limit: usize },
    #[error("update ends too early")]
    Truncated,
    #[error("update is followed by {bytes} more bytes")]
    Trailing { bytes: usize },
    #[error("update declares {declared} elements, more than its bytes can hold")]
    Count { declared: u64 },
    #[error("update has a number that is too large, not in its shortest form, or not one of its choices")]
    Number,
    #[error("update has a clock beyond {limit}")]
    Clock { limit: u64 },
    #[error("update has a string that is not UTF-8")]
    Text,
    #[error("update has an embedded value that is not JSON")]
    Json,
    #[error("update has an unknown kind of {what}")]
    Kind { what: &'static str },
    #[error("update has a {what}, which is not supported")]
    Unsupported { what: &'static str },
    #[error("update has a section, a block or a range without anything in it")]
    Empty,
    #[error("update names more than {limit} clients")]
    TooManyClients { limit: usize },
    #[error("update has more than {limit} blocks and deleted ranges")]
    TooManyElements { limit: usize },
    #[error("update has two sections of client {}", client.0)]
    RepeatedClient { client: YjsClient },
    #[error("update leaves out clocks of client {}", client.0)]
    Hole { client: YjsClient },
    #[error("update has deleted ranges that overlap or are not in order")]
    Unordered,
    #[error("update nests values deeper than {limit}")]
    Nesting { limit: usize },
    #[error("update nests shared types deeper than {limit}")]
    TypeNesting { limit: usize },
    #[error("update has elements of client {} that build on what comes after them", client.0)]
    Causality { client: YjsClient },
    #[error("yrs does not read the update: {0}")]
    Unreadable(String),
    #[error("yrs does not apply the update: {0}")]
    Inapplicable(String),
}

/// Validates an update without using yrs, and returns the clocks that it adds and requires.
pub fn validate(update: &[u8]) -> Result<UpdateClocks, UpdateError> {
    survey(update, Bounds::UPDATE).map(|survey| survey.clocks)
}

/// Returns the Yjs clocks of a stored update or of a document's stored snapshot. Stored data may have more bytes and
/// Yjs clients than a new update, so this function applies higher limits.
pub fn clocks_of(piece: &[u8]) -> Result<UpdateClocks, UpdateError> {
    survey(piece, Bounds::DOCUMENT).map(|survey| survey.clocks)
}

/// Runs [`validate`], then checks that yrs can decode the update. If the update is small, also checks that yrs can
/// apply it, using a throwaway document in place of the real one.
///
/// For a 20-byte keystroke update, validation takes 0.12 us and the whole call 3 us.
pub fn admit(update: &[u8]) -> Result<UpdateClocks, UpdateError> {
    let survey = parse_update_and_check_nesting(update, Bounds::UPDATE)?;
    let decoded = guard::catch(|| Update::decode_v1(update));
    let decoded = decoded.map_err(|panic| UpdateError::Unreadable(panic.to_string()))?;
    let decoded = decoded.map_err(|error| UpdateError::Unreadable(error.to_string()))?;
    trial_apply::test_update_on_stub_document(update, &survey, decoded)?;
    Ok(survey.clocks)
}

/// Facts collected in one pass over an encoded update.
#[derive(Debug, Default)]
pub(crate) struct Survey {
    pub clocks: UpdateClocks,
    /// Number of nested Yjs types that the update inserts. This count is also an upper bound on how deeply these types
    /// are nested.
    pub types: usize,
    /// The update's delete set: deleted clock ranges, grouped by client.
    pub deleted: Vec<AddedClocks>,
    pub subdocuments: usize,
    /// False if all elements are plain list items directly in root types. True if any element is a shared type, is
    /// inside a nested type, has a map key or is garbage-collected.
    pub is_structured: bool,
    /// The clock ranges that the update inserts, each after the ranges that it depends on. Empty unless the update has
    /// blocks of several Yjs clients.
    pub steps: Vec<AddedClocks>,
    /// Elements that are the parent of another element.
    parents: Vec<Id>,
}

/// Parses the update with [`survey`], and checks how deeply its shared types are nested. Skips that check if the update
/// has too few types to exceed the nesting limit.
pub(crate) fn parse_update_and_check_nesting(piece: &[u8], bounds: Bounds) -> Result<Survey, UpdateError> {
    let survey = survey(piece, bounds)?;
    if survey.types > MAX_NESTED_TYPES {
        let mut places = Places::for_stored_document();
        places.add(piece, &survey)?;
        if !places.take_too_deeply_nested_elements().is_empty() {
            return Err(UpdateError::TypeNesting { limit: MAX_NESTED_TYPES });
        }
    }
    Ok(survey)
}

pub(crate) fn survey(piece: &[u8], bounds: Bounds) -> Result<Survey, UpdateError> {
    let mut surveyor = Surveyor::default();
    structure::walk(piece, bounds, &mut surveyor)?;
    surveyor.finish(bounds)
}

impl Survey {
    /// Returns the number of Yjs clients that the update refers to.
    pub fn clients(&self) -> usize {
        self.clocks.added.len() + self.clocks.required.len()
    }
}

#[derive(Default)]
struct Surveyor {
    survey: Survey,
    /// The update's dependencies on other clients' elements.
    links: Vec<Link>,
    deleted_clients: Vec<YjsClient>,
}

impl Visitor for Surveyor {
    fn section(&mut self, client: YjsClient, from: u64, to: u64) {
        self.survey.clocks.added.push(AddedClocks { client, from, to });
    }

    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.survey.types += usize::from(block.content == Content::Type);
        self.survey.subdocuments += usize::from(block.content == Content::Subdocument);
        if let Place::Inside { parent, .. } = block.place {
            self.survey.parents.push(parent);
        }
        let is_in_a_list = matches!(block.place, Place::Root { keyed: false, .. } | Place::Beside { .. });
        self.survey.is_structured |= !is_in_a_list || block.content == Content::Type;
        for on in block.place.needs() {
            if on.client != block.client {
                let section = self.survey.clocks.added.len();
                self.links.push(Link { section, at: block.clock, on });
            } else if on.clock >= block.clock {
                return Err(UpdateError::Causality { client: block.client });
            }
        }
        Ok(())
    }

    fn begin_client_in_delete_set(&mut self, client: YjsClient) {
        self.deleted_clients.push(client);
    }

    fn deleted(&mut self, client: YjsClient, from: u64, to: u64) {
        self.survey.deleted.push(AddedClocks { client, from, to });
    }
}

impl Surveyor {
    fn finish(self, bounds: Bounds) -> Result<Survey, UpdateError> {
        let Self { mut survey, links, mut deleted_clients } = self;
        // Reject a client that appears twice in the delete set: yrs would keep only its last section, while Yjs keeps
        // all.
        deleted_clients.sort_unstable();
        if let Some(pair) = deleted_clients.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(UpdateError::RepeatedClient { client: pair[0] });
        }
        let clocks = &mut survey.clocks;
        let sections = clocks.added.clone();
        clocks.added.sort_unstable_by_key(|added| added.client);
        if let Some(pair) = clocks.added.windows(2).find(|pair| pair[0].client == pair[1].client) {
            return Err(UpdateError::RepeatedClient { client: pair[0].client });
        }
        // Sort the blocks into causal order only if the update has several Yjs clients. One client's blocks are already
        // in that order.
        if sections.len() > 1 {
            let steps = causality::order(&sections, &links)?;
            survey.steps = steps
                .into_iter()
                .map(|Step { section, from, to }| AddedClocks { client: sections[section].client, from, to })
                .collect();
        }
        clocks.deletes = !survey.deleted.is_empty();
        clocks.required = required(&clocks.added, &links, &survey.deleted);
        bounds.check_client_count(survey.clients())?;
        Ok(survey)
    }
}

/// Returns the clocks that a document must already have before the update can be applied: one per Yjs client, sorted by
/// client.
fn required(added: &[AddedClocks], links: &[Link], deleted: &[AddedClocks]) -> Vec<RequiredClock> {
    let linked = links.iter().map(|link| RequiredClock { client: link.on.client, clock: link.on.clock + 1 });
    let named = deleted.iter().map(|range| RequiredClock { client: range.client, clock: range.to });
    let brought = |required: &RequiredClock| {
        let own = added.binary_search_by_key(&required.client, |added| added.client);
        own.is_ok_and(|at| required.clock <= added[at].to)
    };
    let mut required: Vec<RequiredClock> = linked.chain(named).filter(|required| !brought(required)).collect();
    required.sort_unstable_by_key(|required| (required.client, std::cmp::Reverse(required.clock)));
    required.dedup_by_key(|required| required.client);
    required
}
