//! Tests the host's contract with gateways on real hosts: Raft groups on memory engines, gRPC over loopback.
//!
//! The tests act as a gateway: they find the leader from the hosts' hints, sign claims with the cluster's secret and
//! call the public services. [`cluster`] starts, kills and drains hosts; [`calls`] is the client.

mod awareness;
mod broken;
mod calls;
mod claims;
mod cluster;
mod commits;
mod documents;
mod feeds;
mod leadership;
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
