//! Threads of processes. They take turns with the thread of their world.
//!
//! Each is a task of the world's executor. Polling the task gives the thread its turn until it blocks. So at
//! any time only one thread runs, and the executor decides which is next.

use std::any::Any;
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicI32, Ordering};
use std::task::{Context, Poll, Waker};

use libc::{pthread_attr_t, pthread_key_t, pthread_t};
use tokio::runtime::Handle;

use super::entrance::as_caller;
use super::faults::Fatal;
use super::life::{Running, STACK};
use super::points::{self, Points};
use super::spare::{self, Spare};
use super::turn::Turn;
use super::waiting::wait;
use super::{LINKED, parked};
use crate::NodeId;
use crate::engine::executor::{self, JoinError, Runnable, TaskKey};
use crate::engine::waits::Stack;
use crate::engine::{CONTEXT, ContextOfWorld, is_simulated, moment, statics};
use crate::guard::{self, Carrier, progress};
use crate::linux::interpose::process::{CreateThread, ThreadMain, any_process, enter};
use crate::linux::interpose::spawn::{WaitingThread, offer};
use crate::linux::interpose::trap;
use crate::linux::kernel::{self, Shared};
use crate::model::network::Waiters;

/// A thread of a process. It is never freed, because a crash leaves the thread suspended.
pub(super) struct Thread {
    pub(super) running: Rc<Running>,
    pub(super) in_kernel: Rc<kernel::Thread>,
    pub(super) points: Points,
    pub(super) fatal: RefCell<Option<Fatal>>,
    turn: &'static Turn,
    spare: Option<&'static Spare>,
    /// The real tid.
    id: AtomicI32,
    context: ContextOfWorld,
    /// The kernel thread of the world.
    carrier: Carrier,
    /// The threads that wait for its end.
    joiners: RefCell<Waiters>,
    /// Its task, while it [pauses](pause).
    paused: Cell<Option<TaskKey>>,
    /// Its answer to [`stacks`].
    answer: Cell<Option<Answer>>,
}

thread_local! {
    static CURRENT: Cell<Option<&'static Shared<Thread>>> = const { Cell::new(None) };
    static PAUSES: Cell<u64> = const { Cell::new(0) };
}

impl Thread {
    /// Creates the state of a thread that the caller starts. It has the first turn, until it waits for one.
    fn new(
        running: Rc<Running>,
        creator: Option<&Thread>,
        spare: Option<&'static Spare>,
    ) -> &'static Shared<Thread> {
        let state = Thread {
            in_kernel: LINKED.kernel.start_thread(&running.process, creator.map(|it| &*it.in_kernel)),
            running,
            points: Points::default(),
            fatal: RefCell::default(),
            turn: spare.map_or_else(|| &*Box::leak(Box::new(Turn::new())), |spare| &spare.turn),
            spare,
            id: AtomicI32::new(0),
            context: ContextOfWorld::here(),
            carrier: Carrier::here(),
            joiners: RefCell::default(),
            paused: Cell::new(None),
            answer: Cell::new(None),
        };
        // SAFETY: only the threads of this world reach it, each in its turn.
        let thread: &'static Shared<Thread> = Box::leak(Box::new(unsafe { Shared::new(state) }));
        LINKED.real_threads.borrow_mut().extend(spare.is_none().then_some(&**thread));
        thread
    }

    /// Starts a thread of std with the stack of a main thread. It calls `main` in its first turn.
    ///
    /// # Panics
    /// If the host cannot start another thread.
    pub(super) fn spawn(
        running: Rc<Running>,
        name: &str,
        main: impl FnOnce() + Send + 'static,
    ) -> &'static Shared<Thread> {
        let thread = Thread::new(running, None, spare::take(STACK));
        let begin = move || {
            thread.begin();
            main();
        };
        guard::unguarded(|| {
            let builder = std::thread::Builder::new().name(name.to_owned()).stack_size(STACK);
            if let Err(error) = offer(thread.spare, || builder.spawn(begin)) {
                panic!("cannot start a thread for a node: {error}");
            }
        });
        thread.await_begin();
        thread
    }

    /// Runs the thread until it blocks or ends. Returns whether it has ended.
    fn run(&self) -> bool {
        if self.has_ended() {
            return true;
        }
        if !self.turn.give() {
            return false;
        }
        if self.spare.is_some() {
            return true;
        }
        // The kernel thread still frees memory, which affects later addresses.
        self.await_exit();
        self.turn.free();
        true
    }

    fn await_exit(&self) {
        // SAFETY: asks only whether the thread exists.
        while unsafe {
            libc::syscall(libc::SYS_tgkill, std::process::id(), self.id.load(Ordering::Relaxed), 0)
        } == 0
        {
            std::thread::yield_now();
        }
    }

    /// Runs the thread until it blocks or ends, within the step of other code.
    pub(super) fn run_out_of_turn(&'static self) {
        parked::wake_missed();
        let previous = LINKED.statics_in_place.replace(Some(&self.running.statics));
        self.run();
        parked::wake_missed();
        LINKED.statics_in_place.replace(previous);
    }

    /// Returns how a message calls this thread.
    pub(super) fn name(&self) -> String {
        let (name, number) = (self.in_kernel.name.get(), self.in_kernel.number());
        let name = String::from_utf8_lossy(name.split(|byte| *byte == 0).next().unwrap_or_default());
        match number {
            None => "the main thread".to_owned(),
            // A thread without a name has that of its creator.
            Some(number) if name == "main" => format!("thread {number}"),
            Some(number) => format!("thread {number} ({name})"),
        }
    }

    /// Returns its task, while it waits.
    pub(super) fn paused_task(&self) -> Option<TaskKey> {
        self.paused.get()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.turn.has_ended()
    }

    /// Waits until the new thread has parked. Until then it runs concurrently with this one.
    fn await_begin(&self) {
        guard::unguarded(|| self.turn.await_begin());
    }
}

