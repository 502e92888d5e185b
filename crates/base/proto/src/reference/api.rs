//! Generates the API reference: the index `docs/api.md`, a page for each service, and a page of shared messages.
//!
//! Every message and enum stands once: with its service if only one uses it, and otherwise on the shared page.

use std::collections::{BTreeMap, BTreeSet};

use conclave_types::FeatureLevel;

use super::package::{Call, Declared, Field, Holds, Kind, Package, Service, Shape, Value};
use super::{head, row};
use crate::methods::{METHODS, Resume};

const SHARED: &str = "shared.md";

const INDEX: &str = "\
# API reference

Generated from [proto/conclave/v1](../proto/conclave/v1) by a test; edit the comments there.

Each service has a page with its calls and messages; those of several services are [shared messages](api/shared.md).
Every call carries a credential, such as a participant token or an API key, as `authorization: Bearer <token>`, and \
names the scope that it needs.
See [errors.md](errors.md) for error reasons and [limits.md](limits.md) for limits.
Generate clients from the same proto files; `conclave dev` also serves them through gRPC reflection.
";

const GENERATED: &str = "Part of the [API reference](../api.md), which is generated from the proto files.";
const ORDER: &str = "Sorted by name. Numbers are protobuf field numbers or enum values.";

/// Returns the text of each page by its path in `docs/`.
pub fn pages(package: &Package) -> BTreeMap<String, String> {
    let homes = homes(package);
    let page = |file| Page { package, homes: &homes, file };
    let mut pages = BTreeMap::from([
        ("api.md".to_owned(), index(package)),
        (format!("api/{SHARED}"), page(SHARED.to_owned()).render_shared()),
    ]);
    for service in &package.services {
        let file = file_of(service);
        pages.insert(format!("api/{file}"), page(file).render_service(service));
    }
    pages
}

fn index(package: &Package) -> String {
    let mut services: Vec<&Service> = package.services.iter().collect();
    services.sort_by_key(|service| &service.name);
    let mut page = INDEX.to_owned();
    for service in services {
        let Service { name, comment, .. } = service;
        let path = format!("api/{}", file_of(service));
        page += &format!("\n## {name}\n\n{comment}\n\n[{name}]({path}): {}.\n", links_to_calls(service, &path));
    }
    page
}

fn links_to_calls(service: &Service, path: &str) -> String {
    service.calls.iter().map(|call| link(&call.name, path)).collect::<Vec<_>>().join(", ")
}

/// Returns the name of a service's page: `room-key.md` for `RoomKeyService`.
fn file_of(service: &Service) -> String {
    let mut file = String::new();
    for letter in service.name.trim_end_matches("Service").chars() {
        if letter.is_uppercase() && !file.is_empty() {
            file.push('-');
        }
        file.push(letter.to_ascii_lowercase());
    }
    file + ".md"
}

/// Returns the page of each message and enum.
fn homes(package: &Package) -> BTreeMap<&str, String> {
    let used: Vec<_> = package.services.iter().map(|service| (service, types_used_by(service, package))).collect();
    let home = |name: &str| {
        let mut users = used.iter().filter(|(_, types)| types.contains(name));
        match (users.next(), users.next()) {
            (Some((service, _)), None) => file_of(service),
            _ => SHARED.to_owned(),
        }
    };
    package.types.keys().map(|name| (name.as_str(), home(name))).collect()
}

/// Returns a service's requests and responses, and the types inside them.
///
/// The search stops at the requests and responses of other services. Sessions and commits embed many of those, which
/// would otherwise all be shared.
fn types_used_by<'a>(service: &'a Service, package: &'a Package) -> BTreeSet<&'a str> {
    let of_any_call: BTreeSet<&str> = package.services.iter().flat_map(requests_and_responses).collect();
    let mut unvisited: Vec<&str> = requests_and_responses(service).collect();
    let mut used = BTreeSet::new();
    while let Some(name) = unvisited.pop() {
        let Shape::Message(fields) = &package.types[name].shape else {
            used.insert(name);
            continue;
        };
        if used.insert(name) {
            unvisited.extend(fields.iter().filter_map(type_of).filter(|inner| !of_any_call.contains(inner)));
        }
    }
    used
}

fn requests_and_responses(service: &Service) -> impl Iterator<Item = &str> {
    service.calls.iter().flat_map(|call| [call.request.as_str(), call.response.as_str()])
}

/// Returns the message or enum of the package that a field holds.
fn type_of(field: &Field) -> Option<&str> {
    let (Holds::One(kind) | Holds::Optional(kind) | Holds::Many(kind) | Holds::Map(_, kind)) = &field.holds;
    match kind {
        Kind::Own(name) => Some(name),
        Kind::Scalar(_) | Kind::Foreign(_) => None,
    }
}

