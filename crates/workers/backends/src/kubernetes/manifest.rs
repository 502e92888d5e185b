//! Turns a spec into a pod that meets the Pod Security Standard `restricted`, and a secret with its variables and files.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use super::images::unsupported;
use super::pod::Pod;
use crate::labels::{self, IDENTITY, Identity};
use crate::reference::Reference;
use crate::{BackendError, ContainerSpec, KubernetesOptions, Mount, Source, Stop};

/// The name of the tenant's container in its pod.
pub const MAIN: &str = "main";
/// The user of all containers, so that a tenant's program and its sidecar can change each other's files.
const USER: u32 = 65532;
/// The disk space of a container, beyond which the kubelet evicts its pod.
const MAX_DISK: &str = "10Gi";

pub fn of(options: &KubernetesOptions, spec: &ContainerSpec) -> Result<(Pod, Secret), BackendError> {
    let image = Reference::parse(&spec.image)?;
    let name = labels::name(&options.cluster, &spec.id)?;
    // The secret of an earlier pod with this name may still exist.
    let secret = format!("{name}-{}", uuid::Uuid::new_v4().simple());
    let mut parts = Parts { options, secret, data: BTreeMap::new(), volumes: Vec::new(), sidecars: Vec::new() };
    let main = parts.main_container(spec, &image)?;
    let logins = image.credential(&spec.credentials).map_or(
        json!({}),
        |login| json!({ &image.registry: { "username": login.username, "password": login.password } }),
    );
    parts.data.insert(".dockerconfigjson".into(), ByteString(json!({ "auths": logins }).to_string().into()));
    let pod = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "terminationGracePeriodSeconds": Stop::GRACE.as_secs(),
        "schedulingGates": [{ "name": "conclave/secret" }],
        // Without its own, a pod gets the pull secrets of the namespace's default service account.
        "imagePullSecrets": image.credential(&spec.credentials).map(|_| json!([{ "name": parts.secret }])),
        "securityContext": {
            "runAsNonRoot": true,
            "runAsUser": USER,
            "runAsGroup": USER,
            "fsGroup": USER,
            "seccompProfile": { "type": "RuntimeDefault" },
            "sysctls": [{ "name": "net.ipv4.ip_unprivileged_port_start", "value": "0" }],
        },
        "initContainers": parts.sidecars,
        "containers": [main],
        "volumes": parts.volumes,
    });
    let metadata =
        |name| ObjectMeta { name: Some(name), labels: Some(labels::of(&options.cluster, spec)), ..Default::default() };
    let secret = Secret {
        metadata: metadata(parts.secret),
        type_: Some("kubernetes.io/dockerconfigjson".into()),
        data: Some(parts.data),
        immutable: Some(true),
        ..Default::default()
    };
    let annotations = Some([(IDENTITY.to_owned(), Identity::encode(spec))].into());
    Ok((Pod { metadata: ObjectMeta { annotations, ..metadata(name) }, spec: pod, status: Value::Null }, secret))
}

struct Parts<'a> {
    options: &'a KubernetesOptions,
    secret: String,
    data: BTreeMap<String, ByteString>,
    volumes: Vec<Value>,
    sidecars: Vec<Value>,
}

