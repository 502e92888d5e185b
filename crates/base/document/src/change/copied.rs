//! Copies a value with all that JSON cannot express: binary data, formats, embeds and XML.
//!
//! The copies that yrs makes turn each attribute of an XML type into a string.

use std::sync::Arc;

use yrs::block::{ItemContent, Prelim};
use yrs::branch::{Branch, BranchPtr};
use yrs::types::text::YChange;
use yrs::types::{Delta, TypeRef};
use yrs::{Array, ArrayRef, In, Map, MapRef, Out, ReadTxn, Text, TextRef, TransactionMut};

use super::shape::kept;
use crate::view;

/// A value that can be inserted, also after its original was deleted.
#[derive(Clone)]
pub enum Copied {
    Plain(In),
    Shared(Box<Shared>),
}

#[derive(Clone)]
pub struct Shared {
    kind: TypeRef,
    /// The entries of a map, or the attributes of another type.
    entries: Vec<(Arc<str>, Copied)>,
    elements: Vec<Copied>,
    delta: Vec<Delta<Copied>>,
}

impl Copied {
    pub fn of(value: &Out, txn: &impl ReadTxn) -> Copied {
        let branch = match (value, value.try_branch()) {
            (Out::Any(any), _) => return Copied::Plain(In::Any(any.clone())),
            // A subdocument can have only one parent, and a root type has no kind. Copy their JSON form instead.
            (Out::UndefinedRef(_), _) | (_, None) => return Copied::Plain(kept(&view::value(value.clone(), txn))),
            (_, Some(branch)) => BranchPtr::from(branch),
        };
        let mut shared = Box::new(Shared::empty(branch.type_ref().clone()));
        for (key, entry) in MapRef::from(branch).iter(txn) {
            shared.entries.push((key.into(), Copied::of(&entry, txn)));
        }
        if view::is_text_type(branch, txn) {
            for piece in TextRef::from(branch).diff(txn, YChange::identity) {
                shared.delta.push(Delta::Inserted(Copied::of(&piece.insert, txn), piece.attributes));
            }
        } else {
            for element in ArrayRef::from(branch).iter(txn) {
                shared.elements.push(Copied::of(&element, txn));
            }
        }
        Copied::Shared(shared)
    }
}

impl Shared {
    fn empty(kind: TypeRef) -> Shared {
        Shared { kind, entries: Vec::new(), elements: Vec::new(), delta: Vec::new() }
    }
}

impl Prelim for Copied {
    type Return = Out;

    fn into_content(self, txn: &mut TransactionMut<'_>) -> (ItemContent, Option<Self>) {
        match self {
            Copied::Plain(plain) => {
                let (content, rest) = plain.into_content(txn);
                (content, rest.map(Copied::Plain))
            }
            Copied::Shared(ref shared) => (ItemContent::Type(Branch::new(shared.kind.clone())), Some(self)),
        }
    }

    fn integrate(self, txn: &mut TransactionMut<'_>, made: BranchPtr) {
        let shared = match self {
            Copied::Plain(plain) => return plain.integrate(txn, made),
            Copied::Shared(shared) => shared,
        };
        crate::stack::with_room_for_level(|| {
            for (key, entry) in shared.entries {
                MapRef::from(made).insert(txn, key, entry);
            }
            // yrs walks to the index for each element, so begin with the last.
            for element in shared.elements.into_iter().rev() {
                ArrayRef::from(made).insert(txn, 0, element);
            }
            TextRef::from(made).apply_delta(txn, shared.delta);
        });
    }
}
