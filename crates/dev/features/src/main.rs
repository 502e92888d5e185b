//! This package exists for its manifest alone; see `crates/dev/xtask/src/features.rs`.

fn main() {}
