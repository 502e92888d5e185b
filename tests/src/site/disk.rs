//! A host's disk: an ext4 filesystem in an image file.
//!
//! To simulate a power cut, the test calls the filesystem's shutdown ioctl without flushing the journal. After the
//! shutdown no write reaches the image, so a remount shows only synced data. To simulate a failing disk, the test calls
//! the same ioctl but leaves the host running. Every disk call of the host then fails with EIO. A Perl script issues
//! the ioctl, because Rust would need unsafe code and Perl is in Debian's base system.
//!
//! To simulate a full disk, the test creates a file that reserves all free blocks. The blocks are never written, so
//! filling even the largest disk takes no time and no space on the machine.

use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::freeze::Frozen;
use super::tools::tool;

/// Perl script that shuts down the filesystems mounted at the paths in its arguments. The script opens all paths first,
/// so that the shutdowns follow each other quickly. 0x8004587d is the shutdown ioctl, `_IOR('X', 125, u32)`. Mode 2
/// shuts down without flushing the journal.
const SHUT_DOWN: &str = r#"
    my @files = map { open(my $file, "<", $_) or die "$_: $!\n"; $file } @ARGV;
    for my $file (@files) { my $mode = pack("L", 2); ioctl($file, 0x8004587d, $mode) or die "shutdown: $!\n" }
"#;
/// Options for `mkfs.ext4` that make a large disk fast to format and keep its image small: few inodes, a short journal,
/// and lazily initialised inode tables. `-m 0` reserves no blocks for root. Without it the tests, which run as root,
/// could still write to a full disk.
const FORMAT: &str = "-q -F -m 0 -N 16384 -J size=32 -E lazy_itable_init=1,lazy_journal_init=1,nodiscard";
/// Mount options of a disk image. `discard` makes the image file shrink when files on the disk are deleted.
const MOUNT: &str = "loop,discard,noinit_itable";
/// Size that [`Disk::fill`] tries to allocate, which is larger than any test disk.
const EVERYTHING: u64 = 1 << 40;
/// Time for which `umount` is retried. A filesystem can stay busy briefly after the last process that used it has
/// exited.
const UNMOUNT_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Disk {
    image: PathBuf,
    mounted_at: PathBuf,
}

impl Disk {
    /// Creates and mounts a disk of this size. The image is sparse.
    pub fn new(folder: &Path, name: &str, mib: u64) -> Result<Disk> {
        let disk = Disk { image: folder.join(format!("{name}.ext4")), mounted_at: folder.join(name) };
        File::create_new(&disk.image)?.set_len(mib << 20)?;
        let options = FORMAT.split(' ').map(AsRef::as_ref);
        tool("mkfs.ext4", &options.chain([disk.image.as_os_str()]).collect::<Vec<&OsStr>>())?;
        std::fs::create_dir(&disk.mounted_at)?;
        disk.mount()?;
        Ok(disk)
    }

    pub fn path(&self) -> &Path {
        &self.mounted_at
    }

    /// Unmounts and mounts the disk. If the filesystem was shut down to simulate a fault, only synced data remains. No
    /// process may be using the disk.
    pub fn remount(&self) -> Result<()> {
        self.unmount()?;
        self.mount()
    }

    /// Blocks all writes until the result is dropped.
    pub fn freeze(&self) -> Result<Frozen> {
        Frozen::new(&self.image, &self.mounted_at)
    }

    /// Fills all free space. Can be called again if space has been freed since.
    pub fn fill(&self) -> Result<()> {
        let filler = OpenOptions::new().create(true).append(true).open(self.filler())?;
        let length = filler.metadata()?.len();
        // Request more space than the disk has. `fallocate` gives the file all free blocks before it fails with ENOSPC.
        match fallocate(&filler, FallocateFlags::empty(), length, EVERYTHING) {
            Err(Errno::NOSPC) => Ok(()),
            Err(error) => Err(error).context("fill the disk"),
            Ok(()) => bail!("the disk is larger than {EVERYTHING} bytes"),
        }
    }

    /// Frees the space that [`Disk::fill`] reserved.
    pub fn free(&self) -> Result<()> {
        std::fs::remove_file(self.filler()).context("the disk was not filled")
    }

    fn filler(&self) -> PathBuf {
        self.mounted_at.join("filler")
    }

    fn mount(&self) -> Result<()> {
        let (image, folder) = (self.image.as_os_str(), self.mounted_at.as_os_str());
        tool("mount", &["-o".as_ref(), MOUNT.as_ref(), image, folder]).map(drop)
    }

    fn unmount(&self) -> Result<()> {
        let until = Instant::now() + UNMOUNT_WITHIN;
        loop {
            match tool("umount", &[&self.mounted_at]) {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() > until => return Err(error),
                Err(_) => std::thread::yield_now(),
            }
        }
    }
}

/// Unmounts the disk. If a process still uses the disk, the disk stays mounted until the test's mount namespace is
/// destroyed.
impl Drop for Disk {
    fn drop(&mut self) {
        let _ = tool("umount", &[&self.mounted_at]);
    }
}

/// Shuts down the filesystems of these disks at nearly the same moment, as a power cut would. Data that is still only
/// in memory is lost.
pub fn shut_down_filesystems(disks: &[&Disk]) -> Result<()> {
    ensure!(!disks.is_empty(), "no disk is named");
    let mut arguments = vec!["-e".as_ref(), SHUT_DOWN.as_ref()];
    arguments.extend(disks.iter().map(|disk| disk.mounted_at.as_os_str()));
    tool("perl", &arguments).map(drop)
}
