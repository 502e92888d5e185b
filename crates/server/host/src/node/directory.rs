//! Gives the peer transport the addresses of the cluster's nodes. The transport checks a calling node's certificate
//! against that node's address.

use std::sync::Arc;

use conclave_cluster::Cluster;
use conclave_transport::NodeDirectory;
use conclave_types::NodeUuid;
use futures::stream::BoxStream;

pub struct ClusterDirectory(pub Arc<Cluster>);

impl NodeDirectory for ClusterDirectory {
    fn listed_address(&self, node: NodeUuid) -> Option<String> {
        self.0.listed_address(node)
    }

    fn reported_addresses(&self, node: NodeUuid) -> BoxStream<'static, String> {
        self.0.reported_addresses(node)
    }
}
