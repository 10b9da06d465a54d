//! Lets a harness wait until a program prints a line, changes its disk or contacts another node, so
//! that it can inject a fault at that moment. Waiting has no effect on a run until an event matches.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};

use futures::Stream;
use futures::channel::oneshot;

use super::trace::logs;
use super::{CONTEXT, ThreadContext, WorldState, mark_shared_access, with_world};
use crate::model::disk::{Change, Request};
use crate::model::random::{mix, name_hash};
use crate::{NodeId, guard};

/// Only this many leading words of a log line are hashed into `Event::shape`. Later words tend to
/// be variable data.
const WORDS_OF_LINE: usize = 12;

/// An action of a simulated program that a test harness can wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// The program has printed this line.
    Printed(String),
    /// The program is about to change its disk.
    Changes {
        /// The kind of change.
        operation: DiskOperation,
        /// The file or directory.
        path: Rc<str>,
        /// The node's previous change since its start.
        previous: Option<(DiskOperation, Rc<str>)>,
    },
    /// The program has started to open a TCP connection to this node.
    Connects(NodeId),
    /// The program has written to a TCP connection or sent a datagram.
    Sent {
        /// The receiver.
        to: NodeId,
        /// The size of the data.
        bytes: usize,
    },
}

/// A log message with this target marks a named point, and its text is the name. It prints as `stormglass::point: commit`.
pub(crate) const POINT: &str = "stormglass::point";

impl Action {
    /// Returns the name of the point that this line marks: `commit` for `DEBUG stormglass::point: commit id=7`.
    pub fn point(&self) -> Option<&str> {
        let Action::Printed(line) = self else { return None };
        // A subscriber with colours puts escape sequences around the colon.
        let (between, rest) = line.split_once(POINT)?.1.split_once(' ')?;
        rest.split_whitespace().next().filter(|_| between.contains(':') && !between.contains("::"))
    }
}

/// A kind of change to a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the names say all")]
pub enum DiskOperation {
    Create,
    Write,
    Truncate,
    Sync,
    Rename,
    Remove,
}

/// An action, together with the node that performed it.
#[derive(Clone, Debug)]
pub struct Event {
    /// The node that acts.
    pub node: NodeId,
    /// The action that the node performs.
    pub action: Action,
    /// A hash that identifies similar events across nodes, seeds and rebuilds. Words with digits
    /// are ignored. A disk event's hash includes the node's previous disk change, so a routine log
    /// write differs from a write after a snapshot or restart.
    pub shape: u64,
}

/// An event that [`next_event`] has matched. For a disk change or a line that a process prints, the thread
/// that caused the event stays blocked until this value is dropped.
pub struct Occurrence {
    /// The event.
    pub event: Event,
    hold: oneshot::Sender<Completion>,
}

/// The channel on which a thread hands itself back when its disk change has taken effect.
pub(crate) struct Completion(oneshot::Sender<oneshot::Sender<Completion>>);

/// A future that completes when an `Occurrence` is dropped, or asks for the completion of its change.
pub(crate) type Released = oneshot::Receiver<Completion>;

impl Occurrence {
    /// Lets a disk change take effect, and blocks its thread again before that sees the result. Returns `None` if the
    /// thread cannot be blocked, or its node has stopped.
    pub async fn complete(self) -> Option<Occurrence> {
        let (completion, completed) = oneshot::channel();
        self.hold.send(Completion(completion)).ok()?;
        Some(Occurrence { event: self.event, hold: completed.await.ok()? })
    }
}

/// The lowest level of the messages of `log` and `tracing` that count as printed lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// `INFO` and above.
    Info,
    /// `DEBUG` and above. Processes must then format all these messages, which can double the time of a run.
    Debug,
    /// The messages that only a trace gets.
    Trace,
}

struct Waiter {
    level: LogLevel,
    matches: Box<dyn Fn(&Event) -> bool>,
    found: RefCell<VecDeque<Occurrence>>,
    /// Whether it keeps waiting after a match.
    is_lasting: bool,
    waker: Cell<Option<Waker>>,
}

