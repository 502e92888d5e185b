//! Configuration of the container back end, which gateways and workers share.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use conclave_containers::{BackendOptions, Capabilities, Limits, Options};
use conclave_edge::outgoing::AddressRule;
use serde_json::{Map, Value};

use super::parse::{self, Rule};
use super::{ConfigError, Layers, options};
use crate::flags::DevFlags;

const DOCKER_SOCKET: &str = "/var/run/docker.sock";
const KEEP_AWAKE_RANGE_MS: RangeInclusive<u64> = 1_000..=720 * 3_600_000;

pub(super) fn from_layers(layers: &Layers, outgoing: &AddressRule) -> Result<Option<Box<Options>>, ConfigError> {
    let backend = match layers.optional(&options::CONTAINERS_BACKEND, backend)? {
        None => return Ok(None),
        Some("docker") => BackendOptions::Docker {
            socket: layers.optional(&options::CONTAINERS_SOCKET, parse::file)?.map_or_else(usual_socket, Ok)?,
            folder: layers.required(&options::CONTAINERS_FOLDER, |text| {
                std::path::absolute(text).map_err(|_| "a folder".into())
            })?,
        },
        Some(_) => BackendOptions::Kubernetes {
            namespace: layers.required(&options::CONTAINERS_NAMESPACE, word)?,
            sidecar_image: layers.required(&options::CONTAINERS_SIDECAR_IMAGE, word)?,
            sidecar_pull_secrets: layers
                .optional(&options::CONTAINERS_SIDECAR_PULL_SECRETS, words)?
                .unwrap_or_default(),
            pod_spec: layers.optional(&options::CONTAINERS_POD_SPEC, pod_spec)?.unwrap_or_default(),
        },
    };
    let memory_mib = layers.required(&options::CONTAINERS_MEMORY_MIB, limit)?;
    let cpu_millis = layers.required(&options::CONTAINERS_CPU_MILLIS, limit)?;
    let processes = layers.required(&options::CONTAINERS_PROCESSES, limit)?;
    let most = |option, default: u32| layers.optional(option, limit).map(|most| most.unwrap_or(0).max(default));
    Ok(Some(Box::new(Options {
        backend,
        gateway_url: layers.required(&options::CONTAINERS_GATEWAY_URL, url)?,
        gateway_ca: layers.optional(&options::CONTAINERS_GATEWAY_CA, parse::file)?,
        smtp: layers.optional(&options::CONTAINERS_SMTP, host_and_port)?,
        images: layers.optional(&options::CONTAINERS_IMAGES, images)?.unwrap_or_default(),
        server_version: layers.required(&options::CONTAINERS_SERVER_VERSION, word)?,
        allowed_images: layers.optional(&options::CONTAINERS_ALLOWED_IMAGES, str::parse)?.unwrap_or_default(),
        capabilities: layers.required(&options::CONTAINERS_CAPABILITIES, capabilities)?,
        outgoing: layers.required(&options::CONTAINERS_PACKET_FILTER, parse::boolean)?.then(|| outgoing.clone()),
        keep_awake: layers
            .required(&options::CONTAINERS_KEEP_AWAKE, |text| parse::duration(text, KEEP_AWAKE_RANGE_MS))?,
        limits: Limits { memory_bytes: u64::from(memory_mib) << 20, cpu_millis, processes },
        max_limits: Limits {
            memory_bytes: u64::from(most(&options::CONTAINERS_MAX_MEMORY_MIB, memory_mib)?) << 20,
            cpu_millis: most(&options::CONTAINERS_MAX_CPU_MILLIS, cpu_millis)?,
            processes,
        },
    })))
}

