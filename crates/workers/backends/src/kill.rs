//! Kills a program of [`Backend::exec`] from inside its container, because neither engine can.

use crate::{Backend, BackendError, Exec};

/// The variable that holds [`Exec::mark`].
pub const MARK: &str = "CONCLAVE_EXEC";

/// Kills the program with this mark and all that it has started. Does nothing if the program has not started yet.
pub async fn kill(backend: &dyn Backend, id: &str, mark: &str) -> Result<(), BackendError> {
    let script = Exec::of(&["sh", "-c", include_str!("kill.sh"), "sh", &format!("{MARK}={mark}")]);
    match backend.exec(id, script).await?.finish().await {
        Ok(0) => Ok(()),
        Ok(_) | Err(BackendError::Failed(_)) => {
            Err(BackendError::Failed("the program goes on, because sh cannot start: stop the container".into()))
        }
        Err(error) => Err(error),
    }
}
