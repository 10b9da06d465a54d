//! One start of a node that runs an executable: its kernel, its threads, and its end.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::os::unix::ffi::OsStringExt;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

use futures::future::{LocalBoxFuture, maybe_done};

use super::clock::Clock;
use super::cores::Cores;
use super::describe;
use super::jobs::{Job, NewSession};
use super::launcher::Launcher;
use super::load::Load;
use super::loader::{Command, plan};
use super::preemption::{Sightings, Stalls};
use super::space::Space;
use super::stops::Stops;
use super::streams::Streams;
use super::thread::{End, Thread};
use crate::engine::executor::{self, Runnable, Wait};
use crate::engine::lifecycle::{self, NodeStatus, StopKind};
use crate::engine::property::found;
use crate::engine::{CONTEXT, with_world};
use crate::linux::kernel::{Boot, Kernel, Process, Result, Signal};
use crate::outcome::FindingKind;
use crate::process::Exit;
use crate::process::ProcessCode;
use crate::process::debugger::Ending;
use crate::process::exec::Handle;
use crate::{NodeId, guard};

pub(super) struct Machine {
    node: NodeId,
    pub(super) handle: Rc<Handle>,
    pub(super) kernel: Kernel,
    pub(super) launcher: Rc<Launcher>,
    pub(super) clock: Clock,
    pub(super) cores: Cores,
    pub(super) stops: Stops,
    /// The vector registers with which programs and handlers start.
    pub(super) initial_vectors: RefCell<Vec<u8>>,
    pub(super) load: Load,
    pub(super) stalls: Option<Stalls>,
    pub(super) sightings: Sightings,
    /// The code of the processes that have exited last.
    pub(super) exited: RefCell<Vec<ProcessCode>>,
    /// The unsupported features requested by each process or by its failed children.
    absent: RefCell<BTreeMap<libc::pid_t, BTreeSet<String>>>,
    spaces: RefCell<Vec<Weak<Space>>>,
    /// The process with which the node goes down.
    first: Rc<Process>,
    /// Whether that process had a handler when it got its stop signal.
    has_handled_stop: std::cell::Cell<bool>,
    streams: Streams,
    pub(super) new_session: NewSession,
    pub(super) jobs: RefCell<Vec<Rc<Job>>>,
    tasks: RefCell<Vec<Rc<Task>>>,
    last_space: Cell<u64>,
    is_down: Cell<bool>,
}

/// The task of a thread. The machine owns its future, so that it can close the thread's files at once when its process ends.
struct Task {
    process: Rc<Process>,
    future: RefCell<Option<LocalBoxFuture<'static, End>>>,
    waker: OnceCell<Waker>,
}

/// The main task of the node. Dropping it ends all its processes.
struct Main {
    node: NodeId,
    handle: Rc<Handle>,
    machine: Option<Rc<Machine>>,
    /// The number of termination signals that the first process has seen.
    terminations: u64,
}

/// Creates the main task of a node. Real processes are only started and traced by tasks, which run on the thread of the world.
pub(crate) fn start(node: NodeId, handle: &Rc<Handle>) -> Pin<Box<dyn Runnable>> {
    handle.begin();
    let terminations = with_world(|world| world.nodes[node.index()].terminations);
    Box::pin(maybe_done(Main { node, handle: handle.clone(), machine: None, terminations }))
}

impl Future for Main {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.machine.is_none() {
            match guard::unguarded(|| Machine::boot(self.node, &self.handle)) {
                Ok(machine) => self.machine = Some(machine),
                Err(failure) => found(FindingKind::Refused, describe(failure), None),
            }
        }
        let Some(machine) = self.machine.clone() else { return Poll::Pending };
        let terminations = with_world(|world| {
            let node = &mut world.nodes[machine.node.index()];
            node.signal.add(cx.waker());
            node.terminations
        });
        if std::mem::replace(&mut self.terminations, terminations) < terminations {
            let number = machine.stop_signal();
            machine.has_handled_stop.update(|has| has || !machine.first.discards(number));
            machine.first.send(Signal { number, code: libc::SI_USER, sender: 1, value: 0 }, None);
        }
        machine.streams.feed(cx.waker());
        if let Err(failure) = guard::unguarded(|| machine.serve_jobs(cx.waker())) {
            found(FindingKind::Refused, describe(failure), None);
        }
        CONTEXT.with(|context| context.wait.set(Wait::Signal));
        Poll::Pending
    }
}

