//! Generates the flags of the servers from the options' `Spec`s.

use std::marker::PhantomData;
use std::path::PathBuf;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};

use crate::config::options::{self, Kind, Section, Spec};

const CONFIG: &str = "config";

/// A set of options for which a command has flags.
pub trait Selection {
    /// True if the command also has the flag `--config`.
    const READS_FILE: bool;

    fn contains(spec: &Spec) -> bool;
}

/// Defines a selection, and the type of its flags.
macro_rules! selection {
    ($(#[$doc:meta])* $flags:ident: $name:ident, reads_file = $reads_file:literal, |$spec:ident| $contains:expr) => {
        $(#[$doc])*
        pub type $flags = OptionFlags<$name>;

        #[derive(Debug, Clone, Default)]
        pub struct $name;

        impl Selection for $name {
            const READS_FILE: bool = $reads_file;

            fn contains($spec: &Spec) -> bool {
                $contains
            }
        }
    };
}

selection!(HostFlags: Host, reads_file = true, |spec| {
    matches!(spec.section, Section::Cluster | Section::Host) && !is_object_store(spec)
});
selection!(GatewayFlags: Gateway, reads_file = true, |spec| {
    is_for_clients_of_hosts(spec) || matches!(spec.section, Section::Gateway | Section::Containers)
});
selection!(WorkerFlags: Worker, reads_file = true, |spec| {
    is_for_clients_of_hosts(spec)
        || matches!(spec.section, Section::Worker | Section::Containers)
        || is_named(spec, Section::Gateway, &["outgoing_allow"])
});
selection!(
    /// Flags that `dev` shares with `tables`.
    EngineFlags: Engines, reads_file = false, |spec| spec.section == Section::Tables
);
selection!(
    /// Flags that `dev` shares with `worker`.
    JobsFlags: Jobs, reads_file = false, |spec| {
        is_object_store(spec) || is_named(spec, Section::Worker, &["lease", "run_quiet", "webhook_", "object_grace"])
    }
);
selection!(
    /// Flags that `dev` shares with `gateway` and `worker`.
    ContainerFlags: Containers, reads_file = false, |spec| spec.section == Section::Containers
);
selection!(
    /// Flags of the SMTP server and the relay, which `dev` shares with `gateway`.
    MailFlags: Mail, reads_file = false, |spec| is_named(spec, Section::Gateway, &["smtp_", "mail_"])
);
selection!(
    /// Flags of the model proxy and LiveKit, which `dev` shares with `gateway`.
    ModelFlags: Models, reads_file = false, |spec| {
        is_named(spec, Section::Gateway, &["openai_", "anthropic_", "model_", "livekit_"])
    }
);

fn is_named(spec: &Spec, section: Section, starts: &[&str]) -> bool {
    spec.section == section && starts.iter().any(|start| spec.name.starts_with(start))
}

fn is_object_store(spec: &Spec) -> bool {
    std::ptr::eq(spec, &options::CLUSTER_OBJECT_STORE)
}

/// True for the options of the cluster that gateways and workers read.
fn is_for_clients_of_hosts(spec: &Spec) -> bool {
    is_object_store(spec) || is_named(spec, Section::Cluster, &["token", "next_token", "node_tls_"])
}

/// The flags for the options that `S` selects.
#[derive(Debug, Clone, Default)]
pub struct OptionFlags<S> {
    pub config: Option<PathBuf>,
    values: Vec<(&'static Spec, String)>,
    selection: PhantomData<S>,
}

impl<S: Selection> OptionFlags<S> {
    /// Returns the options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        self.values.clone()
    }

    pub(crate) fn sets(&self, spec: &Spec) -> bool {
        self.values.iter().any(|(given, _)| std::ptr::eq(*given, spec))
    }

    /// Sets an option as its flag would.
    pub(crate) fn with(mut self, spec: &'static Spec, value: impl ToString) -> Self {
        self.values.push((spec, value.to_string()));
        self
    }

    fn specs() -> impl Iterator<Item = &'static Spec> {
        options::ALL.iter().copied().filter(|spec| S::contains(spec))
    }
}

impl<S: Selection> Args for OptionFlags<S> {
    fn augment_args(command: Command) -> Command {
        let config = Arg::new(CONFIG)
            .long(CONFIG)
            .value_name("FILE")
            .env("CONCLAVE_CONFIG")
            .value_parser(value_parser!(PathBuf))
            .help("Configuration file (TOML)");
        command.args(S::READS_FILE.then_some(config)).args(Self::specs().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<S: Selection> FromArgMatches for OptionFlags<S> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let value = |spec: &'static Spec| Some((spec, matches.get_one::<String>(spec.flag)?.clone()));
        Ok(OptionFlags {
            config: if S::READS_FILE { matches.get_one::<PathBuf>(CONFIG).cloned() } else { None },
            values: Self::specs().filter_map(value).collect(),
            selection: PhantomData,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// The default is only part of the help. As clap's default, it would override the file and the variable.
fn flag(spec: &'static Spec) -> Arg {
    let mut help = spec.meaning.trim_end_matches('.').to_owned();
    if spec.is_secret() {
        help += &format!(". Prefer {}", spec.variable());
    }
    if let Some(default) = spec.default.filter(|default| !default.is_empty()) {
        help += &format!(" [default: {default}]");
    }
    let flag = Arg::new(spec.flag).long(spec.flag).value_name(spec.value_name);
    if std::ptr::eq(spec, &options::CONTAINERS_BACKEND) {
        return flag.help(help + ". The flag alone means docker").num_args(0..=1).default_missing_value("docker");
    }
    match spec.kind {
        Kind::Boolean => flag.help(help).num_args(0..=1).require_equals(true).default_missing_value("true"),
        _ => flag.help(help),
    }
}

/// Starts of the names of the flags that concern a table server. The help hides the other flags of a worker.
const SHOWN: [&str; 10] = [
    "config",
    "hosts",
    "cluster-token",
    "next-token",
    "node-tls",
    "probe-listen",
    "log",
    "lease",
    "object-store",
    "tables",
];

#[derive(Debug, Clone, Default, Args)]
#[command(mut_args(hide_unless_relevant))]
pub struct TableServerFlags {
    #[command(flatten)]
    pub node: WorkerFlags,
    #[command(flatten)]
    pub engines: EngineFlags,
}

fn hide_unless_relevant(flag: Arg) -> Arg {
    let is_relevant = flag.get_long().is_some_and(|name| SHOWN.iter().any(|start| name.starts_with(start)));
    flag.hide(!is_relevant)
}
