//! Looks up objects, pods, containers and variables in parsed manifests.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// Returns the manifests of one kind.
pub fn manifests_of_kind<'a>(manifests: &'a [Value], kind: &str) -> Vec<&'a Value> {
    manifests.iter().filter(|thing| thing["kind"] == json!(kind)).collect()
}

/// Returns the manifest of this kind and name.
pub fn named<'a>(manifests: &'a [Value], kind: &str, name: &str) -> Result<&'a Value> {
    let found = manifests_of_kind(manifests, kind).into_iter().find(|thing| thing["metadata"]["name"] == name);
    found.with_context(|| format!("no {kind} {name}"))
}

/// Returns the elements of a list, or none if the value is missing.
pub fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the specs of all pods that the manifests create.
pub fn pods(manifests: &[Value]) -> Vec<&Value> {
    let pod = |thing: &Value| match thing["kind"].as_str() {
        Some("Pod") => Some("/spec"),
        Some("StatefulSet" | "Deployment" | "Job") => Some("/spec/template/spec"),
        _ => None,
    };
    manifests.iter().filter_map(|thing| thing.pointer(pod(thing)?)).collect()
}

pub fn containers(pod: &Value) -> Vec<&Value> {
    ["containers", "initContainers"].iter().filter_map(|list| pod[*list].as_array()).flatten().collect()
}

/// Returns the environment variables that a container would get in a pod named `pod`.
pub fn environment(container: &Value, pod: &str) -> Result<Vec<(String, String)>> {
    let mut environment = Vec::new();
    for variable in container["env"].as_array().context("no variables")? {
        let name = variable["name"].as_str().context("a variable without a name")?;
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            Some("metadata.name") => pod.to_owned(),
            Some(_) => "a-label".to_owned(),
            // Use a placeholder address, because every value that hosts and gateways read from the ConfigMap is a list
            // of hosts.
            None if variable["valueFrom"]["configMapKeyRef"].is_object() => "a-host:7100".to_owned(),
            None => variable["value"].as_str().with_context(|| format!("{name} has no value"))?.to_owned(),
        };
        environment.push((name.to_owned(), value.replace("$(POD_NAME)", pod)));
    }
    Ok(environment)
}

/// Returns the container that runs as `role` (`host` or `gateway`), and the name of the first pod with that container.
pub fn role<'a>(manifests: &'a [Value], role: &str) -> Result<(&'a Value, String)> {
    let is_it = |thing: &&Value| {
        let argument = thing.pointer("/spec/template/spec/containers/0/args/0");
        argument.and_then(Value::as_str) == Some(role)
    };
    let found = manifests.iter().find(is_it).with_context(|| format!("nobody runs as {role}"))?;
    let name = found["metadata"]["name"].as_str().context("a name")?;
    Ok((&found["spec"]["template"]["spec"]["containers"][0], format!("{name}-0")))
}

/// Writes each entry of a Secret to a file in `folder`, as a mount of the Secret would.
pub fn write_secret(secret: &Value, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    for (name, encoded) in secret["data"].as_object().context("a Secret without data")? {
        fs::write(folder.join(name), STANDARD.decode(encoded.as_str().context("an entry that is no text")?)?)?;
    }
    Ok(())
}
