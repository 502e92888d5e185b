//! Tells a gateway whether the room, service or link behind a credential has ended.

use conclave_auth::meter::Pending;
use conclave_auth::tether::{Tether, Tethers};
use conclave_containers::is_shared_with;
use conclave_edge::Edge;
use conclave_edge::containers::PROJECT_STORAGE;
use conclave_proto::status::ApiError;
use conclave_records::links::Links;
use conclave_records::{Result, rooms};
use serde_json::Value;

use crate::records::RoomServices;
use crate::tokens;

type Answer<'a, T> = Pending<'a, std::result::Result<T, ApiError>>;

pub struct ClusterTethers(pub Edge);

impl Tethers for ClusterTethers {
    fn holds<'a>(&'a self, project: &'a str, tether: &'a Tether) -> Answer<'a, bool> {
        answer(self.check(project, tether))
    }

    fn to_room<'a>(&'a self, project: &'a str, room: &'a str) -> Answer<'a, Tether> {
        answer(async move {
            Ok(match rooms::present(&self.0.own_actor(project), room).await? {
                Some(found) => Tether::Room { room: room.into(), uid: found.uid },
                None => Tether::RoomName { room: room.into(), since_ms: self.0.now_ms() },
            })
        })
    }

    fn spend<'a>(&'a self, project: &'a str, link: &'a str) -> Answer<'a, bool> {
        answer(async move { Links::of(&self.0, project).spend(link).await })
    }

    fn refund<'a>(&'a self, project: &'a str, link: &'a str) -> Pending<'a, ()> {
        // After a failure the link stays spent, which is the safe side.
        Box::pin(async move { drop(Links::of(&self.0, project).refund(link).await) })
    }
}

impl ClusterTethers {
    async fn check(&self, project: &str, tether: &Tether) -> Result<bool> {
        let edge = &self.0;
        let actor = &edge.own_actor(project);
        Ok(match tether {
            Tether::Room { room, uid } | Tether::Mount { room, uid } => rooms::find(actor, room, uid).await?.is_some(),
            Tether::Share { uid, guest, read_only } => rooms::find(actor, PROJECT_STORAGE, uid)
                .await?
                .is_some_and(|storage| is_shared_with(&storage, guest, *read_only)),
            Tether::RoomName { room, since_ms } => {
                !Links::of(edge, project).is_room_deleted_after(room, *since_ms).await?
            }
            Tether::Grant { room, uid, user, id } => {
                let records = edge.project_room(project, "meshagent");
                let grant = Box::pin(records.get::<Value>(&format!("grants/{room}.{uid}/{user}"))).await?;
                grant.is_some_and(|grant| grant.value["id"] == *id) && rooms::find(actor, room, uid).await?.is_some()
            }
            Tether::Enabled { room } => {
                let found = rooms::present(actor, room).await?;
                !found.is_some_and(|room| room.annotations.contains_key(conclave_auth::tether::DISABLED_ANNOTATION))
            }
            Tether::Unspent { link } => !Links::of(edge, project).is_spent(link).await?,
            Tether::Service { room, uid, id, epoch } => {
                rooms::find(actor, room, uid).await?.is_some()
                    && RoomServices::open(edge, project, room)
                        .service(id)
                        .await?
                        .is_some_and(|service| tokens::are_valid(&service, uid, epoch))
            }
        })
    }
}

/// Reports every failure as temporary, because it does not show that the credential has ended.
fn answer<'a, T>(work: impl Future<Output = Result<T>> + Send + 'a) -> Answer<'a, T> {
    Box::pin(async {
        work.await.map_err(|error| {
            tracing::debug!(%error, "a tether could not be checked");
            ApiError::no_leader()
        })
    })
}
