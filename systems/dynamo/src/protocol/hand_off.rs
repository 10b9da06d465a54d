//! Objects that a node has although it is not one of their owners: it has taken the place of an owner that did not answer
//! (*hinted hand-off*, section 4.6), or their partition has moved to other nodes (section 4.9). It offers them to all owners, and
//! deletes them when all have them.

use std::collections::{BTreeMap, BTreeSet};

use super::ring::{partition, position};
use super::{Place, Record, Storage};
use crate::bugs::Bug;
use crate::message::{Object, Version};

/// The most objects in an offer.
const OFFERED: usize = 100;

/// The length of the values after which an offer ends.
const LENGTH: usize = 1 << 20;

/// Returns the first of these objects, as many as a message should have.
pub(super) fn batch<'a>(objects: impl Iterator<Item = (&'a String, &'a Object)>) -> BTreeMap<String, Object> {
    let (mut batch, mut length) = (BTreeMap::new(), 0);
    for (key, object) in objects.take(OFFERED) {
        length += object.versions.values().map(String::len).sum::<usize>();
        batch.insert(key.clone(), object.clone());
        if length >= LENGTH {
            break;
        }
    }
    batch
}

impl Storage {
    /// Finds the objects that the node does not own. Each owner may lack them.
    pub(super) fn find_foreign(&mut self) {
        let owners = |(place, _): (&Place, &Object)| {
            let owners = self.owners(partition(place.0));
            let is_foreign = !owners.contains(&self.name);
            is_foreign.then(|| (place.clone(), owners.iter().cloned().collect()))
        };
        self.foreign = self.objects.iter().filter_map(owners).collect();
    }

    /// Returns the nodes that may lack something of which this node is not an owner.
    pub fn receivers(&self) -> BTreeSet<String> {
        self.foreign.values().flatten().cloned().collect()
    }

    /// Returns objects that this owner may lack, as many as an offer should have.
    pub fn next_offer(&self, owner: &str) -> BTreeMap<String, Object> {
        let lacking = self.foreign.iter().filter(|(_, owners)| owners.contains(owner));
        batch(lacking.filter_map(|(place, _)| Some((&place.1, self.objects.get(place)?))))
    }

    /// Returns the keys of offered objects that this node lacks; `None` if it knows another ring.
    pub fn wanted(&self, ring: u64, contexts: &BTreeMap<String, Version>) -> Option<Vec<String>> {
        if ring != self.ring.id {
            return None;
        }
        let is_lacking = |(key, context): &(&String, &Version)| !self.has(key, context);
        Some(contexts.iter().filter(is_lacking).map(|(key, _)| key.clone()).collect())
    }

    /// Notes that an owner has all that was offered to it when the node knew the `ring`. Deletes the objects that all owners have,
    /// and returns their keys and the record of it.
    ///
    /// If the node has coordinated a put of one of them, it marks its later puts with the random number `id`. With its former
    /// number, the next one would claim to have seen the deleted ones.
    pub fn has_received(
        &mut self,
        owner: &str,
        ring: u64,
        offered: &BTreeMap<String, Object>,
        id: u64,
    ) -> (Vec<String>, Option<Record>) {
        let mut deleted = Vec::new();
        let knows_same_ring = ring == self.ring.id;
        for (key, object) in offered.iter().filter(|_| knows_same_ring) {
            let place = (position(key), key.clone());
            // It may have changed since.
            let is_same = self.objects.get(&place).is_some_and(|own| own.context == object.context);
            let Some(owners) = self.foreign.get_mut(&place).filter(|_| is_same) else { continue };
            owners.remove(owner);
            if !owners.is_empty() && !self.bugs.has(Bug::DeletesAfterFirst) {
                continue;
            }
            self.delete(place);
            deleted.push(key);
        }
        if deleted.iter().any(|key| self.has_coordinated(&offered[*key])) {
            self.id = id;
        }
        let deleted: Vec<String> = deleted.into_iter().cloned().collect();
        // One record: a node that has deleted its puts must not keep its number.
        let record = (!deleted.is_empty()).then(|| Record::Deleted(deleted.clone(), self.id));
        (deleted, record)
    }

    /// Returns whether the node has coordinated a put of this object with its present number.
    fn has_coordinated(&self, object: &Object) -> bool {
        object.context.last(self.id) > 0 && !self.bugs.has(Bug::KeepsNumber)
    }

    pub(super) fn delete(&mut self, place: Place) {
        self.toggle(&place);
        self.objects.remove(&place);
        self.foreign.remove(&place);
    }
}
