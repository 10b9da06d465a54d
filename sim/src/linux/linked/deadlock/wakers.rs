//! Finds out where futures wait, by watching their wakers.
//!
//! A future that is pending has no stack, and tokio cannot list its tasks. But the future has stored a clone of its waker, and
//! the stack of that call has the line of the `.await`. So wrappers replace the functions in the wakers' vtables, and log each
//! clone and each release. That is slow, and so is done only in the repetition of a run that has ended in a deadlock.
//!
//! The repetition must be the same run. So wakers keep their data and the addresses of their vtables, and all that the wrappers
//! add is [unguarded](guard::unguarded), where there are no preemption points.
#![expect(clippy::disallowed_types, reason = "threads take turns, so the lock is always free")]

use std::backtrace::Backtrace;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::fs::{File, OpenOptions};
use std::future::poll_fn;
use std::mem::ManuallyDrop;
use std::os::unix::fs::FileExt;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Poll, RawWaker, RawWakerVTable, Waker};
use std::time::Duration;

use tokio::runtime::Builder;

use crate::engine::executor::TaskKey;
use crate::engine::lifecycle::NodeStatus;
use crate::engine::waits::Suspended;
use crate::engine::{CONTEXT, wait_sites, with_world};
use crate::process::Main;
use crate::{NodeId, guard};

/// The first is for the tasks of tokio, and the others are for the kinds of `block_on`.
const WRAPPERS: [RawWakerVTable; 8] = [
    wrapper::<0>(),
    wrapper::<1>(),
    wrapper::<2>(),
    wrapper::<3>(),
    wrapper::<4>(),
    wrapper::<5>(),
    wrapper::<6>(),
    wrapper::<7>(),
];

/// The lowest bits of the word at which a task's waker points. They are private to tokio, so [`probe`] checks them.
const RUNNING: u8 = 1;
const COMPLETE: u8 = 2;

/// It is set before the first process, so that all have the same reference.
static WATCH: OnceLock<&'static Watch> = OnceLock::new();

struct Watch {
    /// Copies of the vtables, in the order of [`WRAPPERS`].
    originals: Vec<RawWakerVTable>,
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    /// The futures that have wakers, by the data of those.
    futures: BTreeMap<usize, Record>,
    /// The indices of `backtraces`, by their return addresses.
    indices: BTreeMap<Vec<usize>, usize>,
    backtraces: Vec<Backtrace>,
}

/// What has happened to the wakers of a future since it last had none.
struct Record {
    node: NodeId,
    /// The number of the node's starts.
    start: u64,
    thread: Option<TaskKey>,
    wakers: usize,
    events: Vec<Event>,
}

/// An operation of a waker, with the index of its backtrace.
#[derive(Clone, Copy, PartialEq)]
enum Event {
    Cloned(usize),
    Released(usize),
    Woken,
}

/// Begins to watch wakers, for the rest of this fork. It must not have a process yet. On failure, nothing is watched.
pub(crate) fn watch() {
    if !guard::is_fork() || WATCH.get().is_some() {
        return;
    }
    // Runtimes change static variables, which the processes of the run would inherit.
    let Ok(found) = guard::in_fork(Duration::from_secs(10), || probe().unwrap_or_default()) else { return };
    let Ok(memory) = OpenOptions::new().write(true).open("/proc/self/mem") else { return };
    let addresses: Vec<usize> = found.as_chunks().0.iter().copied().map(usize::from_ne_bytes).collect();
    // SAFETY: the fork has found constant vtables of this program, and had the same addresses.
    let originals = addresses.iter().map(|address| unsafe { *(*address as *const RawWakerVTable) }).collect();
    WATCH.get_or_init(|| Box::leak(Box::new(Watch { originals, log: Mutex::default() })));
    for (address, wrapper) in addresses.into_iter().zip(WRAPPERS) {
        // SAFETY: a vtable is four pointers to functions.
        let bytes: [u8; size_of::<RawWakerVTable>()] = unsafe { std::mem::transmute(wrapper) };
        // The futures of a vtable that stays as it is have no places.
        _ = memory.write_all_at(&bytes, address as u64);
    }
}

