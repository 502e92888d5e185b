//! Mistakes and mishaps of operators: copied folders, old snapshots, full disks and bad certificates.

mod addresses;
mod certificates;
mod disk;
mod recover;
mod returning;
mod tables;
