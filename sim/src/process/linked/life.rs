//! The life of a process: start, the end of its main function, `exit`, `abort`.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::maybe_done;

use super::shared::Shared;
use super::statics::Initial;
use super::thread::{Thread, Turns};
use super::waiting::answer;
use super::{KERNEL, disk, thread};
use crate::engine::executor::Runnable;
use crate::engine::lifecycle::{self, NodeAborts, NodeStatus, StopKind};
use crate::engine::property::found;
use crate::engine::{CONTEXT, NeverYields, panics, report, with_world};
use crate::outcome::FindingKind;
use crate::process::AnyMain;
use crate::{NodeId, guard, world};

/// The size of the stack of a main thread, as on Linux.
pub(super) const STACK: usize = 8 << 20;

#[track_caller]
pub(in crate::process) fn add_process(name: &str, main: AnyMain) -> NodeId {
    super::install();
    world::add_node(name, None, Some(Rc::new(move |node| start(node, main.clone()))))
}

/// Starts a process. It runs when its task is polled.
fn start(node: NodeId, main: AnyMain) -> Pin<Box<dyn Runnable>> {
    KERNEL.signals.reset(node);
    let statics = Arc::new(Shared::new(KERNEL.initial_statics.get_or_init(Initial::new).start(&main)));
    KERNEL.statics.borrow_mut().insert(node, statics);
    let thread = Thread::new();
    let started = guard::suspend(|| {
        std::thread::Builder::new().name("main".to_owned()).stack_size(STACK).spawn(move || {
            thread.begin(0);
            run(&main)
        })
    });
    if let Err(error) = started {
        panic!("cannot start a thread for a process: {error}");
    }
    thread.await_begin();
    disk::create_temporary();
    Box::pin(maybe_done(Process { node, main: Turns::new(thread, node), handled: asked_to_end(node) }))
}

/// The task of a process: that of its main thread. Dropping it ends the process.
struct Process {
    node: NodeId,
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
            KERNEL.signals.send(self.node, libc::SIGTERM);
        }
        Pin::new(&mut self.main).poll(cx)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = CONTEXT.try_with(|context| {
            // The host closes the connections of a process that has crashed. After a power loss nothing does.
            let is_host_up = context.world.borrow().nodes[self.node.index()].life == NodeStatus::Down;
            let fenced = context.fenced.replace(context.fenced.get() && !is_host_up);
            guard::suspend(|| KERNEL.close_all(self.node));
            context.fenced.set(fenced);
        });
    }
}

/// Runs the main function, and ends the process.
fn run(main: &AnyMain) -> ! {
    let result = catch_unwind(AssertUnwindSafe(|| main()));
    answer(|| match result {
        Ok(result) => end(result.err()),
        Err(payload) => end_by_panic(payload),
    })
}

/// Ends the process of the running thread, with an error or without.
pub(super) fn end(error: Option<String>) -> ! {
    let node = CONTEXT.with(|context| context.node.get());
    KERNEL.close_all(node);
    if let Some(error) = error {
        lifecycle::record_error(node, error);
    }
    lifecycle::stop(node, StopKind::Exit);
    thread::stop()
}

/// Ends the process of the running thread after a panic of its main function or of the simulator.
pub(super) fn end_by_panic(payload: Box<dyn Any + Send>) -> ! {
    let note = panics::take();
    let node = CONTEXT.with(|context| context.node.get());
    if payload.is::<NeverYields>() {
        report::never_yields();
    } else if !payload.is::<NodeAborts>() {
        let message = panics::message(&*payload);
        let (place, backtrace) = note
            .map_or((String::new(), None), |note| (format!(" ({})", note.location), Some(note.backtrace)));
        found(FindingKind::Panic, format!("{message}{place}"), backtrace);
    }
    lifecycle::stop(node, StopKind::Crash);
    thread::stop()
}
