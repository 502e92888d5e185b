use std::path::{Path, PathBuf};

use super::*;

/// The smallest environment that a host starts with.
const HOST: [(&str, &str); 1] = [("CONCLAVE_CLUSTER_TOKEN", "correct-horse-battery")];
const GATEWAY: [(&str, &str); 2] =
    [("CONCLAVE_CLUSTER_TOKEN", "correct-horse-battery"), ("CONCLAVE_GATEWAY_HOSTS", "127.0.0.1:7100")];

fn variables(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Loads a host's configuration from the TOML text `file`, the variables in `environment`, and `flags`. The required
/// cluster token variable is added automatically.
fn host(file: &str, environment: &[(&str, &str)], flags: HostFlags) -> Result<HostConfig, ConfigError> {
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "conclave.toml", file);
    let mut flags = flags;
    flags.config = Some(path);
    load_host(&flags, &[variables(&HOST), variables(environment)].concat())
}

fn host_config_error_message(file: &str, environment: &[(&str, &str)], flags: HostFlags) -> String {
    let text = host(file, environment, flags).unwrap_err().to_string();
    // Remove the temporary folder's path from the error message, because the path differs in each test run.
    let folder = std::env::temp_dir().display().to_string();
    match text.split_once(&format!("{folder}/")) {
        Some((before, after)) => format!("{before}{}", after.split_once('/').map_or(after, |(_, rest)| rest)),
        None => text,
    }
}

fn write(folder: &Path, name: &str, text: &str) -> PathBuf {
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    path
}

fn token(text: &str) -> ClusterToken {
    text.parse().unwrap()
}

fn address(text: &str) -> Address {
    text.parse().unwrap()
}

#[test]
fn host_config_with_only_a_token_uses_the_defaults() {
    let config = load_host(&HostFlags::default(), &variables(&HOST)).unwrap();
    assert_eq!(config.listen, Address::loopback(7100));
    assert_eq!(config.bootstrap, Bootstrap::default());
    assert_eq!((config.cluster.shards, config.cluster.project.as_str()), (128, "default"));
    assert_eq!(config.cluster.token, token("correct-horse-battery"));
    let timings = config.cluster.timings;
    let ms = [timings.heartbeat, timings.election_min, timings.election_max].map(|time| time.as_millis());
    assert_eq!(ms, [300, 600, 900]);
    assert_eq!(config.log_bounds, LogBounds::DEFAULT);
}

#[test]
fn flags_win_over_variables_and_variables_over_the_file() {
    let file = "[cluster]\nshards = 2\n\n[host]\nzone = \"file\"\nlog = \"error\"\n";
    let environment = [("CONCLAVE_HOST_ZONE", "variable"), ("CONCLAVE_HOST_LOG", "warn")];
    let flags = HostFlags::default().with(&options::HOST_ZONE, "flag");
    let config = host(file, &environment, flags).unwrap();
    assert_eq!((config.cluster.shards, config.log.as_str(), config.zone.as_str()), (2, "warn", "flag"));
}

#[test]
fn unknown_toml_key_error_gives_the_line_and_the_most_similar_option() {
    assert_eq!(
        host_config_error_message("[host]\nzone = \"a\"\nlistne = \"127.0.0.1:1\"\n", &[], HostFlags::default()),
        "there is no option host.listne, set in conclave.toml line 3; the nearest is listen in [host]"
    );
    assert_eq!(
        host_config_error_message("\n[host]\nshards = 4\n", &[], HostFlags::default()),
        "there is no option host.shards, set in conclave.toml line 3; the nearest is shards in [cluster]"
    );
    assert_eq!(
        host_config_error_message("[gatway]\n", &[], HostFlags::default()),
        "there is no option table [gatway], set in conclave.toml line 1; the nearest is [gateway]"
    );
}

#[test]
fn unknown_environment_variable_error_suggests_the_most_similar_name() {
    assert_eq!(
        host_config_error_message("", &[("CONCLAVE_HOST_ADVERTIZE", "a:1")], HostFlags::default()),
        "there is no option host.advertize, set by the variable CONCLAVE_HOST_ADVERTIZE; the nearest is \
         CONCLAVE_HOST_ADVERTISE"
    );
    let gateway = [variables(&GATEWAY), variables(&[("CONCLAVE_GATEWAY_TOKEN", "x")])].concat();
    let error = load_gateway(&GatewayFlags::default(), &gateway).unwrap_err().to_string();
    assert!(error.ends_with("the nearest is CONCLAVE_CLUSTER_TOKEN"), "{error}");
}