/// One page in `docs/api/`.
struct Page<'a> {
    package: &'a Package,
    homes: &'a BTreeMap<&'a str, String>,
    file: String,
}

impl Page<'_> {
    fn render_service(&self, service: &Service) -> String {
        let Service { name, comment, calls } = service;
        let mut text = format!("# {name}\n\n{GENERATED}\n\n{comment}\n");
        text += &format!("\n## Calls\n\n{}.\n", links_to_calls(service, ""));
        text.extend(calls.iter().map(|call| self.render_call(call)));
        text + &self.render_types()
    }

    fn render_shared(&self) -> String {
        format!("# Shared messages\n\n{GENERATED}\n{}", self.render_types())
    }

    fn render_call(&self, call: &Call) -> String {
        let streamed = |is_stream: bool, name: &str| match is_stream {
            true => format!("a stream of {}", self.link(name)),
            false => self.link(name),
        };
        let request = streamed(call.client_streams, &call.request);
        let response = streamed(call.server_streams, &call.response);
        let rules = format!("{}: {}.", self.link("MethodRules"), rules(call));
        format!("\n### {}\n\n{}\n\nTakes {request}, returns {response}.\n{rules}\n", call.name, call.comment)
    }

    fn render_types(&self) -> String {
        let mut text = format!("\n## Messages and enums\n\n{ORDER}\n");
        let own = self.package.types.iter().filter(|(name, _)| self.homes[name.as_str()] == self.file);
        text.extend(own.map(|(name, declared)| self.render_message_or_enum(name, declared)));
        text
    }

    fn render_message_or_enum(&self, name: &str, declared: &Declared) -> String {
        let mut text = format!("\n### {name}\n\n{}\n", declared.comment);
        match &declared.shape {
            Shape::Message(fields) if fields.is_empty() => {}
            Shape::Message(fields) => {
                text += &format!("\n{}", head(["field", "type", "number", "description"]));
                text.extend(fields.iter().map(|field| self.render_field(field)));
            }
            Shape::Enum(values) => {
                text += &format!("\n{}", head(["value", "number", "description"]));
                text.extend(values.iter().map(render_value));
            }
        }
        text
    }

    fn render_field(&self, field: &Field) -> String {
        let holds = match &field.holds {
            Holds::One(kind) => self.render_kind(kind),
            Holds::Optional(kind) => format!("optional {}", self.render_kind(kind)),
            Holds::Many(kind) => format!("repeated {}", self.render_kind(kind)),
            Holds::Map(key, value) => format!("map of {} to {}", self.render_kind(key), self.render_kind(value)),
        };
        let holds = match &field.one_of {
            Some(one_of) => format!("{holds}, one of `{one_of}`"),
            None => holds,
        };
        row([&format!("`{}`", field.name), &holds, &field.number.to_string(), &field.comment])
    }

    fn render_kind(&self, kind: &Kind) -> String {
        match kind {
            Kind::Scalar(name) => (*name).to_owned(),
            Kind::Own(name) => self.link(name),
            Kind::Foreign(name) => format!("`{name}`"),
        }
    }

    /// Returns a link to a message or an enum, on this page or another.
    fn link(&self, name: &str) -> String {
        let home = &self.homes[name];
        link(name, if *home == self.file { "" } else { home })
    }
}

/// Lists the method's proto options, such as its kind and its scope.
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
    rules.join(", ")
}

fn render_value(value: &Value) -> String {
    row([&format!("`{}`", value.name), &value.number.to_string(), &value.comment])
}

/// Returns a Markdown link to the heading `name` of the page at `path`.
fn link(name: &str, path: &str) -> String {
    format!("[{name}]({path}#{})", anchor(name))
}

/// Returns a heading's anchor, as Git hosting sites and mdBook derive it.
fn anchor(name: &str) -> String {
    name.replace('.', "").to_lowercase()
}

/// `cargo xtask ci` checks that the links lead to headings.
#[test]
fn every_service_has_a_page_and_every_call_and_type_has_one_anchor() {
    let package = Package::public();
    let pages = pages(&package);
    assert_eq!(pages.len(), package.services.len() + 2, "two pages have one name");
    let headings = pages.values().flat_map(|page| page.lines()).filter_map(|line| line.strip_prefix("### "));
    let anchors: Vec<String> = headings.map(anchor).collect();
    let calls = package.services.iter().flat_map(|service| &service.calls).count();
    assert_eq!(anchors.len(), calls + package.types.len());
    assert_eq!(anchors.iter().collect::<BTreeSet<_>>().len(), anchors.len(), "two headings have one anchor");
}
