//! The way of a system call into the kernel, and of a signal out of it.

use std::ffi::{CStr, c_char, c_int, c_long, c_void};
use std::future::Future;
use std::mem::transmute;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use super::memory::OwnMemory;
use super::parked::{self, ThreadData};
use super::points::Goal;
use super::statics::Statics;
use super::thread::Thread;
use super::waiting::{answer, answer_at_once, wait};
use super::{LINKED, faults, life, names, points, thread};
use crate::NodeId;
use crate::engine::with_world;
use crate::engine::{CONTEXT, events};
use crate::guard::{progress, unguarded};
use crate::linux::fork::FAULTS;
use crate::linux::interpose::process::{self, ProcessCalls, run_code};
use crate::linux::interpose::{self, refuse_confined};
use crate::linux::kernel::{self, Action, Call, Caller, Delivery, Failure, Key, Result, Signal};
use crate::linux::syscall::OVERCOMMIT;
use crate::process::Exit;

pub(super) fn install() {
    process::install(ProcessCalls {
        system_call,
        from_outside,
        monotonic_now: kernel::monotonic_unless_spinning,
        before_clock: || {
            if kernel::is_spinning() {
                answer(|| wait(LINKED.kernel.let_time_pass()));
            }
        },
        processors: || {
            if is_linked(thread::current().running.process.node) { LINKED.kernel.processors() } else { 1 }
        },
        renew_points: points::renew,
        look_up: |host, service, hints, found| {
            // SAFETY: the program has passed these to `getaddrinfo`, which has the same conditions.
            answer(|| unsafe { names::look_up(host, service, hints, found) })
        },
        create_thread: |create, number, attributes, main, argument| {
            // SAFETY: the program has passed these to `pthread_create`, which has the same conditions.
            answer(|| unsafe { thread::create(create, number, attributes, main, argument) })
        },
    });
}

