//! Sample requests of `RouteService`.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::*;

use super::{Sample, sample};

pub(super) async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let create = |name: &str| {
        let domain = format!("{name}-{}.routes.test", room.trim_start_matches("rooms/"));
        let rule = RouteRule { target: Some(route_rule::Target::Port(80)), ..Default::default() };
        request!(CreateRouteRequest { parent: room, domain: domain, rules: vec![rule] })
    };
    let name = &client.call(create("old")).await?.route.context("no route")?.name;
    Ok(vec![
        sample(create("new")),
        sample(request!(ListRoutesRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetRouteRequest { name: name })).naming_record(),
        sample(request!(UpdateRouteRequest { name: name })).naming_record(),
        sample(request!(DeleteRouteRequest { name: name })).naming_record(),
    ])
}
