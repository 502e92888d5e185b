//! Defines all configuration options. Each option has one `Spec`, which the configuration loader uses to read the
//! option's value.
//!
//! An option can be set in three ways:
//! - in the TOML file, as `name` under `[section]`;
//! - by the environment variable `CONCLAVE_SECTION_NAME`;
//! - by the command-line flag that its `Spec` names.

mod cluster;
mod containers;
mod disk;
mod edges;
mod files;
mod gateway;
mod host;
mod mail;
mod models;
mod moves;
mod table_server;
mod tls;
mod worker;

pub use cluster::*;
pub use containers::*;
pub use disk::*;
pub use edges::*;
pub use files::*;
pub use gateway::*;
pub use host::*;
pub use mail::*;
pub use models::*;
pub use moves::*;
pub use table_server::*;
pub use tls::*;
pub use worker::*;

/// A section of the configuration file, such as `[host]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Section {
    /// Options that are equal on every node of a cluster.
    Cluster,
    /// Options that apply to one host, and may differ between hosts.
    Host,
    /// Options of a single gateway.
    Gateway,
    /// Options of a single worker.
    Worker,
    /// Options of a single table server.
    Tables,
    /// Options that are equal on all gateways and workers.
    Containers,
}

impl Section {
    pub const ALL: [Section; 6] =
        [Section::Cluster, Section::Host, Section::Gateway, Section::Worker, Section::Tables, Section::Containers];

    pub fn name(self) -> &'static str {
        match self {
            Section::Cluster => "cluster",
            Section::Host => "host",
            Section::Gateway => "gateway",
            Section::Worker => "worker",
            Section::Tables => "tables",
            Section::Containers => "containers",
        }
    }

    /// Returns a sentence for the sample configuration and the reference page.
    pub fn description(self) -> &'static str {
        match self {
            Section::Cluster => {
                "The same on every node, except its certificate. Gateways and workers read the token, TLS and object_store."
            }
            Section::Host => "One host: it holds replicas.",
            Section::Containers => "The engine for containers: the same on all gateways and workers.",
            Section::Gateway => "One gateway: the stateless node that clients connect to.",
            Section::Tables => {
                "One table server. It takes its hosts, probe port, lease and log from the worker's section."
            }
            Section::Worker => "One worker: it runs jobs. It also obeys gateway.outgoing_allow.",
        }
    }

    pub fn named(name: &str) -> Option<Section> {
        Section::ALL.into_iter().find(|section| section.name() == name)
    }

    /// Returns the prefix of this section's environment variables.
    pub fn variable_prefix(self) -> String {
        format!("CONCLAVE_{}_", self.name().to_uppercase())
    }
}

/// TOML type of an option's value. In environment variables and flags, every value is text and lists are
/// comma-separated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    Integer,
    IntegerOrText,
    Boolean,
    List,
}

#[derive(Debug)]
pub struct Spec {
    pub section: Section,
    pub name: &'static str,
    /// Flag name without the leading hyphens.
    pub flag: &'static str,
    /// Name of the flag's value in the help.
    pub value_name: &'static str,
    pub kind: Kind,
    /// Description of the option: its meaning, unit and range.
    pub meaning: &'static str,
    pub default: Option<&'static str>,
    /// Value to show in the sample configuration if the option has no default.
    pub example: &'static str,
    /// Version that introduced the option.
    pub since: &'static str,
}

impl Spec {
    /// Returns `section.name`, the name used in error messages.
    pub fn field(&self) -> String {
        format!("{}.{}", self.section.name(), self.name)
    }

    pub fn variable(&self) -> String {
        format!("{}{}", self.section.variable_prefix(), self.name.to_uppercase())
    }

    /// True if the value must not appear in messages.
    pub fn is_secret(&self) -> bool {
        [&CLUSTER_TOKEN, &GATEWAY_MAIL_RELAY]
            .into_iter()
            .chain(PROVIDER_SECRETS)
            .any(|secret| std::ptr::eq(self, secret))
    }
}

