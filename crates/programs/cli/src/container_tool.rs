//! `conclave container-tool`: the small programs that the back ends run in containers.

mod copy;
mod helper;
mod sidecar;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use conclave_containers::{FILTERED, PacketFilter, REACHED, UNREACHED, toolbox};
use tokio::net::TcpStream;

use crate::verbs::print;

const REACH_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Subcommand)]
pub enum Tool {
    /// Sync and remove the folders of containers for the process that owns the sockets
    Files { sockets: PathBuf },
    /// Print whether HOST:PORT accepts a connection
    Reach { address: String },
    /// Install the packet filter of containers, given as JSON
    Filter { rules: String },
    /// Copy this program and its libraries to the toolbox
    Install,
    /// Copy a file or folder of this image
    Copy {
        from: PathBuf,
        to: PathBuf,
        /// Make an empty folder if the image has none there that can be read
        #[arg(long)]
        or_empty: bool,
    },
    /// Fill a sidecar's folder
    Fill(Box<sidecar::Files>),
    /// Keep a sidecar's folder in step, and once more after SIGTERM
    Follow(Box<sidecar::Files>),
    /// Wait for a pass of `follow`
    CatchUp,
    /// Kill the pod's program unless it ends in time
    EndProgram { seconds: u64 },
}

pub async fn run(tool: Tool) -> Result<()> {
    match tool {
        Tool::Files { sockets } => helper::serve(sockets).await,
        Tool::Reach { address } => {
            let connected = tokio::time::timeout(REACH_TIMEOUT, TcpStream::connect(address)).await;
            print::line(if matches!(connected, Ok(Ok(_))) { REACHED } else { UNREACHED })
        }
        Tool::Filter { rules } => {
            serde_json::from_str::<PacketFilter>(&rules)?.install()?;
            print::line(FILTERED)
        }
        Tool::Install => Ok(toolbox::install(toolbox::FOLDER.as_ref())?),
        Tool::Copy { from, to, or_empty: true } if from.read_dir().is_err() => Ok(std::fs::create_dir(to)?),
        Tool::Copy { from, to, .. } => copy::tree(&from, to),
        Tool::Fill(files) => sidecar::complete_pass(&files, sidecar::FILL_TIME).await,
        Tool::Follow(files) => sidecar::follow(&files).await,
        Tool::CatchUp => sidecar::catch_up().await,
        Tool::EndProgram { seconds } => sidecar::end_program(Duration::from_secs(seconds)).await,
    }
}
