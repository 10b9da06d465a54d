//! What an observer has seen: all puts, and what each node has of them.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_base::history;
use stormglass_base::probe::{self, Property};
use stormglass_checker::models::set::Set;

use crate::message::{Dot, Object, Version};

/// One observed event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// The process of a node has started.
    Started {
        /// The node.
        node: String,
        /// The random number with which it marks its puts.
        id: u64,
        /// What it has on its disk, by the keys.
        contexts: BTreeMap<String, Version>,
    },
    /// A node has lost its disk.
    LostDisk(String),
    /// A coordinator begins a put.
    Coordinated {
        /// The coordinator.
        node: String,
        /// The key.
        key: String,
        /// The identity of the put.
        dot: Dot,
        /// What its client had read.
        context: Version,
    },
    /// What a node has of a key has changed.
    Holds {
        /// The node.
        node: String,
        /// The key.
        key: String,
        /// What it has.
        object: Object,
    },
    /// A node says that it has something on its disk.
    Keeps {
        /// The node.
        node: String,
        /// The key.
        key: String,
        /// The context of what it has.
        context: Version,
    },
    /// A node has deleted what it had of a key.
    Deleted {
        /// The node.
        node: String,
        /// The key.
        key: String,
        /// The number of owners that it knows.
        copies: usize,
    },
    /// A coordinator says that a put is stored.
    Accepted {
        /// The key.
        key: String,
        /// The identity of the put.
        dot: Dot,
        /// The nodes that have said to have it.
        nodes: Vec<String>,
        /// W, the number of nodes that must have it.
        wanted: usize,
    },
    /// A coordinator answers a read.
    Read {
        /// The key.
        key: String,
        /// The number of puts of the key that were accepted before the read began.
        accepted: usize,
        /// The nodes that were read.
        nodes: Vec<String>,
        /// N, the number of owners.
        replicas: usize,
        /// The answer.
        object: Object,
    },
    /// An operation on a cart has returned.
    Returned(Op),
}

/// An operation on a shopping cart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Adds an item to a cart.
    Add(String, String),
    /// Reads a cart.
    Items(String),
}

/// The contexts of what a node has, by the keys.
type Contexts = BTreeMap<String, Version>;

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    /// For each key its puts, with what their clients had read.
    puts: BTreeMap<String, BTreeMap<Dot, Version>>,
    accepted: BTreeMap<String, Vec<(Dot, Vec<String>)>>,
    /// The node that marks its puts with a random number.
    coordinators: BTreeMap<u64, String>,
    /// The number with which each node has marked its last put, unless it has deleted one of its puts since.
    numbers: BTreeMap<String, u64>,
    /// For each key all puts that have been on a disk.
    durable: Contexts,
    /// What each node has.
    held: BTreeMap<String, Contexts>,
    /// What each node has said to have on its disk.
    kept: BTreeMap<String, Contexts>,
    /// What each node has handed off and deleted.
    deleted: BTreeMap<String, Contexts>,
    lost_disks: BTreeSet<String>,
    losses: usize,
}

impl Ghost {
    /// Returns whether there was a put with this identity.
    pub fn is_put(&self, key: &str, dot: Dot) -> bool {
        self.puts.get(key).is_some_and(|puts| puts.contains_key(&dot))
    }

    /// Returns the puts in a context that no other put in it has replaced.
    pub fn versions(&self, key: &str, context: &Version) -> BTreeSet<Dot> {
        let puts = || self.puts.get(key).into_iter().flatten().filter(|(dot, _)| context.has(**dot));
        let mut replaced = Version::default();
        puts().for_each(|(_, read)| replaced.join(read));
        puts().map(|(dot, _)| *dot).filter(|dot| !replaced.has(*dot)).collect()
    }

    /// Returns the nodes that have said to have a context on their disks.
    pub fn keepers(&self, key: &str, context: &Version) -> impl Iterator<Item = &String> {
        nodes_with(&self.kept, key, context)
    }