impl Shared<Thread> {
    /// Begins the thread that calls this: waits for its first turn. From then on it runs code of its process.
    fn begin(&'static self) {
        // SAFETY: only returns a number.
        let own_id = || unsafe { libc::syscall(libc::SYS_gettid) } as i32;
        self.id.store(self.spare.map_or_else(own_id, |spare| spare.id.get()), Ordering::Relaxed);
        self.turn.begin();
        // SAFETY: this thread only runs while the thread of the world is in `Thread::run`.
        unsafe { self.context.adopt() };
        if self.turn.switches() {
            // SAFETY: the thread of the world, whose state this takes over, waits in `Thread::run`.
            unsafe { self.carrier.enter() };
            trap::dispatch_on_carrier();
        } else {
            moment::name_thread(self.running.process.node);
            moment::stop_if_due(self.running.process.node);
            trap::dispatch();
        }
        guard::join_guarded_world();
        CURRENT.set(Some(self));
        self.in_kernel.alias.set(self.id.load(Ordering::Relaxed));
        // SAFETY: only returns a number.
        LINKED.threads.borrow_mut().insert(unsafe { libc::pthread_self() }, self);
        self.note_continuation();
        enter();
        self.running.logs.begin_thread(self.running.is_parallel.get(), super::entrance::await_holds);
    }
}

/// Returns the running thread.
///
/// # Panics
/// If the caller is not a thread of a process.
#[inline]
pub(super) fn current() -> &'static Thread {
    CURRENT.get().expect("only threads of a process can wait in a call of libc")
}

#[inline]
pub(super) fn try_current() -> Option<&'static Thread> {
    CURRENT.get().map(|thread| &**thread)
}

pub(super) fn find(number: pthread_t) -> Option<&'static Thread> {
    LINKED.threads.borrow().get(&number).copied()
}

/// What a thread that waits finds out about itself.
struct Answer {
    name: Option<String>,
    backtrace: Backtrace,
    /// The number of unfinished tasks in its tokio runtime.
    tasks: usize,
}

