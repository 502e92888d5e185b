//! Entry point of the `conclave` binary.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_cli::allocator::Allocator;
use conclave_cli::contexts::{self, Choice, Store};
use conclave_cli::flags::Command;
use conclave_cli::grammar::{self, Parsed};
use conclave_cli::{config, container_tool, doctor, free_memory, open_files, roles, runtime, verbs};
use conclave_mesh_cli::{MeshArgs, Program};

/// Replaces glibc's allocator, which took 8% of CPU time in `cargo xtask bench sustained 1KiBx64`. RocksDB's C++ code
/// still uses glibc's allocator.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Time that remaining tasks get to finish after the command completes.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

fn main() -> ExitCode {
    let parsed = Parsed::new(std::env::args_os().collect()).unwrap_or_else(|error| error.exit());
    let choice = parsed.given().map_or(Ok(Choice::default()), |given| contexts::choose(&given, Store::of_user()));
    let Choice { defaults, notice, explanation } = match choice {
        Ok(choice) => choice,
        Err(error) => return report(&error, None),
    };
    if let Some(notice) = notice {
        eprintln!("notice: {notice}");
    }
    let command = match parsed.finish(&defaults).unwrap_or_else(|error| error.exit()).command {
        Command::Mesh(flags) => return run_mesh(flags.arguments),
        command => command,
    };
    if matches!(
        command,
        Command::Dev(_)
            | Command::Host(_)
            | Command::Gateway(_)
            | Command::Worker(_)
            | Command::Tables(_)
            | Command::Doctor(_)
            | Command::ContainerTool(_)
            | Command::Recover(_)
            | Command::Backup { .. }
    ) {
        open_files::raise_limit();
    }
    if matches!(
        command,
        Command::Dev(_) | Command::Host(_) | Command::Gateway(_) | Command::Worker(_) | Command::Tables(_)
    ) && let Err(error) = free_memory::release_regularly().context("cannot start a thread")
    {
        return report(&error, None);
    }
    let done = runtime::new().context("no runtime").and_then(|runtime| {
        let done = runtime.block_on(run(command));
        runtime.shutdown_timeout(SHUTDOWN_GRACE);
        done
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        // The reader closed the pipe, as `| head` does, which is not a failure.
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => report(&error, explanation),
    }
}

/// Prints an error, and what the command took from a context unless the error is a normal outcome for a script.
fn report(error: &anyhow::Error, context: Option<String>) -> ExitCode {
    eprintln!("{}", verbs::explain(error));
    let status = verbs::exit_status(error);
    if let Some(context) = context.filter(|_| status == 1) {
        eprintln!("notice: {context}");
    }
    ExitCode::from(status)
}

/// Runs `conclave mesh …`, which builds a runtime of its own and reports its own errors.
fn run_mesh(arguments: MeshArgs) -> ExitCode {
    // `conclave mesh` writes this path into editors' configurations, so that they can start the program. If the path is
    // unknown, use the bare name, which editors look up in `PATH`.
    let path = std::env::current_exe().unwrap_or_else(|_| "conclave".into());
    conclave_mesh_cli::run(arguments, Program { path, first_arguments: vec!["mesh".into()] })
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

async fn run(command: Command) -> Result<()> {
    match command {
        Command::Dev(flags) => roles::run_dev(config::load_dev(&flags)?).await,
        Command::Host(flags) => roles::run_host(config::load_host(&flags, &config::process_environment())?).await,
        Command::Gateway(flags) => {
            roles::run_gateway(config::load_gateway(&flags, &config::process_environment())?).await
        }
        Command::Worker(flags) => roles::run_worker(config::load_worker(&flags, &config::process_environment())?).await,
        Command::Tables(flags) => {
            let (node, engines) = config::load_table_server(&flags, &config::process_environment())?;
            roles::run_table_server(node, engines).await
        }
        Command::Console(arguments) => verbs::contexts::print_console_link(arguments),
        Command::Context { command } => verbs::contexts::run(&Store::of_user()?, command),
        Command::Completions { shell } => verbs::print::bytes(&grammar::completions(shell)),
        Command::Pools { client, command } => verbs::pools::run(&client, command).await,
        Command::Rooms { client, command } => verbs::run_rooms_command(&client, command).await,
        Command::Trash { client, command } => Box::pin(verbs::trash::run(&client, command)).await,
        Command::Room { client, command } => verbs::run_room(&client, command).await,
        Command::Runs { client, command } => verbs::runs::run(&client, command).await,
        Command::Mailboxes { client, command } => Box::pin(verbs::mailboxes::run(&client, command)).await,
        Command::Routes { client, command } => Box::pin(verbs::routes::run(&client, command)).await,
        Command::Schedules { client, command } => Box::pin(verbs::schedules::run(&client, command)).await,
        Command::Services { client, command } => Box::pin(verbs::services::run(&client, command)).await,
        Command::Webhooks { client, command } => Box::pin(verbs::webhooks::run(&client, command)).await,
        Command::Token { command } => verbs::token::run(command).await,
        Command::Projects { flags, command } => verbs::projects::run(&flags, command).await,
        Command::Keys { flags, command } => verbs::api_keys::run(&flags, command).await,
        Command::Participants { flags, command } => {
            verbs::revocations::revoke_or_restore_participant(&flags, command).await
        }
        Command::Usage(command) => Box::pin(verbs::usage::run(*command)).await,
        Command::ModelUsage { flags, period, by, all_projects } => {
            verbs::model_usage::list(&flags, verbs::model_usage::Selection { period, by, all_projects }).await
        }
        Command::Revocations { flags } => verbs::revocations::list(&flags).await,
        Command::Providers { flags, command } => verbs::providers::run(&flags, command).await,
        Command::Mesh(_) => unreachable!("`main` runs this command outside of the runtime"),
        Command::Parc { client, command } => verbs::parc::run(&client, command).await,
        Command::Leader(leader) => verbs::operator::print_leader(leader).await,
        Command::Status(status) => verbs::status::print_status(status).await,
        Command::Node { command } => verbs::node::run(command).await,
        Command::Regroup { command } => Box::pin(verbs::regroup::run(command)).await,
        Command::ClusterToken { command } => Box::pin(verbs::cluster_token::run(command)).await,
        Command::Recover(arguments) => Box::pin(verbs::recover::run(&arguments)).await,
        Command::Backup { command } => Box::pin(roles::run_backup(command)).await,
        Command::Doctor(arguments) => doctor::run(arguments).await,
        Command::ContainerTool(tool) => Box::pin(container_tool::run(tool)).await,
        Command::Version => {
            print_version();
            Ok(())
        }
    }
}

#[expect(clippy::print_stdout, reason = "the version is what this command is for")]
fn print_version() {
    println!("conclave {}", env!("CARGO_PKG_VERSION"));
    println!("commit {}", env!("CONCLAVE_COMMIT"));
    println!("data format {}", conclave_cluster::identity::DATA_FORMAT);
}
