//! Tests the behaviour that gateways rely on, against real hosts. The hosts run Raft groups on in-memory storage
//! engines, and serve gRPC over loopback.
//!
//! The tests act as a gateway: they ask the hosts which one is the leader, sign claims with the cluster's secret and
//! call the public services. [`cluster`] starts, kills and drains hosts; [`calls`] is the client.

mod awareness;
mod broken;
mod bundles;
mod calls;
mod claims;
mod cluster;
mod commits;
mod disk_reserve;
mod disk_shares;
mod dispatch;
mod documents;
mod feeds;
mod files;
mod groups;
mod leadership;
mod memory;
mod messaging;
mod presence;
mod queues;
mod readiness;
mod rebuilding;
mod receives;
mod restarts;
mod room_keys;
mod rooms;
mod routing;
mod secrets;
mod sessions;
mod state;
mod time;
mod windows;
