//! Cluster metadata: the nodes, the placement of shards, the projects and their credentials.
//!
//! The metadata group (Raft group 0) owns the [`ClusterTable`]; every host and gateway watches the table. Only
//! [`MetaCommand`]s change the table. The node that proposes a command makes all decisions and puts them into the
//! command. Applying the command checks and records them.
//!
//! This crate must not depend on the code for rooms, on openraft, on RocksDB or on the host's code for running shards.
//! While the metadata group is down, hosts still serve rooms; only the cluster table cannot be changed.
//!
//! Start with [`table`] and [`command`], then [`machine`] (the group's state machine), [`identity`] (a data folder's
//! identity), [`founding`] (cluster creation), [`membership`] (syncing Raft membership with the table), [`balance`]
//! (moving replicas, leaders and shards), and [`cluster`] (the entry point for a host).

pub mod access;
pub mod apply;
pub mod arrival;
pub mod balance;
pub mod built_in_keys;
mod client;
pub mod cluster;
pub mod command;
mod feature_level;
pub mod founding;
pub mod identity;
pub mod leaders;
pub mod machine;
pub mod membership;
mod meta_replica;
mod neighbours;
mod peer_check;
pub mod proof;
pub mod recovery;
pub mod repair;
pub mod retired;
pub mod service;
pub mod starts;
pub mod table;
pub mod table_client;
pub mod token;
pub mod token_history;

pub use apply::{Applied, GROUPS_FEATURE_LEVEL, MOVES_FEATURE_LEVEL, MetaRefusal};
pub use balance::BalanceOptions;
pub use client::{MetaClient, MetaClientError};
pub use cluster::{Cluster, ClusterError, ClusterOptions, StartError};
pub use command::{Bootstrap, ChangeGroups, ChangePlacement, MetaCommand, PlannedGroup};
pub use founding::{FoundingError, FoundingOptions};
pub use identity::{DataFolder, FolderError, Origin, StoreInvalidator, Successor};
pub use leaders::{LeaderHint, LeaderHints};
pub use machine::{MetaOutcome, MetadataStateMachine};
pub use peer_check::CopyError;
pub use service::MetaEndpoint;
pub use table::{
    ClusterTable, GroupState, Grouping, Isolation, KeyId, Move, Moves, Node, NodeState, Placement, Replica, Secret,
    TableError, TableRevision, TokenKey,
};
pub use table_client::TableClient;
pub use token::{ClusterToken, TokenError};

use std::sync::Arc;

use tokio::sync::watch;

/// Watches the newest table known to this process. Holds `None` until the cluster exists.
pub type TableWatch = watch::Receiver<Option<Arc<ClusterTable>>>;
pub(crate) type TableSender = watch::Sender<Option<Arc<ClusterTable>>>;
