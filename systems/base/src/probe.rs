//! Observation of a run from outside its nodes: safety properties, and the history of the clients'
//! operations.
//!
//! A node's memory dies with it, so what is recorded about nodes must live elsewhere. A story makes one
//! [`Probe`], gives clones of it to the servers and clerks that it starts, and asks it for a violation after
//! every event. The default probe is disabled and costs nothing; real programs use that one.
//!
//! Times come from the observer's own clock, a function that the story passes: a node's clock may be skewed,
//! and a history with skewed times proves nothing. Every time in a history is unique. Several events can
//! happen at one instant of a simulation, and the checker would treat operations with equal times as
//! concurrent; so each event gets a later time than the one recorded before it, if only by a nanosecond.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::rc::Rc;
use std::time::Duration;

use rustc_hash::{FxHashMap, FxHasher};
use stormglass_sim::{coverage, node, notify_watchers, trace};

/// A safety property: checks one observation against everything recorded before it. The error describes the
/// violation.
pub type Property<G> = fn(&G, &<G as Ghost>::Observation) -> Result<(), String>;

/// A system's ghost state: a record of everything observed so far, kept for checking and invisible to the
/// system.
///
/// Most systems define [`PROPERTIES`](Ghost::PROPERTIES) and [`record`](Ghost::record) and keep the other
/// defaults.
pub trait Ghost: Default + 'static {
    /// One observed event.
    type Observation;
    /// An operation that a client calls.
    type Op: Clone;
    /// The result that the client receives.
    type Outcome: Clone;

    /// The safety properties with their names, in the order in which they are checked.
    const PROPERTIES: &'static [(&'static str, Property<Self>)] = &[];

    /// Checks an observation against all properties, then records it.
    fn observe(&mut self, seen: Self::Observation) -> Result<(), Violation> {
        let checked = self.check(&seen);
        self.record(seen);
        checked
    }

    /// Returns the first property that an observation violates.
    fn check(&self, seen: &Self::Observation) -> Result<(), Violation> {
        Self::PROPERTIES.iter().try_for_each(|(clause, property)| {
            property(self, seen).map_err(|detail| Violation { clause, detail })
        })
    }

    /// Adds an observation to the state.
    fn record(&mut self, _seen: Self::Observation) {}

    /// Makes the observation that a client received `outcome`.
    fn returned(op: &Self::Op, outcome: &Self::Outcome) -> Self::Observation;

    /// Describes an operation, and its result if there is one, for the trace of a run.
    fn describe(_op: &Self::Op, _outcome: Option<&Self::Outcome>) -> String {
        String::new()
    }

    /// Describes an election, a commit or the like for `--logs`, with the reporting node as the implied subject.
    /// A node that repeats its previous text logs nothing.
    fn milestone(_seen: &Self::Observation) -> Option<String> {
        None
    }
}

/// Returns an error with the text of `otherwise` unless the condition `holds`.
#[doc(hidden)]
pub fn ensure(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

/// Returns a value for a witness, or "none".
pub fn or_none(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "none".to_owned(), |value| value.to_string())
}

/// A violated property.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property in `spec`.
    pub clause: &'static str,
    /// The observation that violates it, in words.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.clause, self.detail)
    }
}

/// One operation of a client, from call to return. All resends of one call are this one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation<Op, Outcome> {
    /// The clerk that called.
    pub client: u64,
    /// The operation.
    pub op: Op,
    /// The time of the call, by the observer's clock.
    pub call: Duration,
    /// The time of the return and the result. `None` if it never returned: it may have taken effect, or may
    /// yet.
    pub ret: Option<(Duration, Outcome)>,
}

/// Returns a time in nanoseconds, the checker's unit.
#[doc(hidden)]
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a run is shorter than 584 years")
}

/// A call in progress, by which its return is matched to it.
#[derive(Debug)]
#[must_use = "a call that is never returned counts as open: hand it to `Probe::ret`"]
pub struct Ticket(Option<usize>);

/// The recorded operations of a system's clients, in the order of their calls.
pub type History<G> = Vec<Operation<<G as Ghost>::Op, <G as Ghost>::Outcome>>;

/// A client in a simulation.
struct Caller {
    node: String,
    /// The time of its first call.
    since: Duration,
}

struct State<G: Ghost> {
    ghost: G,
    history: History<G>,
    callers: FxHashMap<u64, Caller>,
    violation: Option<(Duration, Violation)>,
}

