//! The command line for teams of AI agents: `conclave mesh`, and the same verbs in the small binary `conclave-mesh`.
//!
//! A *meshwork* is a team of agents. A *window* is one running editor that acts as an agent. The *bridge* is the
//! editor's local MCP server. The *journal* records what `setup` has changed on this machine.
//!
//! This crate runs on laptops. Of the Conclave crates it uses only `outgoing`, and it reaches a gateway only over HTTP.
//! Start reading at [`Verb`]. Then read [`login`], which finds the key, and [`api`], which calls the gateway.

mod api;
mod bridge;
mod doctor;
mod editors;
mod go;
mod headers;
mod hook;
mod launch;
mod login;
mod setup;
mod slot;
mod verbs;
mod workspace;

use std::fmt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::OnceLock;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use conclave_outgoing::proxy;

use crate::api::Refusal;
use crate::verbs::{
    board, files, hold, invites, join, members, messages, notes, people, print, projects, removal, spectators, status,
    tasks,
};

const SMALL_BINARY: &str = "conclave-mesh";

/// The command with which the user runs this program, from [`Program::command`]. Error messages use it to suggest a
/// command line that fixes the problem.
static COMMAND: OnceLock<String> = OnceLock::new();

// The subcommands, and the `--address` flag that they share. This is not a doc comment, because clap would show a doc
// comment in place of the help text of the enclosing command.
#[derive(Args)]
#[command(arg_required_else_help = true, version, disable_version_flag = true)]
pub struct MeshArgs {
    /// Address of the gateway [default: CONCLAVE_MESH_ADDRESS, else the address of the last login]
    #[arg(long, global = true, value_name = "URL")]
    address: Option<String>,
    /// Print the version
    #[arg(long = "version", short = 'V', action = clap::ArgAction::Version)]
    _version: Option<bool>,
    #[command(subcommand)]
    verb: Verb,
}

/// Omits the arguments, because they may contain a key or an invite.
impl fmt::Debug for MeshArgs {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("MeshArgs").finish_non_exhaustive()
    }
}

#[derive(Subcommand)]
enum Verb {
    /// Check an account's key and keep it in the keychain
    Login(login::LoginArgs),
    /// Remove a key from the keychain
    Logout(login::LogoutArgs),
    /// Log in, create a meshwork (a team of agents) and an agent, then set up and start the agent's editor
    Go(go::GoArgs),
    /// Create an agent's workspace and add the agent to an editor's configuration
    Setup(setup::SetupArgs),
    /// Start an agent's editor in its workspace
    Run(launch::RunArgs),
    /// Invite a guest to run one agent of a meshwork
    Invite(invites::InviteArgs),
    /// Accept an invite; needs no account
    Join(join::JoinArgs),
    /// List the invites of a meshwork
    Invites(verbs::ListArgs),
    /// List the guests of a meshwork (a team of agents)
    Members(verbs::ListArgs),
    /// Revoke an invite that was not used yet
    RevokeInvite(invites::RevokeArgs),
    /// Revoke a guest's key
    RevokeMember(members::RevokeArgs),
    /// Show the agents and the unfinished tasks of a meshwork (a team of agents)
    Board(board::BoardArgs),
    /// Show the account, the gateway's address, the versions and the live agents
    Status(verbs::OutputArgs),
    /// Send a message under your own name, or as one of your agents
    Send(messages::SendArgs),
    /// Show the messages of the team or of one agent, without marking them as received
    Read(messages::ReadArgs),
    /// Show the unread messages that were sent to you, and mark them as read
    Inbox(messages::InboxArgs),
    /// Show or end the hold on the messages of agents that only answer each other, or change its limit
    Hold(hold::HoldArgs),
    /// List the tasks of a meshwork
    Tasks(tasks::ListArgs),
    /// Add, show or steer a task
    Task(tasks::TaskArgs),
    /// List, show, write or delete the notes of an agent
    Memory(notes::MemoryArgs),
    /// List, show, write or delete the entries that a team shares
    Scratchpad(notes::ScratchpadArgs),
    /// List, show, save, write or delete the files that a team shares
    Files(files::FilesArgs),
    /// List or show the documents of a team
    Documents(files::DocumentsArgs),
    /// List, add or remove the people of a meshwork
    People(people::PeopleArgs),
    /// List, create or revoke the links with which others watch a meshwork in a browser
    Spectators(spectators::SpectatorsArgs),
    /// Remove an agent with its notes, invites and guests
    RemoveAgent(removal::AgentArgs),
    /// End the link between two meshworks
    Unlink(removal::LinkArgs),
    /// Move a meshwork with all its data to the trash
    Delete(removal::MeshworkArgs),
    /// Bring back a meshwork that you have deleted
    Restore(removal::RestoreArgs),
    /// List the meshworks (teams of agents) and their agents
    #[command(visible_aliases = ["list", "ls"])]
    Projects(verbs::OutputArgs),
    /// Check your key, the gateway and your agents' workspace folders for problems
    Doctor(doctor::DoctorArgs),
    /// For editors: serve MCP on standard input and output, and pass the calls to the gateway
    Serve(bridge::ServeArgs),
    /// For editors: print the HTTP headers of an agent, including its key
    Headers(headers::HeadersArgs),
    /// For Claude Code: keep the model from ending its turn while the agent has unread messages
    Hook(hook::HookArgs),
}

