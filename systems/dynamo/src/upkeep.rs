//! What a node does from time to time: it exchanges the membership with others, hands objects off, and compares its keys with
//! those of other owners.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_sim::rand::{below, random_u64};
use stormglass_sim::sometimes;
use stormglass_sim::time::sleep;

use crate::bugs::Bug;
use crate::message::{CompareRoots, Gossip, HandOff, Hashes, Membership, Missing, Object, Offer, Version};
use crate::node::Node;
use crate::protocol::tree::{LEVELS, ROOT};
use crate::spec::Observation;

/// The factor by which a message with many objects may take longer than others.
const TRANSFER: u32 = 10;

impl Node {
    /// Exchanges the membership with a random node in each period, and with all members that do not answer: so the node notices
    /// when they do again, and the sides of a partition come together (section 4.8). A node whose disk hangs is silent, so that
    /// others take its place.
    pub(super) async fn gossip(self: Rc<Self>) -> Infallible {
        loop {
            if self.keep(Vec::new(), Vec::new()).await.is_none() {
                // The log has failed, and with it the server.
                pending().await
            }
            join_all(self.partners().iter().map(|partner| self.gossip_with(partner))).await;
            sleep(self.config.period).await;
        }
    }

    fn partners(&self) -> BTreeSet<String> {
        let storage = self.storage.borrow();
        let known: BTreeSet<&String> = storage.membership().keys().chain(&self.config.seeds).collect();
        let mut known: Vec<&String> = known.into_iter().filter(|node| **node != self.config.name).collect();
        let is_member = |node: &String| storage.membership().get(node).is_some_and(|change| change.is_member);
        let mut partners = self.unreachable.borrow().clone();
        partners.retain(is_member);
        if self.config.bugs.has(Bug::GivesUpUnreachable) {
            known.retain(|node| self.is_reachable(node));
            partners.clear();
        }
        partners.extend(pick(&known).map(|node| node.to_string()));
        partners
    }

    async fn gossip_with(&self, partner: &str) {
        let membership = self.storage.borrow().membership().clone();
        if let Some(membership) = self.call(partner, &Gossip { membership }).await {
            self.learn(&membership);
        }
    }

    fn learn(&self, membership: &Membership) {
        let record = self.storage.borrow_mut().learn(membership);
        self.journal.append(record.into_iter().collect());
    }

    pub(super) async fn receive_gossip(self: Rc<Self>, gossip: Gossip) -> Option<Membership> {
        self.learn(&gossip.membership);
        self.keep(Vec::new(), Vec::new()).await?;
        Some(self.storage.borrow().membership().clone())
    }

    /// Hands the objects off that the node does not own.
    pub(super) async fn hand_off(self: Rc<Self>) -> Infallible {
        loop {
            sleep(self.config.period).await;
            let receivers = self.storage.borrow().receivers();
            let reachable = receivers.iter().filter(|owner| self.is_reachable(owner));
            join_all(reachable.map(async |owner| while self.hand_off_to(owner).await.is_some() {})).await;
        }
    }

    /// Offers some objects to an owner, and sends those that it lacks. Returns `None` if there are none, or the owner does not take
    /// them now.
    async fn hand_off_to(self: &Rc<Self>, owner: &str) -> Option<()> {
        let (ring, offered) = {
            let storage = self.storage.borrow();
            (storage.ring(), storage.next_offer(owner))
        };
        if offered.is_empty() {
            return None;
        }
        let contexts = contexts(&offered);
        // Another node must not have what a crash of this one takes back.
        self.keep(Vec::new(), contexts.clone().into_iter().collect()).await?;
        // The answer is no until both know the same ring.
        let wanted = self.call(owner, &Offer { ring, contexts }).await??;
        if !wanted.is_empty() {
            let mut objects = offered.clone();
            objects.retain(|key, _| wanted.contains(key));
            let timeout = self.config.timeout * TRANSFER;
            let is_stored = self.call_within(timeout, owner, &HandOff { ring, objects }).await?;
            is_stored.then_some(())?;
        }
        let (deleted, record) = self.storage.borrow_mut().has_received(owner, ring, &offered, random_u64());
        self.journal.append(record.into_iter().collect());
        sometimes!(!deleted.is_empty(), "dynamo: a node handed off all that it had of a key");
        for key in deleted {
            let (node, copies) =
                (self.config.name.clone(), self.storage.borrow().preference_list(&key).0.len());
            self.config.probe.observe(|| Observation::Deleted { node, key, copies });
        }
        Some(())
    }

