//! Takes the place of Linux's notices on other systems, where each pass reads the whole folder.

use std::collections::BTreeSet;
use std::os::fd::OwnedFd;

#[derive(Default)]
pub struct Notices {}

impl Notices {
    pub fn start() -> Notices {
        Notices {}
    }

    pub fn watch(&mut self, _: &OwnedFd, _: &str) {}

    pub fn take(&mut self) -> Option<BTreeSet<String>> {
        None
    }
}
