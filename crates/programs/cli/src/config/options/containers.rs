//! Options of containers.

use super::{Kind, Section, Spec};

pub static CONTAINERS_BACKEND: Spec = Spec {
    section: Section::Containers,
    name: "backend",
    flag: "containers",
    value_name: "BACKEND",
    kind: Kind::Text,
    meaning: "Engine that runs containers: docker (also for Podman) or kubernetes. Without it, none run.",
    default: None,
    example: "docker",
    since: "0.3.0",
};

pub static CONTAINERS_GATEWAY_URL: Spec = Spec {
    section: Section::Containers,
    name: "gateway_url",
    flag: "container-gateway-url",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "URL at which containers reach a gateway. With docker, one on loopback is relayed.",
    default: None,
    example: "http://127.0.0.1:7080",
    since: "0.3.0",
};

pub static CONTAINERS_GATEWAY_CA: Spec = Spec {
    section: Section::Containers,
    name: "gateway_ca",
    flag: "container-gateway-ca",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the CA that containers trust for the gateway's URL.",
    default: None,
    example: "/etc/conclave/ca.crt",
    since: "0.3.0",
};

pub static CONTAINERS_SMTP: Spec = Spec {
    section: Section::Containers,
    name: "smtp",
    flag: "container-smtp",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address at which containers submit mail. Without it, port 587 of the gateway's URL.",
    default: None,
    example: "mail.example.com:587",
    since: "0.3.0",
};

pub static CONTAINERS_IMAGES: Spec = Spec {
    section: Section::Containers,
    name: "images",
    flag: "container-images",
    value_name: "NAME=IMAGE,…",
    kind: Kind::List,
    meaning: "Images that run in place of others, each as NAME=IMAGE.",
    default: None,
    example: "meshagent/cli:default=registry.example.com/agents:1",
    since: "0.3.0",
};

pub static CONTAINERS_MEMORY_MIB: Spec = Spec {
    section: Section::Containers,
    name: "memory_mib",
    flag: "container-memory-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Maximum memory of one container, in MiB.",
    default: Some("1024"),
    example: "1024",
    since: "0.3.0",
};

pub static CONTAINERS_CPU_MILLIS: Spec = Spec {
    section: Section::Containers,
    name: "cpu_millis",
    flag: "container-cpu-millis",
    value_name: "NUMBER",
    kind: Kind::Integer,
    meaning: "Maximum processor time of one container, in thousandths of a core.",
    default: Some("1000"),
    example: "1000",
    since: "0.3.0",
};

pub static CONTAINERS_PROCESSES: Spec = Spec {
    section: Section::Containers,
    name: "processes",
    flag: "container-processes",
    value_name: "NUMBER",
    kind: Kind::Integer,
    meaning: "With docker, the maximum number of processes and threads in one container.",
    default: Some("512"),
    example: "512",
    since: "0.3.0",
};

pub static CONTAINERS_SOCKET: Spec = Spec {
    section: Section::Containers,
    name: "socket",
    flag: "container-socket",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "With docker, the engine's Unix socket. Without it, that of DOCKER_HOST, Docker or Podman.",
    default: None,
    example: "/run/podman/podman.sock",
    since: "0.3.0",
};

pub static CONTAINERS_FOLDER: Spec = Spec {
    section: Section::Containers,
    name: "folder",
    flag: "container-folder",
    value_name: "DIR",
    kind: Kind::Text,
    meaning: "With docker, the folder for the content of mounts, which gateways and workers share.",
    default: None,
    example: "/var/lib/conclave-containers",
    since: "0.3.0",
};

pub static CONTAINERS_NAMESPACE: Spec = Spec {
    section: Section::Containers,
    name: "namespace",
    flag: "container-namespace",
    value_name: "NAME",
    kind: Kind::Text,
    meaning: "With kubernetes, the namespace of the containers' pods.",
    default: None,
    example: "conclave-tenants",
    since: "0.3.0",
};