#[test]
fn unrelated_and_kubernetes_service_variables_are_ignored() {
    let environment = [
        ("CONCLAVE_ADDRESS", "http://127.0.0.1:7080"),
        ("CONCLAVE_HOST_SERVICE_HOST", "10.0.0.1"),
        ("CONCLAVE_HOST_SERVICE_PORT_GRPC", "7100"),
        ("CONCLAVE_HOST_PORT", "tcp://10.0.0.1:7100"),
        ("CONCLAVE_HOST_PORT_7100_TCP_ADDR", "10.0.0.1"),
        ("PATH", "/bin"),
    ];
    assert!(host("", &environment, HostFlags::default()).is_ok());
}

#[test]
fn groups_per_host_in_a_file_are_a_number_or_a_text() {
    for (value, expected) in [("2", Some(2)), ("'2'", Some(2)), ("'per-shard'", None)] {
        let config = host(&format!("[cluster]\ngroups_per_host = {value}\n"), &[], HostFlags::default());
        assert_eq!(config.unwrap().cluster.groups_per_host, expected);
    }
}

#[test]
fn error_for_an_invalid_value_names_the_field_the_value_its_source_and_the_allowed_range() {
    assert_eq!(
        host_config_error_message("[cluster]\nshards = 3\n", &[], HostFlags::default()),
        "cluster.shards is \"3\", set in conclave.toml line 2, but must be a power of two from 1 to 4096"
    );
    assert_eq!(
        host_config_error_message("[cluster]\nshards = \"4\"\n", &[], HostFlags::default()),
        "cluster.shards is \"\\\"4\\\"\", set in conclave.toml line 2, but must be a whole number without quotes"
    );
    assert_eq!(
        host_config_error_message("", &[("CONCLAVE_CLUSTER_HEARTBEAT_MS", "1")], HostFlags::default()),
        "cluster.heartbeat_ms is \"1\", set by the variable CONCLAVE_CLUSTER_HEARTBEAT_MS, but must be milliseconds \
         from 10 to 60000"
    );
    let flags = HostFlags::default().with(&options::CLUSTER_PROJECT, "No");
    assert!(
        host_config_error_message("", &[], flags)
            .starts_with("cluster.project is \"No\", set by the flag --project, but must be")
    );
}

#[test]
fn a_file_that_is_not_toml_is_refused_with_its_line() {
    let error = host_config_error_message("[host]\nzone = \n", &[], HostFlags::default());
    assert!(error.starts_with("conclave.toml line 2 is not TOML: "), "{error}");
    let mut flags = HostFlags::default();
    flags.config = Some(PathBuf::from("/nowhere/conclave.toml"));
    let error = load_host(&flags, &variables(&HOST)).unwrap_err().to_string();
    assert!(error.starts_with("cannot read the configuration file /nowhere/conclave.toml: "), "{error}");
}

#[test]
fn cluster_token_is_hidden_in_errors_and_debug_output() {
    let error = load_host(&HostFlags::default(), &variables(&[("CONCLAVE_CLUSTER_TOKEN", "short")])).unwrap_err();
    assert!(!error.to_string().contains("short"), "{error}");
    let config = load_host(&HostFlags::default(), &variables(&HOST)).unwrap();
    assert!(!format!("{config:?}").contains("horse"));
}

#[test]
fn exactly_one_of_token_and_token_file_is_required() {
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "token", "from-a-file-of-its-own\n").display().to_string();
    let from_file = variables(&[("CONCLAVE_CLUSTER_TOKEN_FILE", &path)]);
    assert_eq!(load_host(&HostFlags::default(), &from_file).unwrap().cluster.token, token("from-a-file-of-its-own"));
    let both = [variables(&HOST), from_file].concat();
    assert!(load_host(&HostFlags::default(), &both).unwrap_err().to_string().ends_with("keep one of them"));
    assert!(load_host(&HostFlags::default(), &[]).unwrap_err().to_string().starts_with("cluster.token is not set"));
}

#[test]
fn non_loopback_listen_address_requires_the_insecure_option() {
    let open = [("CONCLAVE_HOST_LISTEN", "10.0.0.1:7100")];
    assert!(host_config_error_message("", &open, HostFlags::default()).contains("set host.insecure"));
    let meant = [open[0], ("CONCLAVE_HOST_INSECURE", "true")];
    assert!(host("", &meant, HostFlags::default()).is_ok_and(|config| config.insecure));
    let gateway = [variables(&GATEWAY), variables(&[("CONCLAVE_GATEWAY_LISTEN", "0.0.0.0:7080")])].concat();
    let error = load_gateway(&GatewayFlags::default(), &gateway).unwrap_err().to_string();
    assert!(error.contains("set gateway.insecure"), "{error}");
}

#[test]
fn wildcard_listen_address_requires_an_advertised_address() {
    let everywhere = [("CONCLAVE_HOST_LISTEN", "0.0.0.0:7100"), ("CONCLAVE_HOST_INSECURE", "true")];
    assert!(host_config_error_message("", &everywhere, HostFlags::default()).starts_with("host.advertise is not set"));
    let told = [everywhere[0], everywhere[1], ("CONCLAVE_HOST_ADVERTISE", "10.0.0.1:7100")];
    assert_eq!(host("", &told, HostFlags::default()).unwrap().advertise, Some(address("10.0.0.1:7100")));
}

