//! Answers the requests of a debugger, as `gdbstub` has parsed them.

use std::convert::Infallible;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use gdbstub::arch::Registers;
use gdbstub::common::{Pid, Signal, Tid};
use gdbstub::target::ext::auxv::{Auxv, AuxvOps};
use gdbstub::target::ext::base::BaseOps;
use gdbstub::target::ext::base::multithread::{
    MultiThreadBase, MultiThreadResume, MultiThreadResumeOps, MultiThreadSchedulerLocking,
    MultiThreadSchedulerLockingOps, MultiThreadSingleStep, MultiThreadSingleStepOps,
};
use gdbstub::target::ext::base::reverse_exec::{ReverseCont, ReverseContOps, ReverseStep, ReverseStepOps};
use gdbstub::target::ext::breakpoints::{
    Breakpoints, BreakpointsOps, HwBreakpoint, HwBreakpointOps, HwWatchpoint, HwWatchpointOps, SwBreakpoint,
    SwBreakpointOps, WatchKind,
};
use gdbstub::target::ext::exec_file::{ExecFile, ExecFileOps};
use gdbstub::target::ext::monitor_cmd::{ConsoleOutput, MonitorCmd, MonitorCmdOps, outputln};
use gdbstub::target::ext::thread_extra_info::{ThreadExtraInfo, ThreadExtraInfoOps};
use gdbstub::target::{Target, TargetError, TargetResult};
use stormglass_harness::internal::printable;
use stormglass_sim::process::debugger::{Ending, ProcessId, ThreadRegisters, Traps};

use super::navigator::{Cause, Resume, Stop};
use super::registers::{Amd64, RegisterFile};
use super::survey::program_name;
use super::timeline::Timeline;

/// The error for every write by the debugger. A write would make the run differ from its recording.
const READ_ONLY: TargetError<Infallible> = TargetError::Errno(libc::EPERM as u8);

/// The way in which the debugger has last asked the program to run.
pub(super) enum ResumeMode {
    Forward,
    ReverseContinue,
    ReverseStep(i32),
}

pub(super) struct Session {
    pub(super) timeline: Timeline,
    pub(super) traps: Traps,
    pub(super) motion: ResumeMode,
    pub(super) resume: Resume,
    /// The process that the user was last told about.
    pub(super) announced: ProcessId,
    /// The breakpoints of `hbreak`. They are also in `traps`, and work like all others.
    hardware_breakpoints: Vec<u64>,
    /// The threads that the last request to continue has named.
    named_threads: Vec<i32>,
    program: PathBuf,
}

pub(super) fn tid_of(thread: &ThreadRegisters) -> Tid {
    Tid::new(thread.tid as usize).unwrap_or(Tid::MIN)
}

/// Copies as much of `bytes`, from an offset on, as fits. Returns that length.
fn copy_part(bytes: &[u8], offset: u64, length: usize, buffer: &mut [u8]) -> usize {
    let rest = bytes.get(offset as usize..).unwrap_or_default();
    let length = rest.len().min(length).min(buffer.len());
    buffer[..length].copy_from_slice(&rest[..length]);
    length
}

/// Removes one occurrence of an item. Returns whether there was one.
fn remove<T: PartialEq>(items: &mut Vec<T>, item: &T) -> bool {
    items.iter().position(|it| it == item).map(|index| items.remove(index)).is_some()
}

impl Session {
    pub(super) fn new(timeline: Timeline, program: PathBuf) -> Session {
        let (traps, resume, named_threads) = Default::default();
        Session {
            announced: timeline.stop.process,
            timeline,
            traps,
            motion: ResumeMode::Forward,
            resume,
            hardware_breakpoints: Vec::new(),
            named_threads,
            program,
        }
    }

    pub(super) fn is_at_hardware_breakpoint(&self) -> bool {
        self.hardware_breakpoints.contains(&RegisterFile::of(&self.timeline.stop.threads[0]).pc())
    }