/// Makes a call for the running thread, handles its signals, and starts the call again if they ask for that.
///
/// # Safety
/// The addresses that `call` uses must be valid.
#[inline]
pub(super) unsafe fn as_caller(own: &Thread, call: impl Fn(&Caller<'_>) -> Result) -> Result {
    // SAFETY: only `call` uses it, whose addresses are valid.
    let memory = unsafe { OwnMemory::new(own.running.process.node, &own.running.statics) };
    let caller = Caller {
        kernel: &LINKED.kernel,
        process: &own.running.process,
        thread: &own.in_kernel,
        memory: &memory,
    };
    loop {
        let result = call(&caller);
        // An allocator may hold its lock.
        if matches!(result, Err(Failure::Native)) {
            return result;
        }
        let was_interrupted = matches!(result, Err(Failure::Restart | Failure::Errno(libc::EINTR)));
        let may_restart = !caller.needs_delivery() || handle_signals(&caller, was_interrupted);
        match result {
            Err(Failure::Restart) if may_restart => {}
            Err(Failure::Restart) => return kernel::errno(libc::EINTR),
            Err(Failure::Absent { ref feature, .. }) => {
                caller.process.note_absent(feature);
                return result;
            }
            result => return result,
        }
    }
}

/// Runs the handlers of the pending signals. Returns whether all of them let a call start again.
#[cold]
fn handle_signals(caller: &Caller<'_>, was_interrupted: bool) -> bool {
    let mut may_restart = true;
    while let Some(delivery) = caller.next_delivery(was_interrupted) {
        match delivery {
            // A store into a mapped file has found no space, which is no bug of the program.
            Delivery::End(libc::SIGBUS)
                if with_world(|it| it.nodes[caller.process.node.index()].observed.had_disk_fault) =>
            {
                life::end(Exit::Signal(libc::SIGBUS), Some(format!("signal {}", libc::SIGBUS)))
            }
            Delivery::End(signal) if signal == libc::SIGABRT || is_fault(signal) => {
                faults::end_by_signal(signal)
            }
            Delivery::End(signal) => life::end(Exit::Signal(signal), Some(format!("signal {signal}"))),
            Delivery::Handle { signal, action, mask } => {
                may_restart &= action.flags & libc::SA_RESTART as u64 != 0;
                run_handler(signal, action);
                caller.thread.signals.mask.set(mask);
            }
        }
    }
    may_restart
}

fn run_handler(signal: Signal, action: Action) {
    type Handler = extern "C" fn(c_int, *mut c_void, *mut c_void);
    // SAFETY: the program has set this function. One without `SA_SIGINFO` ignores the last two arguments. Zero is valid for
    // all parts of a context.
    let (handler, mut context) = unsafe {
        (transmute::<usize, Handler>(action.handler as usize), std::mem::zeroed::<libc::ucontext_t>())
    };
    let mut info = signal.info(0);
    run_code(|| handler(signal.number, info.as_mut_ptr().cast(), (&raw mut context).cast()));
}

/// Returns whether a signal is a fault, such as a stack overflow. Its handler is a real one.
pub(super) fn is_fault(signal: c_int) -> bool {
    FAULTS.contains(&signal)
}

/// The calls that allocators make.
const FOR_MEMORY: [c_long; 6] = [
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_munmap,
    libc::SYS_mremap,
    libc::SYS_mprotect,
    libc::SYS_madvise,
];

/// # Safety
/// The arguments must be valid for the call.
unsafe fn system_call(call: &Call) -> Option<c_long> {
    // SAFETY: the pointers in the call are valid for it, as this function requires.
    let enter = || unsafe { enter_kernel(call) };
    let result = match ThreadData::of(call) {
        Some(data) => {
            // A wake-up would be lost if the thread were held after it has been listed as waiting.
            answer_at_once(|| thread::current().await_turn(Some(call)));
            // SAFETY: the data comes from this call.
            unsafe { parked::wait(data, enter) }
        }
        None => enter(),
    };
    if is_futex_wake(call) && result.is_some_and(|woken| woken > 0) {
        // The woken thread may get ahead, also before code without atomic operations.
        interpose::points::pass();
    }
    result
}

fn is_futex_wake(call: &Call) -> bool {
    call.number == libc::SYS_futex
        && call.arguments[1] as c_int & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAKE
}

/// # Safety
/// The arguments must be valid for the call.
unsafe fn enter_kernel(call: &Call) -> Option<c_long> {
    let [first, second, ..] = call.arguments;
    if call.number == libc::SYS_rt_sigaction && is_fault(first as c_int) {
        return None;
    }
    // SAFETY: only used for `openat` with a path that is not null, and so ends in a zero byte.
    let path = || unsafe { CStr::from_ptr(second as *const c_char) };
    if call.number == libc::SYS_openat && second != 0 && path() == OVERCOMMIT {
        return Some(-c_long::from(libc::ENOENT));
    }
    let answered = as_number(answer_at_once(|| {
        let own = thread::current();
        if !FOR_MEMORY.contains(&call.number) {
            own.await_turn(Some(call));
        }
        let outer = own.points.call.replace(Some(call.number));
        // SAFETY: the pointers in the call are valid for it, as this function requires.
        let result = unsafe { as_caller(own, |caller| make(caller, call)) };
        own.points.call.set(outer);
        result
    }));
    if !FOR_MEMORY.contains(&call.number) {
        // Linux makes this call, which may change more than memory.
        if answered.is_none() {
            progress::forbid_reuse();
        }
        return answered;
    }
    let blocks = &thread::current().running.blocks;
    // SAFETY: the process has asked for this change of its own memory.
    let result = answered.or_else(|| unguarded(|| unsafe { blocks.change(*call) }));
    if result.is_none_or(|number| number >= 0) {
        unguarded(|| blocks.count(call));
    }
    result
}

/// Makes a call once, and blocks the running thread until it has a result.
#[inline]
fn make(caller: &Caller<'_>, call: &Call) -> Result {
    // A native node must not stop while it prints, because it shares the lock of the stream with the test.
    let may_be_held = matches!(call.number, libc::SYS_write | libc::SYS_writev)
        && matches!(call.arguments[0] as c_int, libc::STDOUT_FILENO | libc::STDERR_FILENO)
        && is_linked(caller.process.node);
    if may_be_held {
        // These belong to earlier lines.
        events::take_line_holds();
    }
    let result = caller.call_blocking::<Thread>(call);
    if may_be_held {
        events::take_line_holds().into_iter().for_each(|released| _ = wait(released));
    }
    if matches!(call.number, libc::SYS_futex | libc::SYS_sched_yield)
        || matches!(result, Err(Failure::Errno(libc::EAGAIN)))
    {
        wait(caller.count_fruitless_call());
    }
    result
}

/// Blocks a linked process that has logged a message, as [`make`] does after a line.
pub(super) fn await_holds(holds: Vec<events::Released>) {
    let own = process::process().and_then(|_| thread::try_current());
    if own.is_some_and(|own| is_linked(own.running.process.node)) {
        answer(|| holds.into_iter().for_each(|released| _ = wait(released)));
    }
}

fn is_linked(node: NodeId) -> bool {
    CONTEXT.with(|context| {
        context.world.try_borrow().is_ok_and(|world| world.nodes[node.index()].observed.is_linked)
    })
}

/// Returns a result as Linux does, and reports a refusal. `None` passes the call to Linux.
#[inline(always)]
fn as_number(result: Result) -> Option<c_long> {
    match result {
        Ok(number) => Some(number),
        Err(failure) => failure_as_number(failure),
    }
}

#[inline(never)]
fn failure_as_number(failure: Failure) -> Option<c_long> {
    let error = match failure {
        Failure::Native => return None,
        Failure::Errno(error) | Failure::Absent { errno: error, .. } => error,
        Failure::Restart => libc::EINTR,
        Failure::Refused(what) => {
            refuse_confined(Box::leak(what));
            libc::ENOSYS
        }
    };
    Some(-c_long::from(error))
}

/// The calls that other code may make with a descriptor of a process, which is their first argument.
const WITH_DESCRIPTOR: [c_long; 20] = {
    use libc::*;
    [
        SYS_read,
        SYS_write,
        SYS_readv,
        SYS_writev,
        SYS_close,
        SYS_dup,
        SYS_fcntl,
        SYS_ioctl,
        SYS_fstat,
        SYS_lseek,
        SYS_epoll_ctl,
        SYS_sendto,
        SYS_recvfrom,
        SYS_sendmsg,
        SYS_recvmsg,
        SYS_shutdown,
        SYS_getsockname,
        SYS_getpeername,
        SYS_getsockopt,
        SYS_setsockopt,
    ]
};

/// Answers a call of code that is no process, and so cannot wait.
///
/// # Safety
/// The arguments must be valid for the call.
unsafe fn from_outside(call: Call) -> Option<c_long> {
    let [first, operation, count, ..] = call.arguments;
    if is_futex_wake(&call) {
        let key = Key { space: 0, address: first };
        let woken = unguarded(|| LINKED.kernel.futexes.wake(key, count as u32 as usize, u32::MAX));
        return (woken > 0).then_some(woken);
    }
    let waits = matches!(operation as c_int & 0x7f, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET);
    if call.number == libc::SYS_futex && waits {
        let has_changed = match ThreadData::of(&call) {
            // SAFETY: the data comes from this call.
            Some(data) => unsafe { parked::wait_outside(data) },
            None => {
                points::run_on(Goal::Futex { address: first as usize, value: count as u32 }, |_| true)
                    == Some(true)
            }
        };
        return has_changed.then_some(-c_long::from(libc::EAGAIN));
    }
    if (first as c_int) < kernel::FIRST || !WITH_DESCRIPTOR.contains(&call.number) {
        return None;
    }
    let process = LINKED.kernel.owner(first as c_int)?;
    if CONTEXT.try_with(|_| ()).is_err() {
        return Some(if call.number == libc::SYS_close { 0 } else { -c_long::from(libc::EBADF) });
    }
    as_number(unguarded(|| {
        let statics = Statics::default();
        // SAFETY: only used for this call, whose pointers are valid.
        let memory = unsafe { OwnMemory::new(NodeId::WORLD, &statics) };
        let caller =
            Caller { kernel: &LINKED.kernel, process: &process, thread: &Rc::default(), memory: &memory };
        kernel::on_node(process.node, || {
            match pin!(caller.call(&call)).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(result) => result,
                Poll::Pending => kernel::errno(libc::EAGAIN),
            }
        })
    }))
}