impl Machine {
    pub(super) fn discards_stop_signal(&self) -> bool {
        // Many handlers begin by ignoring further signals. That of Node raises the signal again, which pid 1 discards.
        let is_stopping = self.has_handled_stop.get() && self.first.has_chosen_to_ignore(self.stop_signal());
        self.first.discards(self.stop_signal()) && !is_stopping
    }

    fn stop_signal(&self) -> i32 {
        self.handle.program.container.as_ref().map_or(libc::SIGTERM, |it| it.stop_signal)
    }
}

impl Drop for Main {
    fn drop(&mut self) {
        _ = CONTEXT.try_with(|context| {
            let life = context.world.borrow().nodes[self.node.index()].life;
            if let Some(machine) = &self.machine {
                guard::unguarded(|| machine.show_end(life));
            }
            if life == NodeStatus::Off {
                self.handle.is_booted.set(false);
            }
            // The host closes the connections of a process that has crashed. After a power loss nothing does.
            let fenced = context.fenced.replace(context.fenced.get() && life != NodeStatus::Down);
            let was_running =
                self.machine.as_ref().is_none_or(|machine| guard::unguarded(|| machine.shut_down()));
            context.fenced.set(fenced);
            guard::unguarded(|| self.machine = None);
            // A node that is still up is dropped with its world.
            if was_running && life != NodeStatus::Up {
                self.handle.finish(Exit::Stopped);
            }
        });
    }
}

impl Machine {
    fn boot(node: NodeId, handle: &Rc<Handle>) -> Result<Rc<Machine>> {
        let launcher = Rc::new(Launcher::new()?);
        let program = &handle.program;
        let kernel = program.container.as_ref().map_or_else(Kernel::default, Kernel::of_container);
        let clock = Clock::new(node, handle.is_booted.replace(true));
        let first = kernel.boot(&Boot {
            node,
            last_pid: handle.last_pid.get().max(node.index() as i32 * 1000 - 1),
            user: program.user,
            processors: program.processors,
            processor: super::arch::describe_processor(),
            memory: program.memory,
            folder: program.folder(),
            programs: &[std::slice::from_ref(&handle.path), &program.other_programs].concat(),
            readable: &program.readable,
            hidden: program.hidden.as_deref(),
            container: program.container.as_deref(),
        })?;
        program
            .on_report
            .iter()
            .try_for_each(|reader| kernel.provide_reports(reader, super::sdk_library::redirect))?;
        let machine = Rc::new(Machine {
            node,
            handle: handle.clone(),
            kernel,
            launcher,
            clock,
            cores: Cores::new(),
            stops: Stops::new(node),
            initial_vectors: RefCell::default(),
            streams: Streams::new(&first, handle.clone()),
            load: Load::default(),
            stalls: Stalls::new(node, program),
            sightings: Sightings::default(),
            exited: RefCell::default(),
            absent: RefCell::default(),
            has_handled_stop: false.into(),
            spaces: RefCell::default(),
            first: first.clone(),
            new_session: Box::new(Kernel::sessions_like(&first)),
            jobs: RefCell::default(),
            tasks: RefCell::default(),
            last_space: Cell::new(0),
            is_down: Cell::new(false),
        });
        handle.machine.replace(Some(Rc::<Machine>::downgrade(&machine)));
        super::snapshot::register(&machine);
        let thread = Thread::first(&machine, first.clone())?;
        thread.space.tracee.get_vectors(&mut machine.initial_vectors.borrow_mut())?;
        machine.spawn(first, Box::pin(run_first(thread, handle.clone())));
        Ok(machine)
    }

    pub(super) fn now(&self) -> u64 {
        with_world(|world| world.now)
    }

