//! Builds the getting-started text of a development cluster.
//!
//! Programs read the text from a pipe or a file, so that form has the tokens and must not change. A terminal gets a few
//! short lines. Whenever a person may have started the cluster, the tokens also go into a context.

use std::fs::File;
use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use anyhow::Result;
use conclave_auth::Role;

use super::certificates::Certificates;
use super::tokens::{DEVELOPER, Tokens};
use super::{Plan, store};
use crate::config::{DevConfig, DevDataLocation};
use crate::contexts::{Context, DevContext, Store};
use crate::flags::DevFlags;

/// Room that the console creates and opens. The example commands that `conclave dev` prints create a room with a
/// different name.
const PAGE_ROOM: &str = "lobby";

pub(super) struct Greeting<'a> {
    folder: &'a Path,
    plan: &'a Plan,
    address: &'a str,
    config: &'a DevConfig,
    certificates: Option<&'a Certificates>,
    token: String,
    console_token: String,
}

impl<'a> Greeting<'a> {
    pub fn new(
        folder: &'a Path,
        plan: &'a Plan,
        address: &'a str,
        config: &'a DevConfig,
        tokens: &Tokens,
        certificates: Option<&'a Certificates>,
    ) -> Result<Greeting<'a>> {
        let token = tokens.for_participant(DEVELOPER, Role::User)?;
        Ok(Greeting { folder, plan, address, config, certificates, token, console_token: tokens.for_console()? })
    }

    /// Returns the text for standard output. For a person, also writes a context, which lasts until it is dropped.
    pub fn for_standard_output(&self) -> (String, Option<DevContext>) {
        let is_terminal = std::io::stdout().is_terminal();
        // A cluster at another address is a test's or a second one, which must leave the user's contexts alone.
        let has_default_address = self.config.listen.to_string() == DevFlags::DEFAULT_LISTEN;
        if !is_terminal && (is_output_piped() || !has_default_address) {
            return (self.with_tokens(), None);
        }
        match Store::of_user().and_then(|store| DevContext::write(&store, self.context())) {
            Ok(context) if is_terminal => (self.short(&context, &shell_assignment_extending_path()), Some(context)),
            Ok(context) => {
                let name = &context.name;
                eprintln!("notice: wrote the context {name}; the output has tokens too, so keep its file private\n");
                (self.with_tokens(), Some(context))
            }
            Err(error) => {
                eprintln!("notice: no context was written, so the tokens follow: {error:#}\n");
                (self.with_tokens(), None)
            }
        }
    }

    fn context(&self) -> Context {
        let mut context = Context::default();
        context.set("address", self.address);
        context.set("token", &self.token);
        context.set("project", self.config.project.to_string());
        context.set("hosts", self.plan.hosts.join(","));
        context.set("cluster_token", &self.plan.cluster_token);
        context.set("console_link", self.console_link());
        for (key, path) in self.certificates.map(Certificates::context_settings).into_iter().flatten() {
            context.set(key, path.display().to_string());
        }
        context
    }

    /// `path` is empty, or an assignment to `PATH` with a space after it.
    fn short(&self, context: &DevContext, path: &str) -> String {
        let name = &context.name;
        let (other, choice) = match &context.other_current {
            Some(current) => (format!("Your current context stays {current}.\n"), format!("CONCLAVE_CONTEXT={name}")),
            None => Default::default(),
        };
        let export = match format!("{path}{choice}").trim_end() {
            "" => String::new(),
            assignments => format!("  export {assignments}\n"),
        };
        format!(
            "Conclave runs at {address}, with its data in {data}.
{ca}{other}In another terminal, the context {name} supplies address and token:

{export}  conclave rooms create my-room
  conclave room messaging post my-room --text 'hello, room'
  conclave rooms watch my-room
  conclave console        # prints a link to the console
  conclave context env    # prints the variables for your programs

Ctrl-C ends the cluster; {end}
",
            address = self.address,
            data = self.data(),
            ca = self.certificates.map_or(String::new(), |certificates| {
                format!("A browser warns until it trusts {}.\n", certificates.ca().display())
            }),
            end = match self.config.data {
                DevDataLocation::Folder(_) => "the data stays.",
                DevDataLocation::Ephemeral => "its data is gone then.",
            },
        )
    }

    /// Returns the text for a program. It has a shell `export` line, which includes the host addresses and the cluster
    /// token. Operator commands such as `conclave status` need these two values: the commands call hosts directly, and
    /// hosts do not accept participant tokens.
    fn with_tokens(&self) -> String {
        let Greeting { plan, address, config, certificates, .. } = *self;
        format!(
            "Conclave: {hosts} hosts and a gateway, data in {data}

  address  {address}
  api      {address}/v1
  mcp      {address}/mcp
  parc     {address}/parc
  project  {project}
  token    {token}
{ca}
A shared document, for two browser windows: write in one, and see it in the other.

  {address}/#room={PAGE_ROOM}&token={token}

In other terminals, each after the first line: watch a room, write into its log, and be there.
`conclave status` shows the hosts.

  export {path}{tls}CONCLAVE_GATEWAY_HOSTS={internal} CONCLAVE_CLUSTER_TOKEN={secret} CONCLAVE_ADDRESS={address} CONCLAVE_TOKEN={token}
  conclave rooms create my-room && conclave rooms watch my-room
  conclave room messaging post my-room --text 'hello, room'
  conclave room participants attach my-room

A MeshAgent program joins that room with these variables.

  {meshagent_ca}MESHAGENT_API_URL={address}/meshagent MESHAGENT_ROOM_URL={sockets}/meshagent MESHAGENT_ROOM=my-room MESHAGENT_TOKEN={token}

Open the console. This link has all rights; the browser does not send the part behind the #.

  {console_link}

Ctrl-C ends the cluster; {end}
",
            token = self.token,
            console_link = self.console_link(),
            hosts = config.hosts,
            data = self.data(),
            project = config.project,
            path = shell_assignment_extending_path(),
            ca = certificates.map_or(String::new(), |certificates| {
                format!("  ca       {} (a browser warns until it trusts this CA)\n", certificates.ca().display())
            }),
            tls = certificates.map_or(String::new(), Certificates::tls_variables_as_shell_assignments),
            meshagent_ca = certificates.map_or(String::new(), Certificates::meshagent_variables_as_shell_assignments),
            sockets = address.replacen("http", "ws", 1),
            internal = plan.hosts.join(","),
            secret = plan.cluster_token,
            end = match config.data {
                DevDataLocation::Folder(_) => "the data stays.",
                DevDataLocation::Ephemeral => "nothing survives that: rooms, documents and queues are gone then.",
            },
        )
    }

    fn console_link(&self) -> String {
        let project = &self.config.project;
        let screen =
            if self.config.demo { format!("p/{project}/rooms/{}", conclave_demo::ROOM) } else { String::new() };
        format!("{}/console/{screen}#token={}", self.address, self.console_token)
    }

    fn data(&self) -> String {
        if store::KEEPS_DATA { self.folder.display().to_string() } else { "memory".to_owned() }
    }
}

