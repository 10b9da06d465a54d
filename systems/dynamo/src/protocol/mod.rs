//! The algorithms as functions without I/O. Read [`ring`] and `object.rs` first.

mod hand_off;
mod object;
pub mod ring;
#[cfg(test)]
mod tests;
pub mod tree;

use std::collections::{BTreeMap, BTreeSet};

use ring::{Ring, partition, position};
use serde::{Deserialize, Serialize};
use stormglass_base::encoding::encode;
use stormglass_base::fnv::fnv64;
use stormglass_base::storage::journal::Logged;
use tree::Tree;

use crate::bugs::{Bug, Bugs};
use crate::message::{Dot, Membership, Object, Put, SetMember, Version};

/// The place of a key: its position on the ring, and the key.
type Place = (u64, String);

/// What a node knows and has.
#[derive(Debug)]
pub struct Storage {
    name: String,
    /// The number N of nodes that keep a key.
    replicas: usize,
    /// The random number with which the node marks its puts. It draws another one when it has lost its disk, or deleted its own
    /// puts: it no longer knows which numbers it has used.
    id: u64,
    membership: Membership,
    ring: Ring,
    objects: BTreeMap<Place, Object>,
    /// The hash tree of each partition.
    trees: Vec<Tree>,
    /// The objects that this node does not own, each with the owners that may lack something of it.
    foreign: BTreeMap<Place, BTreeSet<String>>,
    bugs: Bugs,
}

/// A record in the log of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The number of the node.
    Id(u64),
    /// All that it knows of the membership.
    Membership(Membership),
    /// All that it has of a key.
    Object(String, Object),
    /// It has nothing of these keys any longer, and this is its number from now on.
    Deleted(Vec<String>, u64),
}

impl Storage {
    /// Creates the storage of a node that starts for the first time, with this random number. `replicas` is N.
    pub fn new(name: String, id: u64, replicas: usize, bugs: Bugs) -> Storage {
        Storage {
            name,
            replicas,
            id,
            membership: Membership::new(),
            ring: Ring::default(),
            objects: BTreeMap::new(),
            trees: vec![Tree::default(); ring::PARTITIONS as usize],
            foreign: BTreeMap::new(),
            bugs,
        }
    }

    /// Returns the number of the node.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns what the node knows of the membership.
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the identity of the ring that the node knows.
    pub fn ring(&self) -> u64 {
        self.ring.id
    }

    /// Returns the owners of a key, and the other members in the order in which they take the place of an owner.
    pub fn preference_list(&self, key: &str) -> (&[String], &[String]) {
        let nodes = self.ring.preference_list(partition(position(key)));
        nodes.split_at(self.replicas.min(nodes.len()))
    }

    /// Returns the owners of a partition.
    fn owners(&self, partition: u32) -> &[String] {
        let nodes = self.ring.preference_list(partition);
        &nodes[..self.replicas.min(nodes.len())]
    }

    /// Returns what the node has of a key.
    pub fn get(&self, key: &str) -> Object {
        self.objects.get(&(position(key), key.to_owned())).cloned().unwrap_or_default()
    }

    /// Returns whether the node has all that this context has.
    pub fn has(&self, key: &str, context: &Version) -> bool {
        let object = self.objects.get(&(position(key), key.to_owned()));
        object.is_some_and(|object| object.context.includes(context))
    }

    /// Returns all objects.
    pub fn objects(&self) -> impl Iterator<Item = (&String, &Object)> {
        self.objects.iter().map(|((_, key), object)| (key, object))
    }

    /// Returns the numbers of objects, and of those that the node does not own.
    pub fn counts(&self) -> (usize, usize) {
        (self.objects.len(), self.foreign.len())
    }

    /// Executes a put as its coordinator. Returns its identity, and what the node now has of the key, which must be
    /// on its disk before any other node sees it.
    pub fn put(&mut self, put: &Put) -> (Dot, Object) {
        let mut object = self.get(&put.key);
        let dot = object.put(self.id, &put.context, put.value.clone(), self.bugs);
        self.set(put.key.clone(), object.clone());
        (dot, object)
    }

    /// Takes in what another node has of a key. Returns what must be on disk before the reply; `None` if nothing is new.
    pub fn store(&mut self, key: &str, other: &Object) -> Option<Record> {
        let before = self.get(key);
        let mut object = before.clone();
        object.join(other, self.bugs);
        if object == before {
            return None;
        }
        self.set(key.to_owned(), object.clone());
        Some(Record::Object(key.to_owned(), object))
    }

