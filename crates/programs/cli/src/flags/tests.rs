use clap::CommandFactory;

use super::*;
use crate::config::options;

fn parse(line: &str) -> Result<Cli, clap::Error> {
    crate::grammar::Parsed::new(line.split(' ').map(Into::into).collect())?.finish(&[])
}

#[test]
fn clap_definition_passes_debug_assert() {
    Cli::command().debug_assert();
}

#[test]
fn every_host_and_gateway_option_has_a_flag() {
    let command = Cli::command();
    for spec in options::ALL {
        let roles: &[&str] = match spec.section {
            options::Section::Cluster if spec.name == "object_store" => &["gateway", "worker"],
            options::Section::Cluster => &["host"],
            options::Section::Host => &["host"],
            options::Section::Gateway => &["gateway"],
            options::Section::Tables => &["tables"],
            options::Section::Containers => &["gateway", "worker"],
            options::Section::Worker => &["worker"],
        };
        for role in roles {
            let role = command.find_subcommand(role).unwrap();
            let has_flag = role.get_arguments().any(|argument| argument.get_long() == Some(spec.flag));
            assert!(has_flag, "{} has no flag --{} in {}", spec.field(), spec.flag, role.get_name());
        }
    }
}

#[test]
fn every_host_and_gateway_flag_sets_an_option() {
    let flags = |role: &str| {
        let command = Cli::command();
        let role = command.find_subcommand(role).unwrap();
        role.get_arguments().filter_map(|flag| flag.get_long()).filter(|flag| *flag != "config").count()
    };
    let line = "conclave host --cluster-token=a --cluster-token-file=a --initial-hosts=a --shards=a --project=a \
                --heartbeat-ms=a --election-min-ms=a --election-max-ms=a --version-interval-s=a --listen=a --advertise=a \
                --data=a --join=a --zone=a --insecure --log=a --log-format=a --compact-after-entries=a --keep-log-entries=a \
                --node-tls-cert=a --node-tls-key=a --node-tls-ca=a --node-tls-mode=a --probe-listen=a \
                --replace-after=a --balance-leaders-after=a --copy-mib-per-second=a --disk-reserve-mib=a \
                --shard-files-gib=a --groups-per-host=a --next-token-file=a --memory-mib=a";
    let Command::Host(host) = parse(&line.split_whitespace().collect::<Vec<_>>().join(" ")).unwrap().command else {
        panic!("another command")
    };
    assert_eq!(host.given().len(), flags("host"));

    let line = "conclave gateway --cluster-token=a --cluster-token-file=a --listen=a --hosts=a --insecure=false \
                --next-token-file=a --route-domains=a --backup-repository=a --backup-key-file=a \
                --reflection --page --metrics --token-audience=a --object-store=a --log=a --log-format=a \
                --node-tls-cert=a --node-tls-key=a --node-tls-ca=a --node-tls-mode=a --probe-listen=a \
                --tls-cert=a --tls-key=a --tls-client-ca=a --tls-accept-plain --mesh-claim-ttl=a --outgoing-allow=a \
                --mirror-mib=a --parc-project=a --parc-anyone-creates --parc-anyone-reads --parc-rooms-per-minute=a \
                --openai-memory-models=a --openai-embedding-model=a \
                --containers --container-gateway-url=a --container-gateway-ca=a --container-smtp=a \
                --container-images=a --container-memory-mib=a --container-cpu-millis=a --container-processes=a \
                --container-socket=a --container-folder=a --container-namespace=a --container-sidecar-image=a \
                --container-server-version=a --container-allowed-images=a --container-capabilities=a \
                --container-max-memory-mib=a --container-max-cpu-millis=a --container-sidecar-pull-secrets=a \
                --container-pod-spec=a --container-keep-awake=a --container-packet-filter --route-login-url=a \
                --openai-url=a --openai-key=a --anthropic-url=a --anthropic-key=a --livekit-url=a --livekit-key=a \
                --smtp-listen=a --smtp-tls-cert=a --smtp-tls-key=a --mail-domains=a --mail-relay=a --mail-per-hour=a \
                --mail-relay-connections=a --model-drain=a --idle-timeout=a --memory-mib=a \
                --livekit-secret=a --meshagent-tool-timeout=a";
    let Command::Gateway(gateway) = parse(&line.split_whitespace().collect::<Vec<_>>().join(" ")).unwrap().command
    else {
        panic!("another command")
    };
    let given = gateway.given();
    assert_eq!(given.len(), flags("gateway"));
    let value = |name: &str| given.iter().find(|(spec, _)| spec.name == name).map(|(_, text)| text.as_str());
    assert_eq!((value("insecure"), value("reflection")), (Some("false"), Some("true")));
    assert_eq!(value("page"), Some("true"));
}

