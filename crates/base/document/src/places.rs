//! Indexes the parent type and nesting depth of every element (Yjs item) in a document. Corrects updates that claim an
//! impossible position for an element.
//!
//! An update refers to an element's neighbours and parent only by their clocks, and yrs trusts these references. A
//! malicious update can therefore cause two problems:
//! - It can give an element a list item as its left neighbour and a map entry as its right neighbour. yrs then links
//!   the element into the list and also stores it under the entry's key. The key's previous value is not freed with its
//!   parent type, and points to freed memory.
//! - It can nest types very deeply, and yrs deletes, collects and prints nested types recursively.
//!
//! The clocks alone reveal neither problem, so this index tracks each element's position. If an update claims an
//! impossible position, it is corrected before yrs sees it (see [`amended`]):
//!
//! | position claimed by the update | correction |
//! |---|---|
//! | parent is not a type, or left neighbour is garbage-collected | garbage-collected |
//! | parent is nested deeper than the limit | garbage-collected; such a document loads only if that parent is deleted |
//! | left and right neighbours have different parents | the right neighbour is dropped |
//! | several elements under one map key | all but the last are deleted |
//!
//! Real editors never produce any of these cases.

mod amended;

use std::borrow::Cow;
use std::collections::BTreeMap;

use conclave_types::{AddedClocks, YjsClient};

use crate::admission::{Survey, UpdateError};
use crate::order::visit_blocks_in_causal_order;
use crate::structure::{Block, Content, Id, Place};
use amended::{Amended, Correction};

/// Maximum nesting depth of shared types. A deeper document keeps its updates, but is neither loaded nor compacted.
///
/// Real documents reach hundreds of levels, for example when each reply in a thread is nested in the previous one. Yjs
/// itself is limited by recursion: under Node, it cannot delete content deeper than 2,600 levels, or print content with
/// 4,500 levels or more. yrs runs on a stack large enough for `MAX_NESTED_TYPES` levels ([`stack`](crate::stack)).
pub const MAX_NESTED_TYPES: usize = 4_096;
/// Maximum nesting depth for a [`Replica`](crate::Replica), which runs on its caller's stack. Each level takes about 1
/// KiB of stack, so this depth uses an eighth of a thread's 2 MiB stack.
pub const MAX_REPLICA_NESTING: usize = 256;

/// Index that records which shared type contains each element of a document. Each new update is added to the index.
#[derive(Debug)]
pub struct Places {
    /// Policy for Yjs content whose shared types are nested too deeply.
    depth: Depth,
    clients: BTreeMap<YjsClient, Elements>,
    /// Nesting depth of each Yjs shared type, indexed by its `TypeNumber`.
    depths: Vec<u16>,
    deepest: u16,
    roots: BTreeMap<Box<[u8]>, TypeNumber>,
    /// The shared types whose children were garbage-collected because they are nested too deeply.
    cut_types: Vec<Id>,
}

type TypeNumber = u32;

#[derive(Debug)]
enum Depth {
    /// Rejects an update that nests elements deeper than this limit.
    Limited(usize),
    /// Accepts the update, but garbage-collects the elements that are nested too deeply. Holds the clock ranges of
    /// those elements.
    Cut(Vec<AddedClocks>),
}

/// Placeholder parent types, used when a single update is indexed without the rest of its document. If the update
/// refers to an element that it does not contain, `ELSEWHERE` stands for that element's unknown parent type.
/// `INSIDE_ELSEWHERE` stands for the parent type of that element's children.
const ELSEWHERE: TypeNumber = 0;
const INSIDE_ELSEWHERE: TypeNumber = 1;

/// The container of an element.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Container {
    /// The element is garbage-collected and has no parent.
    Gone,
    /// The element is inside the shared type with the number `of`. It is a map entry if `keyed` is true, and a list
    /// item otherwise.
    In { of: TypeNumber, keyed: bool },
}

/// Records the parents of all elements that one Yjs client has created, from clock 0 up to `end`.
#[derive(Debug, Default)]
struct Elements {
    runs: Vec<Run>,
    end: u64,
}

