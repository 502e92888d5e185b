//! Checks the rules of a route, and finds the rule for a request's path. Does no I/O.

use std::collections::BTreeSet;

use conclave_auth::Claims;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::route_rule::Target;
use conclave_proto::v1::{RouteFiles, RouteRule};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use conclave_types::{FilePath, QueueName};
use percent_encoding::percent_decode_str;

const MAX_RULES: usize = 32;
const MAX_PATH_BYTES: usize = 256;

/// Returns the rules with their defaults. A rule must not hand out more than `claims` allow.
pub fn checked(mut rules: Vec<RouteRule>, claims: &Claims) -> Result<Vec<RouteRule>> {
    if !(1..=MAX_RULES).contains(&rules.len()) {
        return Err(invalid("rules", &format!("must have 1 to {MAX_RULES} rules")));
    }
    let mut seen = BTreeSet::new();
    for rule in &mut rules {
        check_size("rules.path", MAX_PATH_BYTES, rule.path.len())?;
        let is_plain =
            (rule.path.is_empty() || rule.path.starts_with('/')) && !rule.path.contains(['?', '#', '%', '*']);
        let path = normalize(&rule.path).filter(|_| is_plain);
        rule.path = path.ok_or_else(|| invalid("rules.path", "must begin with /, and have no ?#%* or dot segment"))?;
        if !seen.insert((rule.path.clone(), rule.exact)) {
            return Err(invalid("rules.path", "must differ from the paths of the other rules"));
        }
        check_target(rule, claims)?;
    }
    Ok(rules)
}

/// Decodes a path and drops its empty segments, so that no other spelling evades a rule. Refuses dot segments.
pub fn normalize(path: &str) -> Option<String> {
    let decoded = percent_decode_str(path).decode_utf8_lossy();
    let segments: Vec<&str> = decoded.split('/').filter(|segment| !segment.is_empty()).collect();
    let has_dots = decoded.split(['/', '\\']).any(|segment| matches!(segment, "." | ".."));
    (!has_dots && !decoded.contains(char::is_control)).then(|| format!("/{}", segments.join("/")))
}

/// Returns the rule for a normalized path.
pub fn find<'a>(rules: &'a [RouteRule], path: &str) -> Option<&'a RouteRule> {
    let matches = |rule: &&RouteRule| below(path, &rule.path).is_some_and(|rest| rest.is_empty() || !rule.exact);
    rules.iter().filter(matches).max_by_key(|rule| (rule.path.len(), rule.exact))
}

/// Returns the rest of `path` after the segments of `prefix`: empty, or beginning with a slash.
pub fn below<'a>(path: &'a str, prefix: &str) -> Option<&'a str> {
    let rest = path.trim_matches('/').strip_prefix(prefix.trim_matches('/'))?;
    match prefix.trim_matches('/') {
        "" => Some(path.trim_end_matches('/')),
        _ => (rest.is_empty() || rest.starts_with('/')).then_some(rest),
    }
}

fn check_target(rule: &mut RouteRule, claims: &Claims) -> Result<()> {
    match &mut rule.target {
        None => Err(invalid("rules.target", "must be a port, a queue or files")),
        Some(Target::Port(_)) if rule.public => {
            Err(invalid("rules.public", "does not apply to a port: make the port public in its service"))
        }
        Some(Target::Port(1..=65_535)) => Ok(()),
        Some(Target::Port(_)) => Err(invalid("rules.port", "must be 1 to 65535")),
        Some(Target::Queue(queue)) => {
            let queue = queue.parse::<QueueName>().map_err(|error| invalid("rules.queue", error.rule))?;
            claims
                .may_send_to_queue(&queue)
                .then_some(())
                .ok_or_else(|| refusal(ApiError::scope_missing("queues.send")))
        }
        Some(Target::Files(files)) => check_files(files, claims),
    }
}

fn check_files(
    RouteFiles { folder, index, not_found, cors_rules, .. }: &mut RouteFiles,
    claims: &Claims,
) -> Result<()> {
    crate::cors::check(cors_rules)?;
    for (field, path) in [("folder", &mut *folder), ("index", &mut *index), ("not_found", not_found)] {
        *path = path.trim_matches('/').to_owned();
        if !path.is_empty() {
            path.parse::<FilePath>().map_err(|error| invalid(&format!("rules.files.{field}"), error.rule))?;
        }
    }
    if index.is_empty() {
        *index = "index.html".into();
    }
    let prefix = if folder.is_empty() { String::new() } else { format!("{folder}/") };
    let missing = || refusal(ApiError::scope_missing(&format!("files.read={prefix}*")));
    claims.may_read_files_with_prefix(&prefix).then_some(()).ok_or_else(missing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longest_rule_wins_in_every_spelling_of_a_path() {
        let rules = [("/", false), ("/api", true), ("/api", false)];
        let rules = rules.map(|(path, exact)| RouteRule { path: path.into(), exact, ..Default::default() });
        for (path, index) in [("/", 0), ("/apis", 0), ("/api/", 1), ("//%61pi/a", 2), ("/api%2Fa", 2)] {
            assert_eq!(find(&rules, &normalize(path).unwrap()), Some(&rules[index]), "{path}");
        }
        for path in ["/a/../api", "/%2e%2e%2fa", "/a\\..\\b", "/%00"] {
            assert_eq!(normalize(path), None, "{path}");
        }
    }
}
