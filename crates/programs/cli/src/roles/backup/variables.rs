//! Chooses the variables with which a repository reaches its object store.

type Variables = Vec<(String, String)>;

/// The variables with which EKS and ECS give a role to a process.
const ROLE: [&str; 5] = [
    "AWS_ROLE_ARN",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
];
const OTHER_CREDENTIALS: [&str; 3] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_METADATA_ENDPOINT"];
const REGION: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
const CA: [&str; 1] = ["AWS_CA_BUNDLE"];

/// Returns the `BACKUP_AWS_*` variables without their prefix, or all variables if there are none.
///
/// The keys and the endpoint of the files' store never mix with them. The CA and the role of the process fill a gap,
/// and the region comes with the role.
pub fn of_repository(all: Variables) -> Variables {
    let prefixed = all.iter().filter(|(name, _)| name.starts_with("BACKUP_AWS_"));
    let own: Variables = prefixed.map(|(name, value)| (name.replacen("BACKUP_", "", 1), value.clone())).collect();
    if own.is_empty() {
        return all;
    }
    let mut inherited = Vec::new();
    if !sets_any(&own, &CA) {
        inherited.extend(CA);
    }
    if !sets_any(&own, &ROLE) && !sets_any(&own, &OTHER_CREDENTIALS) {
        inherited.extend(ROLE);
        inherited.extend(REGION.into_iter().filter(|_| !sets_any(&own, &REGION)));
    }
    let is_inherited = |(name, _): &(String, String)| inherited.contains(&name.as_str());
    own.into_iter().filter(|variable| !is_inherited(variable)).chain(all.into_iter().filter(is_inherited)).collect()
}

fn sets_any(variables: &Variables, names: &[&str]) -> bool {
    variables.iter().any(|(name, value)| names.contains(&name.as_str()) && !value.trim().is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixed_variables_hide_all_others_but_a_ca_or_role_that_they_lack() {
        let process = "AWS_ACCESS_KEY_ID=k AWS_ENDPOINT_URL=e AWS_ROLE_ARN=r AWS_REGION=near AWS_CA_BUNDLE=ca";
        for (prefixed, expected) in [
            ("", process),
            ("BACKUP_AWS_ACCESS_KEY_ID=own", "AWS_ACCESS_KEY_ID=own AWS_CA_BUNDLE=ca"),
            ("BACKUP_AWS_SECRET_ACCESS_KEY=own BACKUP_AWS_CA_BUNDLE=", "AWS_SECRET_ACCESS_KEY=own AWS_CA_BUNDLE=ca"),
            ("BACKUP_AWS_ROLE_ARN=own", "AWS_ROLE_ARN=own AWS_CA_BUNDLE=ca"),
            ("BACKUP_AWS_REGION=far", "AWS_REGION=far AWS_ROLE_ARN=r AWS_CA_BUNDLE=ca"),
            ("BACKUP_AWS_CA_BUNDLE=own", "AWS_CA_BUNDLE=own AWS_ROLE_ARN=r AWS_REGION=near"),
        ] {
            assert_eq!(of_repository(parse(&format!("{process} {prefixed}"))), parse(expected), "{prefixed}");
        }
    }

    fn parse(line: &str) -> Variables {
        let pairs = line.split_whitespace().map(|word| word.split_once('=').unwrap());
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}
