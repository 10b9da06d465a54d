//! Branches of a running world: a fork of the simulator, which traces a copy of each real process.
//!
//! The copies share the socket and the page of their [launcher](super::launcher) with the originals. Neither keeps anything
//! between two stops, and only one branch of a snapshot runs at a time.
#![expect(unsafe_code, reason = "system calls")]

mod memory;

use std::cell::RefCell;
use std::io::{self, Read, Write};
use std::rc::{Rc, Weak};
use std::time::Duration;

use libc::pid_t;

use self::memory::Memories;
pub(super) use self::memory::file_number;
use super::machine::Machine;
use super::pinning::Pinned;
use super::raw::call;
use super::space::Space;
use super::{describe, meter};
use crate::engine::with_world;
use crate::linux::kernel::{Result, ensure};

thread_local! {
    static MACHINES: RefCell<Vec<Weak<Machine>>> = const { RefCell::new(Vec::new()) };
}

/// Makes a machine a part of the snapshots of this thread's world.
pub(super) fn register(machine: &Rc<Machine>) {
    MACHINES.with_borrow_mut(|all| {
        all.retain(|other| other.strong_count() > 0);
        all.push(Rc::downgrade(machine));
    });
}

/// A stopped world from which branches continue. The world itself must end afterwards.
pub struct Snapshot {
    spaces: Vec<Rc<Space>>,
    memories: Memories,
    pinned: Option<Rc<Pinned>>,
}

impl Snapshot {
    /// Prepares the world of this thread, which must have no linked processes.
    ///
    /// # Errors
    /// If its memory cannot be copied. The world may then continue.
    pub fn take() -> io::Result<Snapshot> {
        let machines = MACHINES.with_borrow(|all| Vec::from_iter(all.iter().filter_map(Weak::upgrade)));
        let spaces = Vec::from_iter(machines.iter().flat_map(|machine| machine.spaces()));
        let files = machines.iter().flat_map(|machine| machine.kernel.memory_files());
        let memories = Memories::prepare(&spaces, files).map_err(|why| io::Error::other(describe(why)))?;
        let pinned = Pinned::here().inspect(|pinned| pinned.release());
        Ok(Snapshot { spaces, memories, pinned })
    }

    /// Returns the CPU time used by the traced processes. Linux includes this time in the parent's
    /// `RUSAGE_CHILDREN` only after they exit.
    pub fn processor_time(&self) -> Duration {
        self.spaces.iter().map(|space| meter::processor_time(&space.tracee)).sum()
    }

    /// Forks a branch from this snapshot. Returns the child's pid in the parent, and `None` in the
    /// child. Only the calling thread is copied, so all other threads must be idle. The child exits
    /// when the calling thread does, or immediately if it cannot trace its copies of the processes.
    ///
    /// # Errors
    /// If the host cannot create a process.
    pub fn fork(&self) -> io::Result<Option<pid_t>> {
        let (mut reader, mut writer) = io::pipe()?;
        let parent = std::process::id();
        let mut output = (io::stdout().lock(), io::stderr().lock());
        output.0.flush()?;
        // SAFETY: libc makes its own locks usable in the child, those of the output are held, and other threads are idle.
        let branch = unsafe { libc::fork() };
        let error = io::Error::last_os_error();
        drop(output);
        if branch < 0 {
            return Err(error);
        }
        if branch == 0 {
            drop(writer);
            return self.take_over(parent, &mut reader).map(|()| None).map_err(|_| Snapshot::exit_branch());
        }
        drop(reader);
        let copies: Result<Vec<_>> =
            self.spaces.iter().map(|space| space.tracee.copy_for(branch).map(pid_t::to_ne_bytes)).collect();
        writer.write_all(copies.map_err(|why| io::Error::other(describe(why)))?.as_flattened())?;
        Ok(Some(branch))
    }

    fn take_over(&self, parent: u32, pids: &mut impl Read) -> Result<()> {
        // SAFETY: only has numbers.
        unsafe { call(libc::SYS_prctl, [libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64]) }?;
        ensure(std::os::unix::process::parent_id() == parent, libc::ESRCH)?;
        let mut copies = vec![[0; 4]; self.spaces.len()];
        pids.read_exact(copies.as_flattened_mut())?;
        let copies = Vec::from_iter(copies.into_iter().map(pid_t::from_ne_bytes));
        self.pinned.as_ref().inspect(|pinned| _ = pinned.pin(&copies));
        for (space, copy) in self.spaces.iter().zip(copies) {
            space.tracee.take_over(copy)?;
            space.meter.restart();
        }
        with_world(|world| {
            world.executables.own_time = None;
            world.executables.is_branch = true;
        });
        self.memories.separate(&self.spaces)
    }

    /// Collects the processes of branches that have ended: copies are children of the thread that has started their originals.
    /// With the pid of a branch, waits for its end first.
    pub fn reap(&self, branch: Option<pid_t>) {
        let wait = |pid: pid_t, flags: i32| {
            // SAFETY: only has numbers. Children of other threads are left alone.
            unsafe {
                call(libc::SYS_wait4, [pid as u64, 0, (flags | libc::__WALL | libc::__WNOTHREAD) as u64])
            }
        };
        _ = branch.map(|branch| wait(branch, 0));
        while let Ok(pid @ 1..) = wait(-1, libc::WNOHANG) {
            // If the reaped child was one of the snapshot's original processes, which the host may
            // have killed, stop using its pid.
            let tracees = self.spaces.iter().map(|space| &space.tracee);
            tracees.filter(|tracee| i64::from(tracee.pid()) == pid).for_each(|tracee| tracee.disown());
        }
    }

    /// Ends the process of a branch.
    pub fn exit_branch() -> ! {
        // SAFETY: runs no destructors, which would belong to threads that do not exist here.
        unsafe { libc::_exit(0) }
    }
}
