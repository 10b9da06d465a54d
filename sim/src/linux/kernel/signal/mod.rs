//! Signals: those that are pending, the masks of threads, and what a process does with them.
//!
//! A signal interrupts a call that waits, and is delivered when a call returns. The entrance runs its handler.

mod calls;
mod kill;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::rc::{Rc, Weak};
use std::task::Waker;

use super::abi::plain;
use super::caller::Caller;
use super::file::{File, IN};
use super::process::{Process, Thread};

pub(crate) use calls::SignalFile;
pub(super) use kill::InfoHead;

/// A signal that was sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Signal {
    pub(crate) number: c_int,
    /// The cause, such as `SI_USER`.
    pub(crate) code: c_int,
    /// A pid, or the id of a timer.
    pub(crate) sender: c_int,
    pub(crate) value: u64,
}

/// The action for a signal, as `rt_sigaction` takes it.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct Action {
    pub(crate) handler: u64,
    pub(crate) flags: u64,
    pub(crate) restorer: u64,
    pub(crate) mask: u64,
}

plain!(Action { handler, flags, restorer, mask });

/// What a thread must do before its call returns.
pub(crate) enum Delivery {
    /// Call the handler, and then set the mask back to `mask`.
    Handle { signal: Signal, action: Action, mask: u64 },
    /// End the process.
    End(c_int),
}

/// The signals of a process.
#[derive(Default)]
pub(crate) struct Signals {
    actions: RefCell<BTreeMap<c_int, Action>>,
    pending: RefCell<Vec<Pending>>,
    /// The files of `signalfd`.
    files: RefCell<Vec<Weak<File>>>,
}

struct Pending {
    signal: Signal,
    /// The thread to which it was sent, if not to the process.
    tid: Option<c_int>,
}

#[derive(Default)]
pub(crate) struct ThreadSignals {
    pub(crate) mask: Cell<u64>,
    /// The mask to return to, while a call such as `ppoll` has set another one.
    saved_mask: Cell<Option<u64>>,
    /// The signals for which the thread waits in `sigwait`.
    awaited: Cell<u64>,
    /// The address, flags and size of the alternate stack, if the thread has one.
    stack: Cell<Option<[u64; 3]>>,
    /// The stack pointer at the last call of an executable.
    pub(crate) stack_pointer: Cell<u64>,
    waker: RefCell<Option<Waker>>,
}

const fn bit(signal: c_int) -> u64 {
    1 << (signal - 1)
}

const UNBLOCKABLE: u64 = bit(libc::SIGKILL) | bit(libc::SIGSTOP);
const IGNORED_BY_DEFAULT: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGURG) | bit(libc::SIGWINCH) | bit(libc::SIGCONT);
/// The first of the signals that are queued. Of the others at most one is pending.
const REAL_TIME: c_int = 32;

/// Returns whether the default action of a signal stops the process.
pub(super) fn stops(signal: c_int) -> bool {
    matches!(signal, libc::SIGSTOP | libc::SIGTSTP | libc::SIGTTIN | libc::SIGTTOU)
}

impl ThreadSignals {
    pub(crate) fn set_mask(&self, mask: u64) {
        self.mask.set(mask & !UNBLOCKABLE);
    }

    /// Returns the address, flags and size of the alternate stack, for a thread with this stack pointer.
    pub(crate) fn alternate_stack(&self, pointer: u64) -> [u64; 3] {
        match self.stack.get() {
            None => [0, libc::SS_DISABLE as u64, 0],
            Some([start, _, size]) if pointer.wrapping_sub(start) <= size => {
                [start, libc::SS_ONSTACK as u64, size]
            }
            Some(stack) => stack,
        }
    }

    pub(crate) fn inherit_stack(&self, parent: &ThreadSignals) {
        self.stack.set(parent.stack.get());
    }
}

impl Signal {
    pub(crate) fn of_kernel(number: c_int) -> Signal {
        Signal { number, code: libc::SI_KERNEL, sender: 0, value: 0 }
    }

    /// Returns the `siginfo_t` of this signal, from a process of this user.
    pub(crate) fn info(self, user: u32) -> [u64; 16] {
        let mut info = [0; 16];
        info[..4].copy_from_slice(&[
            self.number as u64,
            (self.code as u32).into(),
            self.sender as u64 | if self.code == libc::SI_TIMER { 0 } else { u64::from(user) << 32 },
            self.value,
        ]);
        info
    }
}

impl Signals {
    fn action(&self, signal: c_int) -> Action {
        self.actions.borrow().get(&signal).copied().unwrap_or_default()
    }

