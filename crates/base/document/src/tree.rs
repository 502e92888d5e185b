//! Documents that are trees of XML elements with a schema.
//!
//! The root type [`ROOT`] is the schema's root element. The schema is stored in the document too, so it follows the
//! document through renames, versions and backups.
//!
//! | part | job |
//! |---|---|
//! | [`Schema`] | reads a schema, and validates the JSON form of a whole tree |
//! | [`build()`], [`Snapshot`] | convert between the JSON form and Yjs |
//! | [`Outline`] | indexes a document, so that an update is checked without loading the document |
//! | [`review()`] | rewrites a client's updates so that they keep to the schema |
//! | [`recovery`] | lets a client go on although some of its updates never arrived |

mod build;
mod outline;
pub mod recovery;
mod review;
mod schema;
mod snapshot;
mod validate;

#[cfg(test)]
mod tests;

pub use build::build;
pub use outline::Outline;
pub use review::{Author, Review, Reviewed, review};
pub use schema::{Schema, SchemaError};
pub use snapshot::{Snapshot, store_schema};
pub use validate::{Completeness, Violation, child_pointer};

/// Name of the root type that holds the tree.
pub const ROOT: &str = "xml";
/// Name of the root type, a map, that holds the schema's JSON text under [`SCHEMA_KEY`].
const SCHEMA_ROOT: &str = "$schema";
const SCHEMA_KEY: &str = "json";
/// Attribute that identifies an element. The JSON form omits it.
const ID: &str = "$id";
/// Tag of the element that holds one text node, and the key of a text node in the JSON form.
const TEXT: &str = "text";
/// Property that holds the runs of a text in the JSON form.
const DELTA: &str = "delta";
/// Maximum nesting depth of elements that have a JSON form. Code that handles JSON recurses.
const MAX_DEPTH: usize = 100;
