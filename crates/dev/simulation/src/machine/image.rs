//! Copies a machine's disk, and puts such a copy or an empty store in the place of its disk.

use std::ffi::OsString;
use std::fs;
use std::sync::Arc;

use anyhow::Result;
use conclave_cluster::DataFolder;
use conclave_storage::MemoryEngine;

use super::Machine;

/// The contents of a machine's disk at one moment, as in a snapshot of a volume.
pub struct Image {
    pub store: Arc<MemoryEngine>,
    /// Names and contents of the files in the data folder.
    files: Vec<(OsString, Vec<u8>)>,
}

impl Machine {
    /// Copies the disk, including its unsynced writes. The host may be running.
    pub fn take_image(&self) -> Result<Image> {
        let store = self.disk.copy_contents()?;
        let mut files = Vec::new();
        for file in fs::read_dir(&self.folder)? {
            let file = file?;
            files.push((file.file_name(), fs::read(file.path())?));
        }
        Ok(Image { store, files })
    }

    /// Replaces the disk of a stopped host. From now on, an exit of the host does not fail the run.
    pub fn restore_image(&self, image: Image) -> Result<()> {
        if self.folder.exists() {
            fs::remove_dir_all(&self.folder)?;
        }
        fs::create_dir(&self.folder)?;
        for (name, contents) in image.files {
            fs::write(self.folder.join(name), contents)?;
        }
        self.disk.replace_contents(image.store);
        *self.data.lock() = Data::Copied { exit: None };
        Ok(())
    }

    /// Gives a stopped host an empty store, as `conclave host` does if its store is condemned or missing.
    pub fn replace_store(&self, reason: &str) -> Result<()> {
        let folder = DataFolder::open_existing_node_folder(&self.folder, &self.settings.token)?;
        folder.verdict().condemn(reason)?;
        folder.succeed(0)?;
        folder.mark_store_created()?;
        self.disk.replace_contents(Arc::default());
        *self.data.lock() = Data::Own;
        Ok(())
    }

    /// Returns the reason for which a host on a restored image has given up, once it has.
    pub fn refusal_of_image(&self) -> Option<String> {
        let Data::Copied { exit } = &*self.data.lock() else { return None };
        self.disk.damage().or_else(|| exit.clone())
    }
}

/// Where the data on a machine's disk comes from.
pub(super) enum Data {
    Own,
    /// A restored image. `exit` is the error with which the host has ended.
    Copied {
        exit: Option<String>,
    },
}
