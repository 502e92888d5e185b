//! Reads the telemetry settings from OpenTelemetry's environment variables.
//!
//! A deployment platform may set these variables for all its programs, with values that Conclave does not support. An
//! invalid value therefore never prevents startup. The variable counts as unset, as OpenTelemetry's specification
//! requires.

use std::path::PathBuf;
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use percent_encoding::percent_decode_str;

use super::variables::{Rule, Variables};
use super::{Collector, CollectorTls, Identity, LogFormat, Settings};

/// Default fraction of calls for which this process starts a trace. One call in a hundred is enough to see which
/// operations are slow. A call whose `traceparent` header is marked as sampled is always traced.
const SAMPLED: f64 = 0.01;
const METRIC_INTERVAL: Duration = Duration::from_secs(60);
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

const ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";
const SAMPLER: &str = "OTEL_TRACES_SAMPLER";
const SAMPLER_ARGUMENT: &str = "OTEL_TRACES_SAMPLER_ARG";

impl Settings {
    /// Builds a service's settings from environment variables. Nothing is exported unless one of them names a
    /// collector.
    pub fn from_variables(service: &str, environment: &[(String, String)]) -> Settings {
        let mut collectors = Variables::new(environment);
        let traces = collector(&mut collectors, "TRACES");
        let metrics = collector(&mut collectors, "METRICS");
        let mut common = Variables::new(environment);
        let identity = identity(&mut common, service);
        let sampled = sampled(&mut common);
        let metric_interval = common.parsed("OTEL_METRIC_EXPORT_INTERVAL", duration).unwrap_or(METRIC_INTERVAL);
        let mut ignored = collectors.ignored;
        // The variables for the service's identity, the trace sampler and the export interval matter only if traces or
        // metrics are exported. Warn about their invalid values only in that case.
        if traces.is_some() || metrics.is_some() {
            ignored.extend(common.ignored);
        }
        Settings {
            identity,
            traces,
            metrics,
            sampled,
            metric_interval,
            log: "info".to_owned(),
            log_format: LogFormat::Text,
            ignored,
        }
    }
}

/// Returns the collector for `signal` (`TRACES` or `METRICS`). A variable such as `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT`
/// overrides its general form, `OTEL_EXPORTER_OTLP_ENDPOINT`.
fn collector(variables: &mut Variables<'_>, signal: &str) -> Option<Collector> {
    let names =
        |option: &str| [format!("OTEL_EXPORTER_OTLP_{signal}_{option}"), format!("OTEL_EXPORTER_OTLP_{option}")];
    // If no endpoint variable is set, nothing is exported, so return without reading the other exporter variables.
    let endpoint = names("ENDPOINT").into_iter().find(|name| variables.get(name).is_some())?;
    let disabled = variables.parsed("OTEL_SDK_DISABLED", boolean).unwrap_or(false);
    if disabled || !variables.parsed(&format!("OTEL_{signal}_EXPORTER"), exporters_include_otlp).unwrap_or(true) {
        return None;
    }
    let insecure = variables.parse_first_valid_variable(&names("INSECURE"), boolean).unwrap_or(false);
    // If the endpoint for this signal (traces or metrics) is invalid, export nothing. Falling back to the general
    // endpoint would send the data where the operator did not want it.
    let address = variables.parsed(&endpoint, |text| address(text, insecure))?;
    variables.parse_first_valid_variable(&names("PROTOCOL"), protocol);
    let uses_tls = address.scheme_str() == Some("https");
    let tls_file = |path: &str| match uses_tls {
        true => Ok(PathBuf::from(path)),
        false => Err("used with an https:// endpoint; the export is not encrypted"),
    };
    let [ca, cert, key] = ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"]
        .map(|option| variables.parse_first_valid_variable(&names(option), tls_file));
    Some(Collector {
        tls: uses_tls.then_some(CollectorTls { ca, cert, key }),
        address,
        headers: headers(variables, &names("HEADERS")),
        timeout: variables.parse_first_valid_variable(&names("TIMEOUT"), duration).unwrap_or(EXPORT_TIMEOUT),
    })
}

fn headers(variables: &mut Variables<'_>, names: &[String]) -> HeaderMap {
    let mut headers = HeaderMap::new();
    let Some(name) = names.iter().find(|name| variables.get(name).is_some()) else { return headers };
    for part in variables.list(name) {
        match header(part) {
            Some((name, value)) => _ = headers.insert(name, value),
            // Hide the invalid header in the warning, because headers usually hold secrets.
            None => variables.ignore(name, "(hidden)", "key=value, where the key is the name of a header"),
        }
    }
    headers
}

fn header(part: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair(part)?;
    let mut value = HeaderValue::try_from(value).ok()?;
    value.set_sensitive(true);
    Some((HeaderName::try_from(name).ok()?, value))
}

fn identity(variables: &mut Variables<'_>, service: &str) -> Identity {
    let mut attributes = Vec::new();
    for part in variables.list(ATTRIBUTES) {
        match pair(part) {
            Some(attribute) => attributes.push(attribute),
            None => variables.ignore(ATTRIBUTES, part, "key=value"),
        }
    }
    let mut taken = |name: &str| {
        let at = attributes.iter().position(|(key, _)| key == name)?;
        Some(attributes.remove(at).1)
    };
    let (named, instance) = (taken("service.name"), taken("service.instance.id"));
    let named = variables.get("OTEL_SERVICE_NAME").map(str::to_owned).or(named);
    Identity {
        service: named.unwrap_or_else(|| service.to_owned()),
        instance: instance.unwrap_or_else(process_instance_name),
        attributes,
    }
}