#[test]
fn command_lines_from_the_readme_are_accepted() {
    for line in [
        "conclave rooms create my-room",
        "conclave rooms watch my-room",
        "conclave rooms watch my-room --topic documents --topic queues --after-revision 7 --limit 3 --output json",
        "conclave rooms update my-room --max-messages 1000 --max-message-bytes 1048576 --max-message-age 24h",
        "conclave room messaging post my-room --text hello",
        "conclave room messaging post my-room --type chat --json {} --file a --header a=b --output json",
        "conclave room messaging follow my-room --after-revision 9 --until-live",
        "conclave room messaging follow my-room --count 2",
        "conclave room messaging send my-room --to ann --to bob#phone --text hello",
        "conclave room messaging broadcast my-room --text hello",
        "conclave room messaging listen my-room --as dev#cli --limit 1",
        "conclave room messaging list my-room",
        "conclave room sync list my-room --output json",
        "conclave room sync show my-room notes/a.md",
        "conclave room sync show my-room notes/a.md --version 7",
        "conclave room sync show my-room notes/a.md /board/cards/0 --version 7",
        "conclave room sync patch my-room notes/a.md []",
        "conclave room sync versions my-room notes/a.md",
        "conclave room sync save my-room notes/a.md",
        "conclave room sync save my-room notes/a.md draft",
        "conclave room sync diff my-room notes/a.md 7",
        "conclave room sync diff my-room notes/a.md 7 9",
        "conclave room sync restore my-room notes/a.md 7",
        "conclave room sync restore my-room notes/a.md --time 2026-03-01T09:30:00Z",
        "conclave room sync delete-version my-room notes/a.md 7",
        "conclave room sync create my-room notes/a.md",
        "conclave room sync push my-room notes/a.md --update-file a --update-file b --no-create",
        "conclave room sync follow my-room notes/a.md --until-live",
        "conclave room sync rename my-room notes/a.md notes/b.md",
        "conclave room sync delete my-room notes/b.md",
        "conclave room participants list my-room",
        "conclave room participants watch my-room --until-live",
        "conclave room participants attach my-room",
        "conclave room participants attach my-room --name dev#2 --role agent --attribute a=b --lease 10s --replace",
        "conclave rooms update my-room --metadata a=b --annotation c=d=e",
        "conclave rooms delete my-room --etag 4",
        "conclave rooms list --output json",
        "conclave dev --hosts 1 --ephemeral",
        "conclave version",
        "conclave status --moves --output json",
        "conclave node list --all --output json",
        "conclave node drain host-3 10.0.0.4:7100 --no-wait",
        "conclave node remove host-3 --if-known --timeout 10m --hosts 127.0.0.1:1",
        "conclave node resume host-3 --if-known",
        "conclave token create --hosts 127.0.0.1:1,127.0.0.1:2 --cluster-token sixteen-bytes-ok --name ann --role agent --scope rooms.list",
        "conclave leader --cluster-token sixteen-bytes-ok --room my-room",
    ] {
        assert!(parse(line).is_ok(), "{line}: {:?}", parse(line).err());
    }
}

#[test]
fn invalid_command_lines_are_rejected_by_the_parser() {
    for line in [
        "conclave rooms create My_Room",
        "conclave rooms watch my-room --topic everything",
        "conclave rooms watch my-room --limit 0",
        "conclave rooms update my-room --max-messages 0",
        "conclave room messaging post my-room",
        "conclave room messaging send my-room --text hello",
        "conclave room sync show my-room a//b",
        "conclave room sync push my-room a",
        "conclave room sync restore my-room a",
        "conclave room sync restore my-room a 7 --time 2026-03-01T09:30:00Z",
        "conclave room sync restore my-room a --time yesterday",
        "conclave room sync restore my-room a --time 2026-03-01T09:30:00",
        "conclave room participants attach my-room --attribute novalue",
        "conclave rooms list --page-size 0",
        "conclave rooms update my-room --metadata novalue",
        "conclave host --shard 4",
        "conclave status --moves --shards",
        "conclave node drain",
        "conclave node remove host-3 --no-wait",
        "conclave node remove host-3 --timeout 10",
        "conclave token create --cluster-token short --name ann",
        "conclave leader --cluster-token sixteen-bytes-ok --cluster-token-file f --room my-room",
    ] {
        assert!(parse(line).is_err(), "{line}");
    }
}

mod access;
mod queue;
mod state;
