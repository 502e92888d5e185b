//! Adds, drains, removes and replaces the hosts of a cluster of real processes while clients write.

mod bad_input;
mod fixture;
mod growth;
mod interruptions;
mod losses;
mod placement;
mod unequal_disks;
mod wiped_folders;
