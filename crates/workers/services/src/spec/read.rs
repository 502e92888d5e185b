//! Turns a user's text into a spec, within bounds on time and memory.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_edge::budget::Turns;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{Service, ServiceSource};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use minijinja::{Environment, ErrorKind};
use serde_json::{Value, json};
use tokio::sync::oneshot;

use super::{Mount, Spec, Storage, TemplateVariable};

const TEXT: &str = "source.text";
const MAX_TEXT_BYTES: usize = 128 << 10;
/// A stored spec also has its template, and must fit one entry.
const MAX_STORED_BYTES: usize = 250 << 10;
/// All text between two tags is one token.
const MAX_TEMPLATE_TOKENS: usize = 32 << 10;
/// Jinja recurses once for each operator in a chain, which only the number of tokens bounds. Unused stack costs no memory.
const STACK_BYTES: usize = 256 << 20;
/// Maximum number of texts that one gateway reads at a time.
const THREADS: usize = 2;
const MAX_VALUES_BYTES: usize = 64 << 10;
/// One step is an instruction or 64 bytes of data, so a template gets a few milliseconds and 3 MB.
const MAX_TEMPLATE_STEPS: u64 = 50_000;
const MAX_YAML_DEPTH: usize = 24;
/// Also counts the nodes that aliases repeat.
const MAX_YAML_NODES: usize = 20_000;
const SERVICE: &str = "Service";
const TEMPLATE: &str = "ServiceTemplate";

/// Reads texts on threads of their own, so that a bad one harms no other request.
pub struct Reader(Turns);

impl Default for Reader {
    fn default() -> Reader {
        Reader(Turns::new(THREADS))
    }
}

impl Reader {
    /// Returns a checked spec, or a rendered template, whose values may be missing.
    pub async fn render(&self, project: &str, source: ServiceSource) -> Result<Spec> {
        self.run(project, if source.template { read } else { install }, source).await
    }

    /// Returns the checked spec to store.
    pub async fn install(&self, project: &str, source: ServiceSource) -> Result<Spec> {
        self.run(project, install, source).await
    }

    #[expect(clippy::disallowed_methods, reason = "the stacks of the runtime are too small for a deep template")]
    async fn run(
        &self,
        project: &str,
        work: fn(&ServiceSource) -> Result<Spec>,
        source: ServiceSource,
    ) -> Result<Spec> {
        let permit = self.0.take(project).await;
        let (tx, rx) = oneshot::channel();
        let started = std::thread::Builder::new().name("spec-reader".into()).stack_size(STACK_BYTES).spawn(move || {
            let _ = tx.send(work(&source));
            drop(permit);
        });
        started.map_err(|_| refusal(ApiError::overloaded(Duration::from_secs(1))))?;
        rx.await.map_err(|_| invalid(TEXT, "cannot be read: simplify it"))?
    }
}

fn install(source: &ServiceSource) -> Result<Spec> {
    let mut spec = read(source)?;
    for variable in spec.variables.take().unwrap_or_default() {
        check_value(&variable, &source.values)?;
    }
    if source.template {
        let annotations = spec.metadata.annotations.get_or_insert_default();
        annotations.insert("meshagent.service.template.yaml".into(), source.text.clone());
        annotations.insert("meshagent.service.template.values".into(), json!(source.values).to_string());
    }
    spec.kind = Some(SERVICE.into());
    spec.check()?;
    check_size(TEXT, MAX_STORED_BYTES, spec.to_json().len())?;
    Ok(spec)
}

impl Spec {
    pub fn of(service: &Service) -> Result<Spec> {
        serde_json::from_str(&service.spec).map_err(|_| refusal(ApiError::internal("a spec that cannot be read")))
    }

    /// Leaves out nulls, because each release of MeshAgent refuses the fields that only another has.
    pub fn to_json(&self) -> String {
        let mut value = json!(self);
        remove_nulls(&mut value);
        value.to_string()
    }
}

