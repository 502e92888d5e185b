//! Tests trees with an editor that, like the SDKs, sends each update once.

mod recovery;
mod review;
mod schema;

use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{Clocks, Fit, YjsClient};
use serde_json::{Value, json};
use yrs::updates::decoder::Decode;
use yrs::{
    Doc, ReadTxn, StateVector, Transact, TransactionMut, Update, Xml, XmlElementPrelim, XmlElementRef, XmlFragment,
    XmlFragmentRef,
};

use super::{Author, Outline, ROOT, Review, Schema, Snapshot, build, store_schema};

fn schema_json() -> Value {
    let element = |tag: &str, properties: Value| json!({"properties": {tag: {"properties": properties}}});
    let cards = json!({"type": "array", "items": {"anyOf": [{"$ref": "#/$defs/card"}, {"$ref": "#/$defs/text"}]}});
    let card = json!({
        "title": {"type": "string"},
        "done": {"type": ["boolean", "null"]},
        "size": {"type": "number", "enum": [1, 2.5]},
    });
    json!({"$root_tag_ref": "#/$defs/board", "$defs": {
        "board": element("board", json!({"cards": cards})),
        "card": element("card", card),
        "text": element("text", json!({})),
    }})
}

fn board(titles: &[&str]) -> Value {
    json!({"board": {"cards": titles.iter().map(|title| json!({"card": {"title": title}})).collect::<Value>()}})
}

/// A stored document and one editor's copy of it.
struct Scene {
    stored: Vec<Bytes>,
    outline: Outline,
    author: Author,
    copy: Doc,
}

impl Scene {
    fn new(json: &Value) -> Scene {
        Scene::with_client(json, 5_000)
    }

    /// The first content has the client id 1,000.
    fn with_client(json: &Value, client: u64) -> Scene {
        let schema = Arc::new(Schema::from_json(schema_json()).unwrap());
        let author = Author { schema: schema.clone(), clocks: Clocks::new() };
        let mut scene =
            Scene { stored: Vec::new(), outline: Outline::default(), author, copy: Doc::with_client_id(client) };
        scene.store(store_schema(&[], &schema, YjsClient(999)).unwrap());
        scene.store(build(&schema, json, YjsClient(1_000), &|| "id".to_owned()).unwrap());
        scene
    }

    /// Stores an update as a host would, and applies it to the copy.
    fn store(&mut self, update: Bytes) {
        assert_ne!(crate::admit(&update).unwrap().compare_with_state_vector(self.outline.clocks()), Fit::Gap);
        self.outline.add(&update, usize::MAX).unwrap();
        assert!(self.outline.is_echo(&update));
        self.edit(&|txn, _| txn.apply_update(Update::decode_v1(&update).unwrap()).unwrap());
        self.stored.push(update);
    }

    /// Edits the copy and returns the update.
    fn edit(&self, edit: &dyn Fn(&mut TransactionMut<'_>, &XmlFragmentRef)) -> Bytes {
        let root = self.copy.get_or_insert_xml_fragment(ROOT);
        let mut txn = self.copy.transact_mut();
        edit(&mut txn, &root);
        txn.encode_update_v1().into()
    }

    fn insert(&self, index: u32, tag: &str, title: &str) -> Bytes {
        self.edit(&|txn, root| {
            root.insert(txn, index, XmlElementPrelim::empty(tag)).insert_attribute(txn, "title", title);
        })
    }

    /// Sets an attribute of the first child.
    fn set(&self, name: &str, json: &str) -> Bytes {
        self.edit(&|txn, root| {
            first(txn, root).insert_attribute(txn, name, yrs::Any::from_json(json).unwrap());
        })
    }

    fn send(&mut self, updates: &[Bytes]) -> Review {
        let review = super::review(&self.outline, &self.author, updates, 7).unwrap();
        review.updates.iter().for_each(|reviewed| self.store(reviewed.update.clone()));
        review
    }

    fn whole_copy(&self) -> Bytes {
        self.copy.transact().encode_state_as_update_v1(&StateVector::default()).into()
    }

    /// Returns the JSON form, on which the document and the copy must agree.
    #[track_caller]
    fn json(&self) -> Value {
        let json = |updates: &[Bytes]| Snapshot::load(updates).unwrap().tree_json(ROOT, Some(&self.author.schema));
        assert_eq!(json(&self.stored), json(&[self.whole_copy()]));
        json(&self.stored).unwrap()
    }
}

fn first(txn: &TransactionMut<'_>, root: &XmlFragmentRef) -> XmlElementRef {
    root.get(txn, 0).unwrap().into_xml_element().unwrap()
}
