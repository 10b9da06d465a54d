//! The life of a process: start, the end of its main function, `exit`, `abort`.

use std::any::Any;
use std::cell::{Cell, OnceCell};
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use tokio::runtime::Handle;

use super::blocks::Blocks;
use super::statics::{Initial, Statics};
use super::thread::{Thread, Turns};
use super::waiting::answer;
use super::{LINKED, points, thread};
use crate::engine::executor::{JoinError, Runnable};
use crate::engine::lifecycle::{self, NodeAborts, NodeStatus, StopKind};
use crate::engine::property::found;
use crate::engine::trace::logs;
use crate::engine::{CONTEXT, NeverYields, WorldState, observed, panics, report, with_world};
use crate::linux::kernel::{self, Signal};
use crate::outcome::FindingKind;
use crate::process::{AnyMain, Exit};
use crate::{NodeId, guard, world};

/// The size of the stack of a main thread, as on Linux.
pub(super) const STACK: usize = 8 << 20;

/// One start of a node whose code runs on threads.
pub(super) struct Running {
    pub(super) process: Rc<kernel::Process>,
    /// The process's static variables. Empty for a native node, which shares the test's statics.
    pub(super) statics: Statics,
    /// The tokio runtime of a native node.
    pub(super) runtime: OnceCell<Handle>,
    pub(super) blocks: Blocks,
    pub(super) logs: logs::OfProcess,
    /// The thread that was preempted last, until the trace says where another one has continued.
    pub(super) last_switch: Cell<Option<libc::pid_t>>,
    /// Whether its threads are preempted. It then has several.
    pub(super) is_parallel: Cell<bool>,
    /// Whether it has ended or crashed, and its threads have stopped.
    pub(super) is_released: Cell<bool>,
    start: u64,
}

impl Running {
    fn new(node: NodeId, command_line: Vec<u8>, statics: Statics) -> Rc<Running> {
        let earlier = LINKED.processes.borrow_mut().remove(&node);
        if let Some(earlier) = earlier {
            earlier.release();
            guard::unguarded(|| earlier.blocks.evict());
        }
        guard::unguarded(|| LINKED.retained.make_room());
        let process = guard::unguarded(|| LINKED.kernel.start_process(node, command_line));
        // As the runtime of Rust does before `main`.
        process.signals.ignore(libc::SIGPIPE);
        let running = Rc::new(Running {
            process,
            statics,
            runtime: OnceCell::new(),
            blocks: Blocks::new(),
            logs: logs::OfProcess::default(),
            last_switch: Cell::new(None),
            is_parallel: Cell::new(false),
            is_released: Cell::new(false),
            start: starts(node),
        });
        LINKED.processes.borrow_mut().insert(node, running.clone());
        running
    }

    /// Returns the process that is running on `node`. For a native node, it is created on first
    /// use.
    pub(super) fn of(node: NodeId) -> Rc<Running> {
        let known = LINKED.processes.borrow().get(&node).filter(|it| it.start == starts(node)).cloned();
        known.unwrap_or_else(|| Running::new(node, Vec::new(), Statics::default()))
    }

    pub(super) fn is_up(&self) -> bool {
        with_world(|world| world.nodes[self.process.node.index()].life == NodeStatus::Up)
    }

    /// Closes the files of a process that has ended or crashed.
    pub(super) fn release(&self) {
        points::run_on_before_stop(|thread| std::ptr::eq(&*thread.running, self));
        self.is_released.set(true);
        LINKED.parked.forget(self);
        if let Some(initial) = LINKED.initial_statics.get() {
            guard::unguarded(|| initial.note_failpoints_of_test(&LINKED.statics_in_place));
        }
        if let Some(mapped) = self.blocks.take_total() {
            let threads = LINKED.threads.borrow();
            let suspended = threads.values().filter(|it| std::ptr::eq(&*it.running, self) && !it.has_ended());
            // Few threads have a larger stack than the main one.
            LINKED.retained.add(mapped + (suspended.count() * STACK) as u64);
        }
        let _ = CONTEXT.try_with(|context| {
            // The host closes the connections of a process that has crashed. After a power loss nothing does.
            let node = self.process.node;
            let is_host_up = context.world.borrow().nodes[node.index()].life == NodeStatus::Down;
            let fenced = context.fenced.replace(context.fenced.get() && !is_host_up);
            guard::unguarded(|| kernel::on_node(node, || LINKED.kernel.end_process(&self.process)));
            context.fenced.set(fenced);
        });
    }
}