/// A function that gets each line that a node prints or logs.
pub type LineListener = Rc<dyn Fn(NodeId, &str)>;

/// The callers that are waiting for events in a world.
pub(crate) struct Waiters {
    waiting: Vec<Weak<Waiter>>,
    line_listeners: Vec<LineListener>,
    /// Whether any caller has ever waited for an event. Until then, no events are built.
    is_used: bool,
    /// Whether the simulator's own API and the thread of the world announce events too.
    pub(crate) covers_native: bool,
    /// One future per `Occurrence` of a line that was just printed, which completes when the
    /// `Occurrence` is dropped. The printing thread takes these futures and blocks on them.
    line_holds: Vec<Released>,
}

impl Waiters {
    pub(crate) const NONE: Waiters = Waiters {
        waiting: Vec::new(),
        line_listeners: Vec::new(),
        is_used: false,
        covers_native: false,
        line_holds: Vec::new(),
    };

    pub(crate) fn want_debug_lines(&self) -> bool {
        !self.line_listeners.is_empty()
            || self.waiting.iter().filter_map(Weak::upgrade).any(|waiter| waiter.level == LogLevel::Debug)
    }
}

/// Makes native nodes emit events for their messages, disk changes and log lines from now on. By default only linked
/// processes and executables emit them, so that tests which need no events stay fast.
pub fn include_native_nodes() {
    with_world(|world| {
        world.event_waiters.is_used = true;
        world.event_waiters.covers_native = true;
    });
    guard::unguarded(logs::begin_on_world_thread);
}

/// Calls `listener` with each later line of any node, down to the level `DEBUG`, while the node prints it. The listener may use the world.
pub fn on_line(listener: LineListener) {
    include_native_nodes();
    with_world(|world| world.event_waiters.line_listeners.push(listener));
}

/// Waits for the first matching event after this call. `matches` runs while the world is borrowed,
/// so it must not use the world. It sees no log messages below the level `INFO`.
pub fn next_event(matches: Box<dyn Fn(&Event) -> bool>) -> impl Future<Output = Occurrence> {
    next_event_down_to(LogLevel::Info, matches)
}

/// Does the same, with the log messages down to `level`.
pub fn next_event_down_to(
    level: LogLevel,
    matches: Box<dyn Fn(&Event) -> bool>,
) -> impl Future<Output = Occurrence> {
    let waiter = Waiter::add(level, matches, false);
    poll_fn(move |context| waiter.poll(context.waker()))
}

/// Returns all matching events after this call. The thread of a disk change is blocked from its event on.
pub fn each_event(matches: Box<dyn Fn(&Event) -> bool>) -> impl Stream<Item = Occurrence> {
    let waiter = Waiter::add(LogLevel::Info, matches, true);
    futures::stream::poll_fn(move |context| waiter.poll(context.waker()).map(Some))
}

impl Waiter {
    fn add(level: LogLevel, matches: Box<dyn Fn(&Event) -> bool>, is_lasting: bool) -> Rc<Waiter> {
        let waiter =
            Rc::new(Waiter { level, matches, found: RefCell::default(), is_lasting, waker: Cell::default() });
        with_world(|world| {
            world.event_waiters.is_used = true;
            world.event_waiters.waiting.push(Rc::downgrade(&waiter));
        });
        waiter
    }

