//! Finds the outgoing webhooks that no revocation pauses. It reads from the hosts, because `status` needs no gateway.

use std::time::Duration;

use conclave_auth::{AccessibleRooms, CLAIMS_HEADER, Claims, NEVER, Rights, maker, sign_claims};
use conclave_cluster::{ClusterTable, MetaClient};
use conclave_proto::v1::state_service_client::StateServiceClient;
use conclave_proto::v1::{ListEntriesRequest, Webhook};
use conclave_types::system::ROOM_PREFIX;
use conclave_types::{Clock, ProjectId, RoomName};
use futures::{StreamExt, stream};
use prost::Message;
use tonic::metadata::MetadataValue;

use super::reports::HostReport;
use crate::system_clock::SystemClock;

/// `status` must stay quick in a cluster that is in trouble.
const TIME_LIMIT: Duration = Duration::from_secs(2);
const PROJECTS_AT_ONCE: usize = 32;

pub(super) async fn report_those_without_maker(client: &MetaClient, table: &ClusterTable, asked: &[HostReport]) {
    // Below this level, saving a webhook records no maker either.
    if table.feature_level < maker::LEVEL {
        return;
    }
    let reads =
        table.projects.iter().map(|project| async move { (project, read(client, table, asked, project).await) });
    let report = stream::iter(reads).buffer_unordered(PROJECTS_AT_ONCE).for_each(async |(project, webhooks)| {
        let unknown = webhooks.into_iter().flatten().filter(|webhook| !webhook.makers_recorded);
        let names: Vec<_> = unknown.map(|webhook| webhook.name).collect();
        if !names.is_empty() {
            eprintln!(
                "notice: no revocation pauses these webhooks of project {project} until `conclave webhooks resume` or \
                 another update records their maker: {}",
                names.join(", ")
            );
        }
    });
    // The table above shows the hosts that do not answer.
    let _ = tokio::time::timeout(TIME_LIMIT, report).await;
}

/// Returns `None` if the project has never had a webhook, or if the read fails.
async fn read(
    client: &MetaClient,
    table: &ClusterTable,
    asked: &[HostReport],
    project: &ProjectId,
) -> Option<Vec<Webhook>> {
    let room: RoomName = format!("{ROOM_PREFIX}webhooks").parse().ok()?;
    let shard = conclave_placement::shard_of(conclave_placement::slot(project, &room), table.shard_count());
    let leaders = super::replicas(shard, asked).into_iter().filter(|(_, replica)| replica.leading);
    let (address, _) = leaders.max_by_key(|(_, replica)| replica.term)?;
    let mut state = StateServiceClient::new(client.connect(address).await.ok()?);
    let claims = Claims {
        project: project.clone(),
        participant: "conclave-status".parse().ok()?,
        role: Default::default(),
        rooms: AccessibleRooms::System,
        rights: Rights::admin(),
        expires: NEVER,
        issued_for: None,
        makers: Vec::new(),
    };
    let signed = sign_claims(&client.cluster_token().claims_key(table), &claims, SystemClock::new().wall());
    let mut list =
        ListEntriesRequest { parent: format!("rooms/{room}"), prefix: "rooms/".into(), ..Default::default() };
    let mut webhooks = Vec::new();
    loop {
        let mut request = client.request(list.clone(), Some(TIME_LIMIT));
        request.metadata_mut().insert_bin(CLAIMS_HEADER, MetadataValue::from_bytes(&signed));
        let page = state.list_entries(request).await.ok()?.into_inner();
        webhooks.extend(page.entries.into_iter().filter_map(|entry| Webhook::decode(entry.value).ok()));
        list.page_token = page.next_page_token;
        if list.page_token.is_empty() {
            return Some(webhooks);
        }
    }
}
