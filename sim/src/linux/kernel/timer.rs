//! Timers that make a file readable or send a signal: `timerfd`, `setitimer`, `alarm` and `timer_create`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::future::Future;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use libc::{clockid_t, timespec, timeval};

use super::abi::{Fd, Flags, Ptr, c_struct};
use super::caller::Caller;
use super::clock::{Clock, counts_use};
use super::deadline::{StepWatch, follows_steps};
use super::failure::{Result, ensure, errno, known_flags, refuse};
use super::file::{File, IN, Kind};
use super::memory::{duration_of, timespec_of, timeval_of};
use super::on_node;
use super::process::Process;
use super::shared::Shared;
use super::signal::Signal;
use crate::time::{self, Sleep};

c_struct! {
    /// The beginning of a `sigevent`.
    pub(super) struct Event { value: u64, signal: c_int, notify: c_int, tid: c_int, padding: u32 }
}

pub(crate) struct Timer {
    process: Weak<Process>,
    clock: Clock,
    target: RefCell<Target>,
    /// The next expiry on the monotonic clock.
    deadline: Cell<Option<Duration>>,
    interval: Cell<Duration>,
    /// The expiries since a file was last read.
    expiries: Cell<u64>,
    /// The expiries for which the last signal stands, besides its own.
    overrun: Cell<u64>,
    /// A CPU-time timer next expires when the process has used this much CPU time.
    due: Cell<Option<Duration>>,
    /// If the timer is set to a wall-clock time, this reports the clock changes that move its deadline.
    steps: RefCell<Option<StepWatch>>,
    sleep: RefCell<Option<Pin<Box<Sleep>>>>,
    waker: Waker,
}

enum Target {
    Nothing,
    File(Weak<File>),
    /// The process, or one of its threads.
    Signal {
        signal: Signal,
        tid: Option<c_int>,
    },
}

/// The time until the next expiry, which is zero for a timer that is off, and the time between later ones.
#[derive(Clone, Copy, Default)]
struct Setting {
    value: Duration,
    interval: Duration,
}

/// The timers of a process, by id.
#[derive(Default)]
pub(super) struct Timers {
    by_id: RefCell<BTreeMap<c_int, Rc<Timer>>>,
    next_id: Cell<c_int>,
}

/// The id of the timer of `alarm`. The other two of `setitimer` are below it.
const ALARM: c_int = -1;

impl Timers {
    pub(super) fn keep_only_alarm(&self) {
        self.by_id.borrow_mut().retain(|id, _| *id <= ALARM);
    }

    pub(super) fn cancel_all(&self) {
        self.by_id.take();
    }
}

struct Expires(Shared<Weak<Timer>>);

impl Wake for Expires {
    fn wake(self: Arc<Expires>) {
        if let Some(timer) = self.0.upgrade()
            && let Some(process) = timer.process.upgrade().filter(|process| !process.has_ended.get())
        {
            on_node(process.node, || timer.expire(&process));
        }
    }
}

impl Timer {
    fn new(process: &Rc<Process>, clock: Clock, target: Target) -> Rc<Timer> {
        Rc::new_cyclic(|this| Timer {
            process: Rc::downgrade(process),
            clock,
            target: RefCell::new(target),
            deadline: Cell::default(),
            interval: Cell::default(),
            expiries: Cell::default(),
            overrun: Cell::default(),
            due: Cell::default(),
            steps: RefCell::default(),
            sleep: RefCell::default(),
            // SAFETY: only the timers of this world get the waker.
            waker: Waker::from(Arc::new(Expires(unsafe { Shared::new(this.clone()) }))),
        })
    }

    /// Counts the expiries up to now.
    fn advance(&self) {
        let (now, interval) = (Clock::Monotonic.now(), self.interval.get());
        let Some(deadline) = self.deadline.get().filter(|deadline| *deadline <= now) else { return };
        let periods = (now - deadline).as_nanos().checked_div(interval.as_nanos()).unwrap_or(0) as u64 + 1;
        self.expiries.set(self.expiries.get().saturating_add(periods));
        let next = deadline + Duration::from_nanos(periods * interval.as_nanos() as u64);
        self.deadline.set((!interval.is_zero()).then_some(next));
    }

    fn arm(&self) {
        let mut sleep =
            self.deadline.get().map(|at| Box::pin(time::sleep(at.saturating_sub(Clock::Monotonic.now()))));
        let is_due = sleep
            .as_mut()
            .is_some_and(|it| it.as_mut().poll(&mut Context::from_waker(&self.waker)).is_ready());
        self.sleep.replace(sleep);
        if is_due {
            self.waker.wake_by_ref();
        }
    }

    /// Moves the deadline if the wall clock was set. Returns whether the deadline moved.
    fn follow_step(&self) -> bool {
        let step = self.steps.borrow_mut().as_mut().map_or(0, StepWatch::take_step);
        if step == 0 {
            return false;
        }
        self.advance();
        let Some(deadline) = self.deadline.get() else { return true };
        let distance = Duration::from_nanos(step.unsigned_abs() as u64);
        let left = deadline.saturating_sub(Clock::Monotonic.now());
        match distance.checked_sub(left) {
            _ if step < 0 => self.deadline.set(Some(deadline + distance)),
            None => self.deadline.set(Some(deadline - distance)),
            Some(late) => self.count_missed(late),
        }
        true
    }