/// Returns the addresses of the vtables, by running each kind of future once.
fn probe() -> Option<Vec<u8>> {
    /// Returns the waker of the caller, and the vtable that it had before it was cloned. The compiler may have made two.
    async fn own_waker() -> (Waker, &'static RawWakerVTable) {
        poll_fn(|cx| Poll::Ready((cx.waker().clone(), cx.waker().vtable()))).await
    }
    let (sender, receiver) = std::sync::mpsc::channel();
    let runtime = Builder::new_current_thread().build().ok()?;
    let task = runtime.spawn(async {
        let waker = own_waker().await;
        (state_of(waker.0.data().addr()), waker)
    });
    let (state, task) = runtime.block_on(task).ok()?;
    if (state, state_of(task.0.data().addr())) != (Some(RUNNING), Some(COMPLETE)) {
        return None;
    }
    let main = move || {
        let sender = sender.clone();
        async move { _ = sender.send(own_waker().await) }
    };
    main.run().ok()?;
    let all =
        [task, receiver.recv().ok()?, runtime.block_on(own_waker()), runtime.handle().block_on(own_waker())];
    let mut addresses = Vec::new();
    for vtable in all.iter().flat_map(|(clone, vtable)| [clone.vtable(), vtable]) {
        let address = std::ptr::from_ref(vtable).expose_provenance().to_ne_bytes();
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    Some(addresses.concat())
}

/// Returns whether a task of tokio is [`RUNNING`] or [`COMPLETE`]. Linux reads the memory, so any address is safe.
fn state_of(task: usize) -> Option<u8> {
    let mut state = [0];
    File::open("/proc/self/mem").ok()?.read_exact_at(&mut state, task as u64).ok()?;
    Some(state[0] & (RUNNING | COMPLETE))
}

const fn wrapper<const INDEX: usize>() -> RawWakerVTable {
    /// Logs a call, and returns the waker that passes it on.
    ///
    /// # Safety
    /// The data must be that of a waker with the vtable of this index.
    unsafe fn logged(index: usize, data: *const (), note: impl FnOnce(&mut Log)) -> Waker {
        let original = guard::unguarded(|| {
            let watch = WATCH.wait();
            note(&mut watch.log());
            &watch.originals[index]
        });
        // SAFETY: by this function's contract, the original functions are those for this data.
        unsafe { Waker::new(data, original) }
    }
    // SAFETY: in all four, the caller passes the data of a waker whose vtable the wrapper has replaced. Those that only borrow
    // the waker do not drop it.
    unsafe {
        RawWakerVTable::new(
            |data| {
                let waker = ManuallyDrop::new(logged(INDEX, data, |log| log.cloned(data.addr(), INDEX == 0)));
                let clone = ManuallyDrop::new(Waker::clone(&waker));
                RawWaker::new(clone.data(), clone.vtable())
            },
            |data| {
                let note = |log: &mut Log| {
                    log.released(data.addr());
                    log.woken(data.addr());
                };
                logged(INDEX, data, note).wake();
            },
            |data| ManuallyDrop::new(logged(INDEX, data, |log| log.woken(data.addr()))).wake_by_ref(),
            |data| drop(logged(INDEX, data, |log| log.released(data.addr()))),
        )
    }
}

impl Watch {
    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    fn cloned(&mut self, data: usize, is_task: bool) {
        let Ok(new) = CONTEXT.try_with(|context| {
            let node = context.node.get();
            let start = context.world.try_borrow().map_or(0, |world| world.nodes[node.index()].starts);
            Record {
                node,
                start,
                thread: (!is_task).then(|| context.task.get()),
                wakers: 0,
                events: Vec::new(),
            }
        }) else {
            return;
        };
        let event = Event::Cloned(self.backtrace());
        let record = self.futures.entry(data).or_insert(new);
        record.wakers += 1;
        record.events.push(event);
    }

    fn released(&mut self, data: usize) {
        if self.futures.get(&data).is_none_or(|record| record.wakers == 1) {
            self.futures.remove(&data);
            return;
        }
        let event = Event::Released(self.backtrace());
        self.futures.entry(data).and_modify(|record| {
            record.wakers -= 1;
            record.events.push(event);
        });
    }

    fn woken(&mut self, data: usize) {
        self.futures.entry(data).and_modify(|record| record.events.push(Event::Woken));
    }

    /// Returns the index of the caller's backtrace. Each is kept once, and std does not show the addresses in it.
    fn backtrace(&mut self) -> usize {
        *self.indices.entry(return_addresses()).or_insert_with(|| {
            self.backtraces.push(Backtrace::force_capture());
            self.backtraces.len() - 1
        })
    }
}

fn return_addresses() -> Vec<usize> {
    unsafe extern "C" {
        fn _Unwind_Backtrace(
            each: extern "C" fn(*mut c_void, *mut c_void) -> c_int,
            all: *mut c_void,
        ) -> c_int;
        fn _Unwind_GetIP(frame: *mut c_void) -> usize;
    }
    extern "C" fn add(frame: *mut c_void, all: *mut c_void) -> c_int {
        // SAFETY: the unwinder passes a valid frame, and the pointer from below.
        unsafe { (*all.cast::<Vec<usize>>()).push(_Unwind_GetIP(frame)) };
        0
    }
    let mut all: Vec<usize> = Vec::with_capacity(128);
    // SAFETY: the unwinder only passes the pointer on to `add`.
    unsafe { _Unwind_Backtrace(add, (&raw mut all).cast()) };
    all
}

/// A backtrace with its symbols.
struct Call {
    backtrace: String,
    /// The part of tokio that keeps the waker, if it is one of [`KEEPERS`].
    keeper: Option<&'static str>,
}

const TIMER: &str = "::time::";

/// The parts of tokio that keep wakers.
const KEEPERS: [&str; 9] =
    ["semaphore", "notify", "oneshot", "broadcast", "join", "mpsc", "defer", TIMER, "::io::"];

/// Those that drop a waker with the future that has stored it. Others keep it, although the task may wait elsewhere by now.
const EXACT_KEEPERS: [&str; 4] = ["semaphore", "notify", "broadcast", TIMER];

impl Call {
    fn new(backtrace: String) -> Call {
        let keeper = wait_sites::modules(&backtrace)
            .find_map(|module| KEEPERS.into_iter().find(|it| module.contains(it)));
        Call { backtrace, keeper }
    }
}

/// A waker that has not been released.
struct Stored {
    call: usize,
    keeper: Option<&'static str>,
    is_of_last_poll: bool,
}

impl Stored {
    fn is_exact(&self) -> bool {
        self.keeper.is_some_and(|keeper| EXACT_KEEPERS.contains(&keeper))
    }
}

/// Returns the indices of the calls in which a future waits.
///
/// All clones of a waker are equal, so it is unknown which one a release is of. It is taken to be the oldest of the same keeper.
/// If inlining has hidden the keeper, it is taken to be that of a timer, since none is pending in a deadlock.
fn awaited(events: &[Event], mut keeper_of: impl FnMut(usize) -> Option<&'static str>) -> Vec<usize> {
    let mut stored: Vec<Stored> = Vec::new();
    for event in events {
        match *event {
            Event::Cloned(call) => {
                stored.push(Stored { call, keeper: keeper_of(call), is_of_last_poll: true })
            }
            Event::Released(call) => {
                let keeper = keeper_of(call);
                let misfit =
                    |waker: &Stored| (waker.keeper != keeper, waker.keeper != Some(TIMER), waker.is_exact());
                let best = (0..stored.len()).min_by_key(|index| misfit(&stored[*index]));
                stored.remove(best.expect("a record ends with its last waker"));
            }
            Event::Woken => stored.iter_mut().for_each(|waker| waker.is_of_last_poll = false),
        }
    }
    let is_current = |waker: &&Stored| waker.is_of_last_poll || waker.is_exact();
    let mut calls: Vec<usize> = stored.iter().filter(is_current).map(|waker| waker.call).collect();
    // A future that is polled again need not store its waker again.
    if calls.is_empty() {
        calls.extend(stored.last().map(|waker| waker.call));
    }
    calls.sort_unstable();
    calls.dedup();
    calls
}

/// Returns where the futures of running nodes wait, between runs; `None` if wakers are not watched.
pub(crate) fn suspended() -> Option<Vec<Suspended>> {
    let log = WATCH.get().filter(|watch| !watch.originals.is_empty())?.log();
    let mut calls = BTreeMap::new();
    let mut all = Vec::new();
    for (data, &Record { node, start, thread, ref events, .. }) in &log.futures {
        let is_up = with_world(|world| {
            let state = &world.nodes[node.index()];
            state.life == NodeStatus::Up && state.starts == start
        });
        // A task may leave a waker behind when it ends. One that runs is on the stack of a blocked thread.
        if !is_up || thread.is_none() && state_of(*data) != Some(0) {
            continue;
        }
        let keeper_of = |call: usize| {
            calls.entry(call).or_insert_with(|| Call::new(log.backtraces[call].to_string())).keeper
        };
        for call in awaited(events, keeper_of) {
            all.push(Suspended { node, address: *data, thread, backtrace: calls[&call].backtrace.clone() });
        }
    }
    Some(all)
}
