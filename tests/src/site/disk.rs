//! A host's disk: an ext4 filesystem in an image file.
//!
//! A power cut is the filesystem's shutdown ioctl, without a journal flush. No further write reaches the image, and
//! after a remount only synced data remains. The same ioctl with the process left running simulates a disk that fails
//! every call with EIO. Perl, which is in Debian's base system, issues the ioctl, because Rust would need unsafe code.
//!
//! A full disk is simulated by a file that reserves all free blocks. The blocks are never written, so filling even the
//! largest disk takes no time and no space on the machine.

use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use super::tools::tool;

/// Perl script that opens all its arguments, then shuts down their filesystems in quick succession. 0x8004587d is the
/// shutdown ioctl, `_IOR('X', 125, u32)`. Mode 2 shuts down without flushing the journal.
const SHUT_DOWN: &str = r#"
    my @files = map { open(my $file, "<", $_) or die "$_: $!\n"; $file } @ARGV;
    for my $file (@files) { my $mode = pack("L", 2); ioctl($file, 0x8004587d, $mode) or die "shutdown: $!\n" }
"#;
/// Options for `mkfs.ext4` that make a large disk fast to format and keep its image small: few inodes, a short journal,
/// and lazily initialised inode tables. No blocks are reserved for root, because the tests run as root.
const FORMAT: &str = "-q -F -m 0 -N 16384 -J size=32 -E lazy_itable_init=1,lazy_journal_init=1,nodiscard";
/// Mount options of a disk image. `discard` makes the image file shrink when files on the disk are deleted.
const MOUNT: &str = "loop,discard,noinit_itable";
/// More bytes than any disk has.
const EVERYTHING: u64 = 1 << 40;
/// Maximum time that a filesystem may stay busy after its last process was reaped.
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

    /// Remounts the disk, which discards unsynced data after a shutdown. No process may be using the disk.
    pub fn mount_again(&self) -> Result<()> {
        self.unmount()?;
        self.mount()
    }

    /// Fills all free space. Can be called again if space has been freed since.
    pub fn fill(&self) -> Result<()> {
        let filler = OpenOptions::new().create(true).append(true).open(self.filler())?;
        let length = filler.metadata()?.len();
        // The file gets all free blocks, and then the call fails with ENOSPC.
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

/// Unmounts the disk. If a process still uses it, it stays mounted until the test's namespace ends.
impl Drop for Disk {
    fn drop(&mut self) {
        let _ = tool("umount", &[&self.mounted_at]);
    }
}

/// Shuts down the disks' filesystems at once. Data that is not yet on a disk never reaches it.
pub fn shut_down(disks: &[&Disk]) -> Result<()> {
    ensure!(!disks.is_empty(), "no disk is named");
    let mut arguments = vec!["-e".as_ref(), SHUT_DOWN.as_ref()];
    arguments.extend(disks.iter().map(|disk| disk.mounted_at.as_os_str()));
    tool("perl", &arguments).map(drop)
}
