//! The stub for platforms whose pipes cannot be polled.

use std::io;
use std::process::Command;

use stormglass_harness::internal::os;

use super::Deadline;

/// A running program. There is none on this platform.
pub enum LineProcess {}

impl LineProcess {
    pub fn start(_: &mut Command) -> io::Result<LineProcess> {
        Err(os::needs_unix("a model program or an adapter"))
    }

    pub fn send(&mut self, _: &str, _: Deadline) -> io::Result<()> {
        match *self {}
    }

    pub fn receive(&mut self, _: Deadline) -> io::Result<Vec<u8>> {
        match *self {}
    }
}