    /// Returns the nodes that have handed off and deleted versions of a key that include this context.
    pub fn former_keepers(&self, key: &str, context: &Version) -> impl Iterator<Item = &String> {
        nodes_with(&self.deleted, key, context)
    }

    /// Returns the context of what a node has of a key.
    pub fn held(&self, node: &str, key: &str) -> Option<&Version> {
        self.held.get(node)?.get(key)
    }

    /// Returns what a node has said to have on its disk.
    pub fn kept(&self, node: &str) -> impl Iterator<Item = (&String, &Version)> {
        self.kept.get(node).into_iter().flatten()
    }

    /// Returns a put in this context that is on no disk yet, and that another node than `node` coordinates.
    pub fn early_put(&self, node: Option<&String>, key: &str, context: &Version) -> Option<Dot> {
        let durable = |replica| self.durable.get(key).map_or(0, |durable| durable.last(replica));
        let mut last = context.0.iter().map(|(replica, number)| Dot { replica: *replica, number: *number });
        last.find(|dot| self.coordinators.get(&dot.replica) != node && dot.number > durable(dot.replica))
    }

    /// Returns the number with which a node must go on to mark its puts: it has one of them on its disk.
    pub fn number(&self, node: &str) -> Option<u64> {
        let number = self.numbers.get(node).copied()?;
        self.kept(node).any(|(_, kept)| kept.last(number) > 0).then_some(number)
    }

    /// Returns for each key the number of the last put with this random number that another node has.
    pub fn puts_elsewhere(&self, node: &str, id: u64) -> impl Iterator<Item = (&String, u64)> {
        let others = self.held.iter().filter(move |(other, _)| *other != node);
        others.flat_map(|(_, held)| held).map(move |(key, context)| (key, context.last(id)))
    }

    /// Returns the number of accepted puts of a key.
    pub fn accepted(&self, key: &str) -> usize {
        self.accepted_puts(key).len()
    }