pub static CONTAINERS_SIDECAR_IMAGE: Spec = Spec {
    section: Section::Containers,
    name: "sidecar_image",
    flag: "container-sidecar-image",
    value_name: "IMAGE",
    kind: Kind::Text,
    meaning: "With kubernetes, the image of Conclave that keeps room files in step.",
    default: None,
    example: "registry.example.com/conclave:0.5.0",
    since: "0.3.0",
};

pub static CONTAINERS_SERVER_VERSION: Spec = Spec {
    section: Section::Containers,
    name: "server_version",
    flag: "container-server-version",
    value_name: "TAG",
    kind: Kind::Text,
    meaning: "Text that replaces {SERVER_VERSION} in the names of images.",
    default: Some("0.31.4"),
    example: "0.31.4",
    since: "0.4.0",
};

pub static CONTAINERS_ALLOWED_IMAGES: Spec = Spec {
    section: Section::Containers,
    name: "allowed_images",
    flag: "container-allowed-images",
    value_name: "NAME,…",
    kind: Kind::List,
    meaning: "Images that projects may fetch or push, each as NAME, PREFIX/* or either with =PROJECT. Without it, \
              Docker's official images, MeshAgent's, those of containers.images and, except on Podman, localhost/*.",
    default: None,
    example: "docker.io/*",
    since: "0.4.0",
};

pub static CONTAINERS_MAX_MEMORY_MIB: Spec = Spec {
    section: Section::Containers,
    name: "max_memory_mib",
    flag: "container-max-memory-mib",
    value_name: "MIB",
    kind: Kind::Integer,
    meaning: "Most memory in MiB that a container may ask for. Without it, memory_mib.",
    default: None,
    example: "4096",
    since: "0.4.0",
};

pub static CONTAINERS_MAX_CPU_MILLIS: Spec = Spec {
    section: Section::Containers,
    name: "max_cpu_millis",
    flag: "container-max-cpu-millis",
    value_name: "NUMBER",
    kind: Kind::Integer,
    meaning: "Most thousandths of a core that a container may ask for. Without it, cpu_millis.",
    default: None,
    example: "4000",
    since: "0.4.0",
};

pub static CONTAINERS_CAPABILITIES: Spec = Spec {
    section: Section::Containers,
    name: "capabilities",
    flag: "container-capabilities",
    value_name: "SET",
    kind: Kind::Text,
    meaning: "With docker, the capabilities of containers: none, or usual for programs that change users.",
    default: Some("none"),
    example: "none",
    since: "0.4.0",
};

pub static CONTAINERS_SIDECAR_PULL_SECRETS: Spec = Spec {
    section: Section::Containers,
    name: "sidecar_pull_secrets",
    flag: "container-sidecar-pull-secrets",
    value_name: "NAME,…",
    kind: Kind::List,
    meaning: "With kubernetes, the pull secrets of sidecar_image, in Conclave's own namespace.",
    default: None,
    example: "registry",
    since: "0.4.0",
};

pub static CONTAINERS_POD_SPEC: Spec = Spec {
    section: Section::Containers,
    name: "pod_spec",
    flag: "container-pod-spec",
    value_name: "JSON",
    kind: Kind::Text,
    meaning: "With kubernetes, further fields of each pod as JSON, such as nodeSelector and tolerations.",
    default: None,
    example: "{}",
    since: "0.4.0",
};

pub static CONTAINERS_KEEP_AWAKE: Spec = Spec {
    section: Section::Containers,
    name: "keep_awake",
    flag: "container-keep-awake",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Longest time for which a container that a user starts keeps its room's run active: 1s to 720h.",
    default: Some("24h"),
    example: "24h",
    since: "0.5.0",
};

pub static CONTAINERS_PACKET_FILTER: Spec = Spec {
    section: Section::Containers,
    name: "packet_filter",
    flag: "container-packet-filter",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "With docker, keep containers from private addresses that gateway.outgoing_allow does not list.",
    default: Some("true"),
    example: "true",
    since: "0.5.0",
};
