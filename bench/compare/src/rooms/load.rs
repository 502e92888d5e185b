//! The loads of the comparisons over many rooms, and their selection by name.

use std::time::Duration;

use anyhow::{Context, Result};
use conclave_bench::bench::Span;
use conclave_client::Client;
use conclave_tests::cluster::Cluster;
use conclave_tests::neighbours::Tenant;
use futures::future::try_join_all;
use tokio::time::Instant;

pub const ROOMS: usize = 1_000;
/// Number of connections that the clients share.
pub const CONNECTIONS: usize = 12;
/// Length of a round with `--long`.
pub const LONG_ROUND: Duration = Duration::from_mins(15);
/// The unmeasured start of such a round. After it, the hosts delete request ids as fast as they store them.
const LONG_WARM_UP: Duration = Duration::from_mins(10);

/// One measurement of a comparison.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Selects the load on the command line.
    pub name: &'static str,
    pub rooms: usize,
    pub clients: usize,
    pub caller: Caller,
    /// Describes what else is particular to the load.
    pub remark: Option<&'static str>,
    /// True if a second project makes a put now and then.
    pub has_neighbour: bool,
    pub is_long: bool,
    /// The ratio of the rates that Conclave should reach.
    pub target: Option<f64>,
}

/// The way in which writes reach Conclave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller {
    /// Each write is a request of its own, as with stock gRPC.
    Plain,
    /// Each also carries an id by which a retry would be recognised.
    WithIds,
    /// The clients are tasks of one program with the Rust client, which gives ids and bundles their calls.
    Bundling,
    /// The clients are tasks of `puts.py`, with this form.
    Python(&'static str),
    /// The clients are tasks of `puts.mjs`, with this form.
    TypeScript(&'static str),
}

impl Load {
    /// Returns a load in which no two clients share a room.
    pub const fn spread(name: &'static str, caller: Caller, target: Option<f64>) -> Load {
        Load { name, rooms: ROOMS, clients: 250, caller, remark: None, has_neighbour: false, is_long: false, target }
    }

    pub fn config(self) -> String {
        let caller = match self.caller {
            Caller::Plain => String::new(),
            Caller::WithIds => "request ids,".into(),
            Caller::Bundling => "request ids,bundles,".into(),
            Caller::Python(form) => format!("python,{form},"),
            Caller::TypeScript(form) => format!("typescript,{form},"),
        };
        let neighbour = self.has_neighbour.then_some("a quiet project");
        let remarks = [self.remark, neighbour, self.is_long.then_some("after 10 minutes"), Some("default settings")];
        let remarks = Vec::from_iter(remarks.into_iter().flatten()).join(",");
        format!("rooms={},clients={},{caller}{remarks}", self.rooms, self.clients)
    }

    /// Returns the measured period of a round that starts now.
    pub fn span(self) -> Result<Span> {
        if !self.is_long {
            return Span::starting_after_warm_up();
        }
        let now = Instant::now();
        Ok(Span { from: now + LONG_WARM_UP, until: now + LONG_ROUND })
    }

    /// Returns a client for each number.
    pub async fn connect(self, cluster: &Cluster, tenant: &Tenant) -> Result<Vec<Client>> {
        let connections = try_join_all((0..CONNECTIONS).map(|_| cluster.connect(&tenant.key))).await?;
        // Only clones share their bundles.
        let client = |number: usize| match self.caller {
            Caller::Bundling => Ok(connections[0].clone()),
            _ => connections[number % CONNECTIONS].with_token(&tenant.key),
        };
        let clients = (0..self.clients).map(client).collect::<Result<Vec<_>, _>>()?;
        let has_ids = self.caller != Caller::Plain;
        Ok(if has_ids { clients.into_iter().map(Client::with_request_ids).collect() } else { clients })
    }
}

/// Returns the loads that `arguments` name, in the order of `all`. Without a name, that is all of them, or with `--long`
/// the first.
pub fn select(all: &[Load], arguments: &[String]) -> Result<Vec<Load>> {
    let (flags, names): (Vec<&str>, Vec<&str>) = arguments.iter().map(String::as_str).partition(|one| *one == "--long");
    let (is_long, known) = (!flags.is_empty(), Vec::from_iter(all.iter().map(|load| load.name)));
    for name in &names {
        let found = known.iter().find(|known| *known == name);
        found.with_context(|| format!("there is no `{name}`; there are --long, {}", known.join(", ")))?;
    }
    let count = if is_long && names.is_empty() { 1 } else { all.len() };
    let selected = all.iter().filter(|load| names.is_empty() || names.contains(&load.name)).take(count);
    Ok(selected.map(|load| Load { is_long, ..*load }).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(line: &str) -> Result<Vec<(&'static str, bool)>, String> {
        let all = ["a", "b", "c"].map(|name| Load::spread(name, Caller::Plain, None));
        let loads = select(&all, &Vec::from_iter(line.split_whitespace().map(str::to_owned)));
        Ok(loads.map_err(|error| error.to_string())?.iter().map(|load| (load.name, load.is_long)).collect())
    }

    #[test]
    fn names_select_loads_and_a_long_run_takes_only_the_first_by_default() {
        assert_eq!(selected(""), Ok(vec![("a", false), ("b", false), ("c", false)]));
        assert_eq!(selected("c a"), Ok(vec![("a", false), ("c", false)]));
        assert_eq!(selected("--long"), Ok(vec![("a", true)]));
        assert_eq!(selected("b --long"), Ok(vec![("b", true)]));
        assert_eq!(selected("d"), Err("there is no `d`; there are --long, a, b, c".into()));
    }
}
