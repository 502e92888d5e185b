//! The schemas of the documents that MeshAgent's agents write, for clients that open one without bringing a schema.

use serde_json::{Map, Value, json};

/// One tag of a schema. Its attributes are optional, and names are separated by spaces.
struct Element {
    tag: &'static str,
    description: &'static str,
    texts: &'static str,
    numbers: &'static str,
    children: Children,
}

/// The name of an element's list of children, and their tags.
enum Children {
    None,
    AnyOf(&'static str, &'static str),
    InOrder(&'static str, &'static str),
}

const fn element(tag: &'static str, description: &'static str, texts: &'static str) -> Element {
    Element { tag, description, texts, numbers: "", children: Children::None }
}

/// Has the attributes of all supported SDK versions. The first element of each schema is its root.
const THREAD: &[Element] = &[
    Element {
        children: Children::InOrder("properties", "members messages"),
        ..element("thread", "A conversation", "name")
    },
    Element { children: Children::AnyOf("items", "member"), ..element("members", "Everyone who takes part", "") },
    element("member", "A person or an agent", "name"),
    Element {
        children: Children::AnyOf("items", "message exec ui reasoning event"),
        ..element("messages", "The history, oldest first", "external_thread_id")
    },
    Element {
        children: Children::AnyOf("attachments", "file image reaction"),
        ..element("message", "A member's contribution", "id turn_id text role author_name author_ref created_at")
    },
    element("file", "A link to one of the room's files", "path"),
    Element {
        numbers: "width height",
        ..element("image", "A link to a picture", "id mime_type status status_detail created_at created_by")
    },
    element(
        "reaction",
        "A member's short response, such as an emoji",
        "user_name value target attachment_ref created_at",
    ),
    Element {
        numbers: "exit_code",
        ..element(
            "exec",
            "A shell command and its output",
            "turn_id command pwd result outcome stdout stderr created_at",
        )
    },
    Element {
        numbers: "width height",
        ..element("ui", "A widget for clients to draw", "turn_id renderer widget data created_at")
    },
    element("reasoning", "A model's account of its thinking", "turn_id summary created_at"),
    Element {
        children: Children::AnyOf("logs", "log"),
        ..element(
            "event",
            "A step of an agent's work",
            "id turn_id item_id item_type source name kind state method path headline summary details preview data \
             created_at updated_at",
        )
    },
    element("log", "A line that a step has printed", "source text created_at"),
];
const THREAD_LIST: &[Element] = &[
    Element {
        children: Children::AnyOf("threads", "thread"),
        ..element("thread_list", "A folder's conversations", "")
    },
    element("thread", "A link to a conversation", "name path created_at modified_at"),
];
const TRANSCRIPT: &[Element] = &[
    Element { children: Children::AnyOf("segments", "segment"), ..element("transcript", "The words of a meeting", "") },
    element("segment", "One speaker's turn", "participant_id participant_name time text"),
];

const DOCUMENT: &[Element] = &[
    Element { children: Children::AnyOf("content", "heading body file"), ..element("document", "A text in parts", "") },
    element("heading", "The title of the parts after it", "text"),
    element("body", "A paragraph", "text"),
    element("file", "A link to one of the room's files", "name"),
];

/// Returns the schema that stands in for a missing file of the folder `.schemas`.
pub fn schema(file: &str) -> Option<Value> {
    let elements = match file {
        ".schemas/document.json" => DOCUMENT,
        ".schemas/thread.json" => THREAD,
        ".schemas/threadl.json" => THREAD_LIST,
        ".schemas/transcript.json" => TRANSCRIPT,
        _ => return None,
    };
    let root = elements.first()?;
    let mut schema = root.definition();
    schema["$root_tag_ref"] = format!("#/$defs/{}", root.tag).into();
    schema["$defs"] = elements.iter().map(|element| (element.tag, element.definition())).collect();
    Some(schema)
}

impl Element {
    fn definition(&self) -> Value {
        let mut properties = Map::new();
        for (names, kind) in [(self.texts, "string"), (self.numbers, "number")] {
            properties.extend(names.split_whitespace().map(|name| (name.to_owned(), json!({"type": [kind, "null"]}))));
        }
        properties.extend(match self.children {
            Children::None => None,
            Children::AnyOf(name, tags) => {
                Some((name.to_owned(), json!({"type": "array", "items": {"anyOf": references(tags)}})))
            }
            Children::InOrder(name, tags) => {
                Some((name.to_owned(), json!({"type": "array", "prefixItems": references(tags), "items": false})))
            }
        });
        let mut definition = closed_object(Map::from_iter([(self.tag.to_owned(), closed_object(properties))]));
        definition["description"] = self.description.into();
        definition
    }
}

fn references(tags: &str) -> Vec<Value> {
    tags.split_whitespace().map(|tag| json!({"$ref": format!("#/$defs/{tag}")})).collect()
}

fn closed_object(properties: Map<String, Value>) -> Value {
    let required: Vec<&String> = properties.keys().collect();
    json!({"type": "object", "additionalProperties": false, "required": required, "properties": properties})
}

#[cfg(test)]
mod tests {
    use conclave_document::tree::{Schema, build};
    use conclave_types::YjsClient;

    use super::*;

    #[test]
    fn schemas_are_valid_and_a_thread_takes_only_its_own_attributes() {
        let read = |ending: &str| Schema::from_json(schema(&format!(".schemas/{ending}.json")).unwrap()).unwrap();
        let [thread, ..] = ["thread", "threadl", "transcript", "document"].map(read);
        let fits = |item: Value| {
            let json = json!({"thread": {"properties": [{"members": {"items": []}}, {"messages": {"items": [item]}}]}});
            build(&thread, &json, YjsClient(1), &|| "id".to_owned()).is_ok()
        };
        assert!(fits(json!({"message": {"text": "hi", "attachments": [{"image": {"width": 3}}]}})));
        assert!(!fits(json!({"exec": {"exit_code": "one"}})));
    }
}
