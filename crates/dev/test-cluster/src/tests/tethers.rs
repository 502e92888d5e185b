use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};

use crate::{TestCluster, run_for};

const SETTLE: Duration = Duration::from_secs(2);

#[tokio::test]
async fn links_end_with_their_room_also_if_they_were_signed_before_it_existed() -> Result<()> {
    let cluster = TestCluster::start().await?;
    let sign = async || {
        anyhow::Ok(cluster.must("POST rooms/lab/files/a:sign", json!({"write": true})).await?["signature"].clone())
    };
    let put = async |link: &Value| {
        anyhow::Ok(cluster.ask(link.as_str().unwrap(), "PUT rooms/lab/files/a", json!(1)).await?.0)
    };
    let early = sign().await?;
    cluster.add_room("lab").await?;
    let late = sign().await?;
    run_for(SETTLE).await;
    assert_eq!([put(&early).await?, put(&late).await?], [200; 2]);

    cluster.must("DELETE rooms/lab", Value::Null).await?;
    run_for(SETTLE).await;
    let between = sign().await?;
    cluster.add_room("lab").await?;
    assert_eq!([put(&early).await?, put(&late).await?, put(&between).await?], [401, 401, 200]);
    Ok(())
}
