//! Opens an in-memory store for builds without RocksDB. Its data is lost when the process exits.

use anyhow::Result;
use conclave_cluster::DataFolder;
use conclave_storage::MemoryEngine;

/// True if stored data survives a restart of the host.
pub const KEEPS_DATA: bool = false;

/// Returns an empty store; the folder holds only the host's identity.
pub fn open(_folder: &DataFolder, _cache_bytes: usize) -> Result<MemoryEngine> {
    Ok(MemoryEngine::new())
}

/// Returns immediately, because no other process can have an in-memory store open.
pub async fn wait_until_unlocked(_folder: &DataFolder) -> Result<()> {
    Ok(())
}
