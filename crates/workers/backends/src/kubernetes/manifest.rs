//! Turns a spec into a pod that meets the Pod Security Standard `restricted`, and a secret with its variables and files.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ObjectMeta;
use serde_json::{Map, Value, json};

use super::images::unsupported;
use super::pod::Pod;
use super::pull_secrets::{LOGINS_KEY, PullSecrets};
use crate::labels::{self, IDENTITY, Identity};
use crate::reference::Reference;
use crate::validation::is_mount_path;
use crate::{BackendError, ContainerSpec, KubernetesOptions, Limits, Mount, Source, Stop, resolver, toolbox};

/// The name of the tenant's container in its pod.
pub const MAIN: &str = "main";
/// The user of all containers, so that a tenant's program and its sidecar can change each other's files.
const USER: u32 = 65532;
/// The containers of a pod see each other's processes. Its own group hides a sidecar's token from the program.
const SIDECAR_GROUP: u32 = 65531;
/// Returns once the sidecar has run a pass.
pub const CATCH_UP: [&str; 3] = ["conclave", "container-tool", "catch-up"];
/// The condition for which a pod with a deferred host name waits. DNS names only the pods that are ready.
pub const ANNOUNCED: &str = "conclave/announced";
/// The place to which the files of a mounted image are copied.
const IMAGE_COPY: &str = "/.conclave-copy";
/// The disk space of a container, beyond which the kubelet evicts its pod.
const MAX_DISK: &str = "10Gi";

pub fn of(options: &KubernetesOptions, spec: &ContainerSpec, lent: PullSecrets) -> Result<(Pod, Secret), BackendError> {
    let name = labels::name(&options.cluster, &spec.id)?;
    // The secret of an earlier pod with this name may still exist.
    let secret = format!("{name}-{}", uuid::Uuid::new_v4().simple());
    let mut parts = Parts {
        options,
        spec,
        secret,
        data: BTreeMap::new(),
        volumes: Vec::new(),
        sidecars: Vec::new(),
        logins: Map::new(),
        toolbox: None,
    };
    let main = parts.main_container()?;
    let pull_secrets = parts.pull_secrets(lent);
    let group = labels::group(&options.cluster, spec);
    let services = resolver::search_domains().into_iter().find(|domain| domain.starts_with("svc."));
    let has_files = spec.mounts.iter().any(|mount| matches!(mount.source, Source::Sidecar { .. }));
    let mut pod = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        // The pod's first process then reaps orphans, and a sidecar can end the program when its time is up.
        "shareProcessNamespace": true,
        "terminationGracePeriodSeconds": parts.stop_seconds() + if has_files { Source::SAVE_TIME.as_secs() } else { 0 },
        "schedulingGates": [{ "name": "conclave/secret" }],
        "imagePullSecrets": pull_secrets,
        "hostname": spec.host_name,
        "subdomain": spec.host_name.as_ref().map(|_| &group),
        "readinessGates": spec.defers_host_name.then(|| json!([{ "conditionType": ANNOUNCED }])),
        "dnsConfig": services.map(|services| json!({ "searches": [format!("{group}.{}.{services}", options.namespace)] })),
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
    for (field, value) in &options.pod_spec {
        pod[field] = value.clone();
    }
    let metadata =
        |name| ObjectMeta { name: Some(name), labels: Some(labels::of(&options.cluster, spec)), ..Default::default() };
    let secret = Secret {
        metadata: metadata(parts.secret),
        type_: Some("kubernetes.io/dockerconfigjson".into()),
        data: Some(parts.data),
        immutable: Some(true),
        ..Default::default()
    };
    let may_evict = ("cluster-autoscaler.kubernetes.io/safe-to-evict".into(), "true".into());
    let annotations = Some([(IDENTITY.to_owned(), Identity::encode(spec)), may_evict].into());
    Ok((Pod { metadata: ObjectMeta { annotations, ..metadata(name) }, spec: pod, status: Value::Null }, secret))
}

