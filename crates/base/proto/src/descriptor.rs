//! Tests that the public API's descriptors follow the project's conventions.

use prost::Message;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::source_code_info::Location;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, FileDescriptorSet};

use crate::envelope::body;
use crate::methods::{Kind, METHODS, Scope};
use crate::v1::ErrorReason;

const PACKAGE: &str = "conclave.v1";
const WITH_COMMENTS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public_with_comments.binpb"));

// Field numbers from descriptor.proto. `SourceCodeInfo` identifies a message, field or method by a path of these
// numbers.
const FILE_MESSAGE: i32 = 4;
const FILE_ENUM: i32 = 5;
const FILE_SERVICE: i32 = 6;
const MESSAGE_FIELD: i32 = 2;
const MESSAGE_NESTED: i32 = 3;
const MESSAGE_ENUM: i32 = 4;
const ENUM_VALUE: i32 = 2;
const SERVICE_METHOD: i32 = 2;

fn public_proto_file_descriptors() -> Vec<FileDescriptorProto> {
    let set = FileDescriptorSet::decode(WITH_COMMENTS).expect("the build wrote a descriptor set");
    set.file.into_iter().filter(|file| file.package() == PACKAGE).collect()
}

/// Returns every message of a proto file, including nested ones, with its source location path as `descriptor.proto`
/// defines it. Skips generated map entry types.
fn messages(file: &FileDescriptorProto) -> Vec<(String, Vec<i32>, &DescriptorProto)> {
    let mut found = Vec::new();
    let mut open: Vec<_> = children("", &[], FILE_MESSAGE, &file.message_type);
    while let Some((name, path, message)) = open.pop() {
        open.extend(children(&name, &path, MESSAGE_NESTED, &message.nested_type));
        if !message.options.as_ref().is_some_and(|options| options.map_entry()) {
            found.push((name, path, message));
        }
    }
    found
}

fn children<'a>(
    parent: &str,
    path: &[i32],
    kind: i32,
    messages: &'a [DescriptorProto],
) -> Vec<(String, Vec<i32>, &'a DescriptorProto)> {
    let child = |(index, message): (usize, &'a DescriptorProto)| {
        (format!("{parent}.{}", message.name()), [path, &[kind, index as i32]].concat(), message)
    };
    messages.iter().enumerate().map(child).collect()
}

fn enums(file: &FileDescriptorProto) -> Vec<(Vec<i32>, &EnumDescriptorProto)> {
    let mut found = Vec::new();
    for (index, item) in file.enum_type.iter().enumerate() {
        found.push((vec![FILE_ENUM, index as i32], item));
    }
    for (_, path, message) in messages(file) {
        for (index, item) in message.enum_type.iter().enumerate() {
            found.push(([&path[..], &[MESSAGE_ENUM, index as i32]].concat(), item));
        }
    }
    found
}

fn comment(file: &FileDescriptorProto, path: &[i32]) -> String {
    let at = |location: &&Location| location.path == path;
    let found = file.source_code_info.iter().flat_map(|info| &info.location).find(at);
    found.map(|location| location.leading_comments().trim().to_owned()).unwrap_or_default()
}

/// Every reason of `error_reason.proto`.
pub(crate) fn error_reasons() -> Vec<ErrorReason> {
    error_reasons_with_comments().into_iter().map(|(reason, _)| reason).collect()
}

/// Returns every error reason with its comment from `error_reason.proto`.
pub(crate) fn error_reasons_with_comments() -> Vec<(ErrorReason, String)> {
    let mut reasons = Vec::new();
    for file in public_proto_file_descriptors() {
        for (path, item) in enums(&file).into_iter().filter(|(_, item)| item.name() == "ErrorReason") {
            for (index, value) in item.value.iter().enumerate() {
                let reason = ErrorReason::try_from(value.number()).expect("generated from the same file");
                reasons.push((reason, comment(&file, &[&path[..], &[ENUM_VALUE, index as i32]].concat())));
            }
        }
    }
    assert!(!reasons.is_empty());
    reasons
}

