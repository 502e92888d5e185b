//! Reads the custom options of each public RPC method (see `options.proto`). Checks that the options agree with the
//! method's request and response messages.

use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

const PACKAGE: &str = "conclave.v1";
/// Field numbers that are reserved for write requests in a session frame's body. A gateway recognises a write only by a
/// field number in this range.
const DURABLE_FRAMES: std::ops::Range<u32> = 20..60;

pub struct Service {
    pub name: String,
    pub methods: Vec<Method>,
}

pub struct Method {
    pub name: String,
    pub request: String,
    pub response: String,
    /// This field and the next four hold enum options without their prefix: `READ` for `KIND_READ`.
    pub kind: String,
    pub scope: String,
    pub resume: String,
    pub effect: String,
    pub repeat: String,
    pub is_audited: Option<bool>,
    /// True if the request has `page_token`, and the response `next_page_token`.
    pub is_paged: bool,
    pub feature_level: u32,
    /// Field 1 of the request, which names the room or another resource. `None` if the request names no resource.
    pub resource: Option<FieldDescriptor>,
    pub request_id: Option<FieldDescriptor>,
    pub at_most_once: Option<FieldDescriptor>,
    pub condition: Option<FieldDescriptor>,
    /// The field of `ClientFrame` that carries the request; `None` if the method is not available in sessions.
    pub frame: Option<FieldDescriptor>,
    /// True if the response has a field `revision`.
    pub has_revision: bool,
    /// True if the response has a nested `conclave.v1` message, which makes the response's Rust type large. The enum
    /// for the body of a `ServerFrame` holds such a response in a `Box`. Otherwise every variant would be as large as
    /// the largest response, including the very frequent `SendItems` reply.
    pub has_large_response: bool,
}

impl Method {
    pub fn is_unary(&self) -> bool {
        !matches!(&*self.kind, "STREAM" | "SESSION" | "CALL_STREAM" | "SERVICE_WATCH" | "POOL_STREAM" | "BUNDLE")
    }
}

/// Returns the public services. If a method breaks a rule, the error names the method and the rule.
pub fn services(pool: &DescriptorPool) -> Result<Vec<Service>, String> {
    let public = pool.services().filter(|service| service.package_name() == PACKAGE);
    public
        .map(|service| {
            let read = |method| read(pool, &method).map_err(|rule| format!("{}: {rule}", method.full_name()));
            let methods = service.methods().map(read).collect::<Result<_, _>>()?;
            Ok(Service { name: service.name().to_owned(), methods })
        })
        .collect()
}

fn read(pool: &DescriptorPool, descriptor: &MethodDescriptor) -> Result<Method, &'static str> {
    let extension = |name| pool.get_extension_by_name(&format!("{PACKAGE}.{name}")).ok_or("options.proto is missing");
    let (rules_option, role_option) = (extension("rules")?, extension("field_role")?);
    let options = descriptor.options();
    let rules = options.get_extension(&rules_option);
    let rules = rules.as_message().ok_or("its rules are no message")?;
    let (request, response) = (descriptor.input(), descriptor.output());
    let with_role = |role: &str| {
        request.fields().find(|field| {
            let number = field.options().get_extension(&role_option).as_enum_number();
            enum_value_name(&role_option.kind(), number).is_some_and(|name| name == role)
        })
    };
    let method = Method {
        name: descriptor.name().to_owned(),
        request: request.name().to_owned(),
        response: response.name().to_owned(),
        kind: enum_value_name_without_prefix(rules, "kind"),
        scope: enum_value_name_without_prefix(rules, "scope"),
        resume: enum_value_name_without_prefix(rules, "resume"),
        effect: enum_value_name_without_prefix(rules, "effect"),
        repeat: enum_value_name_without_prefix(rules, "repeat"),
        is_audited: rules.fields().find(|(field, _)| field.name() == "audited").and_then(|(_, value)| value.as_bool()),
        is_paged: request.get_field_by_name("page_token").is_some()
            && response.get_field_by_name("next_page_token").is_some(),
        feature_level: rules.get_field_by_name("feature_level").and_then(|level| level.as_u32()).unwrap_or(0).max(1),
        resource: request.get_field(1).filter(|field| matches!(field.name(), "name" | "parent")),
        request_id: with_role("FIELD_ROLE_REQUEST_ID"),
        at_most_once: with_role("FIELD_ROLE_AT_MOST_ONCE"),
        condition: with_role("FIELD_ROLE_CONDITION"),
        frame: find_frame_field_by_message_type(pool, "ClientFrame", &request),
        has_revision: response.get_field_by_name("revision").is_some(),
        has_large_response: response.fields().any(|field| {
            let is_single = !field.is_list() && !field.is_map();
            is_single && field.kind().as_message().is_some_and(|message| message.package_name() == PACKAGE)
        }),
    };
    check(&method, descriptor)?;
    check_method_frame_field_numbers(&method, find_frame_field_by_message_type(pool, "ServerFrame", &response))?;
    Ok(method)
}

