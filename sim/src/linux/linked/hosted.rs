//! Runs each task of a native node on its own thread, so that it can block and use tokio as a
//! linked process can.
//!
//! By default these tasks share the world's thread, which is faster. The harness switches to
//! separate threads only when the nodes' code needs them.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::mem::ManuallyDrop;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::maybe_done;
use tokio::runtime::{Builder, Handle};

use super::life::Running;
use super::thread::{self, Thread, Turns};
use crate::engine::executor::{self, JoinError, Runnable, TaskKey};
use crate::engine::lifecycle::NodeStatus;
use crate::engine::waits::RUNTIME_THREAD;
use crate::engine::{CONTEXT, panics, statics};
use crate::guard::Owner;
use crate::linux::kernel::Shared;
use crate::{NodeId, guard};

/// A task whose steps run on a thread of its own.
struct Hosted {
    node: NodeId,
    running: Rc<Running>,
    shared: Arc<Shared<State>>,
    turns: Turns,
}

/// What the task and its thread share.
struct State {
    /// The task; `None` during its steps. If its node crashes in between, its destructors run.
    task: RefCell<Option<Pin<Box<dyn Runnable>>>>,
    /// The panic that has ended it.
    panic: Cell<Option<Panic>>,
    /// Whether the task was aborted. It ends after its step.
    is_cancelled: Cell<bool>,
}

/// The payload of a panic, and where it was.
type Panic = (Box<dyn Any + Send>, Option<panics::Note>);

/// Runs a future, and all tasks that the world spawns from now on, on threads of their own.
pub(crate) fn on_threads<F>(main: F) -> impl Future<Output = F::Output>
where
    F: Future<Output: 'static> + 'static,
{
    super::install();
    guard::unguarded(crate::engine::trace::logs::leave_tasks_to_threads);
    CONTEXT.with(|context| context.host.set(Some(host)));
    let mut main = host(NodeId::WORLD, Box::pin(maybe_done(main)));
    async move {
        main.as_mut().await;
        let mut output: Option<F::Output> = None;
        let result = main.as_mut().take_output(&mut output);
        result.ok().and(output).expect("a future that has ended has an output")
    }
}

/// Gives a task a thread of its own.
fn host(node: NodeId, task: Pin<Box<dyn Runnable>>) -> Pin<Box<dyn Runnable>> {
    let state =
        State { task: RefCell::new(Some(task)), panic: Cell::default(), is_cancelled: Cell::new(false) };
    // SAFETY: only this world's thread and the test's own process get it, and they take turns.
    let shared = Arc::new(unsafe { Shared::new(state) });
    let running = Running::of(node);
    let state = shared.clone();
    let thread = Thread::spawn(running.clone(), "task", move || {
        thread::end_after_destructors();
        run(&state);
    });
    Box::pin(Hosted { node, running, shared, turns: Turns::new(thread) })
}

/// Polls a task until it ends, on its own thread.
fn run(state: &State) {
    if state.task.borrow().is_none() {
        return;
    }
    let runtime = runtime_of(&thread::current().running);
    let _entered = runtime.enter();
    let ended = catch_unwind(AssertUnwindSafe(|| {
        loop {
            let Some(mut task) = state.task.take() else { return };
            if state.is_cancelled.get() {
                // Its destructors run here, where they may wait.
                return;
            }
            let waker = ManuallyDrop::new(executor::waker(CONTEXT.with(|context| context.task.get())));
            let pauses = thread::pauses();
            let poll = task.as_mut().poll(&mut Context::from_waker(&waker));
            if state.is_cancelled.get() {
                return;
            }
            state.task.replace(Some(task));
            if poll.is_ready() {
                return;
            }
            // While the step was blocked, the task may have been woken.
            if thread::pauses() == pauses {
                guard::unguarded(thread::pause);
            }
        }
    }));
    if let Err(payload) = ended {
        state.panic.set(Some((payload, panics::take())));
    }
}

/// Returns the tokio runtime of a node. It runs on its own thread, started with the node's first task.
fn runtime_of(running: &Running) -> Handle {
    if let Some(runtime) = running.runtime.get() {
        return runtime.clone();
    }
    let runtime = Builder::new_current_thread().enable_all().build().expect("simulated files have no limit");
    let handle = runtime.handle().clone();
    running.runtime.get_or_init(|| handle.clone());
    // The runtime does not end with the main function, whose task may be the running one.
    let task = CONTEXT.with(|context| context.task.replace(TaskKey::MAIN));
    let thread = std::thread::Builder::new().name(RUNTIME_THREAD.to_owned());
    thread.spawn(move || runtime.block_on(std::future::pending::<()>())).expect("a runtime needs a thread");
    CONTEXT.with(|context| context.task.set(task));
    handle
}

impl Future for Hosted {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let poll = Pin::new(&mut self.turns).poll(cx);
        // A native node shares the test's statics, so there is nothing to swap back.
        CONTEXT.with(statics::restore);
        if let Some((payload, note)) = self.shared.panic.take() {
            panics::put(note);
            resume_unwind(payload);
        }
        poll
    }
}

impl Drop for Hosted {
    fn drop(&mut self) {
        self.drop_task();
        let life = CONTEXT.try_with(|context| context.world.borrow().nodes[self.node.index()].life);
        if life.is_ok_and(|life| life != NodeStatus::Up) {
            self.running.release();
        }
    }
}

impl Hosted {
    fn drop_task(&mut self) {
        // The thread keeps its own reference, but the destructors of the task run now.
        let Some(task) = self.shared.task.take() else { return };
        let site = CONTEXT.try_with(|context| {
            let is_running = context.running.get() && !context.fenced.get();
            let world = context.world.borrow();
            let node = &world.nodes[self.node.index()];
            (is_running && node.life == NodeStatus::Up).then_some(node.site)
        });
        match site.ok().flatten() {
            // They run on the thread of the task, where they may wait. Then it ends.
            Some(site) if !self.turns.has_ended() => {
                self.shared.is_cancelled.set(true);
                self.shared.task.replace(Some(task));
                let (shared, turns) = (self.shared.clone(), self.turns.clone());
                let rest = Box::pin(Hosted { node: self.node, running: self.running.clone(), shared, turns });
                executor::detach(executor::spawn_boxed(self.node, rest, site));
            }
            // The threads of a crashed node stay suspended.
            _ => guard::as_owner(Owner::of(self.node), || drop(task)),
        }
    }
}

impl Runnable for Hosted {
    fn take_output(self: Pin<&mut Self>, slot: &mut dyn Any) -> Result<(), JoinError> {
        match &mut *self.shared.task.borrow_mut() {
            Some(task) => task.as_mut().take_output(slot),
            None => Ok(()),
        }
    }

    fn cancel(self: Pin<&mut Self>) -> bool {
        self.shared.is_cancelled.set(true);
        self.turns.has_ended()
    }
}
