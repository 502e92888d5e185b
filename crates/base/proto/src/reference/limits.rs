//! Generates `docs/limits.md`.
//!
//! The first part has a row for each constant of `conclave_types`, with the component that enforces the limit and the
//! effect of exceeding it. The second part has the limits of the crates that depend on this one: [`source`] reads
//! their constants from their source files.

mod calls;
mod cluster;
mod edges;
mod files;
mod queues;
mod rooms;
mod services;
mod source;
mod units;

use super::{head, row};
use crate::v1::ErrorReason;

const INTRODUCTION: &str = "\
# Limits

Generated from the constants in the code by [a test](../crates/base/proto/src/reference/limits.rs); edit the constants.

A session gets its limits from `Welcome`, and other clients from `GetLimits`. Use those values instead of hard-coding them.
The configured limits of a queue or a room are fields of that resource.
A request that exceeds a limit gets the [error](errors.md) named here. For size limits, the error's metadata has \
`field`, `limit` and `actual`.
A limit without a default is the same for all clients.
The limits that an operator sets are in [Options](options.md), and quotas in [Tenants](tenants.md).
";

/// One row of a table in `docs/limits.md`.
struct Limit {
    what: &'static str,
    /// Names of the constants that define the limit, separated by spaces.
    constants: &'static str,
    default: String,
    range: String,
    by: &'static str,
    beyond: String,
    /// Path of the API field that reports the limit, starting with a message name; empty if there is none.
    reported_in: &'static str,
}

/// Creates a limit that hosts enforce by returning TOO_LARGE.
fn limit(what: &'static str, constants: &'static str, range: String) -> Limit {
    let beyond = reason(ErrorReason::TooLarge);
    Limit { what, constants, default: String::new(), range, by: "host", beyond, reported_in: "" }
}

impl Limit {
    fn default(self, default: String) -> Limit {
        Limit { default, ..self }
    }

    fn by(self, by: &'static str) -> Limit {
        Limit { by, ..self }
    }

    fn refused(self, with: ErrorReason) -> Limit {
        Limit { beyond: reason(with), ..self }
    }

    /// Sets the text that says what happens when the limit is exceeded. Used where exceeding the limit causes no error.
    fn then(self, happens: &str) -> Limit {
        Limit { beyond: happens.to_owned(), ..self }
    }

    fn with_reporting_api_field(self, reported_in: &'static str) -> Limit {
        Limit { reported_in, ..self }
    }
}

pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (title, limits) in groups() {
        page += &format!("\n## {title}\n\n");
        page += &head(["limit", "default", "range", "enforced by", "when exceeded", "reported in"]);
        for limit in limits {
            let reported_in =
                if limit.reported_in.is_empty() { String::new() } else { format!("`{}`", limit.reported_in) };
            page += &row([limit.what, &limit.default, &limit.range, limit.by, &limit.beyond, &reported_in]);
        }
    }
    page.extend(services::SECTIONS.iter().chain(edges::SECTIONS).map(source::Section::render));
    page
}

fn groups() -> [(&'static str, Vec<Limit>); 15] {
    [
        ("Sessions", cluster::sessions()),
        ("Calls", cluster::calls()),
        ("Rooms", rooms::rooms()),
        ("Queues", queues::queues()),
        ("Items", queues::items()),
        ("Jobs and streams", queues::jobs_and_streams()),
        ("Documents", rooms::documents()),
        ("State", rooms::state()),
        ("Files", files::limits()),
        ("Commits", rooms::commits()),
        ("Messages and participants", rooms::messages_and_participants()),
        ("Tools", calls::limits()),
        ("Secrets and room keys", rooms::secrets_and_keys()),
        ("Projects", cluster::projects()),
        ("The cluster", cluster::cluster()),
    ]
}

fn reason(reason: ErrorReason) -> String {
    format!("`{}`", reason.as_str_name().trim_start_matches("ERROR_REASON_"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::reference::package::{Field, Holds, Kind, Package, Shape};

    #[test]
    fn every_limit_constant_is_on_the_limits_page() {
        let package = std::env::var("CARGO_MANIFEST_DIR").expect("the folder of the package");
        let read = |file| std::fs::read_to_string(format!("{package}/../types/src/{file}")).expect("the constants");
        let source = ["limits.rs", "file.rs", "job.rs"].map(read).concat();
        let declared = source.lines().filter_map(|line| line.strip_prefix("pub const ")?.split(':').next());
        let declared: BTreeSet<&str> = declared.collect();
        let groups = groups();
        let limits = groups.iter().flat_map(|(_, limits)| limits);
        let reported_in: BTreeSet<&str> = limits.flat_map(|limit| limit.constants.split_whitespace()).collect();
        assert_eq!(declared, reported_in);
    }

    #[test]
    fn limits_page_names_only_existing_api_fields_and_covers_the_whole_limits_message() {
        let package = Package::public();
        let groups = groups();
        let reported_in: BTreeSet<&str> =
            groups.iter().flat_map(|(_, limits)| limits).map(|limit| limit.reported_in).collect();
        for path in reported_in.iter().filter(|path| !path.is_empty()) {
            let mut names = path.split('.');
            let mut message = names.next().unwrap_or_default().to_owned();
            for name in names {
                let field = fields(&package, &message).iter().find(|field| field.name == name);
                let field = field.unwrap_or_else(|| panic!("{path}: {message} has no field {name}"));
                if let Holds::One(Kind::Own(next)) = &field.holds {
                    message = next.clone();
                }
            }
        }
        for field in fields(&package, "Limits") {
            assert!(
                reported_in.contains(format!("Welcome.limits.{}", field.name).as_str()),
                "{} is missing",
                field.name
            );
        }
    }

    fn fields<'a>(package: &'a Package, message: &str) -> &'a [Field] {
        match package.types.get(message).map(|declared| &declared.shape) {
            Some(Shape::Message(fields)) => fields,
            _ => panic!("{message} is no message"),
        }
    }
}