struct Shared<G: Ghost> {
    clock: Box<dyn Fn() -> Duration>,
    /// The latest time in the history.
    latest: Cell<Duration>,
    hides_operations: Cell<bool>,
    state: RefCell<State<G>>,
}

/// A handle on an observer. Clones share it.
pub struct Probe<G: Ghost>(Option<Rc<Shared<G>>>);

impl<G: Ghost> Probe<G> {
    /// Makes an observer with this clock: a world's true time, or the time since the start of a real run.
    pub fn new(clock: impl Fn() -> Duration + 'static) -> Self {
        let state = State {
            ghost: G::default(),
            history: Vec::new(),
            callers: FxHashMap::default(),
            violation: None,
        };
        let (clock, (latest, hides_operations)) = (Box::new(clock), Default::default());
        Probe(Some(Rc::new(Shared { clock, latest, hides_operations, state: RefCell::new(state) })))
    }

    /// Makes a probe that records and checks nothing.
    pub fn disabled() -> Self {
        Probe(None)
    }

    /// Keeps the clients' operations out of the trace and the counts of the run, because a cluster test records them.
    pub fn hide_operations(&self) {
        self.0.iter().for_each(|shared| shared.hides_operations.set(true));
    }

    /// Checks and records an observation. A disabled probe does not call `seen`.
    pub fn observe(&self, seen: impl FnOnce() -> G::Observation) {
        if let Some(shared) = &self.0 {
            shared.observe(seen());
        }
    }

    /// Records that a client calls an operation.
    pub fn call(&self, client: u64, op: impl FnOnce() -> G::Op) -> Ticket {
        Ticket(self.0.as_ref().map(|shared| {
            let call = shared.next_time();
            let State { history, callers, .. } = &mut *shared.state.borrow_mut();
            if node::is_simulated() {
                callers.entry(client).or_insert_with(|| Caller { node: node::name(), since: call });
            }
            history.push(Operation { client, op: op(), call, ret: None });
            shared.trace_operation("call", history.len() - 1, &history[history.len() - 1]);
            history.len() - 1
        }))
    }

    /// Replaces the operation of a call in progress: what it does may be known only later.
    pub fn amend(&self, ticket: &Ticket, op: impl FnOnce() -> G::Op) {
        if let (Some(shared), Some(index)) = (&self.0, ticket.0) {
            shared.state.borrow_mut().history[index].op = op();
        }
    }

    /// Records that a call returned. A call with an unknown outcome must not be returned: it stays open.
    pub fn ret(&self, ticket: Ticket, outcome: impl FnOnce() -> G::Outcome) {
        let (Some(shared), Some(index)) = (&self.0, ticket.0) else { return };
        let outcome = outcome();
        let seen = {
            let operation = &mut shared.state.borrow_mut().history[index];
            let seen = G::returned(&operation.op, &outcome);
            operation.ret = Some((shared.next_time(), outcome));
            shared.trace_operation("return", index, operation);
            seen
        };
        shared.observe(seen);
    }

    /// Returns the text of the first violation as an error. Cheap enough to call after every event.
    pub fn verdict(&self) -> Result<(), String> {
        match self.violation() {
            None => Ok(()),
            Some((at, violation)) => Err(format!("{violation} (at {at:?})")),
        }
    }

    /// Returns the first violation and its time.
    pub fn violation(&self) -> Option<(Duration, Violation)> {
        self.0.as_ref().and_then(|shared| shared.state.borrow().violation.clone())
    }

    /// Returns all operations recorded so far, in the order of their calls.
    pub fn history(&self) -> History<G> {
        self.0.as_ref().map_or_else(Vec::new, |shared| shared.state.borrow().history.clone())
    }

    /// Returns the name of the simulated client that called at this time, in nanoseconds. It is the name of its node;
    /// further clients on the node `c1` are `c1#2`, `c1#3` and so on.
    #[doc(hidden)]
    pub fn caller(&self, call: u64) -> Option<String> {
        let State { history, callers, .. } = &*self.0.as_ref()?.state.borrow();
        let index = history.binary_search_by_key(&call, |operation| nanos(operation.call)).ok()?;
        let Caller { node, since } = callers.get(&history[index].client)?;
        Some(match callers.values().filter(|other| other.node == *node && other.since <= *since).count() {
            1 => node.clone(),
            session => format!("{node}#{session}"),
        })
    }

