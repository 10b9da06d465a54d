//! The object that a history was recorded on, with the types of its model erased.
//!
//! The algorithms refer to operations by index and query an [`Object`], so they are compiled once instead of
//! for each model.

mod modelled;
mod states;

pub(crate) use modelled::Modelled;

use crate::fault::Fault;
use crate::model::Next;
use crate::partitions::Partitions;
use crate::role::{Answer, Role};

/// An operation, with or without its reply.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View {
    /// The index in the history.
    pub(crate) index: usize,
    pub(crate) call: u64,
    /// The time of the return; `None` if the operation may take effect at any time after the call, or never.
    pub(crate) ret: Option<u64>,
    /// Whether the reply counts.
    pub(crate) has_reply: bool,
}

impl View {
    /// Returns the operation with an unknown outcome.
    pub(crate) fn forgotten(self) -> Self {
        Self { ret: None, has_reply: false, ..self }
    }
}

/// An operation as the polynomial algorithms see it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) role: Role<'a>,
    pub(crate) call: u64,
    /// The time of the return; the end of time if the outcome is unknown.
    pub(crate) ret: u64,
    /// Whether there was a reply.
    pub(crate) completed: bool,
    /// Whether the role is only a [part of the effect](crate::Model::coarse_role).
    pub(crate) is_coarse: bool,
}

impl Entry<'_> {
    /// Returns whether the reply says that the operation had no effect, or may have had none.
    pub(crate) fn failed(&self) -> bool {
        use Answer::{Maybe, Missing, Version};
        matches!(
            self.role,
            Role::NotSwapped { .. } | Role::VersionedPut { answer: Version | Missing | Maybe, .. }
        )
    }
}

/// A history with its model. The methods that [`Model`](crate::Model) has, too, are documented there.
pub(crate) trait Object {
    /// Splits the history by key. The error is the index of an operation that returned before it was called.
    fn split(&self, parts: &mut Partitions, fault: Fault) -> Result<(), usize>;
    /// Returns the number of operations.
    fn len(&self) -> usize;
    /// Returns the client of an operation.
    fn client(&self, index: usize) -> u64;
    /// Describes an operation and its client.
    fn describe(&self, index: usize) -> String;
    /// Returns the key of an operation.
    fn key(&self, index: usize) -> Option<&str>;
    /// Returns an operation with its reply.
    fn view(&self, index: usize) -> View;
    /// Returns all operations with their replies.
    fn views(&self) -> Vec<View> {
        (0..self.len()).map(|index| self.view(index)).collect()
    }
    /// Adds these operations, with their replies, to `entries`.
    fn add_entries<'e>(&'e self, members: &[u32], entries: &mut Vec<Entry<'e>>);
    /// Returns the entries of these operations. Those that were called after the last reply can explain nothing,
    /// and have no effect.
    fn entries(&self, views: &[View]) -> Vec<Entry<'_>>;
    fn role(&self, view: &View) -> Role<'_>;
    fn read_only(&self, view: &View) -> bool;
    /// Returns whether the operation is read-only with any reply.
    fn never_writes(&self, view: &View) -> bool;
    fn settles(&self, view: &View) -> bool;
    fn needed(&self, unknown: &[View], others: &[View]) -> Vec<bool>;
    fn likely(&self, unknown: &[View], others: &[View]) -> Option<Vec<bool>>;
    fn bounds(&self, others: &[View]) -> Vec<bool>;
    fn external_steps(&self) -> Option<u64>;
    /// Returns an empty table of states.
    fn states(&self) -> Box<dyn States + '_>;
    /// Returns a run that begins in the initial state.
    fn run(&self) -> Box<dyn Run + '_>;
}

/// Returns the index of an operation that returned before it was called.
pub(crate) fn malformed(object: &dyn Object) -> Option<usize> {
    (0..object.len()).find(|at| {
        let view = object.view(*at);
        view.ret.is_some_and(|ret| ret < view.call)
    })
}

/// Returns the states that may follow an operation.
pub(crate) fn following(states: &mut dyn States, from: u32, view: &View) -> Vec<u32> {
    match states.step(from, view) {
        Next::Nowhere => Vec::new(),
        Next::One(state) => vec![state],
        Next::Any(all) => all,
    }
}

/// The states that a search has met. They have numbers; the initial state has the number 0.
pub(crate) trait States {
    /// Returns the states that may follow an operation.
    fn step(&mut self, state: u32, view: &View) -> Next<u32>;
    /// Announces the operations that are about to be tried in a state.
    fn prefetch(&self, _state: u32, _views: &dyn Fn() -> Vec<View>) {}
    fn outgrown(&self, state: u32, view: &View) -> bool;
    fn is_reachable(&self, state: u32, view: &View, changes: &dyn Fn() -> [Vec<View>; 2]) -> bool;
    /// Describes a state; `None` if it stands for several.
    fn show(&self, key: Option<&str>, state: u32) -> Option<String>;
    /// Returns the sum of the weights of all states.
    fn weight(&self) -> usize;
    /// Returns the bytes that the table itself takes for all states but `free` many.
    fn table(&self, free: usize) -> usize;
    /// Drops all states but these, and renumbers them. Numbers are not reused, unless the fault is planted.
    fn keep_only(&mut self, numbers: &mut dyn Iterator<Item = &mut u32>, fault: Fault);
}

/// A sequential execution that stores only the currently possible states.
pub(crate) trait Run {
    /// Executes an operation if it is legal, and returns whether it is.
    fn step(&mut self, view: &View) -> bool;
    /// Describes one of the possible states.
    fn show(&self, key: Option<&str>) -> String;
}
