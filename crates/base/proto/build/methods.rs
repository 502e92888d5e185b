//! Generates the method table, trait implementations and macros of `src/methods.rs` from the proto files.

use protox::prost_reflect::FieldDescriptor;

use crate::rules::{Method, Service};

pub fn generate(services: &[Service]) -> String {
    let all = || services.iter().flat_map(|service| &service.methods);
    let frames = || all().filter(|method| method.frame.is_some());
    let calls = lines(services, |service| lines(&service.methods, |method| call(service, method)));
    let table = lines(all(), |method| format!("<v1::{} as Call>::METHOD,", method.request));
    let framed = lines(frames(), framed);
    let paged = lines(all().filter(|method| method.is_paged), paged);
    let revisions = lines(frames().filter(|method| method.has_revision), |method| {
        format!("server_frame::Body::{}(response) => response.revision,", variant(method))
    });
    let has_handler =
        |method: &Method| !matches!(method.kind.as_str(), "SESSION" | "PROJECT" | "SERVICE" | "POOL" | "BUNDLE");
    let served = services.iter().filter(|service| service.methods.iter().all(has_handler));
    let lists = [
        list(
            "for_each_service",
            "each service that hosts answer with handlers, as `module::Trait as Server { unary { … } streams { … } }`",
            &lines(served, service),
        ),
        list("for_each_unary", "each unary method, as `method(Request) -> Response;`", &unary(all())),
        list("for_each_stream", "each server stream, as `method(Request) -> Element in module;`", &streams(all())),
        list(
            "for_each_frame",
            "each method that is a session frame, as `Variant: method(Request) -> Response;`",
            &lines(frames(), |method| format!("{}: {};", variant(method), signature(method))),
        ),
    ];
    format!(
        "/// All methods of `conclave.v1`.
        pub const METHODS: &[Method] = &[{table}];
        /// Returns the room revision that a reply carries, or 0 if it carries none.
        pub fn revision_of(body: &server_frame::Body) -> u64 {{ match body {{ {revisions} _ => 0 }} }}
        {calls} {framed} {paged} {}",
        lists.concat()
    )
}

fn call(service: &Service, method: &Method) -> String {
    let Method { name, request, response, feature_level, .. } = method;
    let number = |field: &Option<FieldDescriptor>| format!("{:?}", field.as_ref().map(FieldDescriptor::number));
    let resource = method.resource.as_ref().map_or("\"\"".to_owned(), |field| format!("&self.{}", field.name()));
    let request_id = lines(&method.request_id, |field| {
        format!(
            "fn request_id(&self) -> &str {{ &self.{0} }}
            fn request_id_mut(&mut self) -> Option<&mut String> {{ Some(&mut self.{0}) }}",
            field.name()
        )
    });
    let resume_after = match method.resume.as_str() {
        "AFTER_REVISION" => "fn resume_after(&mut self, revision: u64) { self.after_revision = revision; }",
        "AFTER_REVISION_WITHOUT_CREATE" => {
            "fn resume_after(&mut self, revision: u64) { self.after_revision = revision; self.create = Some(false); }"
        }
        _ => "",
    };
    format!(
        "impl Call for v1::{request} {{
            type Response = v1::{response};
            const METHOD: Method = Method {{
                name: \"{name}\", path: \"/conclave.v1.{}/{name}\",
                kind: Kind::{}, scope: Scope::{}, resume: Resume::{}, feature_level: FeatureLevel({feature_level}),
                request_id_field: {}, at_most_once_field: {}, condition_field: {}, frame_field: {},
                effect: Effect::{}, repeat: Repeat::{}, is_audited: {},
            }};
            #[allow(clippy::misnamed_getters)]
            fn resource(&self) -> &str {{ {resource} }}
            {request_id} {resume_after}
        }}",
        service.name,
        camel_case(&method.kind),
        camel_case(&method.scope),
        camel_case(&method.resume),
        number(&method.request_id),
        number(&method.at_most_once),
        number(&method.condition),
        number(&method.frame),
        camel_case(&method.effect),
        camel_case(&method.repeat),
        method.is_audited == Some(true),
    )
}

fn paged(method: &Method) -> String {
    format!(
        "impl Paged for v1::{} {{
            fn page_token_mut(&mut self) -> &mut String {{ &mut self.page_token }}
            fn next_page_token(response: &Self::Response) -> &str {{ &response.next_page_token }}
        }}",
        method.request
    )
}

fn framed(method: &Method) -> String {
    let (request, variant) = (&method.request, variant(method));
    let (into, out_of) =
        if method.has_large_response { ("Box::new(response)", "*response") } else { ("response", "response") };
    format!(
        "impl Framed for v1::{request} {{
            fn into_body(self) -> client_frame::Body {{ client_frame::Body::{variant}(self) }}
            fn reply(response: Self::Response) -> server_frame::Body {{ server_frame::Body::{variant}({into}) }}
            fn response_of(reply: server_frame::Body) -> Option<Self::Response> {{
                if let server_frame::Body::{variant}(response) = reply {{ Some({out_of}) }} else {{ None }}
            }}
        }}"
    )
}

/// Returns the source of a macro `name`, which takes the name of another macro and invokes that macro with `entries`.
fn list(name: &str, content: &str, entries: &str) -> String {
    format!(
        "/// Calls the given macro with {content}.
        #[macro_export]
        macro_rules! {name} {{ ($callback:ident) => {{ $callback! {{ {entries} }} }}; }}\n"
    )
}

fn service(service: &Service) -> String {
    // Gateways call tools through sessions, so hosts have no handler for such a method.
    let handled = service.methods.iter().filter(|method| method.kind != "CALL");
    let (name, unary, streams) = (&service.name, unary(handled), streams(&service.methods));
    format!("{}_server::{name} as {name}Server {{ unary {{ {unary} }} streams {{ {streams} }} }}", snake_case(name))
}

fn unary<'a>(methods: impl IntoIterator<Item = &'a Method>) -> String {
    lines(methods.into_iter().filter(|method| method.is_unary()), |method| signature(method) + ";")
}

fn streams<'a>(methods: impl IntoIterator<Item = &'a Method>) -> String {
    let streams = methods.into_iter().filter(|method| method.kind == "STREAM");
    lines(streams, |method| format!("{} in {};", signature(method), snake_case(&method.response)))
}

fn signature(method: &Method) -> String {
    format!("{}({}) -> {}", snake_case(&method.name), method.request, method.response)
}

/// Returns the name of the method's variant in the `Body` enums of `ClientFrame` and `ServerFrame`.
fn variant(method: &Method) -> String {
    method.frame.as_ref().map(|field| camel_case(field.name())).unwrap_or_default()
}

fn lines<T>(items: impl IntoIterator<Item = T>, line: impl Fn(T) -> String) -> String {
    items.into_iter().map(|item| line(item) + "\n").collect()
}

pub fn camel_case(words: &str) -> String {
    words.split('_').map(|word| word[..1].to_uppercase() + &word[1..].to_lowercase()).collect()
}

fn snake_case(camel: &str) -> String {
    let letter = |(index, letter): (usize, char)| match index > 0 && letter.is_ascii_uppercase() {
        true => format!("_{}", letter.to_ascii_lowercase()),
        false => letter.to_ascii_lowercase().to_string(),
    };
    camel.char_indices().map(letter).collect()
}
