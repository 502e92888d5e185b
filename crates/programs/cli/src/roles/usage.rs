//! Gives a gateway's ledger the quotas from the cluster table.

use conclave_cluster::TableWatch;
use conclave_proto::methods::Call;
use conclave_proto::v1::MeasureRoomsRequest;
use conclave_usage::Ledger;

/// Runs the ledger, and passes every new table to it. Never returns.
pub(super) async fn run(ledger: &Ledger, mut tables: TableWatch) {
    let following = async {
        loop {
            let table = tables.borrow_and_update().clone();
            if let Some(table) = table.filter(|table| table.feature_level >= MeasureRoomsRequest::METHOD.feature_level)
            {
                let quotas = table.projects.iter().map(|id| (id.as_str(), &table.access.of(id).quotas)).collect();
                ledger.configure(table.shard_count(), &quotas);
            }
            if tables.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::join!(following, ledger.run());
}