    fn set(&mut self, key: String, object: Object) {
        let place = (position(&key), key);
        self.toggle(&place);
        let owners = self.owners(partition(place.0));
        if !owners.contains(&self.name) {
            self.foreign.insert(place.clone(), owners.iter().cloned().collect());
        }
        self.objects.insert(place.clone(), object);
        self.toggle(&place);
    }

    /// Adds what the node has of a key to the hash tree of its partition, or removes it.
    fn toggle(&mut self, place: &Place) {
        let Some(object) = self.objects.get(place) else { return };
        let partition = partition(place.0);
        let context = (!self.bugs.has(Bug::HashesKeysOnly)).then_some(&object.context);
        let entry = fnv64(&encode(&(&place.1, context)));
        self.trees[partition as usize].toggle(tree::leaf(place.0), entry);
    }

    /// Takes in what another node knows of the membership. Returns the record of it; `None` if nothing is new.
    pub fn learn(&mut self, membership: &Membership) -> Option<Record> {
        if !ring::merge(&mut self.membership, membership) {
            return None;
        }
        self.ring = Ring::new(&self.membership);
        self.find_foreign();
        Some(Record::Membership(self.membership.clone()))
    }

    /// Lets a node join or leave. Returns what must be on disk before the reply; `None` if it has done so already.
    pub fn set_member(&mut self, SetMember { node, is_member }: SetMember) -> Option<Record> {
        let change = ring::next_change(&self.membership, &node, is_member)?;
        self.learn(&[(node, change)].into())
    }

    /// Returns the contexts of what the node has in some leaves of a partition.
    pub fn contexts(&self, partition: u32, leaves: &[u32]) -> BTreeMap<String, Version> {
        let context = |(key, object): (&String, &Object)| (key.clone(), object.context.clone());
        self.in_leaves(partition, leaves).map(context).collect()
    }

    /// Returns objects in some leaves of a partition of which another node lacks something, as many as a message should have.
    pub fn missing(
        &self,
        partition: u32,
        leaves: &[u32],
        known: &BTreeMap<String, Version>,
    ) -> BTreeMap<String, Object> {
        let is_missing = |(key, object): &(&String, &Object)| {
            known.get(*key).is_none_or(|known| !known.includes(&object.context))
        };
        hand_off::batch(self.in_leaves(partition, leaves).filter(is_missing))
    }

    fn in_leaves<'a>(
        &'a self,
        partition: u32,
        leaves: &'a [u32],
    ) -> impl Iterator<Item = (&'a String, &'a Object)> {
        let is_in = move |position: u64| {
            ring::partition(position) == partition && leaves.contains(&tree::leaf(position))
        };
        let objects = self.objects.range((ring::start(partition), String::new())..);
        let objects = objects.take_while(move |((position, _), _)| ring::partition(*position) == partition);
        objects.filter(move |((position, _), _)| is_in(*position)).map(|((_, key), object)| (key, object))
    }

    /// Returns the hash tree of a partition, `None` if there is no such partition.
    pub fn tree(&self, partition: u32) -> Option<&Tree> {
        self.trees.get(partition as usize)
    }

    /// Returns the roots of the partitions that this node and another one own.
    pub fn shared_roots(&self, other: &str) -> BTreeMap<u32, u64> {
        let is_shared = |partition: u32| {
            let owners = self.owners(partition);
            owners.contains(&self.name) && owners.iter().any(|owner| owner == other)
        };
        let roots = (0..).zip(self.trees.iter().map(Tree::root));
        roots.filter(|(partition, _)| is_shared(*partition)).collect()
    }
}

impl Logged for Storage {
    type Record = Record;

    fn replay(&mut self, record: Record) {
        match record {
            Record::Id(id) => self.id = id,
            Record::Membership(membership) => _ = self.learn(&membership),
            Record::Object(key, object) => self.set(key, object),
            Record::Deleted(keys, id) => {
                keys.into_iter().for_each(|key| self.delete((position(&key), key)));
                self.id = id;
            }
        }
    }

    fn snapshot(&self) -> Vec<Record> {
        let objects = self.objects().map(|(key, object)| Record::Object(key.clone(), object.clone()));
        let head = [Record::Id(self.id), Record::Membership(self.membership.clone())];
        head.into_iter().chain(objects).collect()
    }
}