/// Lets others run until the running thread is woken.
pub(super) fn pause() {
    PAUSES.set(PAUSES.get() + 1);
    let thread = current();
    thread.paused.set(Some(CONTEXT.with(|context| context.task.get())));
    thread.turn.pause();
    while !is_simulated() {
        guard::unguarded(|| {
            let name = std::thread::current().name().map(str::to_owned);
            let tasks = Handle::try_current().map_or(0, |runtime| runtime.metrics().num_alive_tasks());
            thread.answer.set(Some(Answer { name, backtrace: Backtrace::force_capture(), tasks }));
        });
        thread.turn.pause();
    }
    thread.paused.set(None);
    // Under a debugger, each thread runs on its own kernel thread.
    if !thread.turn.switches() {
        moment::stop_if_due(thread.running.process.node);
    }
    thread.running.logs.continue_thread();
    thread.note_continuation();
    thread.resume_points();
}

/// Returns the stacks of the threads that wait, between runs. Each gets a turn in which it only reads its stack. Without
/// `places` the backtraces stay empty.
pub(crate) fn stacks(places: bool) -> Vec<Stack> {
    if any_process().is_none() {
        return Vec::new();
    }
    let is_live = |task| {
        CONTEXT.with(|context| task == TaskKey::MAIN || context.executor.borrow().info(task).is_some())
    };
    let threads: Vec<&Thread> = LINKED.threads.borrow().values().copied().collect();
    let stack = |thread: &Thread| {
        let task = thread.paused.get().filter(|task| is_live(*task))?;
        guard::unguarded(|| thread.turn.give());
        let Answer { name, backtrace, tasks } = thread.answer.take()?;
        let backtrace = if places { backtrace.to_string() } else { String::new() };
        Some(Stack { task, name, backtrace, tasks })
    };
    threads.into_iter().filter_map(stack).collect()
}

/// Ends the kernel threads that a run has started because it had no spare ones left, so that its fork can be reused.
/// The world must have ended.
pub fn dismiss_threads() {
    if any_process().is_some() {
        let mut threads = LINKED.real_threads.take();
        threads.retain(|thread| thread.turn.dismiss());
        threads.into_iter().for_each(Thread::await_exit);
    }
}

/// Returns how often the running thread has let others run.
pub(super) fn pauses() -> u64 {
    PAUSES.get()
}

/// Stops the running thread, which never continues: its process has ended.
pub(super) fn stop() -> ! {
    let thread = CURRENT.get().expect("a process ends on one of its threads");
    loop {
        thread.turn.pause();
    }
}

/// The task of a thread in the executor.
#[derive(Clone)]
pub(super) struct Turns {
    thread: &'static Shared<Thread>,
    /// How a report describes this thread if it hangs.
    description: String,
}

impl Turns {
    pub(super) fn new(thread: &'static Shared<Thread>) -> Turns {
        let node = thread.running.process.node;
        let description = CONTEXT.with(|context| match &context.world.borrow().nodes[node.index()] {
            _ if node == NodeId::WORLD => "the test itself".to_owned(),
            node => format!("process '{}' (started at {})", node.name, node.site),
        });
        Turns { thread, description }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.thread.turn.has_ended()
    }
}

static STATICS_HOOKS: statics::Hooks = statics::Hooks {
    restore: || _ = LINKED.statics_in_place.replace(None),
    is_of_kernel: kernel::is_notifier,
};

impl Future for Turns {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
        let thread: &'static Thread = self.thread;
        let ended = guard::unguarded(|| {
            progress::begin(&self.description);
            CONTEXT.with(|context| context.foreign_statics.set(None));
            LINKED.statics_in_place.replace(Some(&thread.running.statics));
            let ended = thread.run();
            thread.wake_idle_worker();
            parked::wake_missed();
            CONTEXT.with(|context| context.foreign_statics.set(Some(&STATICS_HOOKS)));
            progress::end();
            if ended || thread.has_fatal() || thread.has_sightings() {
                // Reading symbols fills a static cache, and a task that ends runs destructors.
                CONTEXT.with(statics::restore);
                thread.trace_sightings();
                thread.report_fatal();
            }
            ended
        });
        if !ended {
            return Poll::Pending;
        }
        self.thread.running.process.end_thread(&self.thread.in_kernel);
        let mut wakers = Vec::new();
        self.thread.joiners.borrow_mut().drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
        Poll::Ready(())
    }
}

impl Runnable for Turns {
    /// Leaves the slot empty, since the task is detached.
    fn take_output(self: Pin<&mut Self>, _: &mut dyn Any) -> Result<(), JoinError> {
        Ok(())
    }

