//! Parses the protobuf descriptor of the public API, `conclave.v1`. The result lists the services, calls, messages and
//! enums, with their comments.

use std::collections::BTreeMap;

use prost::Message as _;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet,
    ServiceDescriptorProto,
};

const PACKAGE: &str = "conclave.v1";
const WITH_COMMENTS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/public_with_comments.binpb"));

// Field numbers from descriptor.proto. Protobuf identifies the source location of a definition, such as a message or a
// field, by a path of these numbers.
const FILE_MESSAGE: i32 = 4;
const FILE_ENUM: i32 = 5;
const FILE_SERVICE: i32 = 6;
const MESSAGE_FIELD: i32 = 2;
const MESSAGE_NESTED: i32 = 3;
const MESSAGE_ENUM: i32 = 4;
const ENUM_VALUE: i32 = 2;
const SERVICE_METHOD: i32 = 2;

/// All services, messages and enums that the protobuf package declares.
pub struct Package {
    /// Services, ordered by file and then by declaration.
    pub services: Vec<Service>,
    /// Messages and enums by name. A nested type is prefixed with its parent's name, as in `Room.State`.
    pub types: BTreeMap<String, Declared>,
}

pub struct Service {
    pub name: String,
    pub comment: String,
    pub calls: Vec<Call>,
}

pub struct Call {
    pub name: String,
    pub comment: String,
    pub request: String,
    pub response: String,
    pub client_streams: bool,
    pub server_streams: bool,
}

pub struct Declared {
    pub comment: String,
    pub shape: Shape,
}

pub enum Shape {
    Message(Vec<Field>),
    Enum(Vec<Value>),
}

pub struct Field {
    pub name: String,
    pub comment: String,
    pub number: i32,
    pub holds: Holds,
    /// Name of the oneof that the field belongs to, if any.
    pub one_of: Option<String>,
}

/// A field's cardinality and type.
pub enum Holds {
    One(Kind),
    /// A field declared `optional`, so that an unset field can be told apart from one with the default value.
    Optional(Kind),
    Many(Kind),
    Map(Kind, Kind),
}

pub enum Kind {
    /// A scalar type such as `string` or `uint64`.
    Scalar(&'static str),
    /// A message or enum that is declared in `conclave.v1`.
    Own(String),
    /// A message of another package, by its full name.
    Foreign(String),
}

pub struct Value {
    pub name: String,
    pub comment: String,
    pub number: i32,
}

impl Package {
    /// Reads the public package, `conclave.v1`.
    pub fn public() -> Package {
        let set = FileDescriptorSet::decode(WITH_COMMENTS).expect("the build wrote a descriptor set");
        let mut package = Package { services: Vec::new(), types: BTreeMap::new() };
        for file in set.file.iter().filter(|file| file.package() == PACKAGE) {
            let comments = Comments::of(file);
            for (index, service) in file.service.iter().enumerate() {
                package.services.push(read_service(service, &[FILE_SERVICE, index as i32], &comments));
            }
            for (index, message) in file.message_type.iter().enumerate() {
                package.add_message("", message, &[FILE_MESSAGE, index as i32], &comments);
            }
            for (index, item) in file.enum_type.iter().enumerate() {
                package.add_enum("", item, &[FILE_ENUM, index as i32], &comments);
            }
        }
        package
    }

    /// Adds a message and its nested types. `within` is empty, or the parent message's name followed by a dot.
    fn add_message(&mut self, within: &str, message: &DescriptorProto, path: &[i32], comments: &Comments) {
        let name = format!("{within}{}", message.name());
        let inside = format!("{name}.");
        for (index, nested) in message.nested_type.iter().enumerate() {
            if !is_map_entry(nested) {
                self.add_message(&inside, nested, &[path, &[MESSAGE_NESTED, index as i32]].concat(), comments);
            }
        }
        for (index, item) in message.enum_type.iter().enumerate() {
            self.add_enum(&inside, item, &[path, &[MESSAGE_ENUM, index as i32]].concat(), comments);
        }
        let field = |(index, field): (usize, &FieldDescriptorProto)| Field {
            name: field.name().to_owned(),
            comment: comments.at(&[path, &[MESSAGE_FIELD, index as i32]].concat()),
            number: field.number(),
            holds: holds(field, message),
            one_of: oneof_name_of_field(field, message),
        };
        let shape = Shape::Message(message.field.iter().enumerate().map(field).collect());
        self.types.insert(name, Declared { comment: comments.at(path), shape });
    }

