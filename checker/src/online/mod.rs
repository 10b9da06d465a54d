//! Checks a history while it grows: events come one by one, and the first reply that no order explains is
//! reported at once.
//!
//! ```
//! use stormglass_checker::models::register::{Input, Output, Register};
//! use stormglass_checker::online::{Online, Standing};
//!
//! let mut online = Online::new(Register, Default::default());
//! let write = online.call(0, Input::write("x", "1"));
//! let read = online.call(1, Input::read("x"));
//! online.returned(read, Output::Value(Some("1".into()))); // the write has taken effect
//! let late = online.call(2, Input::read("x"));
//! assert_eq!(online.standing(), Standing::Explained);
//! online.returned(late, Output::Value(None));
//! let Standing::Refuted(why) = online.standing() else { panic!("a later read cannot miss the write") };
//! assert_eq!(why.sentence, "c2 read x = null, which fits none of the orders that explain what came before; \
//!                           they lead to x = 1");
//! online.lost(write);
//! ```
//!
//! # Algorithm
//!
//! Just-in-time linearization, breadth first (Lowe 2017, §4). The checker stores every *configuration* that
//! is compatible with the replies so far: a state, and the operations that took effect before their replies.
//! An operation is placed only when a reply requires it: at a return, the checker tries every order of open
//! operations that ends with the one that returned. Calls cost almost nothing, and nothing is stored of what
//! is complete.
//!
//! - The output of an operation is not known before it returns. If it is placed earlier, the configuration
//!   stores its transition from one state to another, and is dropped if the reply does not allow that
//!   transition.
//! - For each open operation that is not placed, a configuration stores the states since its call. If the
//!   reply changes nothing in one of them, the operation is placed there afterwards, so that reads are never
//!   placed before their replies. If the operation is read-only, nothing else is tried, by the exchange
//!   argument of the offline search.
//! - A [lost](Online::lost) operation stays optional. Of two configurations that differ in the lost
//!   operations used, or in the states that open operations could have seen, one may dominate the other,
//!   which is dropped.
//!
//! # Cost
//!
//! Memory is proportional to the configurations, the operations that are open or lost, and one state per key;
//! it does not grow with the length of the history. The cost of a return is the number of configurations
//! times the number of orders of the open operations of its key. [`Budget::states`] limits the configurations
//! entered for one return, [`Budget::memo`] those stored at once. A key that exceeds them stays undecided;
//! the other keys are still checked.
//!
//! Unlike the offline search, which looks for one order, this one stores all possible configurations, and
//! their number grows with the number of operations in flight on one key. With compare-and-sets, writes and
//! reads of five values by clients that never pause, two clients need at most 8 configurations at a time,
//! five clients 740, eight 10,000 and ten 100,000. For more clients, use more keys.
//!
//! Lost operations that may still be needed are stored: the cost grows with the number of lost replies.

mod configuration;
mod frontier;
mod weights;

use crate::model::Model;
use crate::verdict::{Budget, Why};
use frontier::{Event, Frontier};
use std::collections::BTreeMap;

/// The handle of an operation that was called and may still return.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "it is needed to report the return"]
pub struct Ticket(u64);

/// The reason why no order explains the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The key of the partition that is wrong, if the model has keys.
    pub key: Option<String>,
    /// The operation whose reply no order explains, counted from 0 in the order of the calls.
    pub operation: u64,
    /// A description.
    pub sentence: String,
}

/// The result so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing<'a> {
    /// Some order explains all replies so far.
    Explained,
    /// No order does, whatever comes later.
    Refuted(&'a Refusal),
    /// The budget ran out for a key, and no other key is known to be wrong. This is not a pass.
    Undecided(Why),
}

/// Faults that the checker's own tests plant.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Fault {
    /// No fault.
    #[default]
    None,
    /// Treats lost operations as failed.
    LostTakenAsFailed,
    /// Does not compare the transition of an operation that was placed early with its reply.
    EarlyStepsBelieved,
    /// Lets a read see only the state at its return.
    ReadsSeeTheLastState,
    /// Places no operation before its reply.
    NothingAhead,
    /// Lets configurations dominate that used more lost operations.
    DominationReversed,
}

