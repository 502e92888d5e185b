//! Generates `docs/api.md`: every call, message and enum with its comment, and links between them.

use conclave_types::FeatureLevel;

use super::package::{Call, Declared, Field, Holds, Kind, Package, Shape, Value};
use super::{head, row};
use crate::methods::{METHODS, Resume};

const INTRODUCTION: &str = "\
# API reference

Generated from [proto/conclave/v1](../proto/conclave/v1) by a test; edit the comments there.

Every call carries a credential, such as a participant token or an API key, as `authorization: Bearer <token>`; each call below names the scope that it needs.
See [errors.md](errors.md) for error reasons and [limits.md](limits.md) for limits.
Generate clients from the same proto files; `conclave dev` also serves them through gRPC reflection.
";

pub fn page(package: &Package) -> String {
    let mut page = INTRODUCTION.to_owned();
    page += "\n| service | calls |\n| --- | --- |\n";
    for service in &package.services {
        let calls: Vec<String> = service.calls.iter().map(|call| link(&call.name)).collect();
        page += &row([&link(&service.name), &calls.join(", ")]);
    }
    for service in &package.services {
        page += &format!("\n## {}\n\n{}\n", service.name, service.comment);
        service.calls.iter().for_each(|call| page += &render_call(call));
    }
    page += "\n## Messages and enums\n\nSorted by name. Numbers are protobuf field numbers or enum values.\n";
    for (name, declared) in &package.types {
        page += &render_message_or_enum(name, declared);
    }
    page
}

fn render_call(call: &Call) -> String {
    let streamed = |is_stream: bool, name: &str| match is_stream {
        true => format!("a stream of {}", link(name)),
        false => link(name),
    };
    let request = streamed(call.client_streams, &call.request);
    let response = streamed(call.server_streams, &call.response);
    format!("\n### {}\n\n{}\n\nTakes {request}, returns {response}.\n{}\n", call.name, call.comment, rules(call))
}

/// Returns a sentence that lists the method's proto options, such as its kind and its scope.
fn rules(call: &Call) -> String {
    let method = METHODS.iter().find(|method| method.name == call.name).expect("rules of each method");
    let mut rules = vec![format!("`{}`", method.kind.as_str_name()), format!("`{}`", method.scope.as_str_name())];
    if method.resume != Resume::Unspecified {
        rules.push(format!("`{}`", method.resume.as_str_name()));
    }
    if method.frame_field.is_some() {
        rules.push("also a session frame".to_owned());
    }
    if method.feature_level > FeatureLevel::FIRST {
        rules.push(format!("needs feature level {}", method.feature_level));
    }
    format!("{}: {}.", link("MethodRules"), rules.join(", "))
}

fn render_message_or_enum(name: &str, declared: &Declared) -> String {
    let mut text = format!("\n### {name}\n\n{}\n", declared.comment);
    match &declared.shape {
        Shape::Message(fields) if fields.is_empty() => {}
        Shape::Message(fields) => {
            text += &format!("\n{}", head(["field", "type", "number", "description"]));
            text.extend(fields.iter().map(render_field));
        }
        Shape::Enum(values) => {
            text += &format!("\n{}", head(["value", "number", "description"]));
            text.extend(values.iter().map(render_value));
        }
    }
    text
}

fn render_field(field: &Field) -> String {
    let holds = match &field.holds {
        Holds::One(kind) => render_kind(kind),
        Holds::Optional(kind) => format!("optional {}", render_kind(kind)),
        Holds::Many(kind) => format!("repeated {}", render_kind(kind)),
        Holds::Map(key, value) => format!("map of {} to {}", render_kind(key), render_kind(value)),
    };
    let holds = match &field.one_of {
        Some(one_of) => format!("{holds}, one of `{one_of}`"),
        None => holds,
    };
    row([&format!("`{}`", field.name), &holds, &field.number.to_string(), &field.comment])
}

fn render_value(value: &Value) -> String {
    row([&format!("`{}`", value.name), &value.number.to_string(), &value.comment])
}

fn render_kind(kind: &Kind) -> String {
    match kind {
        Kind::Scalar(name) => (*name).to_owned(),
        Kind::Own(name) => link(name),
        Kind::Foreign(name) => format!("`{name}`"),
    }
}

/// Returns a Markdown link to the heading of a service, call, message or enum.
fn link(name: &str) -> String {
    format!("[{name}](#{})", anchor(name))
}

/// Returns a heading's anchor, as Git hosting sites and mdBook derive it.
fn anchor(name: &str) -> String {
    name.replace('.', "").to_lowercase()
}

#[test]
fn heading_anchors_are_unique_and_all_links_resolve() {
    let page = page(&Package::public());
    let mut anchors: Vec<String> =
        page.lines().filter_map(|line| line.trim_start_matches('#').strip_prefix(' ')).map(anchor).collect();
    anchors.sort_unstable();
    let headings = anchors.len();
    anchors.dedup();
    assert_eq!(anchors.len(), headings, "two headings have one anchor");
    for target in page.split("](#").skip(1).filter_map(|rest| rest.split(')').next()) {
        assert!(anchors.binary_search(&target.to_owned()).is_ok(), "the link to {target} leads nowhere");
    }
}