    /// Returns the set of the signals whose action is `SIG_IGN`.
    pub(super) fn ignored(&self) -> u64 {
        let is_ignored = |signal: &c_int| self.action(*signal).handler == libc::SIG_IGN as u64;
        (1..=64).filter(is_ignored).map(bit).sum()
    }

    /// Returns the set of the signals that have a handler.
    pub(super) fn caught(&self) -> u64 {
        (1..=64).filter(|signal| self.action(*signal).handler > libc::SIG_IGN as u64).map(bit).sum()
    }

    /// Returns the set of the pending signals that were sent to a thread, or to the process.
    pub(super) fn sent_to(&self, tid: Option<c_int>) -> u64 {
        self.pending.borrow().iter().filter(|it| it.tid == tid).fold(0, |set, it| set | bit(it.signal.number))
    }

    /// Returns the signals of a child.
    pub(super) fn inherited(&self) -> Signals {
        Signals { actions: self.actions.clone(), ..Signals::default() }
    }

    /// Prepares for another program, whose first thread `pid` continues the thread `tid`.
    pub(super) fn reset_handlers(&self, tid: c_int, pid: c_int) {
        self.actions.borrow_mut().retain(|_, action| action.handler == libc::SIG_IGN as u64);
        self.actions.borrow_mut().values_mut().for_each(|action| (action.flags, action.mask) = (0, 0));
        self.pending.borrow_mut().retain(|pending| pending.tid.is_none_or(|to| to == tid));
        self.pending.borrow_mut().iter_mut().for_each(|pending| pending.tid = pending.tid.map(|_| pid));
    }

    /// Returns whether children that have ended are kept for `wait`.
    pub(super) fn waits_for_children(&self) -> bool {
        let action = self.action(libc::SIGCHLD);
        action.handler != libc::SIG_IGN as u64 && action.flags & libc::SA_NOCLDWAIT as u64 == 0
    }

    pub(super) fn hears_of_stops(&self) -> bool {
        self.action(libc::SIGCHLD).flags & libc::SA_NOCLDSTOP as u64 == 0
    }

    pub(crate) fn ignore(&self, signal: c_int) {
        self.actions
            .borrow_mut()
            .insert(signal, Action { handler: libc::SIG_IGN as u64, ..Action::default() });
    }

    fn is_ignored(&self, signal: c_int) -> bool {
        match self.action(signal).handler as usize {
            libc::SIG_DFL => IGNORED_BY_DEFAULT & bit(signal) != 0,
            handler => handler == libc::SIG_IGN,
        }
    }

    /// Returns the set of the signals that are pending for a thread.
    fn pending_for(&self, tid: c_int) -> u64 {
        let pending = self.pending.borrow();
        pending
            .iter()
            .filter(|it| it.tid.is_none_or(|to| to == tid))
            .fold(0, |set, it| set | bit(it.signal.number))
    }

    /// Takes the lowest signal of a set that is pending for a thread.
    fn take(&self, tid: c_int, set: u64) -> Option<Signal> {
        let lowest = (self.pending_for(tid) & set).trailing_zeros() as c_int + 1;
        let mut pending = self.pending.borrow_mut();
        let index =
            pending.iter().position(|it| it.signal.number == lowest && it.tid.is_none_or(|to| to == tid))?;
        Some(pending.remove(index).signal)
    }
}

impl Process {
    /// Sends a signal to this process, or to one of its threads.
    pub(crate) fn send(&self, signal: Signal, tid: Option<c_int>) {
        let signals = &self.signals;
        let threads = self.threads.borrow();
        let mut addressed = threads.iter().filter(|thread| tid.is_none_or(|tid| tid == thread.tid));
        let takes =
            |it: &&Rc<Thread>| (!it.signals.mask.get() | it.signals.awaited.get()) & bit(signal.number) != 0;
        let taker = addressed.find(takes);
        let is_awaited = taker.is_some_and(|thread| thread.signals.mask.get() & bit(signal.number) != 0);
        let is_merged = |other: &Pending| other.signal.number == signal.number && other.tid == tid;
        if (taker.is_some() && !is_awaited && self.ignores(signal.number))
            || (signal.number < REAL_TIME && signals.pending.borrow().iter().any(is_merged))
        {
            return;
        }
        signals.pending.borrow_mut().push(Pending { signal, tid });
        if let Some(waker) = taker.and_then(|thread| thread.signals.waker.take()) {
            waker.wake();
        }
        signals.files.borrow().iter().filter_map(Weak::upgrade).for_each(|file| file.notify(IN));
    }

    /// Returns whether a signal has no effect, and is not blocked so that a thread can wait for it.
    pub(crate) fn discards(&self, signal: c_int) -> bool {
        self.ignores(signal)
            && self.threads.borrow().iter().any(|it| it.signals.mask.get() & bit(signal) == 0)
    }

