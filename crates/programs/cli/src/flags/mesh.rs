//! Flags of `conclave mesh`.

use std::fmt;

use clap::Args;
use conclave_mesh_cli::MeshArgs;

#[derive(Args)]
pub struct MeshFlags {
    #[command(flatten)]
    pub arguments: MeshArgs,
}

/// Omits the arguments, because they can contain a key or an invite.
impl fmt::Debug for MeshFlags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MeshFlags").finish_non_exhaustive()
    }
}