#[test]
fn other_hosts_list_merges_initial_and_join_hosts_and_omits_duplicates_and_this_host() {
    let file = "[cluster]\ninitial_hosts = [\"a:1\", \"b:1\"]\n";
    let config = host(file, &[("CONCLAVE_HOST_JOIN", "b:1,c:1")], HostFlags::default()).unwrap();
    assert_eq!(config.bootstrap.initial_hosts, [address("a:1"), address("b:1")]);
    assert_eq!(config.bootstrap.other_hosts("a:1"), ["b:1", "c:1"]);
}

#[test]
fn replica_move_options_have_the_same_defaults_as_the_cluster_and_raft_crates() {
    let cluster = host("", &[], HostFlags::default()).unwrap().cluster;
    let balance = conclave_cluster::BalanceOptions::default();
    assert_eq!(cluster.replace_after, balance.replace_after);
    assert_eq!(cluster.balance_leaders_after, balance.balance_leaders_after);
    assert_eq!(cluster.copy_bytes_per_second, conclave_raft::RaftOptions::default().snapshot_bytes_per_second);
}

#[test]
fn move_options_accept_off_and_refuse_values_out_of_range() {
    let file = "[cluster]\nreplace_after = \"off\"\nbalance_leaders_after = \"1s\"\ncopy_mib_per_second = 4096\n";
    let cluster = host(file, &[], HostFlags::default()).unwrap().cluster;
    assert_eq!((cluster.replace_after, cluster.balance_leaders_after), (None, Some(Duration::from_secs(1))));
    assert_eq!(cluster.copy_bytes_per_second, 4 << 30);
    let error = |variable, value| host_config_error_message("", &[(variable, value)], HostFlags::default());
    for value in ["999ms", "8761h", "0", "never", ""] {
        let error = error("CONCLAVE_CLUSTER_REPLACE_AFTER", value);
        assert!(error.ends_with("must be a whole number with a unit, from 1s to 8760h, or off"), "{error}");
    }
    for value in ["0", "4097", "32MiB"] {
        let error = error("CONCLAVE_CLUSTER_COPY_MIB_PER_SECOND", value);
        assert!(error.ends_with("must be MiB per second from 1 to 4096"), "{error}");
    }
}

#[test]
fn inconsistent_raft_timings_are_rejected() {
    for timings in ["heartbeat_ms = 400\n", "election_max_ms = 600\n", "election_min_ms = 1000\n"] {
        let error = host_config_error_message(&format!("[cluster]\n{timings}"), &[], HostFlags::default());
        assert!(error.contains("do not fit together"), "{error}");
    }
}

#[test]
fn gateway_config_requires_hosts() {
    let config = load_gateway(&GatewayFlags::default(), &variables(&GATEWAY)).unwrap();
    assert_eq!((config.listen, config.reflection, config.page), (Address::loopback(7080), false, false));
    let without = variables(&GATEWAY[..1]);
    assert_eq!(
        load_gateway(&GatewayFlags::default(), &without).unwrap_err().to_string(),
        "gateway.hosts is not set: set [gateway] hosts, CONCLAVE_GATEWAY_HOSTS or --hosts"
    );
}

#[test]
fn token_audience_is_optional_and_must_not_be_empty() {
    let audience = |environment: &[(&str, &str)]| {
        let environment = [variables(&GATEWAY), variables(environment)].concat();
        load_gateway(&GatewayFlags::default(), &environment).map(|config| config.token_audience)
    };
    assert_eq!(audience(&[]), Ok(None));
    assert_eq!(audience(&[("CONCLAVE_GATEWAY_TOKEN_AUDIENCE", "studio")]), Ok(Some("studio".to_owned())));
    assert!(audience(&[("CONCLAVE_GATEWAY_TOKEN_AUDIENCE", "")]).is_err());
}

fn dev_flags() -> crate::flags::DevFlags {
    use clap::Parser;
    match crate::flags::Cli::parse_from(["conclave", "dev"]).command {
        crate::flags::Command::Dev(flags) => flags,
        other => panic!("another command: {other:?}"),
    }
}

#[test]
fn dev_config_without_flags_uses_the_defaults() {
    let config = load_dev(&dev_flags()).unwrap();
    assert_eq!((config.hosts, config.shards), (3, 16));
    assert_eq!(config.listen, Address::loopback(7080));
    assert_eq!(config.data, DevDataLocation::Folder(PathBuf::from("conclave-data")));
}

