//! Lists the identity providers that the console offers: those with a client id.

use std::collections::BTreeSet;

use conclave_cluster::ClusterTable;
use conclave_oidc::sign_in;
use conclave_proto::v1::IdentityProvider;

/// Returns the settings that a browser needs to sign in. They are public.
pub fn settings_json(table: &ClusterTable) -> String {
    sign_in::settings_json(offered(table))
}

/// Returns the origins that the console's content policy must allow.
pub fn origins(table: &ClusterTable) -> Vec<String> {
    offered(table).flat_map(sign_in::origins).collect::<BTreeSet<_>>().into_iter().collect()
}

fn offered(table: &ClusterTable) -> impl Iterator<Item = &IdentityProvider> {
    let projects = table.projects.iter().map(|project| table.access.of(project)).filter(|access| !access.deleting);
    let providers = projects.flat_map(|access| access.providers.values()).map(|provider| &**provider);
    providers.filter(|provider| !provider.client_id.is_empty())
}
