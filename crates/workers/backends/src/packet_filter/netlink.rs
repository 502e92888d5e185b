//! Speaks the kernel's protocol for nftables, so that the machine needs no program for it.
//!
//! The numbers are those of `linux/netfilter/nf_tables.h`. An attribute is a length, a kind and a padded value.

use std::io::{self, ErrorKind, Read};

use socket2::{Domain, Socket, Type};

use super::Range;

const AF_NETLINK: i32 = 16;
const NETLINK_NETFILTER: i32 = 12;
const NFTABLES: u16 = 10;
const INET: u8 = 1;

const BATCH_BEGIN: u16 = 16;
const BATCH_END: u16 = 17;
const NEW_TABLE: u16 = NFTABLES << 8;
const DELETE_TABLE: u16 = NFTABLES << 8 | 2;
const NEW_CHAIN: u16 = NFTABLES << 8 | 3;
const NEW_RULE: u16 = NFTABLES << 8 | 6;

const REQUEST: u16 = 1;
const CREATE: u16 = 0x400;
const APPEND: u16 = 0x800;
const NESTED: u16 = 0x8000;
const HEADER_BYTES: usize = 16;

const VERDICT_REGISTER: u32 = 0;
const REGISTER: u32 = 1;
const EQUAL: u32 = 0;
const UNEQUAL: u32 = 1;

#[derive(Clone, Copy)]
pub enum Hook {
    Input = 1,
    Forward = 2,
}

#[derive(Clone, Copy)]
pub enum Interface {
    In = 6,
    Out = 7,
}

#[derive(Clone, Copy)]
pub enum Test<'a> {
    /// A final `*` in the name matches any rest.
    Interface(Interface, &'a str),
    Ipv4,
    /// The other side has opened the connection.
    Reply,
    TargetIn(Range),
    TargetOutside(Range),
    /// No rule of the machine has changed the connection's target.
    TargetUntranslated,
    Port(u16),
}

pub enum Verdict {
    Accept,
    /// Answers with ICMP, so that the program fails at once.
    Reject,
    Goto(&'static str),
}

/// Changes of one table, of which all or none take effect.
pub struct Batch {
    table: Vec<u8>,
    bytes: Vec<u8>,
}

impl Batch {
    /// Starts with the removal of the table, which need not exist.
    pub fn without_table(name: &str) -> Batch {
        let mut batch = Batch { table: text(1, name), bytes: message(BATCH_BEGIN, 0, &[]) };
        batch.add_table();
        batch.add(DELETE_TABLE, 0, &[]);
        batch
    }

    pub fn add_table(&mut self) {
        self.add(NEW_TABLE, CREATE, &[]);
    }

    pub fn add_chain(&mut self, name: &str, hook: Option<Hook>) {
        let hook = hook.map(|hook| [nest(4, &[number(1, hook as u32), number(2, 0)]), text(7, "filter")].concat());
        self.add(NEW_CHAIN, CREATE, &[text(3, name), hook.unwrap_or_default()]);
    }

    pub fn add_rule(&mut self, chain: &str, tests: &[Test<'_>], verdict: Verdict) {
        let steps: Vec<_> = tests.iter().flat_map(|test| test.steps()).chain([verdict.step()]).collect();
        self.add(NEW_RULE, CREATE | APPEND, &[text(2, chain), nest(4, &steps)]);
    }

    /// The kernel does the work during the send, and answers only with errors.
    pub fn commit(self) -> io::Result<()> {
        let mut socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(NETLINK_NETFILTER.into()))?;
        socket.send(&[self.bytes, message(BATCH_END, 0, &[])].concat())?;
        socket.set_nonblocking(true)?;
        let mut answer = [0; HEADER_BYTES + 4];
        match socket.read(&mut answer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error),
            Ok(_) => {
                let [.., a, b, c, d] = answer;
                Err(io::Error::from_raw_os_error(-i32::from_ne_bytes([a, b, c, d])))
            }
        }
    }

    fn add(&mut self, kind: u16, flags: u16, attributes: &[Vec<u8>]) {
        self.bytes.extend(message(kind, flags, &[self.table.clone(), attributes.concat()].concat()));
    }
}

