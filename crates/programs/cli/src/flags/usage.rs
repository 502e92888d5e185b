//! Flags of the commands `quota`, `usage` and `audit`.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};

use super::ProjectFlags;
use super::project::CREDENTIAL_HELP;

#[derive(Debug, Clone, Subcommand)]
pub enum UsageCommand {
    /// Limit a project, its rooms or its participants
    #[command(after_help = CREDENTIAL_HELP)]
    Quota {
        #[command(flatten)]
        flags: ProjectFlags,
        /// Use the quota with which new projects start, instead of a project's (needs an operator)
        #[arg(long, global = true)]
        new_projects: bool,
        #[command(subcommand)]
        command: QuotaCommand,
    },
    /// List a project's requests, traffic, connections and stored bytes by day
    #[command(after_help = CREDENTIAL_HELP)]
    Usage {
        #[command(flatten)]
        flags: ProjectFlags,
        /// Year, month or day in UTC: YYYY, YYYY-MM or YYYY-MM-DD
        period: Option<String>,
        /// List the days of every project (needs an operator)
        #[arg(long, conflicts_with = "project")]
        all_projects: bool,
        /// List what each room stores now, largest first
        #[arg(long, conflicts_with_all = ["period", "all_projects"])]
        rooms: bool,
    },
    /// List a project's refused calls and its changes of keys, rights, rooms and services, newest first
    #[command(after_help = CREDENTIAL_HELP)]
    Audit {
        #[command(flatten)]
        flags: ProjectFlags,
        #[command(flatten)]
        filter: AuditFilter,
    },
}

#[derive(Debug, Clone, Subcommand)]
pub enum QuotaCommand {
    /// Change some limits and keep the others; the limits of a whole project need an operator
    Set {
        #[command(flatten)]
        subject: QuotaSubject,
        #[command(flatten)]
        limits: QuotaLimits,
    },
    /// List the project's quotas
    List,
    /// Remove all limits of the project, a room or a participant
    Delete {
        #[command(flatten)]
        subject: QuotaSubject,
    },
}

#[derive(Debug, Clone, Args)]
#[group(multiple = false)]
pub struct QuotaSubject {
    /// Room to limit instead of the project; '*' for each room
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub room: Option<String>,
    /// Participant to limit instead of the project; '*' for each participant
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub participant: Option<String>,
}

#[derive(Debug, Clone, Args)]
#[group(required = true, multiple = true)]
pub struct QuotaLimits {
    /// Requests per second at all gateways together, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub requests_per_second: Option<Limit>,
    /// Open sessions, streams and waiting calls of agents, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub connections: Option<Limit>,
    /// Number of the project's rooms, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub rooms: Option<Limit>,
    /// Size of the stored data, such as 1000, 500MB or 2GiB, or `none`
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub stored_bytes: Option<Limit>,
    /// Number of containers, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub containers: Option<Limit>,
    /// Input and output tokens of models on one day in UTC, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub model_tokens_per_day: Option<Limit>,
    /// Input and output tokens of models in one month of the calendar, or `none`
    #[arg(long, value_name = "N", value_parser = count)]
    pub model_tokens_per_month: Option<Limit>,
}

/// A new limit; `None` removes it.
#[derive(Debug, Clone, Copy)]
pub struct Limit(pub Option<u64>);

#[derive(Debug, Clone, Args)]
pub struct AuditFilter {
    /// List only events of this kind
    #[arg(long, value_parser = ["change", "refusal"])]
    pub kind: Option<String>,
    /// List only the events of this caller
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub participant: Option<String>,
    /// List only the events of this resource and of those below it, such as rooms/lab
    #[arg(long)]
    pub resource: Option<String>,
    /// List only the events that contain this text, such as a key's id; may be repeated for any of several
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    pub search: Vec<String>,
    /// List the events that belong to no project, such as calls without a valid credential (needs an operator)
    #[arg(long, conflicts_with = "project")]
    pub no_project: bool,
    /// Maximum number of events
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub limit: usize,
}

fn count(text: &str) -> Result<Limit, &'static str> {
    (text != "none").then(|| text.parse()).transpose().map(Limit).map_err(|_| "must be a whole number or `none`")
}

pub(super) fn size(text: &str) -> Result<Limit, &'static str> {
    if text == "none" {
        return Ok(Limit(None));
    }
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = text[number.len()..].to_ascii_lowercase();
    let scales = [(1_000_u64, ["b", "kb", "mb", "gb", "tb"]), (1_024, ["", "kib", "mib", "gib", "tib"])];
    let factor =
        scales.iter().find_map(|(base, units)| Some(base.pow(units.iter().position(|known| *known == unit)? as u32)));
    let bytes = factor.and_then(|factor| factor.checked_mul(number.trim().parse().ok()?));
    bytes
        .map(Some)
        .map(Limit)
        .ok_or("must be a whole number, with a unit from KB to TB or from KiB to TiB if any, or `none`")
}