    pub(super) async fn consider_offer(self: Rc<Self>, offer: Offer) -> Option<Option<Vec<String>>> {
        let wanted = self.storage.borrow().wanted(offer.ring, &offer.contexts);
        self.keep(Vec::new(), offer.contexts.into_iter().collect()).await?;
        Some(wanted)
    }

    pub(super) async fn receive(self: Rc<Self>, HandOff { ring, objects }: HandOff) -> Option<bool> {
        let is_same = self.storage.borrow().wanted(ring, &BTreeMap::new()).is_some();
        if is_same {
            self.take_in(objects).await?;
        }
        Some(is_same)
    }

    /// Compares the partitions that this node and another one own, and takes in what it lacks (*anti-entropy*, section 4.7).
    pub(super) async fn synchronize(self: Rc<Self>) -> Infallible {
        loop {
            sleep(self.config.period).await;
            let others = self.other_members();
            if let Some(partner) = pick(&others) {
                self.synchronize_with(partner).await;
            }
        }
    }

    /// Returns the other members that can be reached.
    fn other_members(&self) -> Vec<String> {
        let storage = self.storage.borrow();
        let members = storage.membership().iter().filter(|(_, change)| change.is_member);
        let others = members.map(|(node, _)| node).filter(|node| **node != self.config.name);
        others.filter(|node| self.is_reachable(node)).cloned().collect()
    }

    async fn synchronize_with(self: &Rc<Self>, partner: &str) -> Option<()> {
        let roots = self.storage.borrow().shared_roots(partner);
        if roots.is_empty() {
            return None;
        }
        for partition in self.call(partner, &CompareRoots { roots }).await? {
            let mut places = vec![ROOT];
            for _ in 0..LEVELS {
                let theirs = self.call(partner, &Hashes { partition, parents: places.clone() }).await?;
                places = self.storage.borrow().tree(partition)?.differing(&places, &theirs);
            }
            let known = self.storage.borrow().contexts(partition, &places);
            let request = Missing { partition, leaves: places, known };
            let timeout = self.config.timeout * TRANSFER;
            let objects = self.call_within(timeout, partner, &request).await?;
            sometimes!(!objects.is_empty(), "dynamo: anti-entropy found a difference");
            self.take_in(objects).await?;
        }
        Some(())
    }

    pub(super) async fn compare_roots(
        self: Rc<Self>,
        CompareRoots { roots }: CompareRoots,
    ) -> Option<Vec<u32>> {
        let storage = self.storage.borrow();
        let is_same =
            |partition: u32, root: u64| storage.tree(partition).is_none_or(|tree| tree.root() == root);
        let differing = roots.into_iter().filter(|(partition, root)| !is_same(*partition, *root));
        Some(differing.map(|(partition, _)| partition).collect())
    }

    pub(super) async fn hashes(self: Rc<Self>, request: Hashes) -> Option<BTreeMap<u32, u64>> {
        let Hashes { partition, parents } = request;
        Some(self.storage.borrow().tree(partition)?.below(&parents))
    }

    pub(super) async fn missing(self: Rc<Self>, request: Missing) -> Option<BTreeMap<String, Object>> {
        let Missing { partition, leaves, known } = request;
        let objects = self.storage.borrow().missing(partition, &leaves, &known);
        self.keep(Vec::new(), contexts(&objects).into_iter().collect()).await?;
        Some(objects)
    }
}

fn contexts(objects: &BTreeMap<String, Object>) -> BTreeMap<String, Version> {
    objects.iter().map(|(key, object)| (key.clone(), object.context.clone())).collect()
}

/// Returns a random one of these.
fn pick<T>(all: &[T]) -> Option<&T> {
    (!all.is_empty()).then(|| &all[below(all.len() as u64) as usize])
}