/// Leaves the gateway's URL and the folder empty unless a flag sets them, because only the running role knows them.
pub(super) fn for_dev(flags: &DevFlags, outgoing: &AddressRule) -> Result<Option<Box<Options>>, ConfigError> {
    let given = &flags.containers;
    let valid =
        vec![(&options::CONTAINERS_GATEWAY_URL, "http://dev".into()), (&options::CONTAINERS_FOLDER, "/".into())];
    let Some(mut loaded) = from_layers(&Layers::gather(None, &[], [valid, given.given()].concat())?, outgoing)? else {
        return Ok(None);
    };
    if flags.tls {
        return Err(ConfigError::Conflict {
            problem: "the certificate of --tls is not valid for the name by which containers reach the gateway".into(),
            remedy: "leave out --tls or --containers".into(),
        });
    }
    if !given.sets(&options::CONTAINERS_GATEWAY_URL) {
        loaded.gateway_url.clear();
    }
    if let (BackendOptions::Docker { folder, .. }, false) =
        (&mut loaded.backend, given.sets(&options::CONTAINERS_FOLDER))
    {
        folder.clear();
    }
    Ok(Some(loaded))
}

fn usual_socket() -> Result<PathBuf, ConfigError> {
    if let Some(host) = std::env::var("DOCKER_HOST").ok().filter(|host| !host.is_empty()) {
        return host.strip_prefix("unix://").map(PathBuf::from).ok_or_else(|| ConfigError::Conflict {
            problem: "DOCKER_HOST does not start with unix://".into(),
            remedy: "set containers.socket to the socket of an engine on this machine".into(),
        });
    }
    let found = [DOCKER_SOCKET, "/run/podman/podman.sock"].into_iter().find(|socket| Path::new(socket).exists());
    Ok(found.unwrap_or(DOCKER_SOCKET).into())
}

fn backend(text: &str) -> Result<&'static str, Rule> {
    ["docker", "kubernetes"].into_iter().find(|name| *name == text).ok_or_else(|| "docker or kubernetes".into())
}

fn word(text: &str) -> Result<String, Rule> {
    let is_word = !text.is_empty() && !text.contains(char::is_whitespace);
    is_word.then(|| text.to_owned()).ok_or_else(|| "a name without spaces".into())
}

fn words(text: &str) -> Result<Vec<String>, Rule> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(word).collect()
}

fn capabilities(text: &str) -> Result<Capabilities, Rule> {
    match text {
        "none" => Ok(Capabilities::None),
        "usual" => Ok(Capabilities::Usual),
        _ => Err("none or usual".into()),
    }
}

fn pod_spec(text: &str) -> Result<Map<String, Value>, Rule> {
    const FIELDS: [&str; 5] = ["nodeSelector", "tolerations", "affinity", "runtimeClassName", "priorityClassName"];
    let fields = serde_json::from_str::<Map<String, Value>>(text).ok();
    let known = fields.filter(|fields| fields.keys().all(|field| FIELDS.contains(&field.as_str())));
    known.ok_or_else(|| format!("a JSON object with fields out of {}", FIELDS.join(", ")))
}

pub(super) fn url(text: &str) -> Result<String, Rule> {
    let is_base = |uri: http::Uri| {
        matches!(uri.scheme_str(), Some("http" | "https")) && uri.path() == "/" && uri.query().is_none()
    };
    let base = text.parse().is_ok_and(is_base).then(|| text.trim_end_matches('/').to_owned());
    base.ok_or_else(|| "an http:// or https:// URL without a path".into())
}

fn host_and_port(text: &str) -> Result<(String, u16), Rule> {
    let port = parse::connectable_address(text)?.port();
    Ok((text.rsplit_once(':').unwrap_or_default().0.to_owned(), port))
}

fn images(text: &str) -> Result<BTreeMap<String, String>, Rule> {
    let pair = |entry: &str| entry.split_once('=').and_then(|(name, image)| word(name).ok().zip(word(image).ok()));
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries.map(|entry| pair(entry).ok_or_else(|| "a list of NAME=IMAGE".into())).collect()
}

/// Engines cannot start a container with less, and take 0 for no limit.
fn limit(text: &str) -> Result<u32, Rule> {
    text.parse().ok().filter(|number| *number >= 10).ok_or_else(|| "a number of at least 10".into())
}
