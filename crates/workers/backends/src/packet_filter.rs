//! Keeps the containers of a Docker engine away from their machine and private networks, with a table of nftables.
//!
//! The table only refuses packets, so the engine's own rules and the machine's firewall still apply to the rest.
//!
//! ```text
//! input    from a bridge ──────────────────────► machine: its listed ports pass ─┐
//! forward  from a bridge to another interface ─► outside: public targets pass ───┴► listed: those and replies pass
//! ```

mod netlink;

use std::io;
use std::net::SocketAddrV4;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};

use self::netlink::{Batch, Hook, Interface, Test, Verdict};

/// The output of the tool `filter` if it has succeeded.
pub const FILTERED: &str = "filtered";
const MACHINE: &str = "machine";
const OUTSIDE: &str = "outside";
const LISTED: &str = "listed";

/// The rules for one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketFilter {
    pub(crate) table: String,
    /// Names of interfaces; a final `*` matches any rest. Without one, the table is removed.
    pub(crate) bridges: Vec<String>,
    /// The ports that are open on all addresses of the machine.
    pub(crate) machine_ports: Vec<u16>,
    pub(crate) servers: Vec<SocketAddrV4>,
    /// Each range as its address and the length of its prefix.
    pub(crate) allowed: Vec<Range>,
    pub(crate) refused: Vec<Range>,
}

pub(crate) type Range = (std::net::Ipv4Addr, u8);

pub(crate) fn ranges(networks: &[Ipv4Net]) -> Vec<Range> {
    networks.iter().map(|network| (network.network(), network.prefix_len())).collect()
}

impl PacketFilter {
    /// Replaces the table in one step. Needs `CAP_NET_ADMIN` in the engine's network.
    pub fn install(&self) -> io::Result<()> {
        let mut batch = Batch::without_table(&self.table);
        if !self.bridges.is_empty() {
            batch.add_table();
            self.add_targets(&mut batch);
            self.add_bridges(&mut batch);
        }
        batch.commit()
    }

    /// Tests the target that the container has named, because the engine translates the ports that it publishes.
    fn add_targets(&self, batch: &mut Batch) {
        batch.add_chain(LISTED, None);
        batch.add_rule(LISTED, &[Test::Reply], Verdict::Accept);
        for range in &self.allowed {
            batch.add_rule(LISTED, &[Test::Ipv4, Test::TargetIn(*range)], Verdict::Accept);
        }
        for server in &self.servers {
            let tests = [Test::Ipv4, Test::TargetIn((*server.ip(), 32)), Test::Port(server.port())];
            batch.add_rule(LISTED, &tests, Verdict::Accept);
        }
        batch.add_rule(LISTED, &[], Verdict::Reject);

        batch.add_chain(OUTSIDE, None);
        // A translated target is a port that the machine publishes, also if its address is public.
        let public = self.refused.iter().map(|range| Test::TargetOutside(*range));
        let tests = Vec::from_iter([Test::Ipv4, Test::TargetUntranslated].into_iter().chain(public));
        batch.add_rule(OUTSIDE, &tests, Verdict::Accept);
        batch.add_rule(OUTSIDE, &[], Verdict::Goto(LISTED));

        batch.add_chain(MACHINE, None);
        for port in &self.machine_ports {
            batch.add_rule(MACHINE, &[Test::Ipv4, Test::Port(*port)], Verdict::Accept);
        }
        batch.add_rule(MACHINE, &[], Verdict::Goto(LISTED));
    }

    /// The engine itself keeps the bridges of different projects apart.
    fn add_bridges(&self, batch: &mut Batch) {
        batch.add_chain("input", Some(Hook::Input));
        batch.add_chain("forward", Some(Hook::Forward));
        for bridge in &self.bridges {
            let [from, to] = [Interface::In, Interface::Out].map(|side| Test::Interface(side, bridge));
            batch.add_rule("input", &[from], Verdict::Goto(MACHINE));
            batch.add_rule("forward", &[from, to], Verdict::Accept);
            batch.add_rule("forward", &[from], Verdict::Goto(OUTSIDE));
        }
    }
}
