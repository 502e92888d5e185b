//! Finds the files of the checkout in which the tests run.
//!
//! Checkouts share one build folder, so a test program may have been compiled in another checkout, which may be gone.
//! The path is therefore read when the test runs, never when it is compiled.

use std::path::PathBuf;

/// Returns the top folder of the checkout.
///
/// # Panics
/// If neither cargo nor `cargo xtask` started the program, and the current folder is outside a checkout.
pub fn root() -> PathBuf {
    let start = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).or_else(|| std::env::current_dir().ok());
    let start = start.unwrap_or_default();
    let root = start.ancestors().find(|folder| folder.join("tests/suites").is_dir());
    root.unwrap_or_else(|| panic!("{} is outside a checkout of Conclave", start.display())).to_owned()
}
