//! Chooses between the small form of a long test, which the gate runs, and its full form.

/// Returns `full` if the variable `CONCLAVE_FULL` is set, and `small` otherwise.
pub fn small_or_full<T>(small: T, full: T) -> T {
    if std::env::var_os("CONCLAVE_FULL").is_some() { full } else { small }
}

/// True if `test` is to run. Otherwise reports it, so that `cargo xtask test` counts it as left out.
pub fn in_full_form(test: &str) -> bool {
    let is_full = small_or_full(false, true);
    if !is_full {
        eprintln!("full form only: {test}");
    }
    is_full
}