    /// Says where the run has stopped, and why if the process ends there.
    pub(super) fn whereabouts(&self) -> String {
        let Stop { description, process, time, cause, .. } = &self.timeline.stop;
        let name = format!("process {} ({})", process.pid, program_name(description));
        let what = match cause {
            Cause::End(Ending::Crash) => format!("a crash of the node kills {name}"),
            Cause::End(Ending::PowerLoss) => format!("a power loss kills {name}"),
            Cause::End(Ending::Exit(exit)) => format!("{name} ends with {exit}"),
            Cause::End(Ending::Exec) => {
                format!("{name} executes another program, which `--process` can choose")
            }
            Cause::End(Ending::EndOfRun) => format!("the run ends, and with it {name}"),
            _ => name,
        };
        let restarts = matches!(cause, Cause::End(_)) && self.timeline.has_restart();
        let advice = if restarts { "; `continue` follows the restart" } else { "" };
        printable(&format!(
            "{} at {}.{:06}s: {what}{advice}",
            description.node,
            time.as_secs(),
            time.subsec_micros()
        ))
    }

    /// Returns a thread. Until the debugger selects one, `gdbstub` asks for thread 1.
    fn thread(&self, tid: Tid) -> Option<&ThreadRegisters> {
        let threads = &self.timeline.stop.threads;
        threads.iter().find(|it| tid_of(it) == tid).or(threads.first().filter(|_| tid == Tid::MIN))
    }
}

impl Target for Session {
    type Arch = Amd64;
    type Error = Infallible;

    fn base_ops(&mut self) -> BaseOps<'_, Amd64, Infallible> {
        BaseOps::MultiThread(self)
    }

    fn support_breakpoints(&mut self) -> Option<BreakpointsOps<'_, Self>> {
        Some(self)
    }

    fn support_auxv(&mut self) -> Option<AuxvOps<'_, Self>> {
        Some(self)
    }

    fn support_exec_file(&mut self) -> Option<ExecFileOps<'_, Self>> {
        Some(self)
    }

    fn support_monitor_cmd(&mut self) -> Option<MonitorCmdOps<'_, Self>> {
        Some(self)
    }
}

impl MultiThreadBase for Session {
    fn read_registers(&mut self, registers: &mut RegisterFile, tid: Tid) -> TargetResult<(), Self> {
        *registers = RegisterFile::of(self.thread(tid).ok_or(TargetError::NonFatal)?);
        Ok(())
    }

    fn write_registers(&mut self, _: &RegisterFile, _: Tid) -> TargetResult<(), Self> {
        Err(READ_ONLY)
    }

    fn read_addrs(&mut self, address: u64, buffer: &mut [u8], _: Tid) -> TargetResult<usize, Self> {
        match copy_part(&self.timeline.read(address, buffer.len()), 0, usize::MAX, buffer) {
            0 => Err(TargetError::Errno(libc::EFAULT as u8)),
            length => Ok(length),
        }
    }

    fn write_addrs(&mut self, _: u64, _: &[u8], _: Tid) -> TargetResult<(), Self> {
        Err(READ_ONLY)
    }

    fn list_active_threads(&mut self, each: &mut dyn FnMut(Tid)) -> Result<(), Infallible> {
        self.timeline.stop.threads.iter().map(tid_of).for_each(each);
        Ok(())
    }

    fn support_resume(&mut self) -> Option<MultiThreadResumeOps<'_, Self>> {
        Some(self)
    }

    fn support_thread_extra_info(&mut self) -> Option<ThreadExtraInfoOps<'_, Self>> {
        Some(self)
    }
}

/// The signals in these requests are ignored, since the run decides which ones a program gets.
impl MultiThreadResume for Session {
    fn resume(&mut self) -> Result<(), Infallible> {
        self.motion = ResumeMode::Forward;
        Ok(())
    }

    fn clear_resume_actions(&mut self) -> Result<(), Infallible> {
        self.resume = Resume::default();
        self.named_threads.clear();
        Ok(())
    }

    fn set_resume_action_continue(&mut self, tid: Tid, _: Option<Signal>) -> Result<(), Infallible> {
        self.named_threads.push(tid.get() as i32);
        Ok(())
    }

    fn support_single_step(&mut self) -> Option<MultiThreadSingleStepOps<'_, Self>> {
        Some(self)
    }

    fn support_scheduler_locking(&mut self) -> Option<MultiThreadSchedulerLockingOps<'_, Self>> {
        Some(self)
    }

    fn support_reverse_cont(&mut self) -> Option<ReverseContOps<'_, Tid, Self>> {
        Some(self)
    }

    fn support_reverse_step(&mut self) -> Option<ReverseStepOps<'_, Tid, Self>> {
        Some(self)
    }
}

impl MultiThreadSingleStep for Session {
    fn set_resume_action_step(&mut self, tid: Tid, _: Option<Signal>) -> Result<(), Infallible> {
        self.resume.stepping = self.thread(tid).map(|it| it.tid);
        self.named_threads.extend(self.resume.stepping);
        Ok(())
    }
}