    /// Counts the expiries that were missed because the deadline is already overdue by `late`, and
    /// schedules the next expiry.
    fn count_missed(&self, late: Duration) {
        let interval = self.interval.get();
        let periods = late.as_nanos().checked_div(interval.as_nanos()).unwrap_or(0) as u64 + 1;
        self.expiries.update(|expiries| expiries.saturating_add(periods));
        let part = late.as_nanos().checked_rem(interval.as_nanos());
        self.deadline
            .set(part.map(|part| Clock::Monotonic.now() + interval - Duration::from_nanos(part as u64)));
    }

    fn expire(&self, process: &Process) {
        if self.follow_step() {
            self.sleep.take();
        }
        if let Some(due) = self.due.get() {
            let rest = due.saturating_sub(process.family.used.get());
            if !rest.is_zero() {
                self.deadline.set(Some(Clock::Monotonic.now() + rest.max(Duration::from_millis(1))));
                return self.arm();
            }
            self.due.set(Some(due + self.interval.get()));
        }
        self.advance();
        if self.expiries.get() == 0 {
            return self.arm();
        }
        match &*self.target.borrow() {
            Target::Nothing => {}
            // Reading the file arms the timer again.
            Target::File(file) => _ = file.upgrade().inspect(|file| file.notify(IN)),
            Target::Signal { signal, tid } => {
                let (expiries, is_new) = (self.expiries.take(), process.send_once(*signal, *tid));
                self.overrun
                    .update(|before| if is_new { expiries - 1 } else { before.saturating_add(expiries) });
                self.arm();
            }
        }
    }

    fn get(&self) -> Setting {
        let (now, interval) = (Clock::Monotonic.now(), self.interval.get());
        let value = self.deadline.get().map_or(Duration::ZERO, |deadline| match now.checked_sub(deadline) {
            None => deadline - now,
            Some(_) if interval.is_zero() => Duration::ZERO,
            Some(late) => interval - Duration::from_nanos((late.as_nanos() % interval.as_nanos()) as u64),
        });
        Setting { value, interval }
    }

    /// Sets the timer, and returns its previous setting.
    fn set(&self, Setting { value, interval }: Setting, is_absolute: bool) -> Setting {
        let previous = self.get();
        let used = self.due.get().and(self.process.upgrade()).map(|process| process.family.used.get());
        self.due.set(used.map(|used| if is_absolute { value } else { used + value }));
        // Treat a CPU-time timer as relative here. Its target is stored in `due`, and `expire`
        // keeps waiting until the process has used that much CPU time.
        let is_absolute = is_absolute && used.is_none();
        let delay = if is_absolute { value.saturating_sub(self.clock.now()) } else { value };
        self.deadline.set((!value.is_zero()).then(|| Clock::Monotonic.now() + delay));
        self.interval.set(interval);
        self.expiries.set(0);
        self.overrun.set(0);
        self.steps.replace((is_absolute && follows_steps(self.clock)).then(|| StepWatch::new(&self.waker)));
        let late = self.clock.now().checked_sub(value).filter(|_| is_absolute && !value.is_zero());
        if let Some(late) = late.filter(|_| !interval.is_zero()) {
            self.count_missed(late);
            self.waker.wake_by_ref();
        } else {
            self.arm();
        }
        previous
    }

    pub(super) fn events(&self) -> u32 {
        if self.expiries.get() > 0 { IN } else { 0 }
    }

    pub(super) fn read(&self, limit: usize) -> Poll<Result<Vec<u8>>> {
        ensure(limit >= 8, libc::EINVAL)?;
        self.advance();
        match self.expiries.take() {
            0 => Poll::Pending,
            expiries => {
                self.arm();
                Poll::Ready(Ok(expiries.to_ne_bytes().to_vec()))
            }
        }
    }
}