/// Deployed clients rely on the API, so every change must be deliberate. To accept a change, run this test with
/// `CONCLAVE_REWRITE=1`.
#[test]
fn api_descriptor_matches_the_committed_file() {
    // Read the variable at run time instead of with `env!`. Checkouts may share a target folder, so a path compiled
    // into this test could point to another checkout.
    let path = std::env::var("CARGO_MANIFEST_DIR").expect("the folder of the package") + "/descriptor.binpb";
    if std::env::var_os("CONCLAVE_REWRITE").is_some() {
        std::fs::write(&path, crate::FILE_DESCRIPTOR_SET).expect("descriptor.binpb can be written");
    }
    let committed = std::fs::read(&path).unwrap_or_default();
    let files = |bytes: &[u8]| FileDescriptorSet::decode(bytes).expect("a descriptor set").file;
    for (then, now) in files(&committed).iter().zip(&files(crate::FILE_DESCRIPTOR_SET)) {
        assert_eq!(then, now, "{} changed: `cargo xtask fix` accepts it", now.name());
    }
    assert!(committed == crate::FILE_DESCRIPTOR_SET, "files came or went: `cargo xtask fix` accepts it");
}

/// A gateway chooses the host for a request by reading only the request's field 1.
#[test]
fn field_1_of_every_routed_request_is_the_resource_name() {
    let files = public_proto_file_descriptors();
    let mut seen = 0;
    for method in files.iter().flat_map(|file| &file.service).flat_map(|service| &service.method) {
        assert!(method.input_type().starts_with(".conclave.v1."), "{}", method.name());
        let input = method.input_type().trim_start_matches(".conclave.v1");
        let all = files.iter().flat_map(messages);
        let (_, _, message) = all.into_iter().find(|(name, ..)| name == input).expect("the request is in the package");
        // Skip the methods whose requests need no resource name for routing. `Connect` names its room in its first
        // frame. `GetLimits`, bundles and the methods for projects are not routed, because the gateway answers them.
        let rules = METHODS.iter().find(|rules| rules.name == method.name()).expect("rules of each method");
        if matches!(rules.kind, Kind::Session | Kind::Limits | Kind::Project | Kind::Bundle) {
            continue;
        }
        assert_field_1_is_a_string_named(message, &["name", "parent"]);
        seen += 1;
    }
    assert!(seen >= 10);
    let all = files.iter().flat_map(messages);
    let (_, _, hello) = all.into_iter().find(|(name, ..)| name == ".Hello").expect("Hello is in the package");
    assert_field_1_is_a_string_named(hello, &["room"]);
}