/// Elements of one client with consecutive clocks and the same parent. The range starts at clock `from` and ends where
/// the client's next `Run` starts.
#[derive(Debug)]
struct Run {
    from: u64,
    container: Container,
    /// Set if these elements are Yjs shared types, such as maps or arrays. The index gives each shared type a number.
    /// This is the number of the first element, and the following elements have consecutive numbers.
    types: Option<TypeNumber>,
}

impl Default for Places {
    fn default() -> Self {
        Self::new(Depth::Limited(MAX_REPLICA_NESTING))
    }
}

impl Places {
    /// Creates an index for a stored document. Content that is nested too deeply is garbage-collected and recorded, and
    /// the caller decides whether that is an error.
    pub fn for_stored_document() -> Self {
        Self::new(Depth::Cut(Vec::new()))
    }

    fn new(depth: Depth) -> Self {
        Self {
            depth,
            clients: BTreeMap::new(),
            depths: vec![0, 1],
            deepest: 1,
            roots: BTreeMap::new(),
            cut_types: Vec::new(),
        }
    }

    /// Takes the list of elements that were garbage-collected because they are nested too deeply.
    pub fn take_too_deeply_nested_elements(&mut self) -> Vec<AddedClocks> {
        match &mut self.depth {
            Depth::Limited(_) => Vec::new(),
            Depth::Cut(too_deep) => std::mem::take(too_deep),
        }
    }

    /// Takes the list of shared types that have lost their children because those are nested too deeply.
    pub fn take_cut_types(&mut self) -> Vec<Id> {
        std::mem::take(&mut self.cut_types)
    }

    /// Returns the maximum nesting depth of any type.
    pub fn deepest(&self) -> usize {
        usize::from(self.deepest)
    }

