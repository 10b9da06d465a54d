//! The conversation with a debugger: passes its bytes to `gdbstub`, moves the run, and reports the stops.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use gdbstub::common::Signal;
use gdbstub::conn::Connection;
use gdbstub::stub::state_machine::GdbStubStateMachine as State;
use gdbstub::stub::{DisconnectReason, GdbStub, GdbStubError, MultiThreadStopReason};
use gdbstub::target::ext::base::reverse_exec::ReplayLogPosition;
use gdbstub::target::ext::breakpoints::WatchKind;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use stormglass_harness::internal::CommandError;
use stormglass_sim::process::Exit;
use stormglass_sim::process::debugger::Ending;

use super::navigator::Cause;
use super::target::{ResumeMode, Session, tid_of};

type StopReason = MultiThreadStopReason<u64>;

struct Link {
    input: BufReader<File>,
    output: BufWriter<File>,
}

impl Connection for Link {
    type Error = io::Error;

    fn write(&mut self, byte: u8) -> io::Result<()> {
        self.output.write_all(&[byte])
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

impl Link {
    /// Returns `None` if the debugger is gone.
    fn next_byte(&mut self) -> Option<u8> {
        self.input.by_ref().bytes().next()?.ok()
    }

    /// Sends a packet for which `gdbstub` has no function. If the debugger is gone, the next read shows that.
    fn send(&mut self, packet: &str) {
        let checksum = packet.bytes().fold(0, u8::wrapping_add);
        _ = write!(self.output, "${packet}#{checksum:02x}");
    }

    /// Prints a line in the debugger's console. The program must be running.
    fn print(&mut self, line: &str) {
        let hex =
            String::from_iter(format!("stormglass: {line}\n").bytes().map(|byte| format!("{byte:02x}")));
        self.send(&format!("O{hex}"));
    }
}

pub(super) fn is_readable(socket: &impl AsFd, timeout: Duration) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::IN)], Timespec::try_from(timeout).ok().as_ref()) == Ok(1)
}

/// Serves a debugger until it leaves, or the run ends.
pub(super) fn serve(socket: OwnedFd, session: &mut Session) -> Result<(), CommandError> {
    let link =
        Link { input: BufReader::new(socket.try_clone()?.into()), output: BufWriter::new(socket.into()) };
    let mut state: Result<_, GdbStubError<Infallible, io::Error>> =
        GdbStub::new(link).run_state_machine(session);
    loop {
        state = match state {
            Ok(State::Idle(mut stub)) => match stub.borrow_conn().next_byte() {
                Some(byte) => stub.incoming_data(session, byte),
                None => return Ok(()),
            },
            Ok(State::Running(mut stub)) => {
                let reason = travel(session, stub.borrow_conn())?;
                stub.report_stop(session, reason)
            }
            // The program has stopped before this request is read.
            Ok(State::CtrlCInterrupt(stub)) => stub.interrupt_handled(session, None::<StopReason>),
            Ok(State::Disconnected(mut stub)) => {
                if stub.get_reason() == DisconnectReason::Kill {
                    stub.borrow_conn().send("OK");
                }
                return Ok(());
            }
            Err(error) if error.is_connection_error() => return Ok(()),
            Err(error) => {
                return Err(CommandError::usage(format!(
                    "the debugger has sent an unsupported request: {error}"
                )));
            }
        };
    }
}

/// Moves to the next stop, in the direction that the debugger has asked for.
fn travel(session: &mut Session, link: &mut Link) -> io::Result<StopReason> {
    // The debugger may wait for the acknowledgement of its request.
    _ = link.flush();
    // While the program runs, a debugger sends nothing but Ctrl-C.
    let is_interrupted =
        || !link.input.buffer().is_empty() || is_readable(link.input.get_ref(), Duration::ZERO);
    let Session { timeline, traps, resume, motion, .. } = session;
    match *motion {
        ResumeMode::Forward if timeline.resume(resume.clone(), traps.clone(), &is_interrupted) => {}
        ResumeMode::Forward => {
            return Ok(match timeline.stop.cause {
                Cause::End(Ending::Exit(Exit::Code(code))) => StopReason::Exited(code as u8),
                Cause::End(Ending::Exit(Exit::Signal(number))) => StopReason::Terminated(signal(number)),
                _ => StopReason::Terminated(Signal::SIGKILL),
            });
        }
        ResumeMode::ReverseContinue => timeline.reverse_continue(traps.clone())?,
        ResumeMode::ReverseStep(tid) => timeline.reverse_step(tid, traps)?,
    }
    // gdb continues by itself after some stops, such as those at a false condition, and would then forget Ctrl-C.
    if is_interrupted() && !matches!(timeline.stop.cause, Cause::End(_)) {
        timeline.stop.cause = Cause::Interrupt;
    }
    let stop = &session.timeline.stop;
    let is_elsewhere = stop.process != session.announced && stop.cause != Cause::EarlierProcess;
    if is_elsewhere || matches!(stop.cause, Cause::End(_) | Cause::Interrupt) {
        link.print(&session.whereabouts());
        session.announced = stop.process;
    }
    Ok(reason(session))
}

fn reason(session: &Session) -> StopReason {
    let stop = &session.timeline.stop;
    let tid = tid_of(&stop.threads[0]);
    let by = |signal| StopReason::SignalWithThread { tid, signal };
    match stop.cause {
        Cause::Arrival => by(Signal::SIGTRAP),
        Cause::Breakpoint if session.is_at_hardware_breakpoint() => StopReason::HwBreak(tid),
        Cause::EarlierProcess => StopReason::Library(tid),
        Cause::Breakpoint => StopReason::SwBreak(tid),
        Cause::Watchpoint(addr) => StopReason::Watch { tid, kind: WatchKind::Write, addr },
        Cause::Interrupt => by(Signal::SIGINT),
        Cause::Beginning => StopReason::ReplayLog { tid: Some(tid), pos: ReplayLogPosition::Begin },
        Cause::End(Ending::Exit(Exit::Signal(number))) => by(signal(number)),
        Cause::End(Ending::Crash | Ending::PowerLoss) => by(Signal::SIGKILL),
        Cause::End(_) => by(Signal::SIGZERO),
    }
}

/// Translates a fatal signal of Linux, since the protocol has numbers of its own.
fn signal(number: i32) -> Signal {
    match number {
        libc::SIGBUS => Signal::SIGBUS,
        libc::SIGUSR1 => Signal::SIGUSR1,
        libc::SIGUSR2 => Signal::SIGUSR2,
        libc::SIGSYS => Signal::SIGSYS,
        ..=libc::SIGTERM | libc::SIGXCPU..=libc::SIGPROF => Signal(number as u8),
        _ => Signal::UNKNOWN,
    }
}
