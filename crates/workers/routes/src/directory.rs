//! Defines the entries of the cluster's directory of routes.
//!
//! | key | value |
//! | --- | --- |
//! | `domains/DOMAIN` | [`Record`] |
//! | `projects/PROJECT/rooms/ROOM/routes/DOMAIN` | the same, for lists |
//! | `counts/PROJECT` | number of the project's routes |

use conclave_edge::Edge;
use conclave_proto::v1::Route;
use conclave_records::restore::{Place, Transfer};
use conclave_records::{Collection, Listed, Result, etag};
use prost::Message;

use crate::Domains;

pub type Directory = conclave_records::Directory<Record>;

pub const ROUTES: Collection = Collection { segment: "routes", purpose: "routes", noun: "route", limit: 10_000 };

#[derive(Clone, PartialEq, prost::Message)]
pub struct Record {
    #[prost(string, tag = "1")]
    pub project: String,
    #[prost(message, required, tag = "2")]
    pub route: Route,
}

/// Brings back the routes of a restored room.
pub async fn restore(transfer: &mut Transfer) -> Result<()> {
    let adopt = |Record { route, .. }, to: &Place| {
        let name = format!("{}/routes/{}", to.path(), route.domain);
        let route = Route { name, room: to.room.clone(), room_uid: to.room_uid.clone(), paused: true, ..route };
        Record { project: to.project.clone(), route }
    };
    transfer.directory(adopt).await
}

impl Record {
    /// False if the route has lost its room, or the operator's permission for its domain.
    pub async fn is_live(&self, edge: &Edge, domains: &Domains) -> Result<bool> {
        Ok(Directory::of(edge).has_room(self).await? && domains.allow(&self.route.domain, &self.project))
    }

    pub fn etag(&self) -> String {
        etag::of("", Some(&self.route))
    }

    pub fn into_message(self) -> Route {
        Route { etag: self.etag(), ..self.route }
    }
}

impl Listed for Record {
    const COLLECTION: Collection = ROUTES;
    const NAME: &str = "domain";

    fn name_key(domain: &str) -> String {
        format!("domains/{domain}")
    }

    fn list_prefix(project: &str, room: Option<&str>) -> String {
        format!("projects/{project}/rooms/{}", room.map(|room| format!("{room}/routes/")).unwrap_or_default())
    }

    fn to_bytes(&self) -> Vec<u8> {
        self.encode_to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::decode(bytes).ok()
    }

    fn unique_name(&self) -> &str {
        &self.route.domain
    }

    fn project(&self) -> &str {
        &self.project
    }

    fn room(&self) -> (&str, &str) {
        (&self.route.room, &self.route.room_uid)
    }

    fn paused(mut self) -> Self {
        self.route.paused = true;
        self
    }
}
