//! The start and the end of threads, processes and programs: `clone` and `execve`.

use std::cell::RefCell;
use std::ffi::c_int;
use std::rc::Rc;

use futures::channel::oneshot;

use super::loader::{Command, Plan};
use super::machine::Machine;
use super::pace::Pace;
use super::preemption::Preemption;
use super::space::Space;
use super::stack::{self, MAX_ARGUMENT, MAX_COMMAND};
use super::thread::{Leftovers, Thread};
use super::{clock, describe};
use crate::linux::kernel::abi::{CStrPtr, DirFd, Flags, Ptr};
use crate::linux::kernel::{
    self, Failure, Memory, Process, Result, absent, ensure, errno, known_flags, refuse,
};
use crate::linux::syscall::Registers;
use crate::process::debugger::Ending;
use crate::rand;

/// What the threads of a process share.
const SHARED: c_int =
    libc::CLONE_VM | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_SIGHAND | libc::CLONE_THREAD;
const OPTIONAL: c_int = libc::CLONE_SETTLS
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_SETTID
    | libc::CLONE_CHILD_CLEARTID
    | libc::CLONE_SYSVSEM
    | libc::CLONE_DETACHED
    | libc::CLONE_UNTRACED;

/// The least virtual nanoseconds that the start of a program takes. The seed adds up to as many.
const START: u64 = 250_000;

impl Thread {
    /// Creates the first thread of a node, which has no program yet.
    pub(super) fn first(machine: &Rc<Machine>, process: Rc<Process>) -> Result<Thread> {
        let space = machine.new_space()?;
        Ok(Thread {
            machine: machine.clone(),
            kernel: machine.kernel.start_thread(&process, None),
            process,
            registers: space.tracee.initial,
            space,
            vectors: Rc::default(),
            leftovers: Leftovers::default(),
            pace: Pace::default(),
            preemption: Preemption::default(),
        })
    }

    /// Answers `clone`, `fork` and `vfork`.
    pub(super) async fn clone_task(
        &mut self,
        flags: Flags,
        stack: u64,
        parent_tid: Ptr<c_int>,
        child_tid: Ptr<c_int>,
        tls: u64,
    ) -> Result {
        let has = |wanted| flags.has_all(wanted);
        let kernel = &self.machine.kernel;
        if has(libc::CLONE_THREAD) && !has(SHARED) {
            return absent(
                "clone for a thread with descriptors or a working directory of its own",
                libc::EINVAL,
            );
        }
        let own = if has(SHARED) {
            SHARED
        } else {
            libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_PIDFD | libc::CLONE_FILES | libc::CLONE_FS
        };
        known_flags("clone", flags.0, own | OPTIONAL | libc::CSIGNAL)?;
        ensure(!has(libc::CLONE_SETTLS) || tls < super::layout::top(), libc::EPERM)?;
        ensure(!has(libc::CLONE_PIDFD | libc::CLONE_PARENT_SETTID), libc::EINVAL)?;
        if has(libc::CLONE_PIDFD) {
            self.process.free_fd(0)?;
        }
        kernel.check_thread_limit(&self.process)?;
        self.space.unload(&self.vectors)?;
        let space = match has(libc::CLONE_VM) {
            true => self.space.clone(),
            false => self.machine.add_space(self.space.fork(self.machine.next_space())?),
        };
        let process = match has(SHARED) {
            true => self.process.clone(),
            false => kernel.fork(&self.process, space.number, flags),
        };
        let thread = kernel.start_thread(&process, Some(&self.kernel));
        if !has(libc::CLONE_VM) || has(libc::CLONE_VFORK) {
            thread.signals.inherit_stack(&self.kernel.signals);
        }
        let tid = thread.tid;
        process.family.memory.replace(Some(Rc::<Space>::downgrade(&space)));
        if has(libc::CLONE_PIDFD) {
            let fd = self.caller(&*self.space).pidfd_open(tid, Flags::NONE)? as c_int;
            _ = self.space.write(parent_tid.address(), &fd.to_ne_bytes());
        }
        for (flag, space, address) in [
            (libc::CLONE_PARENT_SETTID, &self.space, parent_tid),
            (libc::CLONE_CHILD_SETTID, &space, child_tid),
        ] {
            if has(flag) {
                // Linux ignores a bad address.
                _ = space.write(address.address(), &tid.to_ne_bytes());
            }
        }
        let (lender, returned) = oneshot::channel();
        let tid_address = if has(libc::CLONE_CHILD_CLEARTID) { child_tid.address() } else { 0 };
        let sp = if stack == 0 { self.registers.sp } else { stack };
        let mut child = Thread {
            machine: self.machine.clone(),
            process: process.clone(),
            kernel: thread,
            space,
            registers: Registers { sp, ..self.registers },
            vectors: Rc::new(RefCell::new(self.vectors.borrow().clone())),
            leftovers: Leftovers { tid_address, robust_list: 0, _lender: Some(lender) },
            pace: Pace::default(),
            preemption: Preemption::default(),
        };
        child.return_from_clone(has(libc::CLONE_SETTLS).then_some(tls));
        child.kernel.inspection.registers.set(child.registers);
        self.machine.spawn(process, Box::pin(child.run()));
        if has(libc::CLONE_VFORK) {
            _ = returned.await;
        }
        Ok(tid.into())
    }

