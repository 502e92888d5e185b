//! Runs the commands of the README, the quick start, and the pages on state, commits and HTTP, as written, against
//! a real cluster. Also runs the quick start with the packaged binary, and tests what `conclave doctor` reports for a
//! wrong setup.
//!
//! Every line of an `sh` block is a command. The `text` block that follows the `sh` block holds the expected output, in
//! which `…` matches text that varies between runs. If an `sh` block starts background commands or stores output in a
//! variable, the whole block runs in one bash process. Only the build commands in [`BUILDS`] are skipped.

mod manual;

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::DeleteEntryRequest;
use conclave_tests::checkout;
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, NodeConfig, binary, free_address};
use conclave_tests::node::report_skipped;
use conclave_workload::patience::eventually;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

/// Commands in the documentation that build or run the project. The test skips them and starts its own cluster.
const BUILDS: [&str; 3] = ["cargo xtask dev", "cargo xtask test", "cargo xtask try"];
/// Script that builds the release archive and the Debian package.
const PACK: &str = "deploy/package/build.sh";

/// An `sh` block and its expected output, which is empty if the page shows none.
#[derive(Debug, Default, PartialEq, Eq)]
struct Step {
    commands: Vec<String>,
    shown: Vec<String>,
}

impl Step {
    /// Returns the commands to run: one per line, or the whole block if its lines need to share a shell.
    fn typed(&self) -> Vec<String> {
        match self.commands.iter().any(|command| command.ends_with('&') || command.contains("=$(")) {
            true => vec![self.commands.join("\n")],
            false => self.commands.clone(),
        }
    }
}

fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut fence = None;
    for line in page.lines() {
        match (fence, line.strip_prefix("```")) {
            (None, Some(language)) => {
                fence = Some(language);
                if language == "sh" {
                    steps.push(Step::default());
                }
            }
            (Some(_), Some(_)) => fence = None,
            (Some("sh"), None) => steps.last_mut().expect("begun by its fence").commands.push(line.to_owned()),
            (Some("text"), None) => {
                if let Some(step) = steps.last_mut() {
                    step.shown.push(line.to_owned());
                }
            }
            _ => {}
        }
    }
    steps
}

/// Runs a command as a terminal does, and returns the lines that it prints.
async fn run_shell_command(command: &str, environment: &[(&str, String)]) -> Result<Vec<String>> {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {command}")]);
    run_and_collect_output_lines(shell, environment).await
}

async fn run_and_collect_output_lines(mut shell: Command, environment: &[(&str, String)]) -> Result<Vec<String>> {
    shell.envs(environment.iter().map(|(key, value)| (key, value)));
    let output = shell.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "it ended with {}: {errors}", output.status);
    Ok(String::from_utf8(output.stdout)?.lines().map(str::to_owned).collect())
}

/// Runs a block of commands in bash as if typed interactively, and returns the output lines. No process that the block
/// starts outlives the bash process.
async fn run_block_in_bash(block: &str, environment: &[(&str, String)]) -> Result<Vec<String>> {
    const AS_A_PERSON: &str = "set -em; shopt -s expand_aliases; alias conclave='setpriv --pdeathsig KILL conclave'";
    const NAME_THE_FAILURE: &str = r#"trap 'echo "failed after $SECONDS s: $BASH_COMMAND" >&2' ERR"#;
    let (folder, block) = (TempDir::new()?, replace_ports_with_free_ones(block)?);
    let mut bash = Command::new("bash");
    let script = format!("{AS_A_PERSON}\n{NAME_THE_FAILURE}\n{block}\nwait");
    bash.args(["-c", &script]).current_dir(&folder).env("TMPDIR", folder.path());
    run_and_collect_output_lines(bash, environment).await
}

/// Replaces the loopback ports in a code block of the manual with free ones, because the documented ports may be in use
/// on a test machine.
fn replace_ports_with_free_ones(block: &str) -> Result<String> {
    const LOOPBACK: &str = "127.0.0.1:";
    let port = |rest: &str| rest.chars().take_while(char::is_ascii_digit).collect::<String>();
    let mut block = block.to_owned();
    for port in block.split(LOOPBACK).skip(1).map(port).collect::<BTreeSet<_>>() {
        block = block.replace(&format!("{LOOPBACK}{port}"), &free_address()?);
    }
    Ok(block)
}

/// Returns the first expected line that is missing from the output or out of order.
fn missing<'a>(printed: &[String], shown: &'a [String]) -> Option<&'a str> {
    let mut printed = printed.iter();
    shown.iter().find(|shown| !printed.any(|printed| line_matches_expected(printed, shown))).map(String::as_str)
}

