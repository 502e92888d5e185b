//! Stands in for the holds of Linux, on systems that run no containers. A copy then waits until the database rests.

use std::fs::File;

use super::super::Folder;

pub fn take(_: &Folder, _: &str, _: &File) -> Vec<File> {
    Vec::new()
}

pub fn is_locked(_: &File) -> bool {
    false
}