/// A check of a history that grows.
///
/// Report events in the order of real time. Intervals are closed: of events at one instant, report calls
/// first.
pub struct Online<M: Model> {
    model: M,
    budget: Budget,
    fault: Fault,
    /// The number of operations called so far.
    called: u64,
    /// By open operation, its key.
    open: BTreeMap<u64, Option<String>>,
    keys: BTreeMap<Option<String>, Frontier<M>>,
    /// The number of configurations of all keys.
    held: usize,
    refusal: Option<Refusal>,
    undecided: Option<Why>,
}

impl<M: Model> Online<M> {
    /// Creates a check without operations.
    pub fn new(model: M, budget: Budget) -> Self {
        Self::with_fault(model, budget, Fault::None)
    }

    /// Creates a check with a planted fault.
    #[doc(hidden)]
    pub fn with_fault(model: M, budget: Budget, fault: Fault) -> Self {
        Self {
            model,
            budget,
            fault,
            called: 0,
            open: BTreeMap::new(),
            keys: BTreeMap::new(),
            held: 0,
            refusal: None,
            undecided: None,
        }
    }

    /// Reports a call. The client is only used in descriptions.
    pub fn call(&mut self, client: u64, input: M::Input) -> Ticket {
        let id = self.called;
        self.called += 1;
        if self.refusal.is_none() {
            let key = self.model.key(&input).map(str::to_owned);
            let frontier = self.keys.entry(key.clone()).or_insert_with(|| {
                let frontier = Frontier::new(&self.model);
                self.held += frontier.held();
                frontier
            });
            frontier.call(&self.model, id, client, input);
            self.open.insert(id, key);
        }
        Ticket(id)
    }

    /// Reports a return.
    pub fn returned(&mut self, ticket: Ticket, output: M::Output) -> Standing<'_> {
        self.end(ticket, Event::Returned(output))
    }

    /// Reports that the reply to an operation will never come: the operation may take effect at any time from
    /// its call on, or never. Without any report it is treated in the same way, but may still return.
    pub fn lost(&mut self, ticket: Ticket) -> Standing<'_> {
        self.end(ticket, Event::Lost)
    }

    /// Reports that an operation certainly had no effect.
    pub fn withdrawn(&mut self, ticket: Ticket) -> Standing<'_> {
        self.end(ticket, Event::Withdrawn)
    }

    fn end(&mut self, Ticket(id): Ticket, event: Event<M::Output>) -> Standing<'_> {
        let key = if self.refusal.is_some() { None } else { self.open.remove(&id) };
        if let Some((key, frontier)) = key.and_then(|key| Some((key.clone(), self.keys.get_mut(&key)?))) {
            let before = frontier.held();
            let room = self.budget.memo.saturating_sub(self.held - before);
            let budget = Budget { memo: room, ..self.budget };
            match frontier.end(&self.model, key.as_deref(), id, event, budget, self.fault) {
                Ok(()) => {}
                Err(frontier::Halt::Refuted(sentence)) => {
                    self.refusal = Some(Refusal { key, operation: id, sentence });
                    (self.held, self.keys, self.open) = (0, BTreeMap::new(), BTreeMap::new());
                    return self.standing();
                }
                Err(frontier::Halt::Exhausted(why)) => _ = self.undecided.get_or_insert(why),
            }
            self.held = self.held - before + frontier.held();
        }
        self.standing()
    }

    /// Returns the result so far.
    pub fn standing(&self) -> Standing<'_> {
        match (&self.refusal, self.undecided) {
            (Some(refusal), _) => Standing::Refuted(refusal),
            (None, Some(why)) => Standing::Undecided(why),
            (None, None) => Standing::Explained,
        }
    }

    /// Returns the number of configurations stored, to which memory is proportional, apart from open and lost
    /// operations.
    pub fn configurations(&self) -> usize {
        self.held
    }
}