/// Compares a printed line with an expected one. `…` matches any text, and runs of spaces count as one.
fn line_matches_expected(printed: &str, shown: &str) -> bool {
    let narrow = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (printed, shown) = (narrow(printed), narrow(shown));
    let Some((first, others)) = shown.split_once('…') else { return printed == shown };
    let Some(mut rest) = printed.strip_prefix(first) else { return false };
    let mut parts: Vec<&str> = others.split('…').collect();
    let last = parts.pop().unwrap_or_default();
    for part in parts {
        let Some((_, behind)) = rest.split_once(part) else { return false };
        rest = behind;
    }
    rest.ends_with(last)
}

/// Starts one host and one gateway, both from the binary `program`.
fn start_cluster(program: &Path) -> Result<Cluster> {
    let folder = TempDir::new()?;
    let place = |name: &str| -> Result<NodeConfig> {
        let data = folder.path().join(name);
        Ok(NodeConfig { address: free_address()?, binary: Some(program.to_owned()), data, ..NodeConfig::default() })
    };
    let (host, gateway) = (place("host-0")?, place("gateway")?);
    Cluster::start_with_node_configs(folder, vec![host], gateway, 4)
}

/// Starts a cluster from the binary `program`, and runs all commands of the documentation page at `path` with the same
/// binary.
async fn run_commands_of_docs_page(path: &str, program: &Path) -> Result<()> {
    let program = std::path::absolute(program)?;
    let cluster = start_cluster(&program)?;
    // No documentation page uses this room's name, so the room cannot affect the page's commands.
    create_room_and_wait_for_state(&cluster, "born").await?;
    run_commands_against_cluster(path, &program, &cluster).await
}

/// Runs all commands of a documentation page. First creates the room `first-room`, and waits until the cluster accepts
/// state writes and commits.
async fn run_doc_commands_in_room(path: &str) -> Result<()> {
    let program = std::path::absolute(binary()?)?;
    let cluster = start_cluster(&program)?;
    create_room_and_wait_for_state(&cluster, "first-room").await?;
    run_commands_against_cluster(path, &program, &cluster).await
}

async fn create_room_and_wait_for_state(cluster: &Cluster, room: &str) -> Result<()> {
    let client = cluster.client_with_room("dev", room).await?;
    // A new cluster refuses key-value writes and commits until it has raised its feature level. To wait for that, retry
    // the deletion of an entry that does not exist. This deletion leaves the room unchanged.
    let request = DeleteEntryRequest { name: format!("rooms/{room}/state/absent"), ..Default::default() };
    eventually("a write of state", || async { Ok(client.delete_entry(request.clone()).await?) }).await?;
    Ok(())
}

/// Runs all commands of the manual page at `path` against a running cluster. `program` must be an absolute path.
async fn run_commands_against_cluster(path: &str, program: &Path, cluster: &Cluster) -> Result<()> {
    let steps = steps(&std::fs::read_to_string(checkout::root().join(path))?);
    let bin = TempDir::new()?;
    symlink(program, bin.path().join("conclave"))?;
    let environment = [
        ("PATH", format!("{}:{}", bin.path().display(), std::env::var("PATH")?)),
        ("no_proxy", "*".to_owned()),
        // Set the environment variables that `conclave dev` tells the user to export.
        ("CONCLAVE_GATEWAY_HOSTS", cluster.host_address(0).to_owned()),
        ("CONCLAVE_CLUSTER_TOKEN", CLUSTER_TOKEN.to_owned()),
        ("CONCLAVE_ADDRESS", cluster.address()),
        ("CONCLAVE_TOKEN", cluster.token("dev").await?),
    ];
    let mut typed = 0;
    for step in &steps {
        let mut printed = Vec::new();
        for command in &step.typed() {
            let is_block = command.contains('\n');
            if !is_block && !command.starts_with("conclave ") && !command.starts_with("curl ") {
                let is_known = BUILDS.iter().any(|known| command.starts_with(known));
                ensure!(is_known, "{path}: `{command}` is neither typed nor known to build");
                continue;
            }
            typed += 1;
            let lines = match is_block {
                true => run_block_in_bash(command, &environment).await,
                false => run_shell_command(command, &environment).await,
            };
            printed.extend(lines.with_context(|| format!("{path}: `{command}`"))?);
        }
        if let Some(line) = missing(&printed, &step.shown) {
            anyhow::bail!("{path}: {:?} did not print\n{line}\nbut\n{}", step.commands, printed.join("\n"));
        }
    }
    ensure!(typed > 0, "{path} has no command to type");
    Ok(())
}

#[tokio::test]
async fn the_readme_commands_print_the_documented_output() -> Result<()> {
    within(run_commands_of_docs_page("README.md", &binary()?)).await
}

#[tokio::test]
async fn the_quick_start_commands_print_the_documented_output() -> Result<()> {
    within(run_commands_of_docs_page("docs/quickstart.md", &binary()?)).await
}

