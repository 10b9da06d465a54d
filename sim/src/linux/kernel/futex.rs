//! Futexes, on which locks, condition variables and channels are built.

use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::task::{Poll, Waker};
use std::time::Duration;

use libc::pid_t;

use super::abi::Ptr;
use super::caller::Caller;
use super::clock::Clock;
use super::deadline::Timeout;
use super::failure::{Failure, Result, absent, ensure, errno, refuse};
use crate::engine::CONTEXT;
use crate::engine::executor::Wait;

const PRIORITIES: &str = "a futex operation other than waiting, waking and requeueing: locks with priorities are not \
     simulated; use those of std or parking_lot";

/// The bits of a lock besides the tid of its owner.
const WAITERS: u32 = 1 << 31;
const OWNER_DIED: u32 = 1 << 30;

/// A word of memory, in the [space](super::memory::Memory::space) of those who share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) space: u64,
    pub(crate) address: u64,
}

/// The waiting threads, first come first served. There are few, so one list is faster than a queue for each word.
#[derive(Default)]
pub(crate) struct Futexes {
    sleepers: RefCell<Vec<Sleeper>>,
    tickets: Cell<u64>,
    /// The sleepers that have been woken, until their threads continue.
    woken: RefCell<Vec<Sleeper>>,
}

struct Sleeper {
    key: Key,
    /// The number by which its thread finds it.
    ticket: u64,
    pid: pid_t,
    /// Only a wake-up with one of these bits counts.
    bits: u32,
    waker: Waker,
}

impl Futexes {
    /// Removes the first sleeper that matches.
    fn take(&self, matches: impl Fn(&Sleeper) -> bool) -> Option<Sleeper> {
        let mut sleepers = self.sleepers.borrow_mut();
        sleepers.iter().position(matches).map(|index| sleepers.remove(index))
    }

    /// Wakes at most `count` threads, and returns their number.
    pub(crate) fn wake(&self, key: Key, count: usize, bits: u32) -> i64 {
        let mut woken = 0;
        while woken < count
            && let Some(sleeper) = self.take(|it| it.key == key && it.bits & bits != 0)
        {
            sleeper.waker.wake_by_ref();
            self.woken.borrow_mut().push(sleeper);
            woken += 1;
        }
        woken as i64
    }

    /// Returns whether a thread has been woken, and has not continued yet.
    pub(crate) fn has_woken(&self) -> bool {
        !self.woken.borrow().is_empty()
    }

    /// Wakes every thread. Linux may do that at any time, so each checks its word again.
    pub(crate) fn wake_all(&self) {
        for sleeper in self.sleepers.take() {
            sleeper.waker.wake_by_ref();
            self.woken.borrow_mut().push(sleeper);
        }
    }

    /// Moves at most `count` threads behind those that wait at another word, and returns their number.
    fn requeue(&self, from: Key, to: Key, count: usize) -> i64 {
        let moved = Vec::from_iter(std::iter::from_fn(|| self.take(|it| it.key == from)).take(count));
        let count = moved.len() as i64;
        self.sleepers.borrow_mut().extend(moved.into_iter().map(|sleeper| Sleeper { key: to, ..sleeper }));
        count
    }

    /// Forgets the threads of a process that has ended.
    pub(super) fn forget(&self, pid: pid_t) {
        self.sleepers.borrow_mut().retain(|sleeper| sleeper.pid != pid);
        self.woken.borrow_mut().retain(|sleeper| sleeper.pid != pid);
    }
}