    fn swaps_statics(&self) -> bool {
        true
    }
}

/// A thread that a program starts: its main function and argument.
struct Start {
    thread: &'static Shared<Thread>,
    main: ThreadMain,
    argument: *mut c_void,
}

/// Starts a thread for a process.
///
/// # Safety
/// The arguments must be valid for `create`, which is `pthread_create`.
pub(super) unsafe fn create(
    create: CreateThread,
    number: *mut pthread_t,
    attributes: *const pthread_attr_t,
    main: ThreadMain,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: the caller's own attributes.
    let thread =
        Thread::new(current().running.clone(), Some(current()), unsafe { spare::take_for(attributes) });
    points::on_new_thread(current(), thread);
    let start = Box::into_raw(Box::new(Start { thread, main, argument }));
    // SAFETY: the caller's own arguments, and a function that takes over `start`.
    let code = unsafe {
        match thread.spare {
            Some(spare) => spare.launch(number, begin, start.cast()),
            None => create(number, attributes, begin, start.cast()),
        }
    };
    if code != 0 {
        // SAFETY: the thread was not started, so the box is still this function's.
        drop(unsafe { Box::from_raw(start) });
        thread.running.process.end_thread(&thread.in_kernel);
        return code;
    }
    thread.await_begin();
    // SAFETY: `pthread_create` has written the number.
    LINKED.threads.borrow_mut().insert(unsafe { number.read() }, thread);
    let (node, site) = CONTEXT.with(|context| {
        let node = context.node.get();
        (node, context.world.borrow().nodes[node.index()].site)
    });
    executor::detach(executor::spawn_boxed(node, Box::pin(Turns::new(thread)), site));
    0
}

extern "C" fn begin(start: *mut c_void) -> *mut c_void {
    // SAFETY: `create` passes a box of this type.
    let start = unsafe { start.cast::<Start>().read() };
    start.thread.begin();
    end_after_destructors();
    (start.main)(start.argument)
}

/// Waits for the end of a thread that a process has started.
pub(super) fn join(number: pthread_t) {
    let Some(thread) = find(number).filter(|it| !std::ptr::eq(*it, current())) else { return };
    let has_ended = |cx: &mut Context<'_>| {
        if thread.has_ended() {
            return Poll::Ready(Ok(()));
        }
        thread.joiners.borrow_mut().add(cx.waker());
        Poll::Pending
    };
    // SAFETY: uses no memory.
    while unsafe { as_caller(current(), |caller| wait(caller.wait(None, has_ended)).map(|_| 0)) }.is_err() {}
    LINKED.threads.borrow_mut().remove(&number);
}

/// Creates the key of [`end_after_destructors`].
pub(super) fn create_last_key() -> pthread_key_t {
    let mut key = 0;
    // SAFETY: writes the number of a new key.
    let code = unsafe { libc::pthread_key_create(&raw mut key, Some(round_ends)) };
    assert_eq!(code, 0, "libc has no free key for thread-local variables");
    key
}

/// Ends the turns of the running thread once the destructors of its thread-local variables have run.
///
/// Those are user code. The destructors of pthread keys run after them, in rounds, as long as a key has a value.
pub(super) fn end_after_destructors() {
    let key = LINKED.last_key;
    ROUNDS.set((key, 2));
    // SAFETY: the key exists; the value is never read as a pointer.
    unsafe { libc::pthread_setspecific(key, std::ptr::dangling_mut::<c_void>()) };
}

thread_local! {
    /// The key, and the number of further rounds of destructors to wait for.
    static ROUNDS: Cell<(pthread_key_t, u32)> = const { Cell::new((0, 0)) };
}

unsafe extern "C" fn round_ends(_: *mut c_void) {
    let (key, rounds) = ROUNDS.get();
    if rounds > 0 {
        ROUNDS.set((key, rounds - 1));
        // SAFETY: as in `end_after_destructors`.
        unsafe { libc::pthread_setspecific(key, std::ptr::dangling_mut::<c_void>()) };
        return;
    }
    try_current().inspect(|thread| thread.end_points());
    Carrier::leave();
    if let Some(thread) = CURRENT.replace(None) {
        thread.turn.end();
    }
}
