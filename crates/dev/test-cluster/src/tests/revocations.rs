use anyhow::Result;
use conclave_proto::v1::{ErrorReason, FollowMessagesRequest};
use serde_json::json;

use crate::{MINUTE, TestCluster};

/// Opens a stream that reconnects, and returns a future for the reason of its end; `None` if it lasts a minute.
pub(super) async fn follow(
    cluster: &TestCluster,
    token: &str,
    room: &str,
) -> Result<impl Future<Output = Option<ErrorReason>> + use<>> {
    let request = FollowMessagesRequest { parent: format!("rooms/{room}"), ..Default::default() };
    let mut stream = cluster.gateways[0].client(token)?.follow_messages(request).await?.reconnecting(MINUTE);
    let end = async move {
        loop {
            match stream.next().await {
                Some(Ok(_)) => {}
                end => return end.and_then(|end| end.err()?.reason).unwrap_or_default(),
            }
        }
    };
    Ok(async { tokio::time::timeout(MINUTE, end).await.ok() })
}

#[tokio::test]
async fn participant_that_is_revoked_in_one_room_keeps_the_others() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.add_room("hall").await?;
    let (narrow, wide) = (cluster.admin_token("ada", "lab").await?, cluster.admin_token("ada", "").await?);
    let streams = [
        follow(&cluster, &narrow, "lab").await?,
        follow(&cluster, &wide, "lab").await?,
        follow(&cluster, &wide, "hall").await?,
    ];
    let revocation = json!({"room": "lab", "participant": "ada"});
    cluster.must("POST projects/default/rooms:revoke", revocation.clone()).await?;

    assert_eq!(
        futures::future::join_all(streams).await,
        [Some(ErrorReason::TokenRevoked), Some(ErrorReason::ScopeMissing), None]
    );
    assert_eq!(cluster.status(&cluster.admin_token("ada", "lab").await?, "rooms/lab").await?, 401);
    assert_eq!(cluster.status(&cluster.admin_token("bob", "lab").await?, "rooms/lab").await?, 200);
    for (path, status) in [("lab", 403), ("lab/schedules", 403), ("-/schedules", 403), ("hall", 200)] {
        assert_eq!(cluster.status(&wide, &format!("rooms/{path}")).await?, status, "{path}");
    }

    cluster.must("POST projects/default/rooms:restore", revocation).await?;
    assert_eq!([cluster.status(&narrow, "rooms/lab").await?, cluster.status(&wide, "rooms/lab").await?], [200; 2]);
    Ok(())
}

#[tokio::test]
async fn revoking_all_tokens_of_a_room_spares_those_issued_afterwards() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let earlier = cluster.admin_token("ada", "lab").await?;
    cluster.must("POST projects/default/rooms:revoke", json!({"room": "lab"})).await?;
    let later = cluster.admin_token("ada", "lab").await?;
    cluster.add_room("lab").await?;
    assert_eq!([cluster.status(&earlier, "rooms/lab").await?, cluster.status(&later, "rooms/lab").await?], [401, 200]);
    assert_eq!(cluster.get("projects/default/revocations").await?["rooms"][0]["room"], "lab");
    Ok(())
}
