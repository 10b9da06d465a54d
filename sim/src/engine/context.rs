//! The context of a thread: the world that runs on it. Code of a node finds its world here, without a handle.
//!
//! What every poll reads is in plain `Cell`s. The executor and the state of the world are in one `RefCell`
//! each. They are borrowed briefly and never during a call into user code: no future, waker, closure or
//! payload of a user is polled, called or dropped while a borrow is held. So a wake-up only accesses
//! [`ThreadContext::woken`].

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::ptr::null;
use std::thread::AccessError;

use super::candidates::Candidates;
use super::executor::{Executor, Runnable, TaskKey, Wait};
use super::state::WorldState;
use super::statics;
use crate::NodeId;
use crate::model::network::{Buffer, POOLED_BYTES};

/// A function that gives a task of a node a thread of its own.
pub(crate) type Host = fn(NodeId, Pin<Box<dyn Runnable>>) -> Pin<Box<dyn Runnable>>;

/// The state of a thread that code in a world accesses.
pub(crate) struct ThreadContext {
    /// Whether this thread has a `Sim`.
    pub(crate) occupied: Cell<bool>,
    /// Whether a world runs on this thread. If not, every call of the node API goes to tokio.
    pub(crate) running: Cell<bool>,
    /// The node whose code is running; [`NodeId::WORLD`] for the test.
    pub(crate) node: Cell<NodeId>,
    /// The running task.
    pub(crate) task: Cell<TaskKey>,
    /// What the running task waits for, set by the innermost future that returned `Pending`.
    pub(crate) wait: Cell<Wait>,
    /// The number of clock readings and refused calls in the running step.
    pub(crate) untimed_calls: Cell<u64>,
    /// Whether the running code belongs to a node that has crashed: it can neither send nor write.
    pub(crate) fenced: Cell<bool>,
    /// The number of the event that is being handled, which is the cause of all events until the next.
    pub(crate) cause: Cell<u64>,
    /// Whether the run must stop after this step, because of a finding.
    pub(crate) stop: Cell<bool>,
    /// Whether to call the watchers after this step.
    pub(crate) watchers_due: Cell<bool>,
    /// Whether there is a function that crashes nodes at crash points.
    pub(crate) has_crash_points: Cell<bool>,
    /// Whether a panic has a backtrace.
    pub(crate) has_backtraces: Cell<bool>,
    /// Whether a scheduling strategy is in control.
    pub(crate) has_strategy: Cell<bool>,
    /// Whether that strategy comes from the user.
    pub(crate) has_custom_strategy: Cell<bool>,
    /// Set between steps, while the static variables of a linked process are still in place.
    pub(crate) foreign_statics: Cell<Option<&'static statics::Hooks>>,
    /// Set once a thread has waited in `parking_lot`: see [`statics::wake_missed`].
    pub(crate) wake_missed: Cell<Option<fn()>>,
    /// Set once a thread of a linked process has been preempted.
    pub(crate) preemption: Cell<Option<&'static PreemptionHooks>>,
    /// Whether the running step has read or changed state that nodes share, and so can depend on the order of
    /// steps on different nodes.
    pub(crate) shared_access: Cell<bool>,
    /// A reusable buffer for encoding requests and replies. It is empty, but may have capacity.
    pub(crate) buffer: Cell<Option<Buffer>>,
    /// Whether a task was woken since the executor last checked.
    pub(crate) has_woken: Cell<bool>,
    /// Gives each task of a node a thread of its own, where it may block and call tokio: see `process::on_threads`.
    pub(crate) host: Cell<Option<Host>>,
    /// The tasks woken since the executor last checked, each with the event that caused it.
    pub(crate) woken: RefCell<Vec<(TaskKey, u64)>>,
    pub(crate) executor: RefCell<Executor>,
    pub(crate) world: RefCell<WorldState>,
    /// The candidates for the next event, while a scheduling strategy is in control.
    pub(crate) candidates: RefCell<Option<Candidates>>,
}

/// The maximum number of clock readings and refused calls in one step. A task that makes more is
/// busy-waiting.
const MAX_UNTIMED_CALLS: u64 = 10_000_000;

/// The number of clock readings in one step after which a thread counts as waiting for its clock, so that time passes.
pub(crate) const SPIN_READINGS: u64 = 1000;

impl ThreadContext {
    /// Counts a clock reading or refused call. Returns true when the step has made too many.
    #[inline]
    pub(crate) fn exceeds_untimed_calls(&self) -> bool {
        self.untimed_calls.set(self.untimed_calls.get() + 1);
        self.untimed_calls.get() > MAX_UNTIMED_CALLS
    }

    /// Keeps a buffer for reuse by the next encoding.
    #[inline]
    pub(crate) fn keep_buffer(&self, mut buffer: Buffer) {
        if buffer.capacity() <= POOLED_BYTES {
            buffer.clear();
            self.buffer.set(Some(buffer));
        }
    }

    /// Returns an empty buffer, which may have capacity.
    #[inline]
    pub(crate) fn take_buffer(&self) -> Buffer {
        self.buffer.take().unwrap_or_default()
    }
}