    pub(super) async fn execveat(
        &mut self,
        dirfd: DirFd,
        path: CStrPtr,
        arguments: Ptr<CStrPtr>,
        environment: Ptr<CStrPtr>,
        flags: Flags,
        memory: &dyn Memory,
    ) -> Result {
        if self.machine.kernel.shares_descriptors(&self.process) {
            return refuse(
                "execve in a process that shares its descriptors with another: it is not simulated",
            );
        }
        let (mut path, mut room) = (memory.text(path.address(), libc::PATH_MAX as usize)?, MAX_COMMAND);
        let caller = self.caller(memory);
        let file = caller.open_executable(dirfd, &path, flags).await?;
        if dirfd != DirFd::CWD && !path.starts_with(b"/") {
            let slash = if path.is_empty() { "" } else { "/" };
            path.splice(..0, format!("/dev/fd/{}{slash}", dirfd.0).into_bytes());
        }
        let (mut arguments, environment) =
            (read_strings(memory, arguments, &mut room)?, read_strings(memory, environment, &mut room)?);
        if arguments.is_empty() {
            arguments.push(Vec::new());
        }
        let plan = Plan::read(&caller, file, Command { path, arguments, environment }).await?;
        let space = self.machine.new_space()?;
        self.execute(plan, space).await
    }

    /// Replaces the program of this process. A failure ends the run, since the old program is gone.
    pub(super) async fn execute(&mut self, plan: Plan, space: Rc<Space>) -> Result {
        self.view().inspect(|view| view.report_end(Ending::Exec));
        self.machine.end_other_threads(&self.process);
        self.release();
        // The caller of `vfork` continues before the descriptors are closed.
        self.wake_up(libc::SYS_execve).await;
        self.preemption = Preemption::default();
        let Command { path, arguments, environment } = &plan.command;
        let program = kernel::Started { given: path, file: &plan.program.file, arguments, environment };
        self.kernel = self.machine.kernel.begin_program(&self.process, &self.kernel, space.number, &program);
        self.process.family.memory.replace(Some(Rc::<Space>::downgrade(&space)));
        space.flushes_lines.set(self.process.family.output.flushes_lines.get());
        self.space = space;
        let (caller, space) = (self.caller(&*self.space), &self.space);
        let loaded = plan.load(&caller, space).and_then(|loaded| {
            let sp = stack::create(&caller, space, &plan.command, &loaded)?;
            Ok(Registers { pc: loaded.start, sp, ..space.tracee.initial })
        });
        let path = String::from_utf8_lossy(path);
        self.registers =
            loaded.or_else(|failure| refuse(format!("cannot load {path}: {}", describe(failure))))?;
        self.vectors = Rc::new(self.machine.initial_vectors.clone());
        // Otherwise the programs of all nodes would read the same times, and some seed their random numbers with these.
        clock::pass(std::time::Duration::from_nanos(START + rand::below(START))).await;
        Ok(0)
    }

    /// Wakes the threads that wait for this one to leave its address space.
    fn release(&mut self) {
        self.machine.stops.forget(self.kernel.tid);
        let Leftovers { tid_address, robust_list, .. } = std::mem::take(&mut self.leftovers);
        let caller = self.caller(&*self.space);
        // Linux ignores bad addresses.
        if robust_list != 0 {
            _ = caller.release_robust_locks(robust_list);
        }
        if tid_address != 0 && self.space.write(tid_address, &[0; 4]).is_ok() {
            self.machine.kernel.futexes.wake(self.space.word(tid_address), 1, u32::MAX);
        }
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        if !self.machine.is_down() {
            self.release();
        }
        self.machine.stops.forget(self.kernel.tid);
        self.process.end_thread(&self.kernel);
    }
}

/// Reads a null-terminated array of C strings, such as `argv`, and subtracts their size from `room`.
fn read_strings(memory: &dyn Memory, list: Ptr<CStrPtr>, room: &mut usize) -> Result<Vec<Vec<u8>>> {
    let mut strings = Vec::new();
    while !list.is_null()
        && let address @ 1.. = memory.get(list.at(strings.len()))?.address()
    {
        let text = match memory.text(address, MAX_ARGUMENT) {
            Err(Failure::Errno(libc::ENAMETOOLONG)) => return errno(libc::E2BIG),
            text => text?,
        };
        let Some(left) = room.checked_sub(text.len() + 9) else { return errno(libc::E2BIG) };
        *room = left;
        strings.push(text);
    }
    Ok(strings)
}
