//! A client that reads directly from one host. It imitates a gateway that still asks the old leader after a failover.

use std::time::SystemTime;

use anyhow::Result;
use conclave_auth::{AccessibleRooms, CLAIMS_HEADER, Claims, Rights, Role, sign_claims};
use conclave_proto::v1::{GetRoomRequest, GetRoomResponse};
use conclave_tests::cluster::Cluster;
use conclave_tests::raw::RawClient;
use conclave_types::Timestamp;
use prost::Message;
use tonic::Status;

/// Lifetime of the signed permissions that accompany each read: one minute, longer than any fault lasts.
const LIFETIME_MS: u64 = 60_000;

pub struct Direct {
    raw: RawClient,
    secret: [u8; 32],
    claims: Claims,
}

impl Direct {
    /// Connects directly to a host. Call this before injecting a fault, while the host still responds.
    pub async fn connect(cluster: &Cluster, host: usize) -> Result<Direct> {
        let table = cluster.table().await?;
        let claims = Claims {
            project: "default".parse()?,
            participant: "reader".parse()?,
            role: Role::User,
            rooms: AccessibleRooms::All,
            rights: Rights::admin(),
            expires: Timestamp(now()?.0 + LIFETIME_MS),
            makers: Vec::new(),
            issued_for: None,
        };
        let secret = conclave_tests::cluster::claims_key(&table)?;
        Ok(Direct { raw: RawClient::connect(cluster.host_address(host)).await?, secret, claims })
    }

    /// Reads the room's revision from this host.
    pub async fn revision(&self, room: &str) -> Result<u64, Status> {
        let now = now().map_err(|error| Status::internal(error.to_string()))?;
        let caller = self.raw.with_binary_header(CLAIMS_HEADER, &sign_claims(&self.secret, &self.claims, now));
        let request = GetRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
        let answer = caller.call("RoomService/GetRoom", vec![request.encode_to_vec().into()]).await?;
        let answer = GetRoomResponse::decode(answer).map_err(|error| Status::internal(error.to_string()))?;
        Ok(answer.revision)
    }
}

fn now() -> Result<Timestamp> {
    Ok(Timestamp(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64))
}
