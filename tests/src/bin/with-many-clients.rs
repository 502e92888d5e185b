//! Runs a command, such as `helm upgrade`, while [`ManyClients`] write to a cluster. Fails if the command fails or
//! disturbs the clients. `cargo xtask kube` uses this program.

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Client;
use conclave_tests::many_clients::ManyClients;
use conclave_tests::node::Kit;
use tokio::process::Command;

const USAGE: &str = "usage: CONCLAVE_TOKEN=… with-many-clients IP:PORT MAX_RECONNECTS PROGRAM [ARGUMENT…]";

#[tokio::main]
#[expect(clippy::print_stdout, reason = "the table of the clients' figures is this program's result")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, max_reconnects, program, arguments @ ..] = &arguments[..] else { bail!(USAGE) };
    let max_reconnects = max_reconnects.parse().context(USAGE)?;
    let token = std::env::var("CONCLAVE_TOKEN").context(USAGE)?;

    // The address belongs to a load balancer, which spreads the clients over the gateways.
    let gateways = [address.clone(), address.clone()];
    let room_prefix = format!("many-clients-{}", std::process::id());
    let mut clients = ManyClients::start(&Kit::find()?, &gateways, &token, &room_prefix).await?;

    clients.allow_reconnects(max_reconnects);
    let status = Command::new(program).args(arguments).status().await;
    let status = status.with_context(|| format!("cannot run {program}"))?;
    ensure!(status.success(), "{program} failed: {status}");

    clients.wait_for_a_new_write_of_each_client().await?;
    print!("{}", clients.stop_and_check_stored_writes(&Client::connect(address, &token).await?).await?);
    Ok(())
}
