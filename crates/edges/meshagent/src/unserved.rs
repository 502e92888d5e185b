//! Answers the calls of MeshAgent's API that Conclave does not serve, and names another way to the same end.

use http::{Method, StatusCode, Uri};

/// The other way for `meshagent build` and `meshagent deploy PATH`.
const BUILD: &str = "build the image with `conclave room container image build` or push it to a registry, \
    and then run `meshagent deploy --tag IMAGE` without a path";
const MANUAL: &str = "docs/meshagent.md lists what works, and `conclave --help` has Conclave's own commands";

/// The other ways by a segment of the call's path, or by the name of its tool.
const OTHER_WAYS: [(&[&str], &str); 8] = [
    (&["repositories", "build", "list_builds", "get_build_logs", "cancel_build", "delete_build"], BUILD),
    (&["load", "inspect_image"], "use `conclave room container image`"),
    (&["agents"], "deploy the agent as a service, with `meshagent process deploy`"),
    (&["volumes"], "mount the room's files instead"),
    (&["custom-domains"], "let the operator add the name to gateway.route_domains, and use `meshagent route create`"),
    (&["feeds"], "use `meshagent webhook` or a queue"),
    (&["usage", "balance", "credits", "transactions"], "use `conclave usage`"),
    (&["users", "groups", "sysadmin"], "give people API keys, or room grants with `meshagent iam`"),
];

pub fn other_way<'a>(mut names: impl Iterator<Item = &'a str>) -> &'static str {
    let way_for = |name| OTHER_WAYS.iter().find(|(known, _)| known.contains(&name));
    names.find_map(way_for).map_or(MANUAL, |(_, way)| way)
}

pub async fn unknown_path(method: Method, uri: Uri) -> (StatusCode, String) {
    (StatusCode::NOT_FOUND, explain(&method, &uri))
}

pub async fn unknown_method(method: Method, uri: Uri) -> (StatusCode, String) {
    (StatusCode::METHOD_NOT_ALLOWED, explain(&method, &uri))
}

fn explain(method: &Method, uri: &Uri) -> String {
    let way = other_way(uri.path().split('/'));
    format!("Conclave does not serve {:.16} {:.200} of MeshAgent's API: {way}", method.as_str(), uri.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_names_the_call_without_its_query_and_another_way() {
        let text = |path: &str| explain(&Method::GET, &path.parse().unwrap());
        let path = "/meshagent/accounts/projects/p/repositories";
        assert_eq!(
            text(&format!("{path}?key=1")),
            format!("Conclave does not serve GET {path} of MeshAgent's API: {BUILD}")
        );
        assert!(text("/meshagent/pricing").ends_with(MANUAL));
    }
}
