//! Runs the storage engine test suite against RocksDB.

use std::sync::Arc;

use conclave_storage::{Damage, Engine};
use conclave_storage_rocksdb::{RocksEngine, RocksOptions};

fn store_opener_with_options(options: RocksOptions) -> impl Fn() -> Arc<dyn Engine> {
    let folder = tempfile::tempdir().unwrap();
    move || Arc::new(RocksEngine::open(folder.path(), options.clone(), Damage::unattended()).unwrap())
}

fn store() -> impl Fn() -> Arc<dyn Engine> {
    store_opener_with_options(RocksOptions::default())
}

conclave_testkit::engine_suite!(store);

/// Runs the tests of atomic range replacement with small size limits, so that a large range is split into many SST
/// files.
mod many_staged_files {
    use super::*;

    fn store() -> impl Fn() -> Arc<dyn Engine> {
        let staged_write_bytes = 16 << 10;
        store_opener_with_options(RocksOptions {
            staged_write_bytes,
            staged_file_bytes: 256 << 10,
            ..RocksOptions::default()
        })
    }

    conclave_testkit::engine_suite!(store =>
        installing_staged_keys_replaces_only_their_range,
        replacing_a_range_with_no_keys_clears_it,
        a_replaced_range_survives_reopening,
        an_abandoned_range_replacement_changes_nothing,
        range_replacement_rejects_keys_out_of_order_or_out_of_range,
        readers_see_the_whole_old_range_or_the_whole_new_one,
    );
}