    fn add_enum(&mut self, within: &str, item: &EnumDescriptorProto, path: &[i32], comments: &Comments) {
        let values = item.value.iter().enumerate().map(|(index, value)| Value {
            name: value.name().to_owned(),
            comment: comments.at(&[path, &[ENUM_VALUE, index as i32]].concat()),
            number: value.number(),
        });
        let shape = Shape::Enum(values.collect());
        self.types.insert(format!("{within}{}", item.name()), Declared { comment: comments.at(path), shape });
    }
}

fn read_service(service: &ServiceDescriptorProto, path: &[i32], comments: &Comments) -> Service {
    let calls = service.method.iter().enumerate().map(|(index, method)| Call {
        name: method.name().to_owned(),
        comment: comments.at(&[path, &[SERVICE_METHOD, index as i32]].concat()),
        request: type_name_without_package(method.input_type()).expect("requests are of the package").to_owned(),
        response: type_name_without_package(method.output_type()).expect("responses are of the package").to_owned(),
        client_streams: method.client_streaming(),
        server_streams: method.server_streaming(),
    });
    Service { name: service.name().to_owned(), comment: comments.at(path), calls: calls.collect() }
}

fn holds(field: &FieldDescriptorProto, message: &DescriptorProto) -> Holds {
    let entry = message.nested_type.iter().find(|nested| {
        is_map_entry(nested) && field.type_name().ends_with(&format!(".{}.{}", message.name(), nested.name()))
    });
    match entry {
        Some(entry) => Holds::Map(kind(&entry.field[0]), kind(&entry.field[1])),
        None if field.label() == Label::Repeated => Holds::Many(kind(field)),
        None if field.proto3_optional() => Holds::Optional(kind(field)),
        None => Holds::One(kind(field)),
    }
}

/// Returns the name of the field's oneof, ignoring the synthetic oneof of an `optional` field.
fn oneof_name_of_field(field: &FieldDescriptorProto, message: &DescriptorProto) -> Option<String> {
    let index = field.oneof_index.filter(|_| !field.proto3_optional())?;
    Some(message.oneof_decl[index as usize].name().to_owned())
}

fn kind(field: &FieldDescriptorProto) -> Kind {
    let scalar = match field.r#type() {
        Type::Message | Type::Enum | Type::Group => {
            return match type_name_without_package(field.type_name()) {
                Some(name) => Kind::Own(name.to_owned()),
                None => Kind::Foreign(field.type_name().trim_start_matches('.').to_owned()),
            };
        }
        Type::Double => "double",
        Type::Float => "float",
        Type::Int64 => "int64",
        Type::Uint64 => "uint64",
        Type::Int32 => "int32",
        Type::Fixed64 => "fixed64",
        Type::Fixed32 => "fixed32",
        Type::Bool => "bool",
        Type::String => "string",
        Type::Bytes => "bytes",
        Type::Uint32 => "uint32",
        Type::Sfixed32 => "sfixed32",
        Type::Sfixed64 => "sfixed64",
        Type::Sint32 => "sint32",
        Type::Sint64 => "sint64",
    };
    Kind::Scalar(scalar)
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| options.map_entry())
}

/// Strips the package prefix from a type name; `None` for a type of another package.
fn type_name_without_package(full: &str) -> Option<&str> {
    full.strip_prefix('.')?.strip_prefix(PACKAGE)?.strip_prefix('.')
}

/// The comments of one proto file, each joined into one line. The key is the `SourceCodeInfo` path of the commented
/// element.
struct Comments(BTreeMap<Vec<i32>, String>);

impl Comments {
    fn of(file: &FileDescriptorProto) -> Comments {
        let locations = file.source_code_info.iter().flat_map(|info| &info.location);
        let commented = locations.filter(|location| location.leading_comments.is_some());
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        Comments(commented.map(|location| (location.path.clone(), words(location.leading_comments()))).collect())
    }

    fn at(&self, path: &[i32]) -> String {
        self.0.get(path).cloned().unwrap_or_default()
    }
}