/// All options, in the order of the sample configuration.
pub static ALL: &[&Spec] = &[
    &CLUSTER_TOKEN,
    &CLUSTER_TOKEN_FILE,
    &CLUSTER_NEXT_TOKEN_FILE,
    &CLUSTER_INITIAL_HOSTS,
    &CLUSTER_SHARDS,
    &CLUSTER_GROUPS_PER_HOST,
    &CLUSTER_PROJECT,
    &CLUSTER_HEARTBEAT_MS,
    &CLUSTER_ELECTION_MIN_MS,
    &CLUSTER_ELECTION_MAX_MS,
    &CLUSTER_VERSION_INTERVAL_S,
    &CLUSTER_REPLACE_AFTER,
    &CLUSTER_BALANCE_LEADERS_AFTER,
    &CLUSTER_COPY_MIB_PER_SECOND,
    &CLUSTER_DISK_RESERVE_MIB,
    &CLUSTER_SHARD_FILES_GIB,
    &CLUSTER_OBJECT_STORE,
    &CLUSTER_NODE_TLS_CERT,
    &CLUSTER_NODE_TLS_KEY,
    &CLUSTER_NODE_TLS_CA,
    &CLUSTER_NODE_TLS_MODE,
    &HOST_LISTEN,
    &HOST_ADVERTISE,
    &HOST_DATA,
    &HOST_JOIN,
    &HOST_ZONE,
    &HOST_COMPACT_AFTER_ENTRIES,
    &HOST_KEEP_LOG_ENTRIES,
    &HOST_MEMORY_MIB,
    &HOST_PROBE_LISTEN,
    &HOST_INSECURE,
    &HOST_LOG,
    &HOST_LOG_FORMAT,
    &GATEWAY_LISTEN,
    &GATEWAY_HOSTS,
    &GATEWAY_TLS_CERT,
    &GATEWAY_TLS_KEY,
    &GATEWAY_TLS_CLIENT_CA,
    &GATEWAY_TLS_ACCEPT_PLAIN,
    &GATEWAY_PROBE_LISTEN,
    &GATEWAY_INSECURE,
    &GATEWAY_REFLECTION,
    &GATEWAY_PAGE,
    &GATEWAY_METRICS,
    &GATEWAY_TOKEN_AUDIENCE,
    &GATEWAY_IDLE_TIMEOUT,
    &GATEWAY_MEMORY_MIB,
    &GATEWAY_MESH_CLAIM_TTL,
    &GATEWAY_OUTGOING_ALLOW,
    &GATEWAY_ROUTE_DOMAINS,
    &GATEWAY_ROUTE_LOGIN_URL,
    &GATEWAY_BACKUP_REPOSITORY,
    &GATEWAY_BACKUP_KEY_FILE,
    &GATEWAY_MIRROR_MIB,
    &GATEWAY_MESHAGENT_TOOL_TIMEOUT,
    &GATEWAY_OPENAI_URL,
    &GATEWAY_OPENAI_KEY,
    &GATEWAY_ANTHROPIC_URL,
    &GATEWAY_ANTHROPIC_KEY,
    &GATEWAY_MODEL_DRAIN,
    &GATEWAY_OPENAI_MEMORY_MODELS,
    &GATEWAY_OPENAI_EMBEDDING_MODEL,
    &GATEWAY_LIVEKIT_URL,
    &GATEWAY_LIVEKIT_KEY,
    &GATEWAY_LIVEKIT_SECRET,
    &GATEWAY_SMTP_LISTEN,
    &GATEWAY_SMTP_TLS_CERT,
    &GATEWAY_SMTP_TLS_KEY,
    &GATEWAY_MAIL_DOMAINS,
    &GATEWAY_MAIL_RELAY,
    &GATEWAY_MAIL_PER_HOUR,
    &GATEWAY_MAIL_RELAY_CONNECTIONS,
    &GATEWAY_PARC_PROJECT,
    &GATEWAY_PARC_ANYONE_CREATES,
    &GATEWAY_PARC_ANYONE_READS,
    &GATEWAY_PARC_ROOMS_PER_MINUTE,
    &GATEWAY_LOG,
    &GATEWAY_LOG_FORMAT,
    &WORKER_HOSTS,
    &WORKER_PROBE_LISTEN,
    &WORKER_LEASE,
    &WORKER_RUN_QUIET,
    &WORKER_OBJECT_GRACE,
    &WORKER_WEBHOOK_TIMEOUT,
    &WORKER_WEBHOOK_RETRIES,
    &WORKER_LOG,
    &WORKER_LOG_FORMAT,
    &TABLES_PROGRAM,
    &TABLES_CACHE,
    &TABLES_TIME_LIMIT,
    &TABLES_MEMORY_MIB,
    &TABLES_MAX_ROOMS,
    &CONTAINERS_BACKEND,
    &CONTAINERS_GATEWAY_URL,
    &CONTAINERS_GATEWAY_CA,
    &CONTAINERS_SMTP,
    &CONTAINERS_IMAGES,
    &CONTAINERS_MEMORY_MIB,
    &CONTAINERS_CPU_MILLIS,
    &CONTAINERS_PROCESSES,
    &CONTAINERS_SOCKET,
    &CONTAINERS_FOLDER,
    &CONTAINERS_NAMESPACE,
    &CONTAINERS_SIDECAR_IMAGE,
    &CONTAINERS_SERVER_VERSION,
    &CONTAINERS_ALLOWED_IMAGES,
    &CONTAINERS_MAX_MEMORY_MIB,
    &CONTAINERS_MAX_CPU_MILLIS,
    &CONTAINERS_CAPABILITIES,
    &CONTAINERS_KEEP_AWAKE,
    &CONTAINERS_PACKET_FILTER,
    &CONTAINERS_SIDECAR_PULL_SECRETS,
    &CONTAINERS_POD_SPEC,
];

