//! The container's side of [`conclave_containers::helper`].

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Result;
use conclave_client::Client;
use conclave_containers::SyncPass;
use conclave_containers::helper::{API, Answer, TASKS, Task};
use conclave_network::{Connection, Dial, Dialing, Network};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::spawn_blocking;

use crate::verbs::open_mounted;

pub async fn serve(sockets: PathBuf) -> Result<()> {
    std::env::set_current_dir(&sockets)?;
    let listener = UnixListener::bind(TASKS)?;
    fs::set_permissions(TASKS, Permissions::from_mode(0o666))?;
    let mut orphaned = spawn_blocking(|| File::open(".")?.lock());
    let mut signal = Box::pin(crate::roles::shutdown_signal());
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(answer(accepted?.0))),
            _ = &mut orphaned => break,
            _ = &mut signal => break,
        }
    }
    let _ = fs::remove_dir_all(sockets);
    // Running passes must stop at once, because their process no longer holds its locks.
    std::process::exit(0)
}

async fn answer(mut stream: UnixStream) -> Result<()> {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    let mut kept = None;
    while let Some(line) = lines.next_line().await? {
        let mut work = kept.take().map_or_else(|| open(&line), Ok)?;
        let (result, work) = spawn_blocking(move || (work(), work)).await?;
        kept = Some(work);
        let answer: Answer = result.map_err(Into::into);
        writer.write_all(format!("{}\n", serde_json::to_string(&answer)?).as_bytes()).await?;
    }
    Ok(())
}

fn open(task: &str) -> Result<SyncPass> {
    Ok(match serde_json::from_str(task)? {
        Task::Sync { token, folder } => {
            let client = Client::connect_lazy_over(&Network::Other(Arc::new(Gateway)), "gateway:80")?;
            open_mounted(client.with_request_ids().with_token(&token)?, folder)
        }
        Task::Remove(path) => {
            Box::new(move || fs::remove_dir_all(&path).map_err(|error| tonic::Status::from(error).into()))
        }
    })
}

struct Gateway;

impl Dial for Gateway {
    fn dial(&self, _: &str) -> Dialing {
        Box::pin(async { Ok(Box::new(UnixStream::connect(API).await?) as Box<dyn Connection>) })
    }
}