#[tokio::test]
async fn commands_in_the_room_state_docs_print_the_documented_output() -> Result<()> {
    within(run_doc_commands_in_room("docs/state.md")).await
}

#[tokio::test]
async fn commands_in_the_commit_docs_print_the_documented_output() -> Result<()> {
    within(run_doc_commands_in_room("docs/commits.md")).await
}

#[tokio::test]
async fn commands_in_the_sql_docs_print_the_documented_output() -> Result<()> {
    within(run_doc_commands_with_tables(&["docs/tables.md"])).await
}

#[tokio::test]
async fn commands_in_the_table_and_memory_docs_print_the_documented_output() -> Result<()> {
    within(run_doc_commands_with_tables(&["docs/table-files.md", "docs/memory.md"])).await
}

async fn run_doc_commands_with_tables(paths: &[&str]) -> Result<()> {
    let program = std::path::absolute(binary()?)?;
    let cluster = start_cluster(&program)?;
    create_room_and_wait_for_state(&cluster, "first-room").await?;
    let _tables = conclave_tests::table_server::TableServer::start(&cluster, &[]).await?;
    for path in paths {
        run_commands_against_cluster(path, &program, &cluster).await?;
    }
    Ok(())
}

#[tokio::test]
async fn commands_in_the_file_docs_print_the_documented_output() -> Result<()> {
    within(run_doc_commands_in_room("docs/files.md")).await
}

#[tokio::test]
async fn curl_commands_in_the_http_docs_print_the_documented_output() -> Result<()> {
    within(run_commands_of_docs_page("docs/http.md", &binary()?)).await
}

#[tokio::test]
async fn the_quick_start_works_with_the_packaged_binary() -> Result<()> {
    let dpkg = Command::new("dpkg-shlibdeps").arg("--version").stdout(Stdio::null()).status().await;
    if let Err(error) = dpkg {
        let reason = anyhow::Error::from(error).context("dpkg-shlibdeps cannot be run");
        report_skipped("the_quick_start_works_with_the_packaged_binary", &reason);
        return Ok(());
    }
    let folder = TempDir::new()?;
    let mut pack = Command::new("sh");
    pack.arg(checkout::root().join(PACK)).arg(std::path::absolute(binary()?)?);
    // A small program stands for conclave-tables, whose unoptimised build would take long to compress.
    pack.arg("/bin/true").arg(checkout::root().join("LICENSE")).arg("test").arg(folder.path());
    // Compress the package with a fast setting. The compression that real releases use takes 45 s of processor time.
    pack.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    let packed = run_and_collect_output_lines(pack, &[]).await.context(PACK)?;
    let [archive, package] = packed.as_slice() else { anyhow::bail!("not an archive and a package: {packed:?}") };

    let unpacked = folder.path().join("unpacked");
    std::fs::create_dir(&unpacked)?;
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--strip-components=1", "--file", archive, "--directory"]).arg(&unpacked);
    run_and_collect_output_lines(tar, &[]).await.context("tar")?;
    let mut held: Vec<_> = std::fs::read_dir(&unpacked)?.map(|entry| Ok(entry?.file_name())).collect::<Result<_>>()?;
    held.sort();
    let expected = ["LICENSE", "README.md", "THIRD-PARTY-LICENSES", "conclave", "conclave-tables"];
    ensure!(held == expected, "the archive holds {held:?}");
    let program = unpacked.join("conclave");
    within(run_commands_of_docs_page("docs/quickstart.md", &program)).await?;
    if conclave_tests::node::require_nodejs().is_ok() {
        conclave_tests::console::run("installed.mjs", &[], &program).await?;
    }

    let root = folder.path().join("root");
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.args(["--extract", package]).arg(&root);
    run_and_collect_output_lines(dpkg, &[]).await.context("dpkg-deb")?;
    for role in ["host", "gateway"] {
        within(check_systemd_unit(&root, role)).await.with_context(|| format!("conclave-{role}.service"))?;
    }
    let is_same = std::fs::read(root.join("usr/bin/conclave"))? == std::fs::read(program)?;
    ensure!(is_same, "the Debian package has another program than the archive");
    Ok(())
}