/// OpenShift gives each namespace its own range of users, and fills these fields itself.
pub fn leave_user_to_openshift(pod: &mut Pod) {
    for field in ["runAsUser", "runAsGroup", "fsGroup"] {
        pod.spec["securityContext"][field] = Value::Null;
    }
}

struct Parts<'a> {
    spec: &'a ContainerSpec,
    options: &'a KubernetesOptions,
    secret: String,
    data: BTreeMap<String, ByteString>,
    volumes: Vec<Value>,
    sidecars: Vec<Value>,
    /// The tenant's logins, by registry.
    logins: Map<String, Value>,
    /// The mount of the toolbox, once a container installs it.
    toolbox: Option<Value>,
}

impl Parts<'_> {
    fn main_container(&mut self) -> Result<Value, BackendError> {
        let spec = self.spec;
        let mut mounts = spec.mounts.iter().map(|mount| self.mount(mount)).collect::<Result<Vec<_>, _>>()?;
        if !spec.mounts_tmp() {
            mounts.insert(0, json!({ "name": self.empty_volume(), "mountPath": "/tmp" }));
        }
        // The pod's user has no home in the image, so only a spec can name one. The default is `/tmp`.
        if let Some(home) = spec.environment.get("HOME").filter(|home| is_mount_path(home) && !spec.has_mount_at(home))
        {
            let volume = self.image_volume(&spec.image, home, &["--or-empty"])?;
            mounts.insert(0, json!({ "name": volume, "mountPath": home, "subPath": "copy" }));
        }
        let limits = spec.limits.unwrap_or(self.options.limits);
        let memory = json!({ "medium": "Memory", "sizeLimit": limits.memory_bytes.to_string() });
        mounts.push(json!({ "name": self.volume("emptyDir", memory), "mountPath": "/dev/shm" }));
        let is_shared = |mount: &&Value| mount["mountPath"] == Source::GATEWAY_CA && mount["subPath"].is_string();
        for own in self.sidecars.iter_mut().filter_map(|sidecar| sidecar["volumeMounts"].as_array_mut()) {
            own.extend(mounts.iter().filter(is_shared).cloned());
        }
        let mut main = self.tenant_container(&spec.image, &spec.environment, mounts)?;
        main["name"] = MAIN.into();
        main["resources"] = resources(limits);
        main["command"] = literal(&spec.command);
        main["workingDir"] = json!(spec.working_dir);
        main["securityContext"]["readOnlyRootFilesystem"] = (!spec.writable_root).into();
        Ok(main)
    }

    fn tenant_container(
        &mut self,
        image: &str,
        environment: &BTreeMap<String, String>,
        mounts: Vec<Value>,
    ) -> Result<Value, BackendError> {
        let image = Reference::parse(image)?;
        self.options.allowed_images.check(&self.spec.project, &image)?;
        if let Some(login) = image.credential(&self.spec.credentials) {
            self.logins
                .insert(image.registry.clone(), json!({ "username": login.username, "password": login.password }));
        }
        let mut container = self.container(&image.to_string(), environment, mounts);
        // Nodes cache images for all projects, so the registry has to check the login each time.
        container["imagePullPolicy"] = if image.is_local() { "Never" } else { "Always" }.into();
        Ok(container)
    }

    /// Stores the logins. Without a login of the tenant, a pod has the pull secrets of the namespace's default account.
    fn pull_secrets(&mut self, lent: PullSecrets) -> Vec<Value> {
        let mut secrets = if self.logins.is_empty() { lent.inherited } else { Vec::new() };
        self.logins.extend(lent.logins.into_iter().filter(|_| !self.sidecars.is_empty()));
        secrets.extend((!self.logins.is_empty()).then(|| json!({ "name": self.secret })));
        self.data.insert(LOGINS_KEY.into(), ByteString(json!({ "auths": self.logins }).to_string().into()));
        secrets
    }

    fn stop_seconds(&self) -> u64 {
        self.spec.stop_time.unwrap_or(Stop::GRACE).as_secs()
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

        json!({
            "image": image,
            "env": variables,
            "volumeMounts": mounts,
            "resources": resources(self.options.limits),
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
            Source::Sidecar { arguments, environment } => (self.synced_volume(arguments, environment), None),
            Source::Image { image, subpath } => (self.image_volume(image, subpath, &[])?, Some("copy")),
            Source::WorkerFolder(_) => return Err(unsupported("mount a folder of the worker", "use a sidecar")),
        };
        Ok(json!({ "name": volume, "mountPath": mount.path, "readOnly": mount.read_only, "subPath": subpath }))
    }

    fn synced_volume(&mut self, arguments: &[String], environment: &BTreeMap<String, String>) -> String {
        let volume = self.empty_volume();
        let mounts = vec![
            json!({ "name": volume, "mountPath": Source::SIDECAR_FOLDER }),
            json!({ "name": self.empty_volume(), "mountPath": "/tmp" }),
        ];
        let mut sidecar = self.container(&self.options.sidecar_image, environment, mounts);
        sidecar["securityContext"]["runAsGroup"] = SIDECAR_GROUP.into();
        let tool = |name: &str| literal(&[&["container-tool".into(), name.into()], arguments].concat());
        sidecar["args"] = tool("fill");
        self.add_sidecar(format!("fill-{volume}"), sidecar.clone());
        sidecar["args"] = tool("follow");
        sidecar["restartPolicy"] = "Always".into();
        // The program starts only once the sidecar is ready for SIGTERM, and cannot use up the sidecar's time.
        let end_program = ["conclave", "container-tool", "end-program", &self.stop_seconds().to_string()];
        sidecar["lifecycle"] = json!({
            "postStart": { "exec": { "command": CATCH_UP } },
            "preStop": { "exec": { "command": end_program } },
        });
        self.add_sidecar(format!("follow-{volume}"), sidecar);
        volume
    }

    /// Volumes of images need a recent runtime, and an image may have no programs. So the toolbox copies its files.
    fn image_volume(&mut self, image: &str, subpath: &str, flags: &[&str]) -> Result<String, BackendError> {
        let volume = self.empty_volume();
        let mounts = vec![self.toolbox(), json!({ "name": volume, "mountPath": IMAGE_COPY })];
        let mut copier = self.tenant_container(image, &BTreeMap::new(), mounts)?;
        let source = format!("/{}", subpath.trim_start_matches('/'));
        copier["command"] =
            literal(&toolbox::command(&[&["copy", &source, &format!("{IMAGE_COPY}/copy")], flags].concat()));
        self.add_sidecar(format!("copy-{volume}"), copier);
        Ok(volume)
    }

    fn toolbox(&mut self) -> Value {
        if let Some(mount) = &self.toolbox {
            return mount.clone();
        }
        let mount = json!({ "name": self.empty_volume(), "mountPath": toolbox::FOLDER });
        let mut installer = self.container(&self.options.sidecar_image, &BTreeMap::new(), vec![mount.clone()]);
        installer["args"] = json!(["container-tool", "install"]);
        self.add_sidecar("copy-toolbox".into(), installer);
        self.toolbox.insert(mount).clone()
    }

    fn add_sidecar(&mut self, name: String, mut container: Value) {
        container["name"] = name.into();
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        self.sidecars.push(container);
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

fn resources(limits: Limits) -> Value {
    json!({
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
    })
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
            ..Default::default()
        };
        let environment = BTreeMap::from([("TOKEN".to_owned(), "hidden".to_owned())]);
        let source = Source::Sidecar { arguments: vec![], environment: environment.clone() };
        let mounts = vec![Mount { path: "/data".into(), read_only: false, source }];
        let command = vec!["$(TOKEN)".into()];
        let spec =
            ContainerSpec { id: "a".into(), image: "app".into(), command, environment, mounts, ..Default::default() };
        let pod = of(&options, &spec, PullSecrets::default()).unwrap().0.spec;
        let text = pod.to_string().replace("hostname", "");
        assert!(!text.contains("hidden") && !text.contains("\"host"), "{pod}");
        assert_eq!(pod["terminationGracePeriodSeconds"], 305);
        assert_eq!(pod["initContainers"][1]["securityContext"]["runAsGroup"], SIDECAR_GROUP);
        assert_eq!(pod["automountServiceAccountToken"], false);
        assert_eq!(pod["containers"][0]["command"][0], "$$(TOKEN)");
        assert_eq!(pod["containers"][0]["imagePullPolicy"], "Always");
        for container in [&pod["containers"][0], &pod["initContainers"][0], &pod["initContainers"][1]] {
            assert_eq!(container["securityContext"]["capabilities"]["drop"][0], "ALL");
            assert_eq!(container["resources"]["limits"]["memory"], "1073741824");
        }
    }

    fn pod_of(spec: ContainerSpec) -> Value {
        let spec = ContainerSpec { id: "a".into(), image: "app".into(), ..spec };
        of(&KubernetesOptions::default(), &spec, PullSecrets::default()).unwrap().0.spec
    }

    /// Returns the volume that the program has at this path.
    fn volume_at<'a>(pod: &'a Value, path: &str) -> Option<&'a Value> {
        let mount = pod["containers"][0]["volumeMounts"].as_array()?.iter().find(|mount| mount["mountPath"] == path)?;
        pod["volumes"].as_array()?.iter().find(|volume| volume["name"] == mount["name"] && mount["readOnly"] != true)
    }

    #[test]
    fn home_is_writable_and_starts_with_the_files_of_the_image() {
        let usual = pod_of(ContainerSpec::default());
        assert_eq!(usual["containers"][0]["env"][0], json!({ "name": "HOME", "value": "/tmp" }));
        assert_eq!(usual["initContainers"], json!([]));

        let environment = BTreeMap::from([("HOME".to_owned(), "/home/agent".to_owned())]);
        let named = pod_of(ContainerSpec { environment: environment.clone(), ..Default::default() });
        let copier = &named["initContainers"][1];
        assert_eq!(copier["volumeMounts"][1]["name"], volume_at(&named, "/home/agent").unwrap()["name"]);
        assert!(copier["command"].to_string().ends_with(r#""/home/agent","/.conclave-copy/copy","--or-empty"]"#));

        let mounts = vec![Mount { path: "/home".into(), read_only: false, source: Source::Empty }];
        assert_eq!(
            volume_at(&pod_of(ContainerSpec { environment, mounts, ..Default::default() }), "/home/agent"),
            None
        );
    }

    #[test]
    fn unlisted_image_gets_no_pod_even_with_a_login_or_as_a_mount() {
        let image = || "hub.test/private:1".to_owned();
        let usual = || ContainerSpec { id: "a".into(), image: "app".into(), ..Default::default() };
        let source = Source::Image { image: image(), subpath: String::new() };
        for spec in [
            ContainerSpec { image: image(), credentials: vec![Default::default()], ..usual() },
            ContainerSpec { mounts: vec![Mount { path: "/a".into(), read_only: true, source }], ..usual() },
        ] {
            let refusal = of(&KubernetesOptions::default(), &spec, PullSecrets::default()).err();
            assert!(matches!(refusal, Some(BackendError::NoImage { .. })), "{refusal:?}");
        }
    }

    #[test]
    fn shared_memory_is_as_large_as_the_memory() {
        let pod = pod_of(ContainerSpec::default());
        assert_eq!(
            volume_at(&pod, "/dev/shm").unwrap()["emptyDir"],
            json!({ "medium": "Memory", "sizeLimit": "1073741824" })
        );
    }

    #[test]
    fn only_a_deferred_host_name_keeps_the_pod_from_being_ready() {
        let gates = |defers_host_name| {
            pod_of(ContainerSpec { defers_host_name, ..Default::default() })["readinessGates"].take()
        };
        assert_eq!([false, true].map(gates), [Value::Null, json!([{ "conditionType": ANNOUNCED }])]);
    }
}
