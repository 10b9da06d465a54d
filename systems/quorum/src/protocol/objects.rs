//! Objects that converge: counters, sets and registers that replicas change without asking each other.
//!
//! An object is a set of *items*, each marked with the *dot* of the change that added it. A change may add an item and
//! remove others that it has seen. A replica that has all changes of another one has its state, too: an item that this one
//! has seen and no longer has was removed (Shapiro et al., 2011; Almeida, Shoker and Baquero, 2016).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, Bugs};

pub use stormglass_base::version_vector::{Dot, Version};

/// What a client wants to change. An object is used in one way: as a counter, a set or a register.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds this to a counter, which may be negative.
    Add(i64),
    /// Inserts an element into a set.
    Insert(String),
    /// Removes an element from a set. One that is inserted at the same time stays.
    Remove(String),
    /// Writes a register. Of values that are written at the same time, it keeps all.
    Write(String),
}

/// A part of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Item {
    /// The sum of all that one replica has added to a counter.
    Sum(i64),
    /// An element of a set.
    Element(String),
    /// A value of a register.
    Written(String),
}

/// The items of each object, by their dots.
type Items = BTreeMap<String, BTreeMap<Dot, Item>>;

/// One change as replicas exchange it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delta {
    /// Its identity.
    pub dot: Dot,
    /// The name of the object.
    pub object: String,
    /// The item that it adds.
    pub adds: Option<Item>,
    /// The items that it removes.
    pub removes: Vec<Dot>,
}

/// All objects of a replica.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The changes that led to them.
    pub version: Version,
    /// The items that were not removed.
    pub items: Items,
}

/// The last changes of a replica, which others may lack.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recent {
    /// The changes, in an order in which they can be applied.
    deltas: VecDeque<Delta>,
    /// The changes of the replica that may not be among them.
    forgotten: Version,
}

/// What a client reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// The sum, if the object is a counter.
    pub sum: i64,
    /// The elements of a set, or the values of a register.
    pub items: BTreeSet<String>,
}

/// The objects at one replica.
#[derive(Debug)]
pub struct Objects {
    /// The random number of the replica.
    pub replica: u64,
    state: State,
    recent: Recent,
    /// The number of changes that are kept for others. One that lacks more gets the whole state.
    kept: usize,
    bugs: Bugs,
}

impl Objects {
    /// Creates a replica without objects, which keeps this many changes for others.
    pub fn new(replica: u64, kept: usize, bugs: Bugs) -> Objects {
        Objects { replica, state: State::default(), recent: Recent::default(), kept, bugs }
    }

    /// Returns the state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the changes that are kept for others.
    pub fn recent(&self) -> &Recent {
        &self.recent
    }

    /// Returns the value of an object.
    pub fn read(&self, object: &str) -> Value {
        self.state.value(object)
    }

    /// Changes an object. Returns what the others must learn.
    pub fn change(&mut self, object: String, change: Change) -> Delta {
        let dot = Dot { replica: self.replica, number: self.state.version.last(self.replica) + 1 };
        let items = self.state.items.get(&object);
        let seen = || items.into_iter().flatten();
        let those = |is_removed: &dyn Fn(&Dot, &Item) -> bool| {
            seen().filter(|(dot, item)| is_removed(dot, item)).map(|(dot, _)| *dot).collect::<Vec<_>>()
        };
        let (adds, removes) = match change {
            Change::Add(amount) => {
                let own = seen().find(|(dot, _)| dot.replica == self.replica);
                let before = if let Some((_, Item::Sum(sum))) = own { *sum } else { 0 };
                let sum = Item::Sum(before.saturating_add(amount));
                (Some(sum), those(&|dot, _| dot.replica == self.replica))
            }
            Change::Insert(element) => {
                let element = Item::Element(element);
                let removes = those(&|_, item| *item == element);
                (Some(element), removes)
            }
            Change::Remove(element) => (None, those(&|_, item| *item == Item::Element(element.clone()))),
            Change::Write(value) => {
                let removes =
                    if self.bugs.has(Bug::KeepsOverwritten) { Vec::new() } else { those(&|_, _| true) };
                (Some(Item::Written(value)), removes)
            }
        };
        let delta = Delta { dot, object, adds, removes };
        self.apply(delta.clone());
        delta
    }

    /// Applies a change, unless it was applied before. Those that it depends on must be applied.
    pub fn apply(&mut self, delta: Delta) {
        if self.state.version.has(delta.dot) && !self.bugs.has(Bug::AppliesAgain) {
            return;
        }
        self.state.version.add(delta.dot);
        let items = self.state.items.entry(delta.object.clone()).or_default();
        items.retain(|dot, _| !delta.removes.contains(dot));
        items.extend(delta.adds.clone().map(|item| (delta.dot, item)));
        self.recent.deltas.push_back(delta);
        self.forget();
    }

    /// Forgets the oldest changes, if more are there than are kept.
    fn forget(&mut self) {
        let Recent { deltas, forgotten } = &mut self.recent;
        let surplus = deltas.len().saturating_sub(self.kept);
        deltas.drain(..surplus).for_each(|oldest| forgotten.add(oldest.dot));
    }

    /// Returns the changes that are not in `known`, or `None` if some of them are no longer kept.
    pub fn missing(&self, known: &Version) -> Option<Vec<Delta>> {
        if !known.includes(&self.recent.forgotten) && !self.bugs.has(Bug::ForgetsMissing) {
            return None;
        }
        Some(self.recent.deltas.iter().filter(|delta| !known.has(delta.dot)).cloned().collect())
    }

    /// Takes in the whole state of another replica, and its last changes. Without these, every replica that lacks one of them
    /// would get a whole state from this one, and pass on whole states in turn.
    pub fn catch_up(&mut self, other: State, mut theirs: Recent) {
        let own = std::mem::take(&mut self.recent);
        theirs.deltas.extend(own.deltas.into_iter().filter(|delta| !other.version.has(delta.dot)));
        theirs.forgotten.join(&own.forgotten);
        self.join(other);
        self.recent = theirs;
        self.forget();
    }

    /// Takes in the whole state of another replica. An item that only one of them has stays if the other has not seen it.
    pub fn join(&mut self, other: State) {
        let State { version, items } = &mut self.state;
        let ignores_removals = self.bugs.has(Bug::IgnoresRemovals);
        for (object, own) in items.iter_mut() {
            let theirs = other.items.get(object);
            own.retain(|dot, _| {
                ignores_removals
                    || !other.version.has(*dot)
                    || theirs.is_some_and(|theirs| theirs.contains_key(dot))
            });
        }
        for (object, theirs) in other.items {
            let new = theirs.into_iter().filter(|(dot, _)| !version.has(*dot));
            items.entry(object).or_default().extend(new);
        }
        version.join(&other.version);
        self.recent.forgotten.join(&other.version);
    }
}

impl State {
    /// Returns the value of an object.
    pub fn value(&self, object: &str) -> Value {
        let mut value = Value::default();
        for item in self.items.get(object).into_iter().flat_map(BTreeMap::values) {
            match item {
                Item::Sum(sum) => value.sum = value.sum.saturating_add(*sum),
                Item::Element(text) | Item::Written(text) => _ = value.items.insert(text.clone()),
            }
        }
        value
    }
}
