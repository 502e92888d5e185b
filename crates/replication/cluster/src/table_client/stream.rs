//! Receives the tables of one host: the first one whole, and each later one as a change.

use std::sync::Arc;

use conclave_proto::internal::v1::WatchTableResponse;
use tonic::Streaming;

use crate::client::{MetaClient, MetaClientError, failure};
use crate::table::{ClusterTable, TableRevision};

pub(super) struct TableStream<'a> {
    address: &'a str,
    responses: Streaming<WatchTableResponse>,
    last: Option<Arc<ClusterTable>>,
}

impl<'a> TableStream<'a> {
    /// Asks for any revision, because an older table may reveal a restore or another cluster.
    pub async fn open(client: &MetaClient, address: &'a str) -> Result<TableStream<'a>, MetaClientError> {
        Ok(TableStream { address, responses: client.watch_table(address, TableRevision::default()).await?, last: None })
    }

    /// Returns the next table, or `None` at the stream's end. May be dropped without losing a table.
    pub async fn next(&mut self) -> Result<Option<Arc<ClusterTable>>, MetaClientError> {
        let response = self.responses.message().await.map_err(|status| failure(self.address, &status))?;
        let Some(WatchTableResponse { table, change }) = response else { return Ok(None) };
        let table = match self.last.as_ref().zip(change) {
            Some((last, change)) => last.with_change(change),
            None => ClusterTable::from_wire(table.unwrap_or_default()),
        };
        self.last = Some(Arc::new(table.map_err(|error| MetaClientError::Refused { reason: error.to_string() })?));
        Ok(self.last.clone())
    }
}