impl Parts<'_> {
    fn main_container(&mut self, spec: &ContainerSpec, image: &Reference) -> Result<Value, BackendError> {
        let mut mounts = spec.mounts.iter().map(|mount| self.mount(mount)).collect::<Result<Vec<_>, _>>()?;
        if !spec.mounts_tmp() {
            mounts.insert(0, json!({ "name": self.empty_volume(), "mountPath": "/tmp" }));
        }
        let is_shared = |mount: &&Value| mount["mountPath"] == Source::GATEWAY_CA && mount["subPath"].is_string();
        for own in self.sidecars.iter_mut().filter_map(|sidecar| sidecar["volumeMounts"].as_array_mut()) {
            own.extend(mounts.iter().filter(is_shared).cloned());
        }
        let mut main = self.container(&image.to_string(), &spec.environment, mounts);
        main["name"] = MAIN.into();
        // Nodes cache images for all projects, so the registry has to check the login each time.
        main["imagePullPolicy"] = if image.is_local() { "Never" } else { "Always" }.into();
        main["command"] = literal(&spec.command);
        main["workingDir"] = json!(spec.working_dir);
        main["securityContext"]["readOnlyRootFilesystem"] = (!spec.writable_root).into();
        Ok(main)
    }

    fn container(&mut self, image: &str, environment: &BTreeMap<String, String>, mounts: Vec<Value>) -> Value {
        let mut variables = Vec::new();
        if !environment.contains_key("HOME") {
            variables.push(json!({ "name": "HOME", "value": "/tmp" }));
        }
        for (name, value) in environment {
            let key = self.store(value.as_bytes());
            variables
                .push(json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": self.secret, "key": key } } }));
        }
        let limits = self.options.limits;
        json!({
            "image": image,
            "env": variables,
            "volumeMounts": mounts,
            "resources": {
                "limits": {
                    "memory": limits.memory_bytes.to_string(),
                    "cpu": format!("{}m", limits.cpu_millis),
                    "ephemeral-storage": MAX_DISK,
                },
                // Agents mostly wait, so they reserve a fraction of their limits.
                "requests": {
                    "memory": (limits.memory_bytes / 8).to_string(),
                    "cpu": format!("{}m", limits.cpu_millis / 50),
                    "ephemeral-storage": "0",
                },
            },
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": { "drop": ["ALL"] },
            },
        })
    }

    fn mount(&mut self, mount: &Mount) -> Result<Value, BackendError> {
        let (volume, subpath) = match &mount.source {
            Source::Empty => (self.empty_volume(), None),
            Source::File(content) => {
                let items = [json!({ "key": self.store(content), "path": "file", "mode": 0o555 })];
                (self.volume("secret", json!({ "secretName": self.secret, "items": items })), Some("file"))
            }
            Source::Sidecar { fill, follow, environment } => (self.synced_volume(fill, follow, environment), None),
            Source::Image { .. } => {
                return Err(unsupported("mount images", "copy the files into the container's image"));
            }
            Source::WorkerFolder(_) => return Err(unsupported("mount a folder of the worker", "use a sidecar")),
        };
        Ok(json!({ "name": volume, "mountPath": mount.path, "readOnly": mount.read_only, "subPath": subpath }))
    }

    fn synced_volume(&mut self, fill: &[String], follow: &[String], environment: &BTreeMap<String, String>) -> String {
        let volume = self.empty_volume();
        let mounts = vec![
            json!({ "name": volume, "mountPath": Source::SIDECAR_FOLDER }),
            json!({ "name": self.empty_volume(), "mountPath": "/tmp" }),
        ];
        let mut sidecar = self.container(&self.options.sidecar_image, environment, mounts);
        sidecar["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        for (role, arguments, restart) in [("fill", fill, None), ("follow", follow, Some("Always"))] {
            sidecar["name"] = format!("{role}-{volume}").into();
            sidecar["args"] = literal(arguments);
            sidecar["restartPolicy"] = json!(restart);
            self.sidecars.push(sidecar.clone());
        }
        volume
    }

    fn empty_volume(&mut self) -> String {
        self.volume("emptyDir", json!({}))
    }

    fn volume(&mut self, kind: &str, source: Value) -> String {
        let name = format!("volume-{}", self.volumes.len());
        self.volumes.push(json!({ "name": name, kind: source }));
        name
    }

    /// Adds a value to the secret, and returns its key.
    fn store(&mut self, value: &[u8]) -> String {
        let key = format!("value-{}", self.data.len());
        self.data.insert(key.clone(), ByteString(value.to_vec()));
        key
    }
}

/// Keeps Kubernetes from replacing `$(NAME)` and `$$`.
fn literal(words: &[String]) -> Value {
    words.iter().map(|word| word.replace('$', "$$")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_is_confined_and_shows_no_variable() {
        let options = KubernetesOptions {
            cluster: "c".into(),
            namespace: "n".into(),
            sidecar_image: "conclave".into(),
            limits: Default::default(),
        };
        let environment = BTreeMap::from([("TOKEN".to_owned(), "hidden".to_owned())]);
        let source = Source::Sidecar { fill: vec![], follow: vec![], environment: environment.clone() };
        let mounts = vec![Mount { path: "/data".into(), read_only: false, source }];
        let command = vec!["$(TOKEN)".into()];
        let spec =
            ContainerSpec { id: "a".into(), image: "app".into(), command, environment, mounts, ..Default::default() };
        let pod = of(&options, &spec).unwrap().0.spec;
        assert!(!pod.to_string().contains("hidden") && !pod.to_string().contains("\"host"), "{pod}");
        assert_eq!(pod["automountServiceAccountToken"], false);
        assert_eq!(pod["containers"][0]["command"][0], "$$(TOKEN)");
        assert_eq!(pod["containers"][0]["imagePullPolicy"], "Always");
        for container in [&pod["containers"][0], &pod["initContainers"][0], &pod["initContainers"][1]] {
            assert_eq!(container["securityContext"]["capabilities"]["drop"][0], "ALL");
            assert_eq!(container["resources"]["limits"]["memory"], "1073741824");
        }
    }
}