pub fn find(section: Section, name: &str) -> Option<&'static Spec> {
    ALL.iter().copied().find(|spec| spec.section == section && spec.name == name)
}

/// Returns the option that the user most likely meant by the unknown `name` in `section`. Prefers an option with
/// exactly that name in another section. If there is none, returns the option in `section` with the most similar name.
pub fn nearest(section: Section, name: &str) -> &'static Spec {
    let name = name.to_lowercase();
    let misplaced = ALL.iter().copied().find(|spec| spec.name == name || spec.flag.replace('-', "_") == name);
    let likeness = |spec: &Spec| (strsim::normalized_damerau_levenshtein(spec.name, &name) * 1_000.0) as u32;
    let own = ALL.iter().copied().filter(|spec| spec.section == section);
    misplaced.or_else(|| own.max_by_key(|spec| likeness(spec))).unwrap_or(&CLUSTER_TOKEN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_can_be_looked_up_by_name_and_has_a_unique_environment_variable() {
        let mut variables: Vec<String> = ALL.iter().copied().map(Spec::variable).collect();
        for &spec in ALL {
            assert!(std::ptr::eq(find(spec.section, spec.name).unwrap(), spec), "{}", spec.field());
            assert!(spec.default.is_none_or(|default| default == spec.example), "{}", spec.field());
        }
        variables.sort();
        variables.dedup();
        assert_eq!(variables.len(), ALL.len());
        assert_eq!(CLUSTER_TOKEN_FILE.variable(), "CONCLAVE_CLUSTER_TOKEN_FILE");
    }

    #[test]
    fn misspelt_option_suggests_the_intended_one() {
        for (section, given, meant) in [
            (Section::Host, "listne", "host.listen"),
            (Section::Host, "shards", "cluster.shards"),
            (Section::Host, "cluster_token", "cluster.token"),
            (Section::Cluster, "hearbeat_ms", "cluster.heartbeat_ms"),
            (Section::Gateway, "host", "gateway.hosts"),
            (Section::Gateway, "reflect", "gateway.reflection"),
        ] {
            assert_eq!(nearest(section, given).field(), meant, "{given}");
        }
    }
}