impl MultiThreadSchedulerLocking for Session {
    /// Only a step is limited to the named threads, because `gdbstub` also calls this for lldb's plain `continue`.
    fn set_resume_action_scheduler_lock(&mut self) -> Result<(), Infallible> {
        self.resume.only = self.resume.stepping.map(|_| self.named_threads.clone());
        Ok(())
    }
}

impl ReverseCont<Tid> for Session {
    fn reverse_cont(&mut self) -> Result<(), Infallible> {
        self.motion = ResumeMode::ReverseContinue;
        Ok(())
    }
}

impl ReverseStep<Tid> for Session {
    fn reverse_step(&mut self, tid: Tid) -> Result<(), Infallible> {
        self.motion = ResumeMode::ReverseStep(tid.get() as i32);
        Ok(())
    }
}

impl Breakpoints for Session {
    fn support_sw_breakpoint(&mut self) -> Option<SwBreakpointOps<'_, Self>> {
        Some(self)
    }

    fn support_hw_breakpoint(&mut self) -> Option<HwBreakpointOps<'_, Self>> {
        Some(self)
    }

    fn support_hw_watchpoint(&mut self) -> Option<HwWatchpointOps<'_, Self>> {
        Some(self)
    }
}

impl SwBreakpoint for Session {
    fn add_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        self.traps.breakpoints.push(address);
        Ok(true)
    }

    fn remove_sw_breakpoint(&mut self, address: u64, _: usize) -> TargetResult<bool, Self> {
        Ok(remove(&mut self.traps.breakpoints, &address))
    }
}

impl HwBreakpoint for Session {
    fn add_hw_breakpoint(&mut self, address: u64, kind: usize) -> TargetResult<bool, Self> {
        self.hardware_breakpoints.push(address);
        self.add_sw_breakpoint(address, kind)
    }

    fn remove_hw_breakpoint(&mut self, address: u64, kind: usize) -> TargetResult<bool, Self> {
        Ok(remove(&mut self.hardware_breakpoints, &address) && self.remove_sw_breakpoint(address, kind)?)
    }
}

impl HwWatchpoint for Session {
    fn add_hw_watchpoint(&mut self, address: u64, length: u64, kind: WatchKind) -> TargetResult<bool, Self> {
        let is_supported = kind == WatchKind::Write;
        self.traps.watchpoints.extend(is_supported.then(|| address..address.saturating_add(length)));
        Ok(is_supported)
    }

    fn remove_hw_watchpoint(&mut self, address: u64, length: u64, _: WatchKind) -> TargetResult<bool, Self> {
        Ok(remove(&mut self.traps.watchpoints, &(address..address.saturating_add(length))))
    }
}

impl Auxv for Session {
    fn get_auxv(&self, offset: u64, length: usize, buffer: &mut [u8]) -> TargetResult<usize, Self> {
        // If gdb knows of a vDSO, it looks for the process in the host's `/proc`, and warns.
        const AT_SYSINFO_EHDR: [u8; 8] = 33_u64.to_le_bytes();
        let entries = self.timeline.stop.description.auxiliary_vector.chunks(16);
        let shown = Vec::from_iter(entries.filter(|entry| !entry.starts_with(&AT_SYSINFO_EHDR)));
        Ok(copy_part(&shown.concat(), offset, length, buffer))
    }
}

impl ExecFile for Session {
    fn get_exec_file(
        &self,
        _: Option<Pid>,
        offset: u64,
        length: usize,
        buffer: &mut [u8],
    ) -> TargetResult<usize, Self> {
        Ok(copy_part(self.program.as_os_str().as_bytes(), offset, length, buffer))
    }
}

impl ThreadExtraInfo for Session {
    fn thread_extra_info(&self, tid: Tid, buffer: &mut [u8]) -> Result<usize, Infallible> {
        Ok(self.thread(tid).map_or(0, |it| copy_part(printable(&it.name).as_bytes(), 0, usize::MAX, buffer)))
    }
}

impl MonitorCmd for Session {
    fn handle_monitor_cmd(
        &mut self,
        command: &[u8],
        mut output: ConsoleOutput<'_>,
    ) -> Result<(), Infallible> {
        match command {
            b"time" => outputln!(output, "{}", self.whereabouts()),
            _ => outputln!(output, "`monitor time` shows the node, the virtual time and the process"),
        }
        Ok(())
    }
}
