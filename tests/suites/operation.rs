//! Tests operating the binary: its output, persistence, refusal of bad settings, and shutdown.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use conclave_client::Session;
use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{Cluster, binary, free_address};
use conclave_tests::site::{Need, enclosed};
use conclave_workload::patience::eventually;
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};

/// Maximum time for which writes may stall when a leader's host is stopped gracefully.
const PAUSE_LIMIT: Duration = Duration::from_millis(1_500);

/// A running `conclave dev`, and the values from its startup message.
struct Dev {
    child: Child,
    /// The data folder named in the startup message.
    folder: PathBuf,
    address: String,
    token: String,
    /// The shell commands that the startup message suggests, beginning with its `export` line.
    commands: Vec<String>,
}

impl Dev {
    async fn start(arguments: &[&str]) -> Result<Dev> {
        let mut command = Command::new(binary()?);
        command.args(["dev", "--listen", "127.0.0.1:0"]).args(arguments);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("standard output")?).lines();
        let mut greeting = Vec::new();
        loop {
            let line = lines.next_line().await?;
            let line = line.with_context(|| format!("it ended after {greeting:?}"))?;
            if line.starts_with("Ctrl-C") {
                break;
            }
            greeting.push(line);
        }
        let value = |key: &str| {
            let found = greeting.iter().find_map(|line| line.trim().strip_prefix(key));
            found.map(|value| value.trim().to_owned()).with_context(|| format!("no {key} in {greeting:?}"))
        };
        let folder = greeting[0].split_once("data in ").context("no data folder")?.1.into();
        let (address, token) = (value("address")?, value("token")?);
        ensure!(value("project")? == "default", "{greeting:?}");
        let commands = greeting.iter().map(|line| line.trim());
        let commands = commands.filter(|line| line.starts_with("export ") || line.starts_with("conclave "));
        let commands = commands.map(str::to_owned).collect();
        Ok(Dev { child, folder, address, token, commands })
    }

    /// Sends SIGTERM and checks that the process exits successfully.
    async fn stop(mut self) -> Result<()> {
        let pid = self.child.id().context("it has ended already")?.to_string();
        ensure!(Command::new("kill").args(["-TERM", &pid]).status().await?.success(), "kill -TERM {pid}");
        let status = self.child.wait().await?;
        ensure!(status.success(), "it ended with {status}");
        Ok(())
    }

    /// Runs a `conclave` command against this cluster and returns its output.
    async fn run(&self, arguments: &[&str]) -> Result<String> {
        let environment = [("CONCLAVE_ADDRESS", self.address.as_str()), ("CONCLAVE_TOKEN", self.token.as_str())];
        let output = Command::new(binary()?).args(arguments).envs(environment).output().await?;
        printed(&output)
    }
}

fn printed(output: &Output) -> Result<String> {
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {errors}", output.status);
    Ok(String::from_utf8(output.stdout.clone())?)
}

/// Runs a `conclave` command that must fail, and returns its error output.
async fn refusal(arguments: &[&str], environment: &[(&str, &str)]) -> Result<String> {
    let output = Command::new(binary()?).args(arguments).envs(environment.iter().copied()).output().await?;
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(!output.status.success(), "conclave {arguments:?} was not refused: {errors}");
    ensure!(!errors.contains("panicked"), "{errors}");
    Ok(errors)
}

