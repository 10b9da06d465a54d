//! Keeps the memory of ended processes from counting against the limit on the address space.
//!
//! Linux would free that memory. Here it is [retained](super::blocks), so the limit grows by its size.

use std::cell::Cell;
use std::fs::File;
use std::io::Read;

use super::spare;
use crate::engine::property::found;
use crate::engine::with_world;
use crate::linux::syscall::page_size;
use crate::outcome::FindingKind;
use crate::process::Resource;

pub(super) struct Retained {
    /// The limits before any process had ended.
    limit: libc::rlimit,
    /// The address space of the processes that have ended.
    bytes: Cell<u64>,
}

impl Retained {
    pub(super) fn new() -> Retained {
        let mut limit = libc::rlimit { rlim_cur: libc::RLIM_INFINITY, rlim_max: libc::RLIM_INFINITY };
        // SAFETY: writes a limit.
        crate::guard::unguarded(|| unsafe { libc::getrlimit(libc::RLIMIT_AS, &raw mut limit) });
        Retained { limit, bytes: Cell::new(0) }
    }

    pub(super) fn add(&self, bytes: u64) {
        self.bytes.update(|sum| sum + bytes);
    }

    /// Raises the limit for a process that starts. Ends the run at a limit of the simulator if the retained memory
    /// fills the RAM that the limit protects, or if the host forbids a sufficient limit.
    pub(super) fn make_room(&self) {
        let limit = self.limit.rlim_cur;
        let retained = self.bytes.get();
        if retained == 0 || limit == libc::RLIM_INFINITY {
            return;
        }
        let raised = limit.saturating_add(retained).min(self.limit.rlim_max);
        // SAFETY: reads a limit.
        let code =
            unsafe { libc::setrlimit(libc::RLIMIT_AS, &libc::rlimit { rlim_cur: raised, ..self.limit }) };
        let added = if code == 0 { raised - limit } else { 0 };
        let Some(used) = (retained > limit / 2).then(Used::read).flatten() else { return };
        let exhausted = if used.ram > limit - spare::reserved_bytes() {
            "more RAM than the limit allows"
        } else if retained.min(used.address_space) > added + limit / 2 {
            "most of the address space that the host allows (`ulimit -v`)"
        } else {
            return;
        };
        with_world(|world| world.executables.report.exceeded = Some(Resource::Memory));
        let message = format!(
            "the simulator cannot free the memory of crashed processes, so this run needs {exhausted}"
        );
        found(FindingKind::Limit, message, None);
    }
}

/// The bytes that this fork uses.
struct Used {
    address_space: u64,
    /// Without the pages of files.
    ram: u64,
}

impl Used {
    /// Does not allocate, so that the limit has no effect on the addresses of a run.
    fn read() -> Option<Used> {
        let mut text = [0; 128];
        let length = File::open("/proc/self/statm").ok()?.read(&mut text).ok()?;
        let mut fields = str::from_utf8(&text[..length]).ok()?.split(' ');
        let mut next = || Some(fields.next()?.parse::<u64>().ok()? * page_size());
        Some(Used { address_space: next()?, ram: next()?.saturating_sub(next()?) })
    }
}