impl Caller<'_> {
    pub(super) fn timerfd_create(&self, clock: clockid_t, flags: Flags) -> Result {
        flags.allow(libc::TFD_NONBLOCK | libc::TFD_CLOEXEC)?;
        ensure(
            matches!(
                clock,
                libc::CLOCK_REALTIME | libc::CLOCK_MONOTONIC | libc::CLOCK_BOOTTIME
                    ..=libc::CLOCK_BOOTTIME_ALARM
            ),
            libc::EINVAL,
        )?;
        let timer = Timer::new(self.process, Clock::from_id(clock)?, Target::Nothing);
        let file = File::new(Kind::Timer(timer.clone()), libc::O_RDWR | flags.0 & libc::TFD_NONBLOCK);
        timer.target.replace(Target::File(Rc::downgrade(&file)));
        self.open(file, flags.has(libc::TFD_CLOEXEC))
    }

    pub(super) fn timer_of_file(&self, fd: Fd) -> Result<Rc<Timer>> {
        if let Kind::Timer(timer) = &self.file(fd)?.kind { Ok(timer.clone()) } else { errno(libc::EINVAL) }
    }

    pub(super) fn timer_by_id(&self, id: c_int) -> Result<Rc<Timer>> {
        let found = self.process.timers.by_id.borrow().get(&id).cloned();
        found.filter(|_| id > ALARM).map_or(errno(libc::EINVAL), Ok)
    }

    /// Answers `timerfd_settime` and `timer_settime`.
    pub(super) fn set_timer(
        &self,
        timer: &Timer,
        flags: Flags,
        new: Ptr<[timespec; 2]>,
        old: Ptr<[timespec; 2]>,
    ) -> Result {
        known_flags("the setting of a timer", flags.0, libc::TIMER_ABSTIME)?;
        let [interval, value] = self.memory.get(new)?.map(duration_of);
        let previous =
            timer.set(Setting { value: value?, interval: interval? }, flags.has(libc::TIMER_ABSTIME));
        self.memory.put_optional(old, &[previous.interval, previous.value].map(timespec_of)).map(|()| 0)
    }

    /// Answers `timerfd_gettime` and `timer_gettime`.
    pub(super) fn get_timer(&self, timer: &Timer, out: Ptr<[timespec; 2]>) -> Result {
        let Setting { value, interval } = timer.get();
        self.memory.put(out, &[interval, value].map(timespec_of)).map(|()| 0)
    }

    pub(super) fn timer_create(&self, clock: clockid_t, event: Ptr<Event>, out: Ptr<c_int>) -> Result {
        let timers = &self.process.timers;
        let id = timers.next_id.replace(timers.next_id.get() + 1);
        let signal = |number, value| Signal { number, code: libc::SI_TIMER, sender: id, value };
        let target = match self.memory.get_optional(event)? {
            None => Target::Signal { signal: signal(libc::SIGALRM, id as u64), tid: None },
            Some(event) if event.notify == libc::SIGEV_NONE => Target::Nothing,
            Some(event) => {
                ensure((1..=64).contains(&event.signal), libc::EINVAL)?;
                let tid = (event.notify == libc::SIGEV_THREAD_ID).then_some(event.tid);
                Target::Signal { signal: signal(event.signal, event.value), tid }
            }
        };
        let timer = Timer::new(self.process, Clock::from_id(clock)?, target);

        timer.due.set((counts_use(clock) && !self.process.is_linked()).then_some(Duration::ZERO));
        timers.by_id.borrow_mut().insert(id, timer);
        self.memory.put(out, &id).map(|()| 0)
    }

    pub(super) fn timer_getoverrun(&self, id: c_int) -> Result {
        Ok(self.timer_by_id(id)?.overrun.get().min(c_int::MAX as u64) as i64)
    }

    pub(super) fn timer_delete(&self, id: c_int) -> Result {
        self.timer_by_id(id)?;
        self.process.timers.by_id.borrow_mut().remove(&id);
        Ok(0)
    }

    fn alarm_timer(&self, which: c_int) -> Result<Rc<Timer>> {
        let signal = Signal::of_kernel(match which {
            libc::ITIMER_REAL => libc::SIGALRM,
            libc::ITIMER_VIRTUAL => libc::SIGVTALRM,
            libc::ITIMER_PROF => libc::SIGPROF,
            _ => return errno(libc::EINVAL),
        });
        if which != libc::ITIMER_REAL && self.process.is_linked() {
            return refuse(
                "setitimer for used CPU time: computing takes no virtual time; turn the profiler off",
            );
        }
        let create = || {
            let timer = Timer::new(self.process, Clock::Monotonic, Target::Signal { signal, tid: None });
            timer.due.set((which != libc::ITIMER_REAL).then_some(Duration::ZERO));
            timer
        };
        Ok(self.process.timers.by_id.borrow_mut().entry(ALARM - which).or_insert_with(create).clone())
    }

    pub(super) fn setitimer(&self, which: c_int, new: Ptr<[timeval; 2]>, old: Ptr<[timeval; 2]>) -> Result {
        let times = self.memory.get(new)?;
        let convert = |time: libc::timeval| libc::timespec {
            tv_sec: time.tv_sec,
            tv_nsec: time.tv_usec.saturating_mul(1000),
        };
        let [interval, value] = times.map(convert).map(duration_of);
        let previous = self.alarm_timer(which)?.set(Setting { value: value?, interval: interval? }, false);
        self.memory.put_optional(old, &[previous.interval, previous.value].map(timeval_of)).map(|()| 0)
    }

    pub(super) fn getitimer(&self, which: c_int, out: Ptr<[timeval; 2]>) -> Result {
        let Setting { value, interval } = self.alarm_timer(which)?.get();
        self.memory.put(out, &[interval, value].map(timeval_of)).map(|()| 0)
    }

    #[cfg(target_arch = "x86_64")]
    pub(super) fn alarm(&self, seconds: u32) -> Result {
        let setting = Setting { value: Duration::from_secs(seconds.into()), ..Setting::default() };
        let left = self.alarm_timer(0)?.set(setting, false).value;
        Ok(((left + Duration::from_millis(500)).as_secs()).max((!left.is_zero()).into()) as i64)
    }
}