/// Checks that a systemd unit's command names an installed binary and a configuration that the binary accepts.
async fn check_systemd_unit(root: &Path, role: &str) -> Result<()> {
    let below_root = |path: &str| format!("{}{path}", root.display());
    let unit = std::fs::read_to_string(root.join(format!("usr/lib/systemd/system/conclave-{role}.service")))?;
    let command = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).context("no command")?;
    let words: Vec<&str> = command.split(' ').collect();
    let [program, typed_role, "--config", config] = words[..] else { anyhow::bail!("another command: {command}") };
    // Copy the configuration, with the test's own paths and ports.
    let text = std::fs::read_to_string(below_root(config))?;
    let text = replace_ports_with_free_ones(&text)?.replace("\"/", &format!("\"{}/", root.display()));
    let own = root.join(format!("{role}.toml"));
    std::fs::write(&own, text)?;
    std::fs::write(root.join("etc/conclave/token"), CLUSTER_TOKEN)?;

    let mut doctor = Command::new(below_root(program));
    let output = doctor.args(["doctor", typed_role, "--output", "json", "--config"]).arg(&own).output().await?;
    let findings: Vec<Value> = serde_json::from_slice(&output.stdout)?;
    // Look only at what `conclave doctor` says about the configuration. Its other findings depend on the test machine.
    let accepted = findings.iter().any(|finding| finding["check"] == "configuration" && finding["verdict"] == "ok");
    ensure!(typed_role == role && accepted, "{command}: {findings:?}");
    Ok(())
}

/// Runs `conclave doctor gateway` and returns the names of the checks that found a problem. Also verifies that the
/// command fails if and only if it found a problem.
async fn problems(cluster: &Cluster, token: &str, listen: &str) -> Result<Vec<String>> {
    let hosts = cluster.host_address(0);
    let configuration = ["--hosts", hosts, "--cluster-token", token, "--listen", listen];
    let mut doctor = Command::new(binary()?);
    let output = doctor.args(["doctor", "gateway", "--output", "json"]).args(configuration).output().await?;
    let findings: Vec<Value> = serde_json::from_slice(&output.stdout)?;
    let found = findings.iter().filter(|finding| finding["verdict"] == "problem");
    let found: Vec<String> = found.filter_map(|finding| finding["check"].as_str().map(str::to_owned)).collect();
    ensure!(output.status.success() == found.is_empty(), "it ended with {} after {findings:?}", output.status);
    Ok(found)
}

#[tokio::test]
async fn doctor_reports_a_wrong_token_and_a_port_in_use() -> Result<()> {
    within(async {
        let cluster = Cluster::start(1, 4).await?;
        cluster.client_with_room("dev", "born").await?;
        let (free, running) = (free_address()?, cluster.address().replace("http://", ""));
        for listen in [&free, &running] {
            let found = problems(&cluster, CLUSTER_TOKEN, listen).await?;
            ensure!(found.is_empty(), "it found {found:?} with {listen}");
        }
        let found = problems(&cluster, "the-token-of-another-cluster", &free).await?;
        ensure!(found == ["host"], "of a wrong token it said {found:?}");
        let another = TcpListener::bind("127.0.0.1:0")?;
        let found = problems(&cluster, CLUSTER_TOKEN, &another.local_addr()?.to_string()).await?;
        ensure!(found == ["port"], "of a port that is taken it said {found:?}");
        Ok(())
    })
    .await
}

#[test]
fn the_docs_summary_lists_every_page() -> Result<()> {
    let docs = checkout::root().join("docs");
    let summary = std::fs::read_to_string(docs.join("SUMMARY.md"))?;
    for folder in ["", "adr/", "api/", "design/"] {
        for entry in std::fs::read_dir(docs.join(folder))? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let is_page = name.ends_with(".md") && name != "SUMMARY.md";
            ensure!(
                !is_page || summary.contains(&format!("]({folder}{name})")),
                "docs/SUMMARY.md lacks {folder}{name}"
            );
        }
    }
    Ok(())
}

#[test]
fn markdown_is_parsed_into_commands_and_expected_output() {
    let page = "Type\n```sh\nconclave a\nconclave b\n```\nand see\n```text\none  …\n```\n```toml\n[x]\n```\n```sh\nconclave c\n```\n";
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let first = Step { commands: texts(&["conclave a", "conclave b"]), shown: texts(&["one  …"]) };
    assert_eq!(steps(page), [first, Step { commands: texts(&["conclave c"]), shown: Vec::new() }]);
}

#[test]
fn expected_output_may_use_ellipses_change_spacing_and_omit_lines_but_must_otherwise_match() {
    for shown in ["jobs    1   acked", "jobs … acked", "…", "jobs …", "… 1 …"] {
        assert!(line_matches_expected("jobs  1  acked", shown), "{shown}");
    }
    for shown in ["jobs", "jobs … stale", "… 2 …", "jobs 1 acked …"] {
        assert!(!line_matches_expected("jobs  1  acked", shown), "{shown}");
    }
    let lines = |lines: &[&str]| lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>();
    assert_eq!(missing(&lines(&["a", "b", "c"]), &lines(&["a", "c"])), None);
    assert_eq!(missing(&lines(&["a", "b"]), &lines(&["b", "a"])), Some("a"));
}