    fn poll(&self, waker: &Waker) -> Poll<Occurrence> {
        self.waker.set(Some(waker.clone()));
        self.found.borrow_mut().pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// Returns a hash that similar lines of a log share.
pub(super) fn shape_of_line(line: &str) -> u64 {
    shape_of(line, WORDS_OF_LINE)
}

/// Hashes the first words of a text, skipping those that contain a digit.
fn shape_of(text: &str, max_words: usize) -> u64 {
    let words = text.split(|c: char| !c.is_alphanumeric());
    let constant = words.filter(|word| !word.is_empty() && !word.contains(|c: char| c.is_ascii_digit()));
    constant.take(max_words).fold(0, |hash, word| mix(hash ^ name_hash(word)))
}

impl WorldState {
    /// Delivers an event to the waiters that match it. Returns one future per matching waiter,
    /// which completes when that waiter drops its `Occurrence`.
    fn announce(&mut self, event: &Event, level: LogLevel) -> Vec<Released> {
        let mut holds = Vec::new();
        self.event_waiters.waiting.retain(|waiter| {
            let Some(waiter) = waiter.upgrade() else { return false };
            let is_match = (level == LogLevel::Info || waiter.level == level) && (waiter.matches)(event);
            if is_match {
                let (hold, released) = oneshot::channel();
                waiter.found.borrow_mut().push_back(Occurrence { event: event.clone(), hold });
                self.wakers.extend(waiter.waker.take());
                holds.push(released);
                mark_shared_access();
            }
            !is_match || waiter.is_lasting
        });
        holds
    }

    /// Counts a send to another node, and notifies the matching waiters.
    pub(crate) fn announce_send(&mut self, node: NodeId, to: NodeId, bytes: usize) {
        if node == to {
            return;
        }
        let state = &mut self.nodes[node.index()];
        let (sends, start) = (&mut state.observed.sends, state.starts as usize);
        sends.resize(sends.len().max(start + 1), 0);
        sends[start] += 1;
        if !self.event_waiters.waiting.is_empty() {
            // Hash the size on a logarithmic scale, so that messages of similar size count as
            // similar events. Each bucket spans a factor of about 1.4.
            let shape = mix(bytes.saturating_mul(bytes).checked_ilog2().unwrap_or(0).into());
            self.announce(&Event { node, action: Action::Sent { to, bytes }, shape }, LogLevel::Info);
        }
    }

    /// Does the same as [`announce_send`](Self::announce_send) for the simulator's own API, if that is wanted.
    #[inline(always)]
    pub(crate) fn announce_native_send(&mut self, node: NodeId, to: NodeId, bytes: usize) {
        #[cold]
        #[inline(never)]
        fn announce(world: &mut WorldState, node: NodeId, to: NodeId, bytes: usize) {
            world.announce_send(node, to, bytes);
        }
        if self.event_waiters.covers_native {
            announce(self, node, to, bytes);
        }
    }

    /// Notifies the matching waiters that a program has called `connect` to reach another node.
    pub(crate) fn announce_connect(&mut self, node: NodeId, to: NodeId) {
        if self.event_waiters.is_used && node != to {
            self.announce(
                &Event { node, action: Action::Connects(to), shape: name_hash("connect") },
                LogLevel::Info,
            );
        }
    }
}

/// Returns whether the running world needs to announce events to waiters.
pub(crate) fn are_awaited() -> bool {
    CONTEXT.with(|context| !context.fenced.get() && context.world.borrow().event_waiters.is_used)
}

/// Returns whether the running world needs the events of native nodes.
pub(crate) fn are_awaited_of_native_nodes() -> bool {
    let is_wanted = |context: &ThreadContext| {
        !context.fenced.get()
            && context.world.try_borrow().is_ok_and(|world| world.event_waiters.covers_native)
    };
    CONTEXT.if_used(is_wanted).unwrap_or_default()
}

fn announce_and_wake(event: &Event, level: LogLevel) -> Vec<Released> {
    let earlier = with_world(|world| world.wakers.len());
    let holds = with_world(|world| world.announce(event, level));
    with_world(|world| world.wakers.split_off(earlier)).into_iter().for_each(Waker::wake);
    holds
}

/// Notifies the matching waiters that a program has printed a line.
pub(crate) fn announce_line(node: NodeId, line: &[u8]) {
    announce_log(node, LogLevel::Info, line);
}

/// Does the same for a log message, which only the waiters for its level see.
pub(crate) fn announce_log(node: NodeId, level: LogLevel, line: &[u8]) {
    for listener in with_world(|world| world.event_waiters.line_listeners.clone()) {
        listener(node, &String::from_utf8_lossy(line));
    }
    if with_world(|world| !world.event_waiters.waiting.is_empty()) {
        let line = String::from_utf8_lossy(line).into_owned();
        let (shape, action) = (shape_of_line(&line), Action::Printed(line));
        let shape = action.point().map_or(shape, name_hash);
        let holds = announce_and_wake(&Event { node, action, shape }, level);
        with_world(|world| world.event_waiters.line_holds.extend(holds));
    }
}

/// Calls `deliver` to emit a thread's output. Returns one future per waiter that matched a printed
/// line; the future completes when that waiter lets the thread continue.
pub(crate) fn holds_of_output(deliver: impl FnOnce()) -> Vec<Released> {
    // Discard the futures for earlier lines, which other threads printed.
    take_line_holds();
    deliver();
    take_line_holds()
}

/// Takes the futures of the lines that have matched since the last call.
pub(crate) fn take_line_holds() -> Vec<Released> {
    match are_awaited() {
        true => with_world(|world| std::mem::take(&mut world.event_waiters.line_holds)),
        false => Vec::new(),
    }
}

impl DiskOperation {
    /// Returns its name in reports.
    pub fn verb(self) -> &'static str {
        match self {
            DiskOperation::Create => "create",
            DiskOperation::Write => "write",
            DiskOperation::Truncate => "truncate",
            DiskOperation::Sync => "sync",
            DiskOperation::Rename => "rename",
            DiskOperation::Remove => "remove",
        }
    }

    /// Classifies a request that changes the disk. Returns `None` if it only opens an existing
    /// file.
    pub(crate) fn of(request: &Request) -> Option<DiskOperation> {
        Some(match request {
            _ if request.syncs() => DiskOperation::Sync,
            Request::Change(Change::Open(..)) => return None,
            Request::Change(Change::Write(..) | Change::WriteAll(..) | Change::Append(..))
            | Request::Write(_) => DiskOperation::Write,
            Request::Change(Change::SetLen(..)) => DiskOperation::Truncate,
            Request::Change(Change::Rename(..)) | Request::Exchange { .. } => DiskOperation::Rename,
            Request::Change(Change::RemoveFile(_) | Change::RemoveDir(_)) => DiskOperation::Remove,
            _ => DiskOperation::Create,
        })
    }
}

/// A disk change of a node, with the hash that goes into the `shape` of the next one.
pub(crate) struct LastChange {
    operation: DiskOperation,
    path: Rc<str>,
    hash: u64,
}

/// Notifies the matching waiters that a node is about to change its disk. The future completes when each
/// has let the change proceed. The caller passes its result to [`announce_completion`] after the change.
pub(crate) fn announce_change(
    node: NodeId,
    operation: DiskOperation,
    path: Rc<str>,
) -> impl Future<Output = Vec<Completion>> {
    let hash = mix(shape_of(&path, usize::MAX) ^ operation as u64);
    let own = LastChange { operation, path: path.clone(), hash };
    let last = with_world(|world| world.nodes[node.index()].observed.last_change.replace(own));
    let shape = mix(hash ^ mix(last.as_ref().map_or(0, |last| last.hash)));
    let action = Action::Changes { operation, path, previous: last.map(|last| (last.operation, last.path)) };
    let holds = announce_and_wake(&Event { node, action, shape }, LogLevel::Info);
    async move {
        let mut completions = Vec::new();
        for released in holds {
            completions.extend(released.await);
        }
        completions
    }
}

/// Blocks the thread of a finished change for those who have asked for that.
pub(crate) async fn announce_completion(completions: Vec<Completion>) {
    for Completion(completed) in completions {
        let (hold, released) = oneshot::channel();
        _ = completed.send(hold);
        _ = released.await;
    }
}
