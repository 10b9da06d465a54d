//! Futexes, on which std builds locks, channels and `park`.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{c_int, c_long};
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Poll, Waker};
use std::time::Duration;

use libc::timespec;

use super::KERNEL;
use super::waiting::{answer, wait};
use crate::NodeId;
use crate::engine::CONTEXT;
use crate::guard::interpose::time::as_nanos;
use crate::guard::interpose::{fail, refuse, world};
use crate::time::{self, Instant};

const OPERATION: &str = "a futex operation other than waiting and waking: locks with priorities are not simulated; \
     use those of std or parking_lot";

/// The waiting threads.
pub(super) struct Sleepers {
    /// By address, first come first served.
    waiting: RefCell<BTreeMap<usize, VecDeque<Sleeper>>>,
}

struct Sleeper {
    node: NodeId,
    waker: Waker,
    woken: Rc<Cell<bool>>,
}

impl Sleepers {
    pub(super) const fn new() -> Sleepers {
        Sleepers { waiting: RefCell::new(BTreeMap::new()) }
    }

    /// Wakes at most `count` threads that wait at an address. Returns their number.
    pub(super) fn wake(&self, address: usize, count: c_long) -> c_long {
        // Each process has its own static variables, at the same addresses.
        let is_static = KERNEL.initial_statics.get().is_some_and(|statics| statics.contain(address));
        let caller = CONTEXT.with(|context| context.node.get());
        let mut woken = 0;
        while woken < count.max(1) {
            let mut waiting = self.waiting.borrow_mut();
            let Some(queue) = waiting.get_mut(&address) else { break };
            let next = queue.iter().position(|sleeper| !is_static || sleeper.node == caller);
            let Some(sleeper) = next.and_then(|index| queue.remove(index)) else { break };
            if queue.is_empty() {
                waiting.remove(&address);
            }
            drop(waiting);
            sleeper.woken.set(true);
            sleeper.waker.wake();
            woken += 1;
        }
        woken
    }

    /// Forgets the threads of a process that has ended.
    pub(super) fn forget(&self, node: NodeId) {
        self.waiting.borrow_mut().retain(|_, queue| {
            queue.retain(|sleeper| sleeper.node != node);
            !queue.is_empty()
        });
    }

    /// Waits at an address until the thread is woken. Returns `false` on timeout.
    fn sleep(&self, address: usize, limit: Option<Duration>) -> bool {
        let woken = Rc::new(Cell::new(false));
        let mut timer = pin!(limit.map(time::sleep));
        let mut registered = false;
        wait(std::future::poll_fn(|cx| {
            if woken.get() {
                return Poll::Ready(true);
            }
            if let Some(timer) = timer.as_mut().as_pin_mut()
                && timer.poll(cx).is_ready()
            {
                if let Some(queue) = self.waiting.borrow_mut().get_mut(&address) {
                    queue.retain(|sleeper| !Rc::ptr_eq(&sleeper.woken, &woken));
                }
                return Poll::Ready(false);
            }
            if !std::mem::replace(&mut registered, true) {
                let node = CONTEXT.with(|context| context.node.get());
                let sleeper = Sleeper { node, waker: cx.waker().clone(), woken: woken.clone() };
                self.waiting.borrow_mut().entry(address).or_default().push_back(sleeper);
            }
            Poll::Pending
        }))
    }
}

/// Answers the system call `futex` for a thread of a process, except for waking.
///
/// # Safety
/// The arguments must be valid for the system call.
pub(super) unsafe fn call([address, operation, expected, time, ..]: [c_long; 6]) -> c_long {
    let operation = operation as c_int;
    let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    if !matches!(command, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) {
        world().inspect(|hooks| refuse(hooks, OPERATION));
        return fail(libc::ENOSYS).into();
    }
    // SAFETY: the first argument is the address of a word that threads change with atomic operations.
    let value = unsafe { AtomicU32::from_ptr(address as *mut u32) }.load(Ordering::SeqCst);
    if value != expected as u32 {
        return fail(libc::EAGAIN).into();
    }
    // SAFETY: the fourth argument is null or a time.
    let limit = (time != 0).then(|| unsafe { as_nanos(time as *const timespec) });
    let woken = answer(|| {
        let limit = limit.map(|nanos| match command {
            libc::FUTEX_WAIT => Duration::from_nanos(nanos),
            _ => {
                Duration::from_nanos(nanos.saturating_sub(clock(operation & libc::FUTEX_CLOCK_REALTIME != 0)))
            }
        });
        KERNEL.sleepers.sleep(address as usize, limit)
    });
    if woken { 0 } else { fail(libc::ETIMEDOUT).into() }
}

/// Returns what a clock of the running node shows.
fn clock(is_wall_clock: bool) -> u64 {
    if !is_wall_clock {
        return Instant::now().0;
    }
    CONTEXT.with(|context| {
        let world = context.world.borrow();
        world.clock(context.node.get()).wall(world.now, world.epoch).as_nanos() as u64
    })
}