/// A shell that runs a long-lived command until the test interrupts it.
struct Terminal {
    shell: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Terminal {
    fn open(mut shell: Command) -> Result<Terminal> {
        // Give the shell its own process group, as a terminal does. A SIGINT to that group then reaches both the shell
        // and the command that it runs.
        let mut shell =
            shell.process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let lines = BufReader::new(shell.stdout.take().context("standard output")?).lines();
        Ok(Terminal { shell, lines })
    }

    /// Reads output until a line contains all of `parts`.
    async fn until(&mut self, parts: &[&str]) -> Result<()> {
        self.read_until_any_alternative_matches(&[parts]).await
    }

    /// Reads output until a line contains all parts of one alternative. Prints the lines, which a failed test shows.
    async fn read_until_any_alternative_matches(&mut self, alternatives: &[&[&str]]) -> Result<()> {
        eprintln!("waiting for {alternatives:?}");
        loop {
            let line = self.lines.next_line().await?.with_context(|| format!("it ended before {alternatives:?}"))?;
            eprintln!("  {line}");
            if alternatives.iter().any(|parts| parts.iter().all(|part| line.contains(part))) {
                return Ok(());
            }
        }
    }

    async fn interrupt(mut self) -> Result<()> {
        let group = format!("-{}", self.shell.id().context("it has ended already")?);
        ensure!(Command::new("kill").args(["-INT", "--", &group]).status().await?.success(), "kill -INT {group}");
        self.shell.wait().await?;
        Ok(())
    }
}

/// Starts `conclave dev` with its output in a file, and waits for the greeting.
async fn start_dev_into_a_file(home: &Path, flags: &[&str]) -> Result<Child> {
    let log = tempfile::NamedTempFile::new()?;
    let mut command = Command::new(binary()?);
    command.args(["dev", "--ephemeral", "--hosts=1", "--shards=1"]).args(flags);
    command.env_clear().env("HOME", home).env("TMPDIR", home);
    let child = command.stdin(Stdio::null()).stdout(log.reopen()?).kill_on_drop(true).spawn()?;
    let greeted = || async { says(&std::fs::read_to_string(&log)?, &["CONCLAVE_TOKEN=", "Ctrl-C"]) };
    eventually("the greeting", greeted).await?;
    Ok(child)
}

#[test]
fn dev_with_its_output_in_a_file_writes_a_context_only_at_the_default_address() {
    enclosed(&[Need::Isolation], Duration::from_secs(180), || async {
        let home = TempDir::new()?;
        let _of_a_test = start_dev_into_a_file(home.path(), &["--listen=127.0.0.1:7081"]).await?;
        ensure!(!home.path().join(".config").exists(), "the cluster of a test has written a context");

        let _of_the_user = start_dev_into_a_file(home.path(), &[]).await?;
        let mut create = Command::new(binary()?);
        create.args(["rooms", "create", "first-room"]).env_clear().env("HOME", home.path());
        says(&printed(&create.output().await?)?, &["rooms/first-room"])
    });
}

#[tokio::test]
async fn commands_suggested_by_conclave_dev_run_successfully() -> Result<()> {
    within(async {
        let dev = Dev::start(&["--ephemeral"]).await?;
        ensure!(dev.folder.exists(), "{} does not exist", dev.folder.display());
        let [export, watch, post, attach] = dev.commands.as_slice() else {
            anyhow::bail!("not an export and three commands: {:?}", dev.commands);
        };
        let bin = TempDir::new()?;
        symlink(std::path::absolute(binary()?)?, bin.path().join("conclave"))?;
        let path = format!("{}:{}", bin.path().display(), std::env::var("PATH")?);
        let typed = |command: &str| {
            // Restore the default handling of SIGINT. If a script started the tests in the background, the test process
            // ignores SIGINT, and its children would ignore it too.
            let mut shell = Command::new("env");
            shell.args(["--default-signal=INT", "sh", "-c", &format!("{export}\n{command}")]).env("PATH", &path);
            shell
        };
        let mut watching = Terminal::open(typed(watch))?;
        watching.until(&["rooms/my-room"]).await?;
        watching.until(&["live"]).await?;
        says(&printed(&typed(post).output().await?)?, &["REVISION", "durable"])?;
        watching.until(&["dev", "durable", "hello, room"]).await?;
        let status = || async { says(&printed(&typed("conclave status").output().await?)?, &["HOST", "serving"]) };
        eventually("a serving host", status).await?;
        let mut attached = Terminal::open(typed(attach))?;
        attached.until(&["dev", "user"]).await?;
        // If the leader changes, the watcher gets a snapshot of all participants instead of the events that it missed.
        // Accept either output.
        watching.read_until_any_alternative_matches(&[&["dev  attached"], &["snapshot", "dev"]]).await?;
        let runs =
            || async { says(&printed(&typed("conclave runs list").output().await?)?, &["my-room", "participant"]) };
        eventually("the run that the worker starts", runs).await?;
        attached.interrupt().await?;
        watching.read_until_any_alternative_matches(&[&["dev  detached"], &["snapshot", "nobody"]]).await?;
        watching.interrupt().await?;
        let folder = dev.folder.clone();
        eprintln!("stopping the cluster");
        dev.stop().await?;
        ensure!(!folder.exists(), "{} was left behind", folder.display());
        Ok(())
    })
    .await
}

#[tokio::test]
async fn data_survives_a_restart_and_its_folder_is_refused_with_the_settings_of_another_cluster() -> Result<()> {
    within(async {
        let folder = TempDir::new()?;
        let data = folder.path().join("data");
        let data_flag = data.to_str().context("a path")?;
        let dev = Dev::start(&["--data", data_flag]).await?;
        ensure!(dev.folder == data, "it named {}", dev.folder.display());
        dev.run(&["rooms", "create", "kept", "--metadata", "colour=green"]).await?;
        let texts = ["--text", "one", "--text", "two", "--text", "three"];
        dev.run(&[&["room", "queue", "send", "kept", "jobs"], &texts[..]].concat()).await?;
        dev.stop().await?;

        let other_count = refusal(&["dev", "--data", data_flag, "--hosts", "1"], &[]).await?;
        says(&other_count, &["holds a cluster of 3 hosts", "--hosts is 1", "--hosts 3"])?;
        check_folder_is_refused_with_other_cluster_settings(&data).await?;

        let dev = Dev::start(&["--data", data_flag]).await?;
        says(&dev.run(&["rooms", "get", "kept"]).await?, &["colour", "green"])?;
        let received = dev.run(&["room", "queue", "receive", "kept", "jobs", "--max-items", "10"]).await?;
        let bodies: Vec<usize> = ["one", "two", "three"].iter().filter_map(|body| received.find(body)).collect();
        ensure!(bodies.len() == 3 && bodies.is_sorted(), "not the items as they were sent: {received}");
        dev.stop().await
    })
    .await
}

/// Checks that a host refuses to start if its cluster settings differ from those recorded in its data folder. `data` is
/// the folder of a stopped `conclave dev` cluster.
async fn check_folder_is_refused_with_other_cluster_settings(data: &Path) -> Result<()> {
    let plan: Value = serde_json::from_str(&std::fs::read_to_string(data.join("dev.json"))?)?;
    let token = plan["cluster_token"].as_str().context("a token")?;
    let hosts: Vec<&str> = plan["hosts"].as_array().context("hosts")?.iter().filter_map(Value::as_str).collect();
    let (all, first) = (hosts.join(","), hosts[0]);
    let host = data.join("host-0");
    let host = host.to_str().context("a path")?;
    let start = |hosts: &str, token: &str, listen: &str| {
        let arguments =
            ["host", "--data", host, "--initial-hosts", hosts, "--cluster-token", token, "--listen", listen];
        arguments.map(str::to_owned)
    };
    let refused = async |arguments: &[String]| {
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        refusal(&arguments, &[]).await
    };
    let other_token = refused(&start(&all, "another-cluster-token", first)).await?;
    says(&other_token, &["belongs to a cluster with another token", host])?;
    ensure!(!other_token.contains(token), "the refusal tells the token");
    let other_founders = refused(&start(first, token, first)).await?;
    says(&other_founders, &["was started as host 1 of the initial hosts", &all, host])?;
    let unlisted = refused(&start(&hosts[1..].join(","), token, first)).await?;
    says(&unlisted, &["is not in cluster.initial_hosts", "its data folder is that of a founding host"])?;
    let store = data.join("host-0/store");
    let store = store.to_str().context("a path")?;
    let foreign = ["host", "--data", store, "--initial-hosts", first, "--cluster-token", token, "--listen", first];
    says(&refusal(&foreign, &[]).await?, &["holds files but no Conclave identity"])
}

#[tokio::test]
async fn conclave_dev_with_one_host_can_send_and_receive_items() -> Result<()> {
    within(async {
        let dev = Dev::start(&["--ephemeral", "--hosts", "1", "--shards", "4"]).await?;
        dev.run(&["rooms", "create", "small"]).await?;
        dev.run(&["room", "queue", "send", "small", "jobs", "--text", "alone"]).await?;
        let received = dev.run(&["room", "queue", "receive", "small", "jobs", "--wait", "5s", "--ack"]).await?;
        says(&received, &["alone"])?;
        dev.stop().await
    })
    .await
}

#[tokio::test]
async fn conflicting_or_misspelled_options_are_refused_with_a_hint() -> Result<()> {
    within(async {
        let folder = TempDir::new()?;
        let path = |name: &str| folder.path().join(name).to_str().map(str::to_owned).context("a path");
        let data = path("data")?;
        let both = refusal(&["dev", "--data", &data, "--ephemeral"], &[]).await?;
        says(&both, &["--data and --ephemeral are both given", "keep one of them"])?;
        says(&refusal(&["dev", "--ephemeral", "--hosts", "2"], &[]).await?, &["--hosts", "1 or 3"])?;
        let public = refusal(&["dev", "--ephemeral", "--listen", "0.0.0.0:0"], &[]).await?;
        says(&public, &["loopback", "conclave gateway"])?;

        let config = path("conclave.toml")?;
        std::fs::write(&config, "[host]\nlisten = \"127.0.0.1:0\"\nadvertize = \"127.0.0.1:1\"\n")?;
        let misspelt = refusal(&["host", "--config", &config, "--data", &data], &[]).await?;
        says(&misspelt, &["no option host.advertize", "line 3", "the nearest is advertise in [host]"])?;
        std::fs::write(&config, "[gatway]\nlisten = \"127.0.0.1:0\"\n")?;
        says(&refusal(&["gateway", "--config", &config], &[]).await?, &["[gatway]", "the nearest is [gateway]"])?;
        let variable = refusal(&["gateway"], &[("CONCLAVE_GATEWAY_LISTN", "127.0.0.1:0")]).await?;
        says(&variable, &["gateway.listn", "the nearest is CONCLAVE_GATEWAY_LISTEN"])?;

        let token = ["--cluster-token", "a-token-of-enough-bytes"];
        let open = ["gateway", "--listen", "0.0.0.0:0", "--hosts", "127.0.0.1:1", token[0], token[1]];
        says(&refusal(&open, &[]).await?, &["reachable from other machines", "insecure"])?;
        let short = ["gateway", "--listen", "127.0.0.1:0", "--hosts", "127.0.0.1:1", "--cluster-token", "short"];
        says(&refusal(&short, &[]).await?, &["cluster.token", "16 to 1024 bytes"])?;
        let unborn = ["host", "--listen", "127.0.0.1:0", "--data", &data, token[0], token[1]];
        says(&refusal(&unborn, &[]).await?, &["knows no cluster yet", "--initial-hosts", "--join"])?;
        let absent = free_address()?;
        let unlisted = [&unborn[..], &["--initial-hosts", &absent]].concat();
        says(&refusal(&unlisted, &[]).await?, &["is not in cluster.initial_hosts", "a cluster to join"])?;
        Ok(())
    })
    .await
}

#[tokio::test]
async fn version_command_prints_release_commit_and_data_format() -> Result<()> {
    within(async {
        let output = printed(&Command::new(binary()?).arg("version").output().await?)?;
        let lines: Vec<&str> = output.lines().collect();
        let [version, commit, format] = lines.as_slice() else { anyhow::bail!("not three lines: {output}") };
        says(version, &["conclave ", env!("CARGO_PKG_VERSION")])?;
        ensure!(commit.strip_prefix("commit ").is_some_and(|commit| !commit.is_empty()), "{commit}");
        let format = format.strip_prefix("data format ").context("no data format")?;
        ensure!(format.parse::<u32>().is_ok_and(|format| format > 0), "{format}");
        Ok(())
    })
    .await
}

/// Number of requests that the SIGTERM test below keeps in flight on its session.
const IN_FLIGHT: usize = 32;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sigterm_hands_over_leadership_without_breaking_sessions() -> Result<()> {
    within(async {
        let mut cluster = Cluster::start(3, 4).await?;
        let client = cluster.client_with_room("sender", "busy").await?;
        let session = Session::open(&client, "rooms/busy").await?;
        let leader = cluster.leader_of("busy").await?;

        let (mut answered_at, mut pause) = (Instant::now(), Duration::ZERO);
        let mut replies = FuturesOrdered::new();
        let mut sent = 0_u64;
        let mut answered = 0_u64;
        // Keep sending until the host has exited, and for a while longer. The extra time lets the test see the pause in
        // the replies if the exit causes an election.
        let mut stopping = Box::pin(async { cluster.stop_host(leader).await.map(|()| Instant::now()) });
        let mut stopped_at = None;
        while stopped_at.is_none_or(|at: Instant| at.elapsed() < PAUSE_LIMIT) {
            while replies.len() < IN_FLIGHT {
                sent += 1;
                let items = vec![NewItem { body: sent.to_string().into(), ..Default::default() }];
                let parent = "rooms/busy/queues/jobs".into();
                replies.push_back(session.send_items(SendItemsRequest { parent, items, ..Default::default() }));
            }
            tokio::select! {
                Some(reply) = replies.next() => {
                    let reply = reply.with_context(|| format!("item {}", answered + 1))?;
                    answered += 1;
                    pause = pause.max(answered_at.elapsed());
                    answered_at = Instant::now();
                    ensure!(reply.first_item == answered, "item {} instead of {answered}", reply.first_item);
                }
                // Stop the host only after the first frames have been answered.
                stopped = &mut stopping, if stopped_at.is_none() && answered > 100 => stopped_at = Some(stopped?),
            }
        }
        drop(stopping);
        ensure!(pause < PAUSE_LIMIT, "the session paused {pause:?}\n{}", cluster.last_lines(20));
        ensure!(session.resumes() == 0, "the client's own stream was lost");
        let successor = cluster.leader_of("busy").await?;
        ensure!(successor != leader, "host {leader} has ended and still leads");
        while let Some(reply) = replies.next().await {
            reply?;
        }
        session.close().await;
        cluster.start_host(leader)?;
        cluster.client_with_room("sender", "afterwards").await?;
        ensure!(cluster.panics().is_empty(), "{:?}", cluster.panics());
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn host_stops_cleanly_although_a_caller_keeps_its_connection_open_and_is_silent() -> Result<()> {
    /// The first bytes that an HTTP/2 client sends: the preface and an empty frame of settings.
    const HTTP2_OPENING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    within(async {
        let mut cluster = Cluster::start(1, 1).await?;
        cluster.client_with_room("caller", "ready").await?;
        let mut silent = TcpStream::connect(cluster.host_address(0)).await?;
        silent.write_all(HTTP2_OPENING).await?;
        silent.read_u8().await.context("the host did not accept the connection")?;
        cluster.stop_host(0).await.with_context(|| cluster.host_log(0))?;
        let log = cluster.host_log(0);
        ensure!(log.contains("closing connections that are still open"), "the caller did not delay the stop: {log}");
        Ok(())
    })
    .await
}
