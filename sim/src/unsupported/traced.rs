//! Platforms without executables as nodes.

use std::pin::Pin;
use std::rc::Rc;

use crate::NodeId;
use crate::engine::executor::Runnable;
use crate::engine::property::found;
use crate::outcome::FindingKind;
use crate::process::NO_EXECUTABLES as WHY;
use crate::process::exec::Handle;

pub(crate) fn check() -> Result<(), String> {
    Err(WHY.to_owned())
}

pub(crate) fn check_executable(_: &std::fs::File) -> std::io::Result<()> {
    Err(std::io::Error::other(WHY))
}

pub(crate) fn start(_: NodeId, _: &Rc<Handle>) -> Pin<Box<dyn Runnable>> {
    Box::pin(futures::future::maybe_done(async { found(FindingKind::Refused, WHY.to_owned(), None) }))
}

/// A stopped world from which branches continue. There is none on this platform.
pub enum Snapshot {}

#[doc(hidden)]
impl Snapshot {
    pub fn take() -> std::io::Result<Snapshot> {
        Err(std::io::Error::other(WHY))
    }

    pub fn processor_time(&self) -> std::time::Duration {
        match *self {}
    }

    pub fn fork(&self) -> std::io::Result<Option<i32>> {
        match *self {}
    }

    pub fn reap(&self, _: Option<i32>) {}

    pub fn exit_branch() -> ! {
        unreachable!("{WHY}")
    }
}
