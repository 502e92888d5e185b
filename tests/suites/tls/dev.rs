//! Runs `conclave dev --tls` and the commands that it prints.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::binary;
use conclave_workload::patience::eventually;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::tls::tools::printed;

/// A running program whose output the test reads. Dropping the value kills the program.
struct Running {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    fn start(mut command: Command) -> Result<Running> {
        let mut child = command.stdout(Stdio::piped()).stdin(Stdio::null()).kill_on_drop(true).spawn()?;
        let lines = BufReader::new(child.stdout.take().context("no standard output")?).lines();
        Ok(Running { child, lines })
    }

    /// Reads up to the first line that contains `text`, and returns the lines before that line, trimmed.
    async fn read_until(&mut self, text: &str) -> Result<Vec<String>> {
        let mut earlier = Vec::new();
        while let Some(line) = self.lines.next_line().await? {
            if line.contains(text) {
                return Ok(earlier);
            }
            earlier.push(line.trim().to_owned());
        }
        bail!("the program ended before it printed {text:?}")
    }
}

#[tokio::test]
async fn commands_printed_by_dev_with_tls_work_and_its_ca_survives_a_restart() -> Result<()> {
    within(async {
        let folder = TempDir::new()?;
        let data = folder.path().join("data");
        symlink(std::path::absolute(binary()?)?, folder.path().join("conclave"))?;
        let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
        // `exec` replaces the shell with the command, so that killing the child process kills the command itself.
        let typed = |export: &str, command: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("{export}\nexec {command}")]).env("PATH", &path).kill_on_drop(true);
            shell
        };

        let (mut dev, [export, create_and_watch, post, attach]) = start_dev(&data).await?;
        says(&export, &["CONCLAVE_ADDRESS=https://", "CONCLAVE_TLS_CA=", "CONCLAVE_CLUSTER_NODE_TLS_CERT="])?;
        let (create, watch) = create_and_watch.split_once(" && ").context("the first command has one part")?;
        run(typed(&export, create)).await?;
        let mut watching = Running::start(typed(&export, watch))?;
        watching.read_until("live").await?;
        run(typed(&export, &post)).await?;
        watching.read_until("hello, room").await?;
        Running::start(typed(&export, &attach))?.read_until("dev").await?;
        let status = || async { says(&run(typed(&export, "conclave status")).await?, &["serving"]) };
        eventually("a serving host", status).await?;
        let without_ca = run(typed(&export, "env -u CONCLAVE_TLS_CA conclave rooms list")).await;
        ensure!(without_ca.is_err(), "a client that does not trust the CA was served");
        drop(watching);

        let ca = fs::read(data.join("tls/ca.pem"))?;
        dev.child.kill().await?;
        let (mut dev, [export, ..]) = start_dev(&data).await?;
        ensure!(fs::read(data.join("tls/ca.pem"))? == ca, "the restart has replaced the CA");
        says(&run(typed(&export, "conclave rooms get my-room")).await?, &["my-room"])?;
        Ok(dev.child.kill().await?)
    })
    .await
}

/// Starts `conclave dev`, and returns the four shell lines that it prints: an `export` line and three `conclave`
/// commands.
async fn start_dev(data: &Path) -> Result<(Running, [String; 4])> {
    let mut command = Command::new(binary()?);
    command.args(["dev", "--tls", "--shards", "2", "--listen", "127.0.0.1:0", "--data"]).arg(data);
    let mut dev = Running::start(command)?;
    let mut commands = dev.read_until("Ctrl-C").await?;
    commands.retain(|line| line.starts_with("export ") || line.starts_with("conclave "));
    let commands = commands.try_into().ok().context("the greeting does not hold an export and three commands")?;
    Ok((dev, commands))
}

async fn run(mut command: Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output().await?;
    ensure!(output.status.success(), "a command ended with {}: {}", output.status, printed(&output));
    Ok(printed(&output))
}