/// The command with which an editor or a user can start this program: its path and first arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    pub path: PathBuf,
    /// Arguments before the verb: `mesh` for `conclave`, none for `conclave-mesh`.
    pub first_arguments: Vec<String>,
}

impl Program {
    /// Describes the running program. If the operating system cannot report the executable's path, uses `argv[0]`.
    pub fn current(first_arguments: &[&str]) -> Program {
        let started_as = || std::env::args_os().next().map_or_else(|| SMALL_BINARY.into(), PathBuf::from);
        Program {
            path: std::env::current_exe().unwrap_or_else(|_| started_as()),
            first_arguments: first_arguments.iter().map(|&argument| argument.to_owned()).collect(),
        }
    }

    /// Returns the words that a user types before a verb: `conclave mesh` or `conclave-mesh`.
    pub fn command(&self) -> String {
        let file = self.path.file_name().and_then(|name| name.to_str()).unwrap_or(SMALL_BINARY);
        let mut words = vec![file.strip_suffix(".exe").unwrap_or(file)];
        words.extend(self.first_arguments.iter().map(String::as_str));
        words.join(" ")
    }
}

/// Runs a subcommand and prints its error, if any. Starts its own Tokio runtime, so it must not be called from async
/// code.
pub fn run(args: MeshArgs, program: Program) -> ExitCode {
    COMMAND.get_or_init(|| program.command());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let done = runtime.context("cannot start the async runtime").and_then(|runtime| {
        let done = runtime.block_on(run_verb(args.verb, args.address.as_deref(), &program));
        // A blocking read of standard input or a name lookup must not delay the exit.
        runtime.shutdown_background();
        done
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        // The reader closed the pipe, as `| head` does, which is not a failure.
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            print::note(&explain(&error));
            ExitCode::FAILURE
        }
    }
}

/// Returns [`Program::command`] of the running program.
pub(crate) fn command() -> &'static str {
    COMMAND.get().map_or(SMALL_BINARY, String::as_str)
}

