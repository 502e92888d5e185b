//! Names the hosts whose disks are short of space.

use std::collections::BTreeMap;

use conclave_cluster::ClusterTable;
use conclave_cluster::balance::Shortage;
use conclave_types::NodeUuid;

pub(super) fn print_notices(table: &ClusterTable, shortages: &BTreeMap<NodeUuid, Shortage>) {
    for (node, shortage) in shortages.iter().filter_map(|(node, shortage)| Some((table.node(*node)?, shortage))) {
        eprintln!("notice: the disk of {} {shortage}: {}", node.address, Shortage::REMEDY);
    }
}