fn assert_field_1_is_a_string_named(message: &DescriptorProto, names: &[&str]) {
    let first = message.field.iter().find(|field| field.number() == 1).expect("a request has a field 1");
    assert!(names.contains(&first.name()), "{}: field 1 is {}", message.name(), first.name());
    assert_eq!((first.r#type(), first.label()), (Type::String, Label::Optional), "{}", message.name());
}

/// A gateway resumes all server streams with the same code. That code reads each response's `revision` and sets the
/// request's `after_revision`. All stream responses must therefore have the same fields, namely those of a session's
/// event frames.
#[test]
fn server_streams_have_the_fields_needed_to_resume() {
    let files = public_proto_file_descriptors();
    let all: Vec<_> = files.iter().flat_map(messages).collect();
    let find = |name: &str| {
        let name = name.trim_start_matches(".conclave.v1");
        all.iter().find(|(found, ..)| found == name).expect("the message is in the package").2
    };
    let field = |message: &DescriptorProto, name: &str| {
        let found = message.field.iter().find(|field| field.name() == name);
        found.map(|field| (field.number(), field.r#type(), field.oneof_index.is_some()))
    };
    let methods = files.iter().flat_map(|file| &file.service).flat_map(|service| &service.method);
    let mut resumable = Vec::new();
    let streams_events = |name: &str| METHODS.iter().any(|rules| rules.name == name && rules.kind == Kind::Stream);
    for method in methods.filter(|method| streams_events(method.name())) {
        let (request, response) = (find(method.input_type()), find(method.output_type()));
        assert_eq!(field(response, "revision"), Some((2, Type::Uint64, false)), "{}", response.name());
        let body = [("event_batch", 12), ("gap", 13), ("live", 14)];
        for (name, number) in body {
            assert_eq!(field(response, name), Some((number, Type::Message, true)), "{}.{name}", response.name());
        }
        assert_eq!(response.field.len(), 1 + body.len(), "{}", response.name());
        if let Some(after) = field(request, "after_revision") {
            assert_eq!(after, (2, Type::Uint64, false), "{}", request.name());
            resumable.push(method.name());
        }
    }
    assert!(resumable.len() >= 4 && resumable.contains(&"WatchEntries"), "{resumable:?}");
    assert_eq!(field(find(".Subscribe"), "after_revision"), Some((2, Type::Uint64, false)));
}

/// A gateway does not decode frames fully. It treats fields 1 to 9 as the frame's header (the envelope) and any higher
/// field as the body.
#[test]
fn frame_header_fields_are_below_10_and_body_field_numbers_match_the_constants() {
    let files = public_proto_file_descriptors();
    for frame in [".ClientFrame", ".ServerFrame"] {
        let all = files.iter().flat_map(messages);
        let (_, _, message) = all.into_iter().find(|(name, ..)| name == frame).expect("the frame is in the package");
        for field in &message.field {
            let in_body = field.oneof_index.is_some();
            assert_eq!(in_body, field.number() >= 10, "{frame}.{}", field.name());
        }
    }
    let number = |frame: &str, name: &str| {
        let all = files.iter().flat_map(messages);
        let (_, _, message) = all.into_iter().find(|(found, ..)| found == frame).expect("the frame is in the package");
        let field = message.field.iter().find(|field| field.name() == name).expect("the body is in the frame");
        field.number() as u32
    };
    let client = [
        ("hello", body::HELLO),
        ("ping", body::PING),
        ("subscribe", body::SUBSCRIBE),
        ("unsubscribe", body::UNSUBSCRIBE),
        ("credit", body::CREDIT),
        ("call_batch", body::CALL_BATCH),
    ];
    let server = [
        ("welcome", body::WELCOME),
        ("status", body::STATUS),
        ("event_batch", body::EVENT_BATCH),
        ("gap", body::GAP),
        ("live", body::LIVE),
        ("go_away", body::GO_AWAY),
        ("pong", body::PONG),
        ("subscribed", body::SUBSCRIBED),
        ("call_batch", body::CALL_BATCH),
    ];
    let both = [
        ("send_items", body::SEND_ITEMS),
        ("attach_participant", body::ATTACH_PARTICIPANT),
        ("detach_participant", body::DETACH_PARTICIPANT),
    ];
    for (name, expected) in client.iter().chain(&both) {
        assert_eq!(number(".ClientFrame", name), *expected, "{name}");
    }
    for (name, expected) in server.iter().chain(&both) {
        assert_eq!(number(".ServerFrame", name), *expected, "{name}");
    }
    let bodies = |frame: &str| {
        let all = files.iter().flat_map(messages);
        let (_, _, message) = all.into_iter().find(|(name, ..)| name == frame).expect("the frame is in the package");
        message.field.iter().filter(|field| field.oneof_index.is_some()).count()
    };
    let methods = METHODS.iter().filter(|method| method.frame_field.is_some()).count();
    assert_eq!(bodies(".ClientFrame"), client.len() + methods, "a body with neither a constant nor a method");
    assert_eq!(bodies(".ServerFrame"), server.len() + methods, "a body with neither a constant nor a method");
}

/// Users of generated clients see a method's comment but not its proto options. The comment must therefore also name
/// the scope (permission) that the method needs.
#[test]
fn proto_comment_of_each_method_names_the_scope_that_the_method_needs() {
    for file in public_proto_file_descriptors() {
        for (service_index, service) in (0..).zip(&file.service) {
            for (index, method) in (0..).zip(&service.method) {
                let rules = METHODS.iter().find(|rules| rules.name == method.name()).expect("rules of each method");
                let scope = match rules.scope {
                    Scope::None | Scope::ByRequest => continue,
                    Scope::SyncRead | Scope::SyncWrite => "sync".to_owned(),
                    Scope::StateRead | Scope::StateWrite => "state".to_owned(),
                    Scope::FilesRead | Scope::FilesWrite => "files".to_owned(),
                    Scope::StreamsRead | Scope::StreamsWrite => "streams".to_owned(),
                    Scope::ManageRead | Scope::ManageWrite => "manage".to_owned(),
                    Scope::SecretsRead | Scope::SecretsWrite => "secrets".to_owned(),
                    scope => scope.as_str_name().trim_start_matches("SCOPE_").to_lowercase().replace('_', "."),
                };
                let comment = comment(&file, &[FILE_SERVICE, service_index, SERVICE_METHOD, index]);
                let comment = comment.split_whitespace().collect::<Vec<_>>().join(" ");
                assert!(comment.contains(&format!("`{scope}`")), "{} needs `{scope}`: {comment}", method.name());
                let needs_write_access = matches!(
                    rules.scope,
                    Scope::SyncWrite
                        | Scope::StateWrite
                        | Scope::SecretsWrite
                        | Scope::ManageWrite
                        | Scope::FilesWrite
                        | Scope::StreamsWrite
                );
                let names_write_access = comment.contains("not read-only") || comment.contains("write access");
                assert_eq!(names_write_access, needs_write_access, "{}", method.name());
            }
        }
    }
}

/// Go's generator refuses a file without a package. Java's classes stay nested in one class for each file, because
/// existing programs import them from there.
#[test]
fn every_public_proto_file_names_its_go_and_java_package() {
    for file in public_proto_file_descriptors() {
        let options = file.options.clone().unwrap_or_default();
        let found = (options.go_package(), options.java_package(), options.java_multiple_files());
        assert_eq!(found, ("conclave/v1;conclavev1", PACKAGE, false), "{}", file.name());
    }
}

#[test]
fn every_declaration_in_the_public_proto_files_has_a_comment() {
    let mut bare = Vec::new();
    for file in public_proto_file_descriptors() {
        let mut look = |what: String, path: &[i32]| {
            if comment(&file, path).is_empty() {
                bare.push(format!("{}: {what}", file.name()));
            }
        };
        for (index, service) in file.service.iter().enumerate() {
            let path = [FILE_SERVICE, index as i32];
            look(service.name().to_owned(), &path);
            for (index, method) in service.method.iter().enumerate() {
                look(method.name().to_owned(), &[&path[..], &[SERVICE_METHOD, index as i32]].concat());
            }
        }
        for (name, path, message) in messages(&file) {
            look(name.clone(), &path);
            for (index, field) in message.field.iter().enumerate() {
                look(format!("{name}.{}", field.name()), &[&path[..], &[MESSAGE_FIELD, index as i32]].concat());
            }
        }
        for (path, item) in enums(&file) {
            look(item.name().to_owned(), &path);
            for (index, value) in item.value.iter().enumerate() {
                look(value.name().to_owned(), &[&path[..], &[ENUM_VALUE, index as i32]].concat());
            }
        }
    }
    assert!(bare.is_empty(), "without a comment:\n{}", bare.join("\n"));
}

#[test]
fn enum_values_start_with_the_enum_name_and_value_0_is_unspecified() {
    for file in public_proto_file_descriptors() {
        for (_, item) in enums(&file) {
            let prefix = screaming(item.name());
            assert_eq!(item.value[0].name(), format!("{prefix}_UNSPECIFIED"));
            assert_eq!(item.value[0].number(), 0);
            for value in &item.value {
                assert!(value.name().starts_with(&format!("{prefix}_")), "{}", value.name());
            }
        }
    }
}

fn screaming(camel: &str) -> String {
    let mut text = String::new();
    for c in camel.chars() {
        if c.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(c.to_ascii_uppercase());
    }
    text
}

#[test]
fn timestamp_fields_end_in_time_and_no_field_has_an_is_prefix() {
    for file in public_proto_file_descriptors() {
        for (name, _, message) in messages(&file) {
            for field in &message.field {
                let is_time = field.type_name() == ".google.protobuf.Timestamp";
                let named_time = field.name() == "time" || field.name().ends_with("_time");
                assert_eq!(is_time, named_time, "{name}.{}", field.name());
                assert!(!field.name().starts_with("is_"), "{name}.{}", field.name());
            }
        }
    }
}