fn read(source: &ServiceSource) -> Result<Spec> {
    // A stored spec can be sent again as it is.
    check_size(TEXT, if source.template { MAX_TEXT_BYTES } else { MAX_STORED_BYTES }, source.text.len())?;
    check_size(
        "source.values",
        MAX_VALUES_BYTES,
        source.values.iter().map(|(key, text)| key.len() + text.len()).sum(),
    )?;
    let text = source.text.trim_start_matches('\u{feff}');
    let mut spec = if source.template { parse(&fill(text, &source.values)?) } else { parse(text) }?;
    if spec.version.get_or_insert_with(|| "v1".into()) != "v1" {
        return Err(invalid("version", "must be v1"));
    }
    match (spec.kind.as_deref(), source.template) {
        (None | Some(SERVICE), false) => spec.kind = Some(SERVICE.into()),
        (None | Some(SERVICE | TEMPLATE), true) => spec.kind = Some(TEMPLATE.into()),
        (Some(TEMPLATE), false) => return Err(invalid("kind", "names a template: send the text as a template")),
        (Some(_), _) => return Err(invalid("kind", "must be Service or ServiceTemplate")),
    }
    spec.id = None;
    spec.files.take_if(|files| files.is_empty());
    if let Some(container) = &mut spec.container {
        if container.template.take_if(|template| template == "agent").is_some() {
            mount_room(container.storage.get_or_insert_default());
        }
        container.secrets.take_if(|secrets| secrets.is_empty());
    }
    Ok(spec)
}

/// MeshAgent's template `agent` promises the room's files at `/data`, unless the spec has its own mounts for either.
fn mount_room(storage: &mut Storage) {
    const DATA: &str = "/data";
    let others = [&storage.project, &storage.images, &storage.files, &storage.empty_dirs];
    let is_taken =
        others.into_iter().flatten().flatten().any(|mount| std::path::Path::new(&mount.path).starts_with(DATA));
    if !is_taken && storage.room.iter().all(Vec::is_empty) {
        storage.room = Some(vec![Mount { path: DATA.into(), ..Mount::default() }]);
    }
}

fn fill(template: &str, values: &BTreeMap<String, String>) -> Result<String> {
    let mut tokens = minijinja::machinery::tokenize(template, false, Default::default()).map_while(|token| token.ok());
    if tokens.nth(MAX_TEMPLATE_TOKENS).is_some() {
        return Err(invalid(
            TEXT,
            &format!("has more than {MAX_TEMPLATE_TOKENS} words and signs in its tags: use fewer"),
        ));
    }
    let mut jinja = Environment::new();
    jinja.set_fuel(Some(MAX_TEMPLATE_STEPS));
    let text = jinja.render_named_str("template", template, values.clone()).map_err(|error| match error.kind() {
        ErrorKind::OutOfFuel => {
            invalid(TEXT, &format!("needs more than {MAX_TEMPLATE_STEPS} steps to render: shorten its loops"))
        }
        _ => invalid(TEXT, &format!("is not a valid template: {:.300}", error.to_string())),
    })?;
    check_size(TEXT, MAX_TEXT_BYTES, text.len())?;
    Ok(text)
}

fn parse(text: &str) -> Result<Spec> {
    // JSON allows a few things that YAML does not, such as raw control characters above ASCII.
    if let Ok(spec) = serde_json::from_str(text) {
        return Ok(spec);
    }
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_depth: MAX_YAML_DEPTH,
            max_nodes: MAX_YAML_NODES,
            max_total_scalar_bytes: 2 * MAX_TEXT_BYTES,
        },
        with_snippet: false,
        null_as_string: true,
    };
    let specs: Vec<Option<Spec>> = serde_saphyr::from_str_multiple_with_options::<Option<Spec>, _>(text, options)
        .map_err(|error| invalid(TEXT, &format!("is not a valid spec: {:.400}", error.to_string())))?;
    let mut specs = specs.into_iter().flatten();
    match (specs.next(), specs.next()) {
        (Some(spec), None) => Ok(spec),
        (None, _) => Err(invalid(TEXT, "is empty: describe a service in YAML or JSON")),
        (Some(_), Some(_)) => Err(invalid(TEXT, "has several YAML documents: send one service at a time")),
    }
}

fn check_value(variable: &TemplateVariable, values: &BTreeMap<String, String>) -> Result<()> {
    let field = format!("source.values.{:.64}", variable.name);
    match (values.get(&variable.name), &variable.r#enum) {
        (None, _) if variable.optional != Some(true) => {
            Err(invalid(&field, "is missing: give a value, or make the variable optional"))
        }
        (Some(value), Some(allowed)) if !allowed.contains(value) => {
            Err(invalid(&field, &format!("must be one of {:.200}", allowed.join(", "))))
        }
        _ => Ok(()),
    }
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}