    pub(super) fn is_down(&self) -> bool {
        self.is_down.get()
    }

    /// Returns whether the node goes down with this process.
    pub(super) fn is_first(&self, process: &Rc<Process>) -> bool {
        Rc::ptr_eq(process, &self.first)
    }

    pub(super) fn next_space(&self) -> u64 {
        self.last_space.update(|last| last + 1);
        self.last_space.get()
    }

    pub(super) fn new_space(&self) -> Result<Rc<Space>> {
        Ok(self.add_space(Space::new(self.next_space(), self.launcher.launch()?)))
    }

    pub(super) fn add_space(&self, space: Space) -> Rc<Space> {
        let program = &self.handle.program;
        space.code.borrow_mut().is_tracked = self.stalls.is_some()
            || self.stops.is_recorded
            || program.max_stall.is_some()
            || !program.on_fatal_signal.is_empty();
        let (space, mut all) = (Rc::new(space), self.spaces.borrow_mut());
        all.retain(|other| other.strong_count() > 0);
        all.push(Rc::downgrade(&space));
        space
    }

    pub(super) fn spaces(&self) -> Vec<Rc<Space>> {
        self.spaces.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Records that a process has asked for an unsupported feature. Returns whether the run continues.
    pub(super) fn tolerates(&self, process: &Process, feature: &str) -> bool {
        self.absent.borrow_mut().entry(process.pid).or_default().insert(feature.to_owned());
        process.note_absent(feature);
        !self.handle.program.is_strict
    }

    pub(super) fn deliver_output(&self, writer: &Process) {
        if !self.is_down() {
            self.report_pipes(&self.streams, writer, &self.kernel.take_pipe_events(writer));
            self.streams.deliver(Some(writer.pid));
            self.deliver_output_of_jobs(writer);
        }
    }

    /// Starts the task of a thread.
    pub(super) fn spawn(self: &Rc<Machine>, process: Rc<Process>, future: LocalBoxFuture<'static, End>) {
        let task = Rc::new(Task { process, future: Some(future).into(), waker: OnceCell::new() });
        self.tasks.borrow_mut().push(task.clone());
        let machine = self.clone();
        let future = poll_fn(move |cx| guard::unguarded(|| machine.poll(&task, cx)));
        let site = with_world(|world| world.nodes[self.node.index()].site);
        executor::detach(executor::spawn_boxed(self.node, Box::pin(maybe_done(future)), site));
    }

    fn poll(&self, task: &Rc<Task>, cx: &mut Context<'_>) -> Poll<()> {
        with_world(|world| world.executables.before_turn).inspect(|hook| hook());
        task.waker.get_or_init(|| cx.waker().clone());
        let mut slot = task.future.borrow_mut();
        let Some(future) = &mut *slot else { return Poll::Ready(()) };
        if task.process.is_stopped() {
            task.process.wake_when_continued(cx.waker());
            return Poll::Pending;
        }
        let poll = future.as_mut().poll(cx);
        if poll.is_ready() || self.is_down() {
            *slot = None;
            self.tasks.borrow_mut().retain(|other| !Rc::ptr_eq(other, task));
        }
        drop(slot);
        // A write may be waiting for room.
        self.deliver_output(&task.process);
        match std::task::ready!(poll) {
            _ if self.is_down() => {}
            End::Thread(_) if task.process.has_threads() => {}
            End::Thread(code) => self.end_process(&task.process, Exit::Code(code)),
            End::Process(exit) => self.end_process(&task.process, exit),
            End::Refused(why) => found(FindingKind::Refused, why, None),
            End::Exceeds(why) => found(FindingKind::Limit, why, None),
            End::Computes(why) => found(FindingKind::Livelock, why, None),
        }
        Poll::Ready(())
    }

    /// Ends the threads of a process, except for the running one.
    pub(super) fn end_other_threads(&self, process: &Rc<Process>) {
        self.end_threads(|task| Rc::ptr_eq(&task.process, process));
    }

    fn end_threads(&self, matches: impl Fn(&Task) -> bool) {
        let ends = |task: &mut Rc<Task>| matches(task) && task.future.try_borrow_mut().is_ok();
        let ended: Vec<Rc<Task>> = self.tasks.borrow_mut().extract_if(.., ends).collect();
        for task in ended {
            drop(task.future.take());
            task.waker.get().inspect(|waker| waker.wake_by_ref());
        }
    }

    pub(super) fn end_process(&self, process: &Rc<Process>, exit: Exit) {
        for view in self.stops.processes() {
            if self.is_first(process) || view.current.process.pid == process.pid {
                view.report_end(Ending::Exit(Exit::Signal(libc::SIGKILL)));
            }
        }
        let absent = self.absent.borrow_mut().remove(&process.pid).filter(|_| !exit.is_success());
        let note = absent.clone().map(|features| {
            format!("{}{}", crate::process::UNSUPPORTED_NOTE, Vec::from_iter(features).join("; "))
        });
        if let Exit::Code(_) = exit {
            self.report_pipes(
                &self.streams,
                process,
                &[crate::process::PipeEvent::Exited { pid: process.pid }],
            );
        }
        if !self.is_first(process) {
            if let Some(features) = absent {
                self.absent.borrow_mut().entry(process.family.parent.get()).or_default().extend(features);
            }
            if exit != Exit::Stopped {
                self.report_child(&self.streams, process, exit);
            }
            self.end_other_threads(process);
            let status = match exit {
                Exit::Code(code) => code << 8,
                Exit::Signal(signal) => signal,
                Exit::Stopped => libc::SIGKILL,
            };
            self.kernel.exit(process, status);
            return self.end_job(process, exit, note);
        }
        self.shut_down();
        self.streams.finish();
        if !exit.is_success() {
            let mut error = format!("{exit}{}", self.streams.last_lines());
            if let Some(note) = note {
                error = format!("{error}\n  {note}");
                self.streams.add_note(note);
            }
            lifecycle::record_error(self.node, error);
        }
        let starts = with_world(|world| world.nodes[self.node.index()].starts);
        crate::engine::observed::record_ending(self.node, exit);
        lifecycle::stop(self.node, StopKind::Exit);
        // This task has ended with its node, but the observers are code of the test.
        CONTEXT.with(|context| {
            let (fenced, node) = (context.fenced.replace(false), context.node.replace(NodeId::WORLD));
            if context.world.borrow().nodes[self.node.index()].starts == starts {
                self.handle.finish(exit);
            }
            context.fenced.set(fenced);
            context.node.set(node);
        });
    }

    /// Tells the debugger that all processes end. At the end of the run, also writes their core files.
    fn show_end(&self, life: NodeStatus) {
        for view in self.stops.processes() {
            if life == NodeStatus::Up {
                self.cores.write(&view, 0);
            }
            view.report_end(match life {
                NodeStatus::Up => Ending::EndOfRun,
                NodeStatus::Down => Ending::Crash,
                NodeStatus::Off => Ending::PowerLoss,
            });
        }
    }

    /// Ends all processes. Returns whether they were running.
    fn shut_down(&self) -> bool {
        let was_running = !self.is_down.replace(true);
        if was_running {
            self.end_threads(|_| true);
            self.handle.last_pid.set(self.kernel.shut_down());
        }
        was_running
    }
}

/// Loads the program of a node or a job into its first thread, and runs it.
pub(super) async fn run_first(mut thread: Thread, handle: Rc<Handle>) -> End {
    let space = thread.space.clone();
    let bytes = |texts: Vec<std::ffi::OsString>| texts.into_iter().map(OsStringExt::into_vec).collect();
    let path = handle.path.clone().into_os_string().into_vec();
    let command =
        Command { path, arguments: bytes(handle.arguments()), environment: bytes(handle.environment()) };
    let started = match plan(&thread.caller(&*space), command).await {
        Ok(plan) => thread.execute(plan, space).await,
        Err(failure) => Err(failure),
    };
    match started {
        Ok(_) => thread.run().await,
        Err(failure) => End::Refused(format!("cannot run {}: {}", handle.path.display(), describe(failure))),
    }
}