/// Returns a unique name for this process: host name and process id.
fn process_instance_name() -> String {
    format!("{}-{}", rustix::system::uname().nodename().to_string_lossy(), std::process::id())
}

/// The sampling policy for traces that this process starts.
enum Sampler {
    /// Traces this fraction of calls: 1 for `always_on`, 0 for `always_off`.
    Fixed(f64),
    /// Samples the fraction given in `OTEL_TRACES_SAMPLER_ARG`.
    Ratio,
}

fn sampled(variables: &mut Variables<'_>) -> f64 {
    let is_set = variables.get(SAMPLER).is_some();
    let without_argument = match variables.parsed(SAMPLER, sampler) {
        Some(Sampler::Fixed(part)) => return part,
        Some(Sampler::Ratio) => 1.0,
        // `OTEL_TRACES_SAMPLER` names an unsupported sampler, so trace the default fraction of calls. Ignore
        // `OTEL_TRACES_SAMPLER_ARG`, which for that sampler might mean something other than a fraction.
        None if is_set => return SAMPLED,
        None => SAMPLED,
    };
    match variables.get(SAMPLER_ARGUMENT) {
        // If `OTEL_TRACES_SAMPLER_ARG` is invalid, use Conclave's default fraction instead of tracing every call. An
        // operator who tried to set a fraction does not want every call traced.
        Some(_) => variables.parsed(SAMPLER_ARGUMENT, ratio).unwrap_or(SAMPLED),
        None => without_argument,
    }
}

/// Parses the value of `OTEL_TRACES_SAMPLER`. The prefix `parentbased_` asks to follow the caller's sampling decision.
/// Conclave always does that, so the prefix is accepted but changes nothing.
fn sampler(text: &str) -> Result<Sampler, Rule> {
    let name = text.to_ascii_lowercase();
    match name.strip_prefix("parentbased_").unwrap_or(&name) {
        "always_on" => Ok(Sampler::Fixed(1.0)),
        "always_off" => Ok(Sampler::Fixed(0.0)),
        "traceidratio" => Ok(Sampler::Ratio),
        _ => Err("always_on, always_off or traceidratio, alone or behind parentbased_"),
    }
}

fn ratio(text: &str) -> Result<f64, Rule> {
    text.parse::<f64>().ok().filter(|part| (0.0..=1.0).contains(part)).ok_or("a number from 0 to 1")
}

/// True if `text`, the value of `OTEL_TRACES_EXPORTER` or `OTEL_METRICS_EXPORTER`, lists `otlp`. The name `prometheus`
/// is accepted but has no effect, because these variables do not control the Prometheus metrics page.
fn exporters_include_otlp(text: &str) -> Result<bool, Rule> {
    let names: Vec<String> = text.split(',').map(|name| name.trim().to_ascii_lowercase()).collect();
    let are_known = names.iter().all(|name| ["otlp", "none", "prometheus"].contains(&name.as_str()));
    match names.iter().any(|name| name == "otlp") {
        true => Ok(true),
        false if are_known => Ok(false),
        false => Err("otlp or none"),
    }
}

fn address(text: &str, insecure: bool) -> Result<Uri, Rule> {
    const RULE: Rule = "http://host:port or https://host:port of a collector for OTLP over gRPC, usually port 4317";
    // In OpenTelemetry, an address without a scheme means TLS, unless `OTEL_EXPORTER_OTLP_INSECURE` is true.
    let default_scheme = if insecure { "http://" } else { "https://" };
    let scheme = if text.contains("://") { "" } else { default_scheme };
    let address = format!("{scheme}{text}").parse::<Uri>().map_err(|_| RULE)?;
    match (address.scheme_str(), address.host()) {
        (Some("http" | "https"), Some(_)) => Ok(address),
        _ => Err(RULE),
    }
}

fn protocol(text: &str) -> Result<(), Rule> {
    if text.eq_ignore_ascii_case("grpc") { Ok(()) } else { Err("grpc, the only protocol of OTLP that is spoken") }
}

fn boolean(text: &str) -> Result<bool, Rule> {
    text.to_ascii_lowercase().parse().map_err(|_| "true or false")
}

/// Parses a duration: milliseconds, or a number with a unit such as `60s`.
fn duration(text: &str) -> Result<Duration, Rule> {
    const RULE: Rule = "milliseconds from 1 to 86400000, or a number with ms, s, m or h behind it";
    const UNITS: [(&str, f64); 4] = [("ms", 1.0), ("s", 1e3), ("m", 6e4), ("h", 3.6e6)];
    let with_unit = UNITS.iter().find_map(|(unit, unit_ms)| Some((text.strip_suffix(*unit)?, *unit_ms)));
    let (number, unit_ms) = with_unit.unwrap_or((text, 1.0));
    let ms = number.trim_end().parse::<f64>().map_err(|_| RULE)? * unit_ms;
    if (1.0..=8.64e7).contains(&ms) { Ok(Duration::from_millis(ms as u64)) } else { Err(RULE) }
}

/// Parses a percent-encoded `key=value` pair.
fn pair(text: &str) -> Option<(String, String)> {
    let plain = |text: &str| percent_decode_str(text.trim()).decode_utf8().ok().map(|text| text.into_owned());
    let (key, value) = text.split_once('=')?;
    Some((plain(key).filter(|key| !key.is_empty())?, plain(value)?))
}

#[cfg(test)]
mod tests;