    /// Calls `look` with the ghost state; returns `None` if the probe is disabled.
    pub fn ghost<T>(&self, look: impl FnOnce(&G) -> T) -> Option<T> {
        self.0.as_ref().map(|shared| look(&shared.state.borrow().ghost))
    }
}

impl<G: Ghost> Shared<G> {
    /// Returns the current time, or the next nanosecond after the latest recorded one if that is later.
    fn next_time(&self) -> Duration {
        let next = self.latest.get() + Duration::from_nanos(1);
        self.latest.set(next.max((self.clock)()));
        self.latest.get()
    }

    fn observe(&self, seen: G::Observation) {
        coverage::passed(type_name::<G>(), kind(&seen));
        notify_watchers();
        // Read even without a violation: exploration of event orders then knows that this step depends on
        // their order.
        let now = (self.clock)();
        let state = &mut *self.state.borrow_mut();
        if trace::is_written()
            && let Some(text) = G::milestone(&seen)
        {
            trace::state("progress", text);
        }
        if let Err(violation) = state.ghost.observe(seen) {
            state.violation.get_or_insert((now, violation));
        }
    }

    /// Counts the call or the return of an operation, and writes it to the trace, if there is one.
    fn trace_operation(&self, stage: &str, index: usize, operation: &Operation<G::Op, G::Outcome>) {
        if self.hides_operations.get() {
            return;
        }
        stormglass_sim::activity::count_operation(operation.client, stage);
        if trace::is_written() {
            let outcome = operation.ret.as_ref().map(|(_, outcome)| outcome);
            let text = G::describe(&operation.op, outcome);
            trace::operation(operation.client, index as u64, stage, &text);
        }
    }
}

/// Returns a number for the variant of an observation. Coverage counts in which order the variants follow each other.
fn kind<T>(seen: &T) -> u64 {
    let mut hasher = FxHasher::default();
    discriminant(seen).hash(&mut hasher);
    hasher.finish()
}

impl<G: Ghost> Clone for Probe<G> {
    fn clone(&self) -> Self {
        Probe(self.0.clone())
    }
}

impl<G: Ghost> Default for Probe<G> {
    fn default() -> Self {
        Self::disabled()
    }
}

impl<G: Ghost> fmt::Debug for Probe<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Probe" } else { "Probe(disabled)" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Accepts observations that grow.
    #[derive(Default)]
    struct Highest(u32);

    impl Ghost for Highest {
        type Observation = u32;
        type Op = u32;
        type Outcome = ();

        const PROPERTIES: &'static [(&'static str, Property<Self>)] = &[
            ("grows", |past, seen| ensure(*seen > past.0, || format!("{seen} after {}", past.0))),
            ("is small", |_, seen| ensure(*seen < 100, || format!("{seen}"))),
        ];

        fn record(&mut self, seen: u32) {
            self.0 = seen;
        }

        fn returned(op: &u32, (): &()) -> u32 {
            *op
        }
    }

    #[test]
    fn the_first_violation_is_kept() {
        let probe: Probe<Highest> = Probe::new(|| Duration::from_secs(1));
        probe.observe(|| 1);
        assert_eq!(probe.verdict(), Ok(()));
        probe.observe(|| 100);
        probe.observe(|| 2);
        let first = Violation { clause: "is small", detail: "100".into() };
        assert_eq!(probe.violation(), Some((Duration::from_secs(1), first)));
        assert_eq!(probe.ghost(|highest| highest.0), Some(2), "violations are recorded as well");
    }

    #[test]
    fn times_are_unique_and_in_the_order_of_events() {
        let now = Rc::new(Cell::new(Duration::from_secs(1)));
        let clock = now.clone();
        let probe: Probe<Highest> = Probe::new(move || clock.get());
        for client in 0..3 {
            let ticket = probe.call(client, || 1);
            probe.ret(ticket, || ());
        }
        now.set(Duration::from_secs(2));
        drop(probe.call(0, || 1));
        let times =
            probe.history().into_iter().flat_map(|seen| [Some(seen.call), seen.ret.map(|(at, ())| at)]);
        let times: Vec<u128> = times.flatten().map(|time| time.as_nanos()).collect();
        let second = 1_000_000_000;
        let expected = (0..6).map(|n| second + n).chain([2 * second]);
        assert_eq!(times, expected.collect::<Vec<_>>());
    }
}
