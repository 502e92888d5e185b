//! Stores all routes in one system room of the cluster, so that one commit takes a domain and lists it.
//!
//! | key | value |
//! | --- | --- |
//! | `domains/DOMAIN` | [`Record`] |
//! | `projects/PROJECT/rooms/ROOM/routes/DOMAIN` | the same, for lists |
//! | `counts/PROJECT` | number of the project's routes |

use conclave_edge::{Edge, Transaction};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{AddToEntryRequest, ErrorReason, Route};
use conclave_records::{Collection, Result, Store, Versioned, put, rooms};

use crate::Domains;

/// Concurrent creations can exceed the limit slightly.
pub static ROUTES: Collection = Collection { segment: "routes", purpose: "routes", noun: "route", limit: 10_000 };

#[derive(Clone, PartialEq, prost::Message)]
pub struct Record {
    #[prost(string, tag = "1")]
    pub project: String,
    #[prost(message, required, tag = "2")]
    pub route: Route,
}

pub struct Directory(Store<Record>);

impl Directory {
    pub fn of(edge: &Edge) -> Directory {
        Directory(Store::of_cluster(edge, &ROUTES))
    }

    /// Reads a route, which may no longer be [live](Record::is_live).
    pub async fn get(&self, domain: &str) -> Result<Option<Versioned<Record>>> {
        self.0.read(&format!("domains/{domain}")).await
    }

    pub async fn count(&self, project: &str) -> Result<u64> {
        Ok(Box::pin(self.0.room.get::<u64>(&format!("counts/{project}"))).await?.map_or(0, |count| count.value))
    }

    /// Returns a page of the routes in `rooms/{room}` or `rooms/-`, and the next page's token.
    pub async fn page(&self, project: &str, parent: &str, size: u32, token: String) -> Result<(Vec<Record>, String)> {
        self.0.read_page(format!("projects/{project}/{}", ROUTES.prefix(parent)?), size, token).await
    }

    /// Creates, changes or deletes the route of one domain. Returns false if `old` is outdated.
    pub async fn replace(&self, old: Option<&Versioned<Record>>, new: Option<&Record>) -> Result<bool> {
        let mut transaction = Transaction::default();
        if let Some(old) = old {
            let keys = old.value.keys();
            transaction.require(&keys[0], old.revision);
            keys.iter().for_each(|key| transaction.delete(key));
            transaction.writes.push(old.value.add_to_count(-1));
        }
        if let Some(new) = new {
            let keys = new.keys();
            if old.is_none() {
                transaction.require(&keys[0], 0);
            }
            keys.iter().for_each(|key| put(&mut transaction, key, new, None));
            transaction.writes.push(new.add_to_count(1));
        }
        self.0.commit(transaction).await
    }
}

impl Record {
    /// False if the route has lost its room, or the operator's permission for its domain.
    pub async fn is_live(&self, edge: &Edge, domains: &Domains) -> Result<bool> {
        match rooms::find(&edge.own_actor(&self.project), &self.route.room, &self.route.room_uid).await {
            Err(error) if error.reason == Some(ErrorReason::ProjectNotFound) => Ok(false),
            room => Ok(room?.is_some() && domains.allow(&self.route.domain, &self.project)),
        }
    }

    fn keys(&self) -> [String; 2] {
        [format!("domains/{}", self.route.domain), format!("projects/{}/{}", self.project, self.route.name)]
    }

    fn add_to_count(&self, delta: i64) -> Write {
        let name = format!("state/counts/{}", self.project);
        Write::AddToEntry(AddToEntryRequest { name, delta, ..Default::default() })
    }
}