    /// Returns the accepted puts of a key in their order, with the nodes that had them then.
    pub fn accepted_puts(&self, key: &str) -> &[(Dot, Vec<String>)] {
        self.accepted.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns whether a node has deleted what it had of a key at any time, or has lost its disk.
    pub fn has_deleted(&self, node: &str, key: &str) -> bool {
        self.lost_disks.contains(node)
            || self.deleted.get(node).is_some_and(|deleted| deleted.contains_key(key))
    }

    /// Returns how often a disk was lost.
    pub fn lost_disks(&self) -> usize {
        self.losses
    }

    /// Returns the number of keys of which a node has something.
    pub fn keys(&self, node: &str) -> usize {
        self.held.get(node).map_or(0, Contexts::len)
    }

    /// Returns a key that is not yet at exactly this number of nodes, the same at all of them and with each accepted put.
    pub fn unfinished(&self, copies: usize) -> Option<&String> {
        self.puts.keys().find(|key| {
            let held: Vec<&Version> = self.held.values().filter_map(|held| held.get(*key)).collect();
            let has_all =
                |context: &Version| self.accepted_puts(key).iter().all(|(dot, _)| context.has(*dot));
            let is_finished =
                held.len() == copies && held.iter().all(|context| *context == held[0] && has_all(context));
            !is_finished && !held.is_empty() || held.is_empty() && self.accepted(key) > 0
        })
    }

    /// Describes where a key is, for the message of a run that does not end.
    pub fn progress(&self, copies: usize) -> String {
        let Some(key) = self.unfinished(copies) else { return "all nodes have what they should".into() };
        let holders = || self.held.iter().filter_map(|(node, held)| Some((node, held.get(key)?)));
        let puts = self.puts.get(key).into_iter().flat_map(BTreeMap::keys);
        let known: Vec<Dot> = puts.copied().filter(|dot| holders().any(|(_, it)| it.has(*dot))).collect();
        let state = |(node, context): (&String, &Version)| match known.iter().find(|dot| !context.has(**dot))
        {
            Some(dot) => format!("{node} lacks {}", self.name(*dot)),
            None => format!("{node} has all puts"),
        };
        let held: Vec<String> = holders().map(state).collect();
        format!("the nodes disagree on key {key:?}, or the wrong ones keep it; {}", held.join("; "))
    }

    /// Names a put by its coordinator, and by the coordinator's number if it has had several.
    pub(super) fn name(&self, Dot { replica, number }: Dot) -> String {
        match self.coordinators.get(&replica) {
            Some(node) if self.coordinators.values().filter(|other| *other == node).count() == 1 => {
                format!("put {number} of {node}")
            }
            Some(node) => format!("put {number} of {node} as {replica}"),
            None => format!("put {number} of {replica}"),
        }
    }

    /// Names the last put of each coordinator in a context.
    pub(super) fn latest(&self, context: &Version) -> String {
        let puts = context.0.iter().map(|(&replica, &number)| self.name(Dot { replica, number }));
        if context.0.is_empty() { "no put".to_owned() } else { format!("up to {}", super::list(puts)) }
    }

    fn start(&mut self, node: String, id: u64, contexts: Contexts) {
        // What no other process has seen did not take place.
        for (key, puts) in &mut self.puts {
            let last = contexts.get(key).map_or(0, |context| context.last(id));
            puts.retain(|dot, _| dot.replica != id || dot.number <= last);
        }
        contexts.iter().for_each(|(key, context)| self.keep(key, context));
        self.numbers.insert(node.clone(), id);
        self.kept.insert(node.clone(), contexts.clone());
        self.held.insert(node, contexts);
    }

    fn keep(&mut self, key: &str, context: &Version) {
        self.durable.entry(key.to_owned()).or_default().join(context);
    }

    fn delete(&mut self, node: String, key: String) {
        let number = self.numbers.get(&node).copied().unwrap_or_default();
        let context = self.held(&node, &key).cloned().unwrap_or_default();
        if context.last(number) > 0 {
            self.numbers.remove(&node);
        }
        for contexts in [&mut self.kept, &mut self.held] {
            contexts.entry(node.clone()).or_default().remove(&key);
        }
        self.deleted.entry(node).or_default().entry(key).or_default().join(&context);
    }
}

/// Returns the nodes whose context of a key includes this one.
fn nodes_with<'a>(
    nodes: &'a BTreeMap<String, Contexts>,
    key: &str,
    context: &Version,
) -> impl Iterator<Item = &'a String> {
    let has = move |contexts: &Contexts| contexts.get(key).is_some_and(|found| found.includes(context));
    nodes.iter().filter(move |(_, contexts)| has(contexts)).map(|(node, _)| node)
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = BTreeSet<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        match seen {
            Observation::Started { node, id, contexts } => self.start(node, id, contexts),
            Observation::LostDisk(node) => {
                self.kept.remove(&node);
                self.held.remove(&node);
                self.numbers.remove(&node);
                self.lost_disks.insert(node);
                self.losses += 1;
            }
            Observation::Coordinated { node, key, dot, context } => {
                self.coordinators.insert(dot.replica, node.clone());
                self.numbers.insert(node, dot.replica);
                self.puts.entry(key).or_default().insert(dot, context);
            }
            Observation::Holds { node, key, object } => {
                self.held.entry(node).or_default().insert(key, object.context);
            }
            Observation::Keeps { node, key, context } => {
                self.keep(&key, &context);
                self.kept.entry(node).or_default().entry(key).or_default().join(&context);
            }
            Observation::Deleted { node, key, .. } => self.delete(node, key),
            Observation::Accepted { key, dot, nodes, .. } => {
                self.accepted.entry(key).or_default().push((dot, nodes));
            }
            Observation::Read { .. } | Observation::Returned(_) => {}
        }
    }

    fn returned(op: &Op, _: &BTreeSet<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&BTreeSet<String>>) -> String {
        history::describe(&Set, super::checkable, op, outcome).unwrap_or_default()
    }
}