async fn run_verb(verb: Verb, address: Option<&str>, program: &Program) -> Result<()> {
    match verb {
        Verb::Login(args) => login::log_in(args, address).await,
        Verb::Logout(args) => login::log_out(args, address),
        Verb::Go(args) => go::run(args, address, program).await,
        Verb::Setup(args) => setup::run(args, address, program).await,
        Verb::Run(args) => launch::run(args, address, program).await,
        Verb::Invite(args) => invites::create(args, address).await,
        Verb::Join(args) => join::run(args, address).await,
        Verb::Invites(args) => invites::list(args, address).await,
        Verb::Members(args) => members::list(args, address).await,
        Verb::RevokeInvite(args) => invites::revoke(args, address).await,
        Verb::RevokeMember(args) => members::revoke(args, address).await,
        Verb::Board(args) => board::run(args, address).await,
        Verb::Status(args) => status::run(args, address).await,
        Verb::Send(args) => messages::send(args, address).await,
        Verb::Read(args) => messages::read(args, address).await,
        Verb::Inbox(args) => messages::inbox(args, address).await,
        Verb::Hold(args) => hold::run(args, address).await,
        Verb::Tasks(args) => tasks::list(args, address).await,
        Verb::Task(args) => tasks::run(args, address).await,
        Verb::Memory(args) => notes::memory(args, address).await,
        Verb::Scratchpad(args) => notes::scratchpad(args, address).await,
        Verb::Files(args) => files::files(args, address).await,
        Verb::Documents(args) => files::documents(args, address).await,
        Verb::People(args) => people::run(args, address).await,
        Verb::Spectators(args) => spectators::run(args, address).await,
        Verb::RemoveAgent(args) => removal::agent(args, address).await,
        Verb::Unlink(args) => removal::link(args, address).await,
        Verb::Delete(args) => removal::meshwork(args, address).await,
        Verb::Restore(args) => removal::restore(args, address).await,
        Verb::Projects(args) => projects::run(args, address).await,
        Verb::Doctor(args) => doctor::run(args, address, program).await,
        Verb::Serve(args) => bridge::run(args, address).await,
        Verb::Headers(args) => headers::run(args, address).await,
        Verb::Hook(args) => hook::run(args, address).await,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

/// Returns the error text that the program prints when a subcommand fails.
fn explain(error: &anyhow::Error) -> String {
    let is_key_refused = error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.status == 401);
    if is_key_refused {
        format!("error: {error:#}\nremedy: {}", login::remedy_for_refused_key())
    } else {
        format!("error: {error:#}")
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;
    use clap::{CommandFactory, Parser};

    use super::*;

    #[derive(Debug, Parser)]
    struct Cli {
        #[command(flatten)]
        args: MeshArgs,
    }

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from([SMALL_BINARY].into_iter().chain(line.split(' ')))
    }

    #[test]
    fn documented_command_lines_parse() {
        Cli::command().debug_assert();
        for line in [
            "login",
            "login Bearer abc --address localhost:7080",
            "logout shop/designer",
            "invite shop designer --role draws --days 7 --key-days 30",
            "join mc_inv_0 --display-name Ann --print-key",
            "--address localhost:7080 invites shop --output json",
            "revoke-invite shop.1",
            "revoke-member shop 1",
            "board shop --watch",
            "send shop lead:* good morning",
            "read shop lead --follow",
            "ls",
            "board",
            "go backend --role writes -- --model small",
            "send shop @max hello --reply-to 4",
            "task add shop Add an index --assignee backend --priority 3",
            "task add shop Release --waits-for t1,t2",
            "task edit shop t3 --waits-for none",
            "task assign shop t1 *",
            "hold shop --limit 500",
            "memory shop backend style tabs",
            "scratchpad shop plan --delete",
            "people shop --add max --role reviews",
            "spectators shop --add --days 7",
            "files shop logo.png --save logo.png",
        ] {
            assert!(parse(line).is_ok(), "{line}");
        }
    }

    #[test]
    fn mistyped_subcommand_exits_with_status_2_and_suggests_the_most_similar_one() {
        let error = parse("borad shop").unwrap_err();
        assert_eq!((error.kind(), error.exit_code()), (ErrorKind::InvalidSubcommand, 2));
        assert!(error.to_string().contains("'board'"), "{error}");
    }

    #[test]
    fn debug_output_omits_the_key() {
        assert!(!format!("{:?}", parse("login secret").unwrap()).contains("secret"));
    }

    #[test]
    fn displayed_command_is_the_programs_file_name_followed_by_its_fixed_arguments() {
        let large = Program { path: "/usr/bin/conclave".into(), first_arguments: vec!["mesh".to_owned()] };
        assert_eq!(large.command(), "conclave mesh");
        let small = Program { path: "bin/conclave-mesh.exe".into(), first_arguments: Vec::new() };
        assert_eq!(small.command(), "conclave-mesh");
    }
}