#[test]
fn dev_config_requires_one_or_three_hosts_and_a_loopback_address() {
    for (hosts, valid) in [("1", true), ("3", true), ("0", false), ("2", false), ("4", false)] {
        assert_eq!(
            load_dev(&crate::flags::DevFlags { hosts: hosts.to_owned(), ..dev_flags() }).is_ok(),
            valid,
            "{hosts}"
        );
    }
    let open = crate::flags::DevFlags { listen: "0.0.0.0:7080".to_owned(), ..dev_flags() };
    assert!(load_dev(&open).unwrap_err().to_string().contains("a loopback address"));
    let both = crate::flags::DevFlags { data: Some("x".into()), ephemeral: true, ..dev_flags() };
    assert!(load_dev(&both).unwrap_err().to_string().ends_with("keep one of them"));
}

#[test]
fn edges_are_open_to_anyone_and_call_loopback_only_in_dev_or_if_configured() {
    let gateway = |environment: &[(&str, &str)]| {
        load_gateway(&GatewayFlags::default(), &[variables(&GATEWAY), variables(environment)].concat())
    };
    let openings = |edges: EdgesConfig| {
        [edges.outgoing.allows([127, 0, 0, 1].into()), edges.parc_anyone_creates, edges.parc_anyone_reads]
    };
    assert_eq!(openings(gateway(&[]).unwrap().edges), [false; 3]);
    assert_eq!(openings(load_dev(&dev_flags()).unwrap().edges), [true; 3]);
    let set =
        [("CONCLAVE_GATEWAY_OUTGOING_ALLOW", "private, loopback"), ("CONCLAVE_GATEWAY_PARC_ANYONE_READS", "true")];
    assert_eq!(openings(gateway(&set).unwrap().edges), [true, false, true]);
    for (name, value) in [("outgoing_allow", "all"), ("mirror_mib", "0"), ("parc_rooms_per_minute", "-1")] {
        let error = gateway(&[(&format!("CONCLAVE_GATEWAY_{}", name.to_uppercase()), value)]).unwrap_err();
        assert!(error.to_string().contains(name), "{error}");
    }
}

#[test]
fn mesh_claim_ttl_defaults_to_30_minutes_and_must_be_2_seconds_to_24_hours() {
    let gateway = |environment: &[(&str, &str)]| {
        let environment = [variables(&GATEWAY), variables(environment)].concat();
        load_gateway(&GatewayFlags::default(), &environment).map(|config| config.edges.mesh_claim_ttl.as_secs())
    };
    let both_roles = |text: &str| {
        let dev = load_dev(&crate::flags::DevFlags { mesh_claim_ttl: text.to_owned(), ..dev_flags() });
        [gateway(&[("CONCLAVE_GATEWAY_MESH_CLAIM_TTL", text)]), dev.map(|config| config.edges.mesh_claim_ttl.as_secs())]
    };
    assert_eq!((gateway(&[]), load_dev(&dev_flags()).unwrap().edges.mesh_claim_ttl.as_secs()), (Ok(1_800), 1_800));
    assert_eq!(both_roles("2s"), [Ok(2), Ok(2)]);
    assert_eq!(both_roles("24h"), [Ok(86_400), Ok(86_400)]);
    for refused in ["1999ms", "86401s", "30", ""].into_iter().flat_map(both_roles) {
        let error = refused.unwrap_err().to_string();
        assert!(error.ends_with("must be a whole number with a unit, from 2s to 24h"), "{error}");
    }
}

#[test]
fn sample_config_with_its_options_uncommented_is_valid_for_host_and_gateway() {
    let sample = sample();
    let values = sample.lines().map(|line| match line.strip_prefix('#') {
        Some(option) if !option.is_empty() && !option.starts_with(' ') => option.to_owned(),
        _ => line.to_owned(),
    });
    // Drop `token_file`, because it conflicts with the sample's `token`.
    let chosen: Vec<String> =
        values.filter(|line| !line.starts_with("token_file") && !line.starts_with("next_token_file")).collect();
    let folder = tempfile::tempdir().unwrap();
    let path = write(folder.path(), "conclave.toml", &chosen.join("\n"));
    let mut flags = HostFlags::default();
    flags.config = Some(path.clone());
    assert_eq!(load_host(&flags, &[]).unwrap().cluster.token, token("change-me-everywhere"));
    let mut flags = GatewayFlags::default();
    flags.config = Some(path);
    assert_eq!(load_gateway(&flags, &[]).unwrap().hosts.len(), 3);
}

#[test]
fn sample_configuration_matches_the_committed_one() {
    // Read the package's path at run time, not at compile time with `env!`. If checkouts share a target directory, the
    // compile-time path may point to another checkout.
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&package).join("../../../deploy/conclave.toml");
    if std::env::var_os("CONCLAVE_REWRITE").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, sample()).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == sample(), "deploy/conclave.toml is out of date: run `cargo xtask fix`");
}