/// True for a socket too, which Node.js gives its child processes in place of a pipe.
fn is_output_piped() -> bool {
    let output = std::io::stdout().as_fd().try_clone_to_owned().and_then(|output| File::from(output).metadata());
    output.is_ok_and(|output| output.file_type().is_fifo() || output.file_type().is_socket())
}

/// Returns a shell assignment that appends this binary's folder to `PATH`. Returns an empty string if `PATH` already
/// contains the folder.
fn shell_assignment_extending_path() -> String {
    let own = std::env::current_exe().ok();
    let Some(folder) = own.as_deref().and_then(Path::parent) else { return String::new() };
    let path = std::env::var_os("PATH").unwrap_or_default();
    match std::env::split_paths(&path).any(|known| known == folder) {
        true => String::new(),
        false => format!("PATH=\"$PATH:{}\" ", folder.display()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::flags::{Cli, Command};

    /// Returns the text for a terminal, and the context that was written to `store`.
    fn greet(store: &Store, path: &str) -> (String, DevContext) {
        let Command::Dev(flags) = Cli::parse_from(["conclave", "dev"]).command else { panic!("another command") };
        let greeting = Greeting {
            folder: Path::new("conclave-data"),
            plan: &Plan { hosts: vec!["127.0.0.1:17000".into()], cluster_token: "SECRET-of-the-cluster".into() },
            address: "http://127.0.0.1:7080",
            config: &crate::config::load_dev(&flags).unwrap(),
            certificates: None,
            token: "SECRET-of-dev".into(),
            console_token: "SECRET-of-the-console".into(),
        };
        let context = DevContext::write(store, greeting.context()).unwrap();
        (greeting.short(&context, path), context)
    }

    #[test]
    fn terminal_gets_ten_short_lines_whose_commands_parse_and_no_secret() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::new(folder.path().into());
        let (text, _running) = greet(&store, "");
        assert_eq!(text.lines().count(), 10, "{text}");
        assert!(text.lines().all(|line| line.len() <= 80) && !text.contains("SECRET"), "{text}");
        for line in text.lines().filter(|line| line.starts_with("  ")) {
            let line = line.split('#').next().unwrap().replace("'hello, room'", "hello");
            assert!(crate::grammar::Parsed::new(line.split_whitespace().map(Into::into).collect()).is_ok(), "{line}");
        }
        let context = store.usable(&store.read().unwrap(), "dev").unwrap();
        assert_eq!(context.get("cluster_token"), Some("SECRET-of-the-cluster"));
    }

    #[test]
    fn terminal_is_told_to_choose_the_context_if_another_stays_current() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::new(folder.path().into());
        let _first = greet(&store, "");
        let (text, _second) = greet(&store, "PATH=\"$PATH:/opt\" ");
        assert!(text.contains("Your current context stays dev.\n"), "{text}");
        assert!(text.contains("\n  export PATH=\"$PATH:/opt\" CONCLAVE_CONTEXT=dev-2\n"), "{text}");
    }
}