fn starts(node: NodeId) -> u64 {
    with_world(|world| world.nodes[node.index()].starts)
}

#[track_caller]
pub(crate) fn add_process(name: &str, command_line: Vec<u8>, main: AnyMain) -> NodeId {
    super::install();
    world::add_node(name, None, Some(Rc::new(move |node| start(node, command_line.clone(), main.clone()))))
}

/// Starts a process. It runs when its task is polled.
fn start(node: NodeId, command_line: Vec<u8>, main: AnyMain) -> Pin<Box<dyn Runnable>> {
    let statics = guard::unguarded(|| LINKED.initial_statics.get_or_init(Initial::new).start(&main));
    let running = Running::new(node, command_line, statics);
    let thread = Thread::spawn(running.clone(), "main", move || run(&main));
    thread.points.are_on.set(true);
    // It fails if the test has put a file at `/tmp`.
    _ = kernel::on_node(node, || LINKED.kernel.mount_for_linked());
    Box::pin(Process { node, running, main: Turns::new(thread), handled: asked_to_end(node) })
}

/// The task of a process: that of its main thread. Dropping it ends the process.
struct Process {
    node: NodeId,
    running: Rc<Running>,
    main: Turns,
    /// The number of termination signals that the process has seen.
    handled: u64,
}

/// Returns the number of termination signals sent to a process.
fn asked_to_end(node: NodeId) -> u64 {
    with_world(|world| world.nodes[node.index()].terminations)
}

impl Future for Process {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        with_world(|world| world.nodes[self.node.index()].signal.add(cx.waker()));
        while self.handled < asked_to_end(self.node) {
            self.handled += 1;
            let signal = Signal { number: libc::SIGTERM, code: libc::SI_USER, sender: 1, value: 0 };
            self.running.process.send(signal, None);
        }
        Pin::new(&mut self.main).poll(cx)
    }
}

impl Runnable for Process {
    /// Leaves the slot empty, since the task is detached.
    fn take_output(self: Pin<&mut Self>, _: &mut dyn Any) -> Result<(), JoinError> {
        Ok(())
    }

    fn swaps_statics(&self) -> bool {
        true
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.running.release();
    }
}

/// Runs the main function, and ends the process.
fn run(main: &AnyMain) -> ! {
    // Libraries start as many threads as there are CPUs.
    guard::unguarded(|| LINKED.kernel.set_processors(with_world(WorldState::draw_workers).unwrap_or(1)));
    let result = catch_unwind(AssertUnwindSafe(|| main()));
    answer(|| match result {
        Ok(result) => end(Exit::Code(result.is_err().into()), result.err()),
        Err(payload) => end_by_panic(payload),
    })
}

/// Ends the process of the running thread, with an error or without.
pub(super) fn end(exit: Exit, error: Option<String>) -> ! {
    let node = CONTEXT.with(|context| context.node.get());
    thread::current().running.release();
    if let Some(error) = error {
        lifecycle::record_error(node, error);
    }
    observed::record_ending(node, exit);
    lifecycle::stop(node, StopKind::Exit);
    thread::stop()
}

/// Ends the process of the running thread after a panic of its main function or of the simulator.
pub(super) fn end_by_panic(payload: Box<dyn Any + Send>) -> ! {
    let note = panics::take();
    let node = CONTEXT.with(|context| context.node.get());
    if payload.is::<NeverYields>() {
        report::never_yields();
    } else if !payload.is::<NodeAborts>()
        && !CONTEXT.with(|context| context.world.borrow().excuses_panic(node, &panics::message(&*payload)))
    {
        let message = panics::message(&*payload);
        let (place, backtrace) = note
            .map_or((String::new(), None), |note| (format!(" ({})", note.location), Some(note.backtrace)));
        found(FindingKind::Panic, format!("{message}{place}"), backtrace);
    }
    lifecycle::stop(node, StopKind::Crash);
    thread::stop()
}