thread_local! {
    /// The context that code on this thread uses: its own one, or that of the thread on which its world runs.
    /// Null before its first use, and again while the thread ends.
    static CURRENT: Cell<*const ThreadContext> = const { Cell::new(null()) };

    static OWN: ThreadContext = const {
        ThreadContext {
            occupied: Cell::new(false),
            running: Cell::new(false),
            node: Cell::new(NodeId::WORLD),
            task: Cell::new(TaskKey::MAIN),
            wait: Cell::new(Wait::Nothing),
            untimed_calls: Cell::new(0),
            fenced: Cell::new(false),
            cause: Cell::new(0),
            stop: Cell::new(false),
            watchers_due: Cell::new(false),
            has_crash_points: Cell::new(false),
            has_backtraces: Cell::new(true),
            has_strategy: Cell::new(false),
            has_custom_strategy: Cell::new(false),
            foreign_statics: Cell::new(None),
            wake_missed: Cell::new(None),
            preemption: Cell::new(None),
            shared_access: Cell::new(false),
            buffer: Cell::new(None),
            has_woken: Cell::new(false),
            host: Cell::new(None),
            woken: RefCell::new(Vec::new()),
            executor: RefCell::new(Executor::new()),
            world: RefCell::new(WorldState::new()),
            candidates: RefCell::new(None),
        }
    };
}

impl Drop for ThreadContext {
    fn drop(&mut self) {
        CURRENT.set(null());
    }
}

/// The context of the running thread.
pub(crate) struct CurrentContext;

/// See [`CurrentContext`].
pub(crate) static CONTEXT: CurrentContext = CurrentContext;

impl CurrentContext {
    /// Calls `f` with the context.
    ///
    /// # Panics
    /// If the thread is ending.
    #[inline(always)]
    pub(crate) fn with<R>(&self, f: impl FnOnce(&ThreadContext) -> R) -> R {
        self.try_with(f).expect("the thread is not ending")
    }

    /// Calls `f` with the context, unless the thread is ending.
    #[inline(always)]
    pub(crate) fn try_with<R>(&self, f: impl FnOnce(&ThreadContext) -> R) -> Result<R, AccessError> {
        if CURRENT.try_with(Cell::get)?.is_null() {
            first_use()?;
        }
        Ok(self.if_used(f).expect("the context is set"))
    }

    /// Calls `f` with the context. Returns `None` if the thread is ending or has never used its context; no world runs then.
    #[inline(always)]
    #[expect(unsafe_code, reason = "the context may belong to another thread, which waits")]
    pub(crate) fn if_used<R>(&self, f: impl FnOnce(&ThreadContext) -> R) -> Option<R> {
        // Unlike `get`, `try_with` can be inlined, also without link-time optimisation.
        let current = CURRENT.try_with(Cell::get).ok()?;
        // SAFETY: the pointer is null, or to `OWN` of this thread, which resets it when it is destroyed, or was set by
        // `ContextOfWorld::adopt`, whose caller guarantees that it is valid and not in use elsewhere.
        let context = unsafe { current.as_ref() }?;
        Some(f(context))
    }
}

#[cold]
fn first_use() -> Result<(), AccessError> {
    OWN.try_with(|own| CURRENT.set(own))
}

/// The context of the thread on which a world runs, for the threads of its processes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ContextOfWorld(*const ThreadContext);

// SAFETY: the pointer is only used by `adopt`, which has its own conditions.
#[expect(unsafe_code, reason = "a pointer is passed to another thread")]
unsafe impl Send for ContextOfWorld {}

impl ContextOfWorld {
    /// Returns the context of this thread.
    pub(crate) fn here() -> ContextOfWorld {
        CONTEXT.with(|context| ContextOfWorld(context))
    }

    /// Makes this thread use the context.
    ///
    /// # Safety
    /// From here on, this thread may only run while the thread that owns the context is alive and waits for it.
    #[expect(unsafe_code, reason = "the caller guarantees that threads take turns")]
    pub(crate) unsafe fn adopt(self) {
        CURRENT.set(self.0);
    }
}

/// Returns whether this code runs in a world. If not, every call of the node API goes to tokio.
#[inline]
pub(crate) fn is_simulated() -> bool {
    CONTEXT.try_with(|context| context.running.get()).unwrap_or(false)
}

/// Records that the running step reads or changes state that nodes share: see [`ThreadContext::shared_access`].
#[inline]
pub(crate) fn mark_shared_access() {
    CONTEXT.with(|context| context.shared_access.set(true));
}

/// Calls `f` with the state of the running world, and records an access to shared state.
pub(crate) fn with_shared_world<R>(f: impl FnOnce(&mut WorldState) -> R) -> R {
    mark_shared_access();
    with_world(f)
}

/// Calls `f` with the state of the running world.
#[inline]
pub(crate) fn with_world<R>(f: impl FnOnce(&mut WorldState) -> R) -> R {
    CONTEXT.with(|context| f(&mut context.world.borrow_mut()))
}

/// Returns the error for a call by code of a crashed node, such as a destructor.
pub(crate) fn fenced_error() -> std::io::Error {
    std::io::Error::new(std::io::ErrorKind::BrokenPipe, "the node of this code has crashed")
}

/// The functions that the world needs once a thread of a linked process may hold a lock between its steps.
pub(crate) struct PreemptionHooks {
    /// Lets the preempted threads of a node run on, before it is paused.
    pub(crate) end: fn(NodeId),
    /// Returns whether the watchers must wait for a later step. The argument says that there is none.
    pub(crate) defers_watchers: fn(bool) -> bool,
}
