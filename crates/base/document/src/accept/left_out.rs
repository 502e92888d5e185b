//! Builds human-readable descriptions of the elements that the server removed from an update because it cannot store
//! them.

use std::fmt;

use conclave_types::{AddedClocks, YjsClient};

use super::dependencies::Unstorable;
use crate::admission::UpdateError;
use crate::places::MAX_NESTED_TYPES;
use crate::split::part::OversizedElements;
use crate::structure::{Block, Bounds, Id, Place, Visitor, walk};

/// Elements of one Yjs client that the server refuses to store. `Display` prints, for example, "a picture of 9.1 MB in
/// `content`; at most 3 MB".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeftOut {
    pub clocks: AddedClocks,
    /// The kind of content: "a picture", "a file" or "a value".
    pub what: &'static str,
    /// Name of the root type that contained the elements, truncated if long. `None` if the update does not name the
    /// root type. For example, an element inserted next to existing content names only its neighbours.
    pub root: Option<String>,
    /// The reason why the server left these elements out of the update. [`UpdateError::TooLarge`] includes their size
    /// and the size limit.
    pub reason: UpdateError,
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.what)?;
        if let UpdateError::TooLarge { bytes, .. } = self.reason {
            write!(f, " of {}", Size(bytes))?;
        }
        if let Some(root) = &self.root {
            write!(f, " in `{root}`")?;
        }
        match &self.reason {
            UpdateError::TooLarge { limit, .. } => write!(f, "; at most {}", Size(*limit)),
            UpdateError::Nesting { limit } | UpdateError::TypeNesting { limit } => {
                write!(f, ", nested deeper than {limit} levels")
            }
            UpdateError::Unsupported { what } => write!(f, ": {what} is not supported"),
            reason => write!(f, ": {reason}"),
        }
    }
}

/// A byte count in human-readable form. Rounded up, so that a size above a limit never prints the same as the limit.
struct Size(usize);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const KILO: usize = 1 << 10;
        let (unit, name) = match self.0 {
            ..KILO => return write!(f, "{} bytes", self.0),
            KILO..1_048_576 => (KILO, "kB"),
            _ => (KILO * KILO, "MB"),
        };
        let tenths = (self.0 * 10).div_ceil(unit);
        match tenths % 10 {
            0 => write!(f, "{} {name}", tenths / 10),
            tenth => write!(f, "{}.{tenth} {name}", tenths / 10),
        }
    }
}

/// Maximum length of a Yjs root type's name in a report about elements that were omitted from an update. The report
/// repeats the name for each element, and an uncut name could be as long as the whole update.
const MAX_ROOT_BYTES: usize = 64;

fn shortened(name: &str) -> String {
    let end = name.floor_char_boundary(MAX_ROOT_BYTES);
    if end < name.len() { format!("{}…", &name[..end]) } else { name.to_owned() }
}

/// Finds the root type that contains an element of an update.
pub struct RootTypeNameFinder<'a> {
    update: &'a [u8],
    /// The update's blocks, sorted by client and clock. Built on first use.
    places: Option<Vec<Known>>,
    steps: usize,
}

struct Known {
    at: Id,
    len: u64,
    place: Place,
}

/// Maximum number of elements that `RootTypeNameFinder` visits per update. Beyond this limit, a report of rejected
/// content does not say which Yjs root type the content belongs to. That is acceptable, because the root type's name is
/// only a hint for the user.
const MAX_STEPS: usize = 1 << 20;

impl<'a> RootTypeNameFinder<'a> {
    pub fn new(update: &'a [u8]) -> Self {
        Self { update, places: None, steps: 0 }
    }

    pub fn flawed(&mut self, Unstorable { clocks, content, reason }: Unstorable<'_>) -> LeftOut {
        self.describe_omitted_elements(clocks, content, reason)
    }

    pub fn too_large(&mut self, part: OversizedElements<'_>, limit: usize) -> LeftOut {
        let OversizedElements { clocks, content, bytes } = part;
        self.describe_omitted_elements(clocks, content, UpdateError::TooLarge { bytes, limit })
    }

    pub fn describe_too_deeply_nested_elements(&mut self, clocks: AddedClocks) -> LeftOut {
        self.describe_omitted_elements(clocks, &[], UpdateError::TypeNesting { limit: MAX_NESTED_TYPES })
    }

    fn describe_omitted_elements(&mut self, clocks: AddedClocks, content: &[u8], reason: UpdateError) -> LeftOut {
        let root = self.root(Id { client: clocks.client, clock: clocks.from });
        LeftOut { clocks, what: what(content), root, reason }
    }

    /// Returns the name of the root type that contains the element, at any nesting depth.
    fn root(&mut self, mut id: Id) -> Option<String> {
        let update = self.update;
        let places = self.places.get_or_insert_with(|| {
            let mut index = Index::default();
            // Malformed updates have already been rejected, so the error can be ignored.
            let _ = walk(update, Bounds::MESSAGE, &mut index);
            index.0.sort_unstable_by_key(|known| known.at);
            index.0
        });
        while self.steps < MAX_STEPS {
            self.steps += 1;
            let after = places.partition_point(|known| known.at <= id);
            let known = &places[after.checked_sub(1)?];
            if known.at.client != id.client || id.clock >= known.at.clock + known.len {
                return None;
            }
            id = match known.place {
                Place::Root { name: (begin, end), .. } => {
                    return std::str::from_utf8(&update[begin..end]).ok().map(shortened);
                }
                Place::Inside { parent, .. } => parent,
                Place::Beside { left, right } => left.or(right)?,
                Place::Gone => return None,
            };
        }
        None
    }
}

#[derive(Default)]
struct Index(Vec<Known>);

impl Visitor for Index {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        let at = Id { client: block.client, clock: block.clock };
        self.0.push(Known { at, len: block.len, place: block.place });
        Ok(())
    }

    fn flawed(&mut self, block: &Block, _: UpdateError) -> Result<(), UpdateError> {
        self.block(block)
    }

    fn hole(&mut self, _: YjsClient, _: u64, _: u64) -> Result<(), UpdateError> {
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}

/// Guesses from the first bytes whether `content` is a picture, a file or another value. Returns a phrase for error
/// messages.
fn what(content: &[u8]) -> &'static str {
    const LOOKED_AT_BYTES: usize = 512;
    const PICTURES: [&[u8]; 5] = [b"data:image/", b"\x89PNG", b"\xff\xd8\xff", b"GIF8", b"WEBP"];
    let begin = &content[..content.len().min(LOOKED_AT_BYTES)];
    let has = |sign: &[u8]| begin.windows(sign.len()).any(|bytes| bytes == sign);
    match () {
        () if PICTURES.into_iter().any(has) => "a picture",
        () if has(b"data:") => "a file",
        () => "a value",
    }
}
