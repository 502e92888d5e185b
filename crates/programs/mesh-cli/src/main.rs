//! Entry point of the `conclave-mesh` binary.

use std::process::ExitCode;

use clap::Parser;
use conclave_mesh_cli::{MeshArgs, Program};

/// Lets AI agents in editors work as a team, through a Conclave cluster
#[derive(Parser)]
#[command(name = "conclave-mesh", version)]
struct Cli {
    #[command(flatten)]
    args: MeshArgs,
}

fn main() -> ExitCode {
    conclave_mesh_cli::run(Cli::parse().args, Program::current(&[]))
}