fn check(method: &Method, descriptor: &MethodDescriptor) -> Result<(), &'static str> {
    let (kind, resume) = (method.kind.as_str(), method.resume.as_str());
    let number = |name| descriptor.input().get_field_by_name(name).map(|field| field.number());
    let rules = [
        (kind != "UNSPECIFIED" && method.scope != "UNSPECIFIED", "it needs `option (rules)` with a kind and a scope"),
        (
            method.resource.is_some() || matches!(kind, "LIMITS" | "SESSION" | "PROJECT" | "BUNDLE"),
            "field 1 of its request must be `name` or `parent`: gateways route by it",
        ),
        (method.effect != "UNSPECIFIED", "it needs an `effect`"),
        (
            method.effect == "READ" || (method.repeat != "UNSPECIFIED" && method.is_audited.is_some()),
            "a write needs `repeat` and `audited`",
        ),
        (
            method.request_id.is_some() == matches!(method.repeat.as_str(), "REQUEST_ID" | "RECEIPT"),
            "REPEAT_REQUEST_ID and REPEAT_RECEIPT, and only they, need a field with FIELD_ROLE_REQUEST_ID",
        ),
        (method.repeat != "RECEIPT" || kind == "SERVICE", "only a native service can have REPEAT_RECEIPT"),
        (
            matches!(kind, "SERVICE" | "PROJECT") || method.request_id.is_some() == matches!(kind, "WRITE" | "RECEIVE"),
            "writes and receives, and only they, need a field with FIELD_ROLE_REQUEST_ID",
        ),
        (method.at_most_once.is_none() || kind == "RECEIVE", "only a receive may have FIELD_ROLE_AT_MOST_ONCE"),
        (
            descriptor.is_server_streaming() != method.is_unary(),
            "it must return a stream if, and only if, it has KIND_STREAM",
        ),
        (
            matches!(kind, "STREAM" | "SERVICE_WATCH" | "POOL_STREAM") == (resume != "UNSPECIFIED"),
            "streams, and only they, need `resume`",
        ),
        (
            kind != "STREAM" || number("after_revision") == resume.starts_with("AFTER_REVISION").then_some(2),
            "a stream that resumes after a revision, and no other, needs `after_revision` as field 2",
        ),
        (
            kind != "STREAM" || number("create") == (resume == "AFTER_REVISION_WITHOUT_CREATE").then_some(4),
            "a stream that can create its resource needs `create` as field 4 and RESUME_AFTER_REVISION_WITHOUT_CREATE",
        ),
    ];
    rules.into_iter().try_for_each(|(holds, rule)| holds.then_some(()).ok_or(rule))
}

fn check_method_frame_field_numbers(method: &Method, reply: Option<FieldDescriptor>) -> Result<(), &'static str> {
    let identity = |field: &FieldDescriptor| (field.name().to_owned(), field.number());
    if method.frame.as_ref().map(identity) != reply.as_ref().map(identity) {
        return Err("its fields in ClientFrame and ServerFrame must have the same name and number");
    }
    match (method.frame.as_ref().map(FieldDescriptor::number), method.kind.as_str()) {
        (None, _) => Ok(()),
        (Some(number), "WRITE") if DURABLE_FRAMES.contains(&number) => Ok(()),
        (Some(number), "READ" | "RECEIVE" | "EPHEMERAL") if number >= DURABLE_FRAMES.end => Ok(()),
        (Some(_), _) => Err("frames of writes have the numbers 20 to 59, other frames have 60 and above"),
    }
}

fn find_frame_field_by_message_type(
    pool: &DescriptorPool,
    frame: &str,
    message: &MessageDescriptor,
) -> Option<FieldDescriptor> {
    let frame = pool.get_message_by_name(&format!("{PACKAGE}.{frame}"))?;
    frame.fields().find(|field| field.kind().as_message() == Some(message))
}

/// Returns the name of an enum field's value without its prefix: `READ` if the field `kind` is `KIND_READ`.
fn enum_value_name_without_prefix(rules: &DynamicMessage, field: &str) -> String {
    let name = rules.fields().find(|(found, _)| found.name() == field);
    let name = name.and_then(|(field, value)| enum_value_name(&field.kind(), value.as_enum_number()));
    name.map_or("UNSPECIFIED".to_owned(), |name| name[field.len() + 1..].to_owned())
}

fn enum_value_name(kind: &Kind, number: Option<i32>) -> Option<String> {
    Some(kind.as_enum()?.get_value(number?)?.name().to_owned())
}
