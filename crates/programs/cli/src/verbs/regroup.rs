//! Implements `conclave regroup`. The commands only record a wish in the cluster table, which the controller follows.

use anyhow::{Result, ensure};
use conclave_cluster::{GROUPS_FEATURE_LEVEL, Isolation, MetaCommand};
use conclave_types::ShardId;

use super::node::propose;
use super::operator::{OperatorClient, start_operator_client, table};
use crate::flags::regroup::RegroupCommand::{self, Isolate, Pause, Rejoin, Start};
use crate::flags::regroup::ShardArgs;

pub async fn run(command: RegroupCommand) -> Result<()> {
    let (Start(operator) | Pause(operator) | Isolate(ShardArgs { operator, .. }) | Rejoin(ShardArgs { operator, .. })) =
        &command;
    let client = start_operator_client(operator)?;
    let done = record(&client, &command).await;
    client.shutdown().await;
    done
}

async fn record(client: &OperatorClient, command: &RegroupCommand) -> Result<()> {
    let table = table(client).await?;
    // An older host would stop at the command.
    ensure!(
        table.feature_level >= GROUPS_FEATURE_LEVEL,
        "all hosts must be upgraded first: this command needs feature level {GROUPS_FEATURE_LEVEL}, and the cluster \
         uses level {}; the level rises a few seconds after every host runs this version",
        table.feature_level
    );
    let isolate =
        |arguments: &ShardArgs, isolation| MetaCommand::IsolateShard { shard: ShardId(arguments.shard), isolation };
    let (change, regroups) = match command {
        Start(_) => (MetaCommand::SetRegrouping { regroups: true }, true),
        Pause(_) => (MetaCommand::SetRegrouping { regroups: false }, false),
        Isolate(arguments) => (isolate(arguments, Some(Isolation::Operator)), table.grouping.regroups),
        Rejoin(arguments) => (isolate(arguments, None), table.grouping.regroups),
    };
    propose(client, &change).await?;
    match regroups {
        true => eprintln!("the cluster regroups; `conclave status --groups` shows the progress"),
        false => {
            eprintln!("regrouping is paused, so no further shard changes its group until `conclave regroup start`")
        }
    }
    Ok(())
}