    pub(crate) fn has_chosen_to_ignore(&self, signal: c_int) -> bool {
        self.signals.action(signal).handler == libc::SIG_IGN as u64
    }

    /// Returns whether a signal has no effect. Pid 1 gets only those that it handles.
    fn ignores(&self, signal: c_int) -> bool {
        self.signals.is_ignored(signal)
            || (self.pid == super::programs::INIT
                && self.signals.action(signal).handler == libc::SIG_DFL as u64)
    }

    /// Returns whether a signal has no handler, and a thread does not block it.
    pub(super) fn takes_default_action(&self, signal: c_int) -> bool {
        self.signals.action(signal).handler == libc::SIG_DFL as u64
            && self.threads.borrow().iter().any(|thread| thread.signals.mask.get() & bit(signal) == 0)
    }

    /// Sends the signal of a timer, unless its last one is pending.
    pub(super) fn send_once(&self, signal: Signal, tid: Option<c_int>) -> bool {
        let is_new = !self.signals.pending.borrow().iter().any(|other| other.signal == signal);
        if is_new {
            self.send(signal, tid);
        }
        is_new
    }
}

impl Caller<'_> {
    /// Sends a signal to the calling thread.
    pub(crate) fn raise(&self, number: c_int) {
        self.process.send(
            Signal { number, code: libc::SI_USER, sender: self.process.pid, value: 0 },
            Some(self.thread.tid),
        );
    }

    /// Returns whether a signal whose default action ends a process would do so if the caller raised it.
    pub(super) fn is_ended_by(&self, signal: c_int) -> bool {
        self.process.signals.action(signal).handler == libc::SIG_DFL as u64
            && !self.process.ignores(signal)
            && self.thread.signals.mask.get() & bit(signal) == 0
    }

    /// Returns whether a signal ends a wait. If not, the next one wakes `waker`.
    pub(crate) fn is_interrupted(&self, waker: &Waker) -> bool {
        let own = &self.thread.signals;
        own.waker.borrow_mut().get_or_insert_with(|| waker.clone());
        self.has_signal()
    }

    /// Returns whether a signal is pending that the caller does not block.
    pub(crate) fn has_signal(&self) -> bool {
        self.process.signals.pending_for(self.thread.tid) & !self.thread.signals.mask.get() != 0
    }

    /// Returns whether [`next_delivery`](Self::next_delivery) has anything to do.
    #[inline]
    pub(crate) fn needs_delivery(&self) -> bool {
        self.thread.signals.saved_mask.get().is_some() || !self.process.signals.pending.borrow().is_empty()
    }

    /// Takes the next signal that the caller must handle before its call returns. Call it until it returns `None`.
    pub(crate) fn next_delivery(&self, was_interrupted: bool) -> Option<Delivery> {
        let (signals, own) = (&self.process.signals, &self.thread.signals);
        let mask = own.saved_mask.take().unwrap_or(own.mask.get());
        // The mask of a call that has succeeded lets nothing in any more.
        let during = if was_interrupted { own.mask.replace(mask) } else { mask };
        own.mask.set(mask);
        if signals.pending.borrow().is_empty() {
            return None;
        }
        let signal = std::iter::from_fn(|| signals.take(self.thread.tid, !during))
            .find(|it| !self.process.ignores(it.number))?;
        Some(self.delivery(signal, during, mask))
    }

    /// Returns what the caller must do about a fault of its own, which it can neither block nor ignore.
    pub(crate) fn fault(&self, number: c_int) -> Delivery {
        let mask = self.thread.signals.mask.get();
        if mask & bit(number) != 0 || self.process.signals.is_ignored(number) {
            return Delivery::End(number);
        }
        self.delivery(Signal::of_kernel(number), mask, mask)
    }

    /// Begins the action for a signal. Its handler adds to the mask `during`, and returns to `mask`.
    fn delivery(&self, signal: Signal, during: u64, mask: u64) -> Delivery {
        let (signals, own) = (&self.process.signals, &self.thread.signals);
        let action = signals.action(signal.number);
        if action.handler == libc::SIG_DFL as u64 {
            return Delivery::End(signal.number);
        }
        let has = |flag: c_int| action.flags & u64::from(flag as u32) != 0;
        if has(libc::SA_RESETHAND) {
            signals.actions.borrow_mut().remove(&signal.number);
        }
        own.mask.set(during | action.mask | if has(libc::SA_NODEFER) { 0 } else { bit(signal.number) });
        Delivery::Handle { signal, action, mask }
    }
}
