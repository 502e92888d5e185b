//! Counts and latencies that each test client records, and the table that summarises them.

use std::collections::BTreeMap;

use serde::Deserialize;

/// Counts and times of one session or editor since its start.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct ClientStatistics {
    /// "session", or the name of the editor's Yjs provider.
    pub kind: String,
    /// Number of writes that the client has begun.
    pub written: u64,
    pub acknowledged: u64,
    pub reconnects: u64,
    /// Code and reason with which each WebSocket of an editor was closed.
    #[expect(dead_code, reason = "only the message of a failed test shows it")]
    pub closes: Vec<String>,
    /// The error of each write or connection that was refused.
    pub failures: Vec<String>,
    /// Longest time from a write to its acknowledgement, in milliseconds.
    pub longest_pause_ms: u128,
}

/// Returns a Markdown table with one row for each kind of client.
pub fn table(figures: &[ClientStatistics]) -> String {
    let mut kinds: BTreeMap<&str, Vec<&ClientStatistics>> = BTreeMap::new();
    for client in figures {
        kinds.entry(&client.kind).or_default().push(client);
    }
    let row = |(kind, clients): (&str, Vec<&ClientStatistics>)| {
        let acknowledged: u64 = clients.iter().map(|client| client.acknowledged).sum();
        let failures: usize = clients.iter().map(|client| client.failures.len()).sum();
        let reconnects = clients.iter().map(|client| client.reconnects).max().unwrap_or_default();
        let pause = clients.iter().map(|client| client.longest_pause_ms).max().unwrap_or_default();
        format!("| {kind} | {} | {acknowledged} | {failures} | {reconnects} | {pause} ms |\n", clients.len())
    };
    let rows: String = kinds.into_iter().map(row).collect();
    let head = "| kind | clients | acknowledged writes | failed calls | most reconnects of a client | longest pause |";
    format!("{head}\n| --- | --- | --- | --- | --- | --- |\n{rows}")
}
