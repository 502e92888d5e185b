//! A parc room as a Conclave room.

use anyhow::{Result, ensure};
use conclave_proto::v1::{
    GetEntryRequest, ListMessagesRequest, NewMessage, PostMessageRequest, StateLimits, UpdateStateLimitsRequest,
};
use conclave_tests::cluster::Cluster;
use serde_json::{Value, json};

use super::client::{Member, refused};
use super::start_gateway;

pub async fn native_clients_share_state_and_messages(cluster: &Cluster) -> Result<()> {
    let ada = Member::create_room(&cluster.address()).await?.join("ada").await?;
    let native = cluster.connect(&cluster.token("nora").await?).await?;
    let parent = format!("rooms/{}", ada.room);
    ada.invoke("_set_state", json!({"key": "mood", "value": "calm"})).await?;
    let name = format!("{parent}/state/parc/data/state/ada/mood");
    let entry = native.get_entry(GetEntryRequest { name, ..Default::default() }).await?.entry.unwrap_or_default();
    ensure!(entry.writer == "ada" && serde_json::from_slice::<Value>(&entry.value)?["value"] == "calm", "{entry:?}");

    let wait = ada.start_wait("messages.unread!=0").await?;
    let message = Some(NewMessage { r#type: "note".into(), body: "hi".into(), ..Default::default() });
    native.post_message(PostMessageRequest { parent: parent.clone(), message, ..Default::default() }).await?;
    let woken = wait.await??.expect_status(200)?;
    let expected = json!([{"seq": 1, "from": "nora", "kind": "note", "body": "hi"}]);
    ensure!(woken["context"]["messages"]["recent"] == expected, "{woken}");
    ensure!(ada.invoke("_send_message", json!({"body": "hello"})).await?["seq"] == 2);
    let listed = native.list_messages(ListMessagesRequest { parent, ..Default::default() }).await?;
    ensure!(listed.messages.iter().map(|message| &message.sender).eq(["nora", "ada"]), "{listed:?}");
    ada.expect("[state._messages['2'].body, state._audit['1'].action]", json!(["hello", "_set_state"])).await
}

pub async fn room_beyond_the_mirror_is_served_until_it_is_full(cluster: &Cluster) -> Result<()> {
    let small = start_gateway(cluster, &["--mirror-mib=1"]).await?;
    let admin = Member::create_room(&cluster.address()).await?.through(&small.address);
    let large = |key: u32| json!({"scope": "_large", "key": key, "value": {"text": "x".repeat(220_000), "n": key}});
    for key in 0..6 {
        admin.invoke("_set_state", large(key)).await?;
    }
    let wait = admin.join("ada").await?.start_wait("state._large['5'].n==50&include=views").await?;
    admin.invoke("_set_state", json!({"scope": "_large", "key": "5", "merge": {"n": 50}, "if_version": 1})).await?;
    ensure!(wait.await??.json["triggered"] == true);
    admin.expect("state._large.map(key, state._large[key].n)", json!([0, 1, 2, 3, 4, 50])).await?;

    let limits = Some(StateLimits { max_bytes: 1 << 20, ..Default::default() });
    let lower = UpdateStateLimitsRequest { parent: format!("rooms/{}", admin.room), limits, ..Default::default() };
    cluster.connect(&cluster.token("operator").await?).await?.update_state_limits(lower).await?;
    refused(admin.try_invoke("_set_state", large(6)).await?, 409, "room_full")?;
    for key in 0..3 {
        admin.invoke("_delete_state", json!({"scope": "_large", "key": key})).await?;
    }
    admin.invoke("_set_state", large(6)).await.map(drop)
}
