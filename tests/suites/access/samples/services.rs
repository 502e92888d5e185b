//! Sample requests of `SupervisorService`. The cluster has no worker, so no service starts.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::*;

use super::{Sample, sample};

pub async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let source = |id: &str, rest: &str| request!(ServiceSource { text: format!("metadata: {{name: {id}}}\n{rest}") });
    let external = |id: &str| source(id, "external: {url: 'http://service.test'}");
    for source in [external("a"), source("box", "container: {image: 'app:1', on_demand: true}")] {
        client.call(request!(CreateServiceRequest { parent: room, source: source })).await?;
    }
    let name = &format!("{room}/services/a");
    let on_demand = &format!("{room}/services/box");
    Ok(vec![
        sample(request!(CreateServiceRequest { parent: room, source: external("b") })),
        sample(request!(RenderServiceRequest { parent: room, source: external("b") })).not_needing_existing_room(),
        sample(request!(ListServicesRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetServiceRequest { name: name })).naming_record(),
        sample(request!(UpdateServiceRequest { name: name })).naming_record(),
        sample(request!(DeleteServiceRequest { name: name })).naming_record(),
        sample(request!(RestartServiceRequest { name: name })).naming_record(),
        sample(request!(WakeServiceRequest { name: on_demand })).naming_record(),
        sample(request!(StartServiceContainerRequest { name: on_demand })).naming_record(),
    ])
}