impl Test<'_> {
    fn steps(self) -> Vec<Vec<u8>> {
        const PROTOCOL_FAMILY: u32 = 15;
        const DIRECTION: u32 = 1;
        const STATUS: u32 = 2;
        const TARGET_TRANSLATED: u32 = 1 << 5;
        const TARGET_PORT: u32 = 12;
        const TARGET_ADDRESS: u32 = 20;
        let of_packet = |key| step("meta", &[number(1, REGISTER), number(2, key)]);
        let of_connection = |key| step("ct", &[number(1, REGISTER), number(2, key)]);
        let of_first_packet = |key| step("ct", &[number(1, REGISTER), number(2, key), attribute(3, &[0])]);
        let target = |operator, (address, bits): Range| {
            let mask = u32::MAX.unbounded_shl(32 - u32::from(bits.min(32))).to_be_bytes();
            vec![of_first_packet(TARGET_ADDRESS), keep_bits(mask), compare(operator, &address.octets())]
        };
        match self {
            Test::Interface(side, name) => {
                let start = name.strip_suffix('*').map_or_else(|| format!("{name}\0"), String::from);
                vec![of_packet(side as u32), compare(EQUAL, start.as_bytes())]
            }
            Test::Ipv4 => vec![of_packet(PROTOCOL_FAMILY), compare(EQUAL, &[2])],
            Test::Reply => vec![of_connection(DIRECTION), compare(EQUAL, &[1])],
            Test::TargetIn(range) => target(EQUAL, range),
            Test::TargetOutside(range) => target(UNEQUAL, range),
            Test::TargetUntranslated => {
                vec![of_connection(STATUS), keep_bits(TARGET_TRANSLATED.to_ne_bytes()), compare(EQUAL, &[0; 4])]
            }
            Test::Port(port) => vec![of_first_packet(TARGET_PORT), compare(EQUAL, &port.to_be_bytes())],
        }
    }
}

impl Verdict {
    fn step(self) -> Vec<u8> {
        const ANY_ICMP: u32 = 2;
        const PROHIBITED: u8 = 3;
        let verdict = match self {
            Verdict::Reject => return step("reject", &[number(1, ANY_ICMP), attribute(2, &[PROHIBITED])]),
            Verdict::Accept => vec![number(1, 1)],
            Verdict::Goto(chain) => vec![number(1, (-4_i32).cast_unsigned()), text(2, chain)],
        };
        step("immediate", &[number(1, VERDICT_REGISTER), nest(2, &[nest(2, &verdict)])])
    }
}

fn message(kind: u16, flags: u16, attributes: &[u8]) -> Vec<u8> {
    let length = (HEADER_BYTES + 4 + attributes.len()) as u32;
    let header = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &(REQUEST | flags).to_ne_bytes(), &[0; 8]].concat();
    [&header[..], &[INET, 0], &NFTABLES.to_be_bytes(), attributes].concat()
}

fn keep_bits(mask: [u8; 4]) -> Vec<u8> {
    step("bitwise", &[number(1, REGISTER), number(2, REGISTER), number(3, 4), value(4, &mask), value(5, &[0; 4])])
}

fn compare(operator: u32, with: &[u8]) -> Vec<u8> {
    step("cmp", &[number(1, REGISTER), number(2, operator), value(3, with)])
}

fn step(name: &str, attributes: &[Vec<u8>]) -> Vec<u8> {
    nest(1, &[text(1, name), nest(2, attributes)])
}

fn value(kind: u16, bytes: &[u8]) -> Vec<u8> {
    nest(kind, &[attribute(1, bytes)])
}

fn nest(kind: u16, attributes: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NESTED, &attributes.concat())
}

fn number(kind: u16, number: u32) -> Vec<u8> {
    attribute(kind, &number.to_be_bytes())
}

fn text(kind: u16, text: &str) -> Vec<u8> {
    attribute(kind, format!("{text}\0").as_bytes())
}

fn attribute(kind: u16, content: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + content.len() as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), content].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