impl Caller<'_> {
    fn key(&self, word: Ptr<u32>) -> Result<Key> {
        let address = word.address();
        ensure(address.is_multiple_of(4), libc::EINVAL)?;
        Ok(self.memory.word(address))
    }

    /// Marks the locks in the robust list of a thread that ends, and wakes a thread that waits for each.
    pub(crate) fn release_robust_locks(&self, head: u64) -> Result<()> {
        const MAX_LOCKS: usize = 2048;
        let [first, offset, pending] = self.memory.get::<[u64; 3]>(head)?;
        let list = std::iter::successors(Some(first), |entry| self.memory.get::<u64>(entry & !1).ok());
        let entries: Vec<u64> = list.take_while(|entry| *entry != head).take(MAX_LOCKS).collect();
        for entry in entries.into_iter().chain((pending != 0).then_some(pending)) {
            let address = (entry & !1).wrapping_add(offset);
            let word: u32 = self.memory.get(address)?;
            if word & !(WAITERS | OWNER_DIED) == self.thread.tid as u32 {
                self.memory.put(address, &(word & WAITERS | OWNER_DIED))?;
                self.kernel.futexes.wake(self.key(address.into())?, 1, u32::MAX);
            }
        }
        Ok(())
    }

    /// Answers `futex`. The fourth argument is the address of a timeout, or a count.
    pub(super) async fn futex(
        &self,
        word: Ptr<u32>,
        operation: c_int,
        value: c_int,
        fourth: u64,
        second: Ptr<u32>,
        last: u32,
    ) -> Result {
        let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
        let bits = if matches!(command, libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET) {
            last
        } else {
            u32::MAX
        };
        ensure(bits != 0, libc::EINVAL)?;
        let (futexes, key, second_count) = (&self.kernel.futexes, self.key(word)?, fourth as c_int);
        let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0 || command == libc::FUTEX_LOCK_PI;
        let clock = if is_wall { Clock::Wall } else { Clock::Monotonic };
        let timeout = || -> Result<_> {
            Ok(match self.memory.duration(fourth)? {
                None => Timeout::Never,
                Some(time) if command == libc::FUTEX_WAIT => Timeout::After(time),
                Some(time) => Timeout::at(clock, time, Duration::ZERO),
            })
        };
        let wake = |key, count: c_int| futexes.wake(key, count.max(1) as usize, bits);
        match command {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                let timeout = timeout()?;
                ensure(self.memory.get(word)? == value.cast_unsigned(), libc::EAGAIN)?;
                if self.wakes_spuriously() { Ok(0) } else { self.sleep_at(key, bits, timeout).await }
            }
            libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => Ok(wake(key, value)),
            libc::FUTEX_WAKE_OP => {
                let (target, holds) = (self.key(second)?, self.change_and_compare(second, last)?);
                Ok(wake(key, value) + if holds { wake(target, second_count) } else { 0 })
            }
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                ensure(value >= 0 && second_count >= 0, libc::EINVAL)?;
                ensure(command == libc::FUTEX_REQUEUE || self.memory.get(word)? == last, libc::EAGAIN)?;
                let target = self.key(second)?;
                let woken = futexes.wake(key, value as usize, bits);
                Ok(woken + futexes.requeue(key, target, second_count as usize))
            }
            // Its libc writes the tids of real threads into locks.
            _ if self.process.is_linked() => refuse(PRIORITIES),
            libc::FUTEX_TRYLOCK_PI => ensure(self.try_lock(word)?, libc::EAGAIN).map(|()| 0),
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => {
                while !self.try_lock(word)? {
                    match self.sleep_at(key, bits, timeout()?).await {
                        Err(Failure::Errno(libc::EINTR)) => return Err(Failure::Restart),
                        slept => slept?,
                    };
                }
                Ok(0)
            }
            libc::FUTEX_UNLOCK_PI => {
                ensure(
                    self.memory.get(word)? & !(WAITERS | OWNER_DIED) == self.thread.tid as u32,
                    libc::EPERM,
                )?;
                // With that bit, the next owner comes through the kernel, and so does its unlocking.
                self.memory.put(word, &if wake(key, c_int::MAX) > 0 { WAITERS } else { 0 }).map(|()| 0)
            }
            _ => absent(format!("futex with the operation {command}"), libc::ENOSYS),
        }
    }

    /// Takes a lock with priority inheritance, or marks it as awaited. No thread has a priority to pass on.
    fn try_lock(&self, word: Ptr<u32>) -> Result<bool> {
        let (value, own) = (self.memory.get(word)?, self.thread.tid as u32);
        let owner = value & !(WAITERS | OWNER_DIED);
        ensure(owner != own, libc::EDEADLK)?;
        self.task(owner as pid_t)?;
        self.memory.put(word, &(value | if owner == 0 { own } else { WAITERS })).map(|()| owner == 0)
    }

    /// Makes the change that `FUTEX_WAKE_OP` encodes, and returns whether its condition holds for the old value.
    fn change_and_compare(&self, word: Ptr<u32>, encoded: u32) -> Result<bool> {
        // From the top: four bits each for the operation and the comparison, and twelve for each one's operand.
        let (encoded, old) = (encoded.cast_signed(), self.memory.get(word)?.cast_signed());
        let (operand, compared) = (encoded << 8 >> 20, encoded << 20 >> 20);
        let operand = if encoded < 0 { 1 << (operand & 31) } else { operand };
        let changes = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
        let conditions = [
            old == compared,
            old != compared,
            old < compared,
            old <= compared,
            old > compared,
            old >= compared,
        ];
        match (changes.get((encoded >> 28 & 7) as usize), conditions.get((encoded >> 24 & 15) as usize)) {
            (Some(new), Some(holds)) => self.memory.put(word, &new.cast_unsigned()).map(|()| *holds),
            _ => errno(libc::ENOSYS),
        }
    }

    async fn sleep_at(&self, key: Key, bits: u32, timeout: Timeout) -> Result {
        let futexes = &self.kernel.futexes;
        let ticket = futexes.tickets.replace(futexes.tickets.get() + 1);
        let mut is_listed = false;
        let waited = self.wait_until(timeout, |cx| {
            CONTEXT.with(|context| context.wait.set(Wait::Futex));
            if is_listed {
                let mut woken = futexes.woken.borrow_mut();
                if let Some(index) = woken.iter().position(|it| it.ticket == ticket) {
                    woken.swap_remove(index);
                    is_listed = false;
                }
            } else {
                let sleeper = Sleeper { key, ticket, pid: self.process.pid, bits, waker: cx.waker().clone() };
                futexes.sleepers.borrow_mut().push(sleeper);
                is_listed = true;
            }
            if is_listed { Poll::Pending } else { Poll::Ready(Ok(0)) }
        });
        let waited = waited.await;
        if is_listed {
            futexes.take(|it| it.ticket == ticket);
        }
        waited?.map_or(errno(libc::ETIMEDOUT), Ok)
    }
}
