//! Chooses between the small form of a long test, which the gate runs, and its full form.

/// Returns `full` if the variable `CONCLAVE_FULL` is set, and `small` otherwise.
pub fn small_or_full<T>(small: T, full: T) -> T {
    if std::env::var_os("CONCLAVE_FULL").is_some() { full } else { small }
}
