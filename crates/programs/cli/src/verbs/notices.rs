//! Reports input that is valid, but probably does not do what the user means. Notices go to standard error.

use crate::flags::ProjectFlags;

/// Names the project that a command has changed, unless `--project` named it.
pub fn report_implied_project(flags: &ProjectFlags, name: &str) {
    if flags.project.is_none() {
        let project = name.trim_start_matches("projects/");
        eprintln!("notice: this applies only to the project {project}; give --project for another one");
    }
}

/// Reports scopes that grant more or less than they seem to.
pub fn report_scopes(scopes: &[String]) {
    for (index, scope) in scopes.iter().enumerate() {
        if let Some(problem) = scope_problem(scopes, index) {
            eprintln!("notice: scope {scope:?} {problem}");
        }
    }
}

/// Describes why a prefix of state keys probably matches no key.
pub fn key_prefix_problem(prefix: &str) -> Option<&'static str> {
    if prefix.contains('*') {
        Some("has a * that matches only itself; write the prefix without it")
    } else {
        resource_name_problem(prefix, "state/")
    }
}

fn scope_problem(scopes: &[String], index: usize) -> Option<&'static str> {
    let (name, pattern) = scopes[index].split_once('=')?;
    let section = name.trim_end_matches(".read");
    if section != "secrets" && scopes.iter().any(|scope| scope == "admin") {
        return Some("limits nothing beside admin; remove admin");
    }
    if name.starts_with("queues.") {
        return pattern.contains('*').then_some("has a * that matches only itself; name each queue");
    }
    if pattern.is_empty() {
        return Some("matches nothing; write a name or a pattern after the =");
    }
    if pattern.strip_suffix('*').unwrap_or(pattern).contains('*') {
        return Some("has a * that matches only itself; use * only at the end of a pattern");
    }
    let first_match = scopes[..index]
        .iter()
        .map(|scope| scope.split_once('=').unwrap_or((scope.as_str(), "*")))
        .find(|&(other, wider)| other.trim_end_matches(".read") == section && covers(wider, pattern));
    if first_match.is_some_and(|(other, _)| other != name) {
        return Some("has no effect, because an earlier scope matches first; put the narrower scope first");
    }
    if pattern.ends_with('/') {
        return Some("matches only this exact name; add * to match the names that start with it");
    }
    let collection = if section == "sync" { "documents" } else { section };
    resource_name_problem(pattern, &format!("{collection}/"))
}

/// True if the pattern `wider` matches every name that `pattern` matches.
fn covers(wider: &str, pattern: &str) -> bool {
    wider == pattern || wider.strip_suffix('*').is_some_and(|prefix| pattern.starts_with(prefix))
}

fn resource_name_problem(text: &str, collection: &str) -> Option<&'static str> {
    let in_room = text.strip_prefix("rooms/").and_then(|rest| rest.split_once('/')).map_or(text, |(_, rest)| rest);
    let problem = "looks like a resource name, but is compared with bare keys and paths; write a/ for state/a/";
    in_room.starts_with(collection).then_some(problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(scopes: &str) -> String {
        let scopes: Vec<String> = scopes.split(' ').map(str::to_owned).collect();
        (0..scopes.len()).filter_map(|index| scope_problem(&scopes, index)).collect()
    }

    #[test]
    fn misleading_scopes_get_a_notice() {
        for (scopes, expected) in [
            ("state=users/*/name", "only at the end"),
            ("sync.read=notes/**", "only at the end"),
            ("queues.send=jobs-*", "name each queue"),
            ("state state.read=config/*", "earlier scope"),
            ("sync.read=* sync=notes/a", "earlier scope"),
            ("state.read=a admin", "remove admin"),
            ("secrets=", "matches nothing"),
            ("sync=notes/", "add *"),
            ("sync=documents/notes/*", "resource name"),
        ] {
            assert!(problems(scopes).contains(expected), "{scopes}");
        }
    }

    #[test]
    fn scopes_that_work_as_written_get_no_notice() {
        for scopes in ["state.read=config/* state", "admin secrets.read=db/*", "sync state.read=*", "queues.send=a"] {
            assert_eq!(problems(scopes), "", "{scopes}");
        }
    }

    #[test]
    fn key_prefix_gets_a_notice_if_written_as_a_resource_name_or_a_pattern() {
        for prefix in ["state/stock/", "rooms/lab/state/", "stock/*"] {
            assert!(key_prefix_problem(prefix).is_some(), "{prefix}");
        }
        for prefix in ["", "stock/", "states/", "rooms/kitchen/"] {
            assert_eq!(key_prefix_problem(prefix), None, "{prefix}");
        }
    }
}
