//! Merges defaults, file, environment and flags, and rejects unknown option names.

use std::collections::BTreeMap;
use std::path::Path;

use conclave_types::text;
use toml::de::{DeTable, DeValue};

use super::error::{ConfigError, Source};
use super::options::{self, Kind, Section, Spec};
use super::parse::Rule;

/// The value of a configuration option as text, and the value's source. The items of a list are joined by commas.
#[derive(Debug, Clone)]
struct Given {
    text: String,
    source: Source,
}

/// The effective value of each option.
#[derive(Debug, Default)]
pub struct Layers {
    values: BTreeMap<(Section, &'static str), Given>,
}

impl Layers {
    /// Applies defaults, the file, variables and flags in that order; later sources override earlier ones.
    pub fn gather(
        file: Option<&Path>,
        environment: &[(String, String)],
        flags: Vec<(&'static Spec, String)>,
    ) -> Result<Layers, ConfigError> {
        let mut layers = Layers::default();
        for &spec in options::ALL {
            if let Some(default) = spec.default {
                layers.set(spec, default.to_owned(), Source::Default);
            }
        }
        if let Some(path) = file {
            let unreadable = |reason| ConfigError::Unreadable { path: path.to_owned(), reason };
            let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string()))?;
            let text = text::decode(&bytes).map_err(|error| unreadable(format!("it {error}")))?;
            layers.add_file(path, &text)?;
        }
        layers.add_environment(environment)?;
        for (spec, text) in flags {
            layers.set(spec, text, Source::Flag { flag: format!("--{}", spec.flag) });
        }
        Ok(layers)
    }

    pub fn required<T>(&self, spec: &'static Spec, parse: fn(&str) -> Result<T, Rule>) -> Result<T, ConfigError> {
        self.optional(spec, parse)?.ok_or_else(|| ConfigError::Missing {
            field: spec.field(),
            remedy: format!("set [{}] {}, {} or --{}", spec.section.name(), spec.name, spec.variable(), spec.flag),
        })
    }

    pub fn optional<T>(
        &self,
        spec: &'static Spec,
        parse: impl Fn(&str) -> Result<T, Rule>,
    ) -> Result<Option<T>, ConfigError> {
        let Some(given) = self.values.get(&(spec.section, spec.name)) else { return Ok(None) };
        let invalid = |rule| invalid(spec, &given.text, given.source.clone(), rule);
        parse(&given.text).map(Some).map_err(invalid)
    }

    fn set(&mut self, spec: &'static Spec, text: String, source: Source) {
        self.values.insert((spec.section, spec.name), Given { text, source });
    }

    fn add_file(&mut self, path: &Path, text: &str) -> Result<(), ConfigError> {
        let line_of = |offset: usize| 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        let source = |offset| Source::File { path: path.to_owned(), line: line_of(offset) };
        let document = DeTable::parse(text).map_err(|error| ConfigError::Syntax {
            path: path.to_owned(),
            line: line_of(error.span().map_or(0, |span| span.start)),
            reason: error.message().to_owned(),
        })?;
        for (table, content) in document.into_inner() {
            let (place, name) = (source(table.span().start), table.into_inner());
            let section = Section::named(&name).ok_or_else(|| unknown_table_error(&name, place.clone()))?;
            let DeValue::Table(entries) = content.into_inner() else {
                return Err(unknown_table_error(&name, place));
            };
            for (key, value) in entries {
                let place = source(key.span().start);
                let Some(spec) = options::find(section, key.get_ref()) else {
                    return Err(unknown_key_error(section, key.get_ref(), place));
                };
                let text = toml_value_as_text(spec, value.get_ref()).ok_or_else(|| {
                    invalid(spec, &text[value.span()], place.clone(), describe_expected_toml_type(spec.kind))
                })?;
                self.set(spec, text, place);
            }
        }
        Ok(())
    }

    fn add_environment(&mut self, environment: &[(String, String)]) -> Result<(), ConfigError> {
        for (variable, value) in environment {
            let named = |section: Section| Some((section, variable.strip_prefix(&section.variable_prefix())?));
            let Some((section, name)) = Section::ALL.into_iter().find_map(named) else { continue };
            let source = Source::Environment { variable: variable.clone() };
            match options::find(section, &name.to_lowercase()) {
                Some(spec) if spec.variable() == *variable => self.set(spec, value.clone(), source),
                _ if is_kubernetes_service_variable(name) => {}
                _ => {
                    return Err(ConfigError::UnknownName {
                        name: format!("{}.{}", section.name(), name.to_lowercase()),
                        place: source,
                        nearest: options::nearest(section, name).variable(),
                    });
                }
            }
        }
        Ok(())
    }
}

fn unknown_table_error(name: &str, place: Source) -> ConfigError {
    let names = Section::ALL.map(Section::name);
    let likeness = |section: &&str| (strsim::jaro_winkler(section, name) * 1_000.0) as u32;
    let nearest = names.into_iter().max_by_key(likeness).unwrap_or_default();
    ConfigError::UnknownName { name: format!("table [{name}]"), place, nearest: format!("[{nearest}]") }
}

fn unknown_key_error(section: Section, name: &str, place: Source) -> ConfigError {
    let nearest = options::nearest(section, name);
    ConfigError::UnknownName {
        name: format!("{}.{name}", section.name()),
        place,
        nearest: format!("{} in [{}]", nearest.name, nearest.section.name()),
    }
}

/// Builds the error for an invalid option value. The error omits the value if the option is a secret.
fn invalid(spec: &Spec, text: &str, place: Source, rule: Rule) -> ConfigError {
    let value = if spec.is_secret() { "(hidden)".to_owned() } else { format!("{text:?}") };
    ConfigError::InvalidValue { field: spec.field(), value, place, rule }
}

/// Returns the value as text, or `None` if its TOML type does not match the option.
fn toml_value_as_text(spec: &Spec, value: &DeValue<'_>) -> Option<String> {
    match (spec.kind, value) {
        (Kind::Text | Kind::IntegerOrText, DeValue::String(text)) => Some(text.to_string()),
        (Kind::Boolean, DeValue::Boolean(boolean)) => Some(boolean.to_string()),
        (Kind::Integer | Kind::IntegerOrText, DeValue::Integer(integer)) => {
            i64::from_str_radix(integer.as_str(), integer.radix()).ok().map(|number| number.to_string())
        }
        (Kind::List, DeValue::Array(items)) => {
            let texts: Option<Vec<&str>> = items.iter().map(|item| item.get_ref().as_str()).collect();
            texts.map(|texts| texts.join(","))
        }
        _ => None,
    }
}

fn describe_expected_toml_type(kind: Kind) -> Rule {
    let words = match kind {
        Kind::Text => "a text in quotes",
        Kind::Integer => "a whole number without quotes",
        Kind::IntegerOrText => "a whole number, or a text in quotes",
        Kind::Boolean => "true or false without quotes",
        Kind::List => "a list of texts, such as [\"10.0.0.1:7100\"]",
    };
    words.to_owned()
}

/// True if Kubernetes set this environment variable. Kubernetes sets variables for each service of the namespace: a
/// service called `conclave-host` produces `CONCLAVE_HOST_SERVICE_HOST` and similar names. These names look like
/// misspelt Conclave options, but must be ignored instead of rejected.
fn is_kubernetes_service_variable(name: &str) -> bool {
    let after_port = |rest: &str| rest.is_empty() || rest.starts_with('_');
    name == "SERVICE_HOST"
        || name.strip_prefix("SERVICE_PORT").is_some_and(after_port)
        || name.strip_prefix("PORT").is_some_and(after_port)
}
