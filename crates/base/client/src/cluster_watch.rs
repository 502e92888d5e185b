//! Streams the status of the cluster to an operator.

use conclave_proto::v1::{WatchClusterRequest, WatchClusterResponse};
use tonic::Streaming;

use crate::{Client, ClientError};

impl Client {
    /// Each response is a whole status. If the stream fails, open another.
    pub async fn watch_cluster(&self) -> Result<Streaming<WatchClusterResponse>, ClientError> {
        Ok(self.stream(WatchClusterRequest::default()).await?)
    }
}