    /// Records where each element of an update belongs in the document, and returns the update in a form that yrs can
    /// apply safely. That form differs from the original only in elements that name an invalid parent or invalid
    /// neighbours.
    ///
    /// # Errors
    ///
    /// Returns [`UpdateError::TypeNesting`] if the update nests types too deeply. After this error, some of the
    /// update's elements remain in the index, and the caller must remove them with [`forget`](Self::forget).
    pub fn add<'a>(&mut self, update: &'a [u8], survey: &Survey) -> Result<Cow<'a, [u8]>, UpdateError> {
        let mut amended = Amended::default();
        visit_blocks_in_causal_order(update, survey, |block| self.add_block(update, block, &mut amended))?;
        Ok(amended.finish(update, survey))
    }

    /// Returns the clock just after the last element of the Yjs client that this index contains, or 0 for an unknown
    /// client.
    pub fn end(&self, client: YjsClient) -> u64 {
        self.clients.get(&client).map_or(0, |elements| elements.end)
    }

    /// Removes a client's elements from the index, starting at clock `from`.
    pub fn forget(&mut self, client: YjsClient, from: u64) {
        if let Some(elements) = self.clients.get_mut(&client) {
            elements.end = elements.end.min(from);
            elements.runs.retain(|run| run.from < from);
        }
    }

    fn add_block(&mut self, update: &[u8], block: &Block, amended: &mut Amended) -> Result<(), UpdateError> {
        let end = block.clock + block.len;
        let known = self.end(block.client);
        if end <= known {
            return amended.add(update, block, Correction::Stays);
        }
        let from = block.clock.max(known);
        let (mut container, mut correction) = self.settle(update, block, known);
        if let Container::In { of, .. } = container {
            let depth = usize::from(self.depths[of as usize]);
            match &mut self.depth {
                Depth::Limited(limit) if depth > *limit => return Err(UpdateError::TypeNesting { limit: *limit }),
                Depth::Cut(too_deep) if depth > MAX_NESTED_TYPES => {
                    match too_deep.last_mut() {
                        Some(last) if last.client == block.client && last.to == from => last.to = end,
                        _ => too_deep.push(AddedClocks { client: block.client, from, to: end }),
                    }
                    // No child of this type is ever kept, so only a block that names it as its parent gets here.
                    if let Place::Inside { parent, .. } = block.place {
                        self.cut_types.push(parent);
                    }
                    (container, correction) = (Container::Gone, Correction::Collected);
                }
                _ => {}
            }
        }
        let replaces_itself = end - from > 1 && block.content != Content::Deleted;
        if replaces_itself && matches!(container, Container::In { keyed: true, .. }) {
            amended.supersede(AddedClocks { client: block.client, from, to: end - 1 });
        }
        amended.add(update, block, correction)?;
        let types = self.number(container, block.content);
        self.clients.entry(block.client).or_default().push(Run { from, container, types }, end);
        Ok(())
    }

    /// Determines which shared type contains the block's elements. Also returns the change that the block needs so that
    /// yrs inserts the elements into that type.
    fn settle(&mut self, update: &[u8], block: &Block, known: u64) -> (Container, Correction) {
        let goes_on = block.clock < known;
        let place = match block.place {
            // The document may already have the first elements of the block. In that case the remaining elements go
            // after the last element that the document has from this Yjs client. The parent that the block names is
            // ignored.
            Place::Root { .. } | Place::Inside { .. } if goes_on => Place::Beside { left: None, right: None },
            place => place,
        };
        let behind = goes_on.then(|| Id { client: block.client, clock: known - 1 });
        match place {
            Place::Gone => (Container::Gone, Correction::Stays),
            Place::Root { name, keyed } => {
                let of = self.root(&update[name.0..name.1]);
                (Container::In { of, keyed }, Correction::Stays)
            }
            Place::Inside { parent, keyed } => match self.type_number_of_element(parent) {
                Some(of) => (Container::In { of, keyed }, Correction::Stays),
                None => (Container::Gone, Correction::Collected),
            },
            Place::Beside { left, right } => {
                let left = behind.or(left);
                match (left.or(right).map_or(Container::Gone, |beside| self.container(beside)), left) {
                    (Container::Gone, _) => (Container::Gone, Correction::Collected),
                    (container, None) => (container, Correction::Stays),
                    (container, Some(left)) => {
                        let near = right.filter(|right| self.container(*right) == container);
                        let stays = near == right && !goes_on;
                        (container, if stays { Correction::Stays } else { Correction::Beside { left, right: near } })
                    }
                }
            }
        }
    }

    fn root(&mut self, name: &[u8]) -> TypeNumber {
        if let Some(number) = self.roots.get(name) {
            return *number;
        }
        let number = self.depths.len() as TypeNumber;
        self.depths.push(0);
        self.roots.insert(name.into(), number);
        number
    }

    /// If `content` is a Yjs shared type, assigns it the next free `TypeNumber` and returns that number.
    fn number(&mut self, container: Container, content: Content) -> Option<TypeNumber> {
        let Container::In { of, .. } = container else { return None };
        (content == Content::Type).then(|| {
            let depth = self.depths[of as usize] + 1;
            self.deepest = self.deepest.max(depth);
            self.depths.push(depth);
            self.depths.len() as TypeNumber - 1
        })
    }

    fn container(&self, id: Id) -> Container {
        self.run(id).map_or(Container::In { of: ELSEWHERE, keyed: false }, |run| run.container)
    }

    fn type_number_of_element(&self, id: Id) -> Option<TypeNumber> {
        let Some(run) = self.run(id) else { return Some(INSIDE_ELSEWHERE) };
        run.types.map(|first| first + (id.clock - run.from) as TypeNumber)
    }

    fn run(&self, id: Id) -> Option<&Run> {
        let elements = self.clients.get(&id.client).filter(|elements| id.clock < elements.end)?;
        let after = elements.runs.partition_point(|run| run.from <= id.clock);
        after.checked_sub(1).map(|at| &elements.runs[at])
    }
}

impl Elements {
    fn push(&mut self, run: Run, end: u64) {
        let goes_on = self.end == run.from
            && self.runs.last().is_some_and(|last| {
                let expected = last.types.map(|first| first + (run.from - last.from) as TypeNumber);
                last.container == run.container && expected == run.types
            });
        if !goes_on {
            self.runs.push(run);
        }
        self.end = end;
    }
}
