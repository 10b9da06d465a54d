//! The coordinator of a read or a put (section 4.5). It asks the first N nodes of the preference list that can be reached, and
//! waits for R or W of them: a *sloppy quorum*.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_sim::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use stormglass_sim::task::spawn;

use crate::bugs::Bug;
use crate::message::{Fetch, Get, Object, Put, Replicate, Version};
use crate::node::Node;
use crate::protocol::Record;
use crate::spec::Observation;

/// The nodes that can take the place of others, the next one first.
type Substitutes = Rc<RefCell<VecDeque<String>>>;

impl Node {
    /// Reads a key: the versions of R nodes, without those that others of them have replaced.
    pub(super) async fn get(self: Rc<Self>, Get { key }: Get) -> Option<Option<Object>> {
        let accepted = self.config.probe.ghost(|ghost| ghost.accepted(&key)).unwrap_or_default();
        let (this, fetch) = (self.clone(), Fetch { key: key.clone() });
        let (owners, substitutes) = self.replicas(&key);
        let mut replies = self.ask_each(owners, substitutes, move |node| {
            let (this, fetch) = (this.clone(), fetch.clone());
            async move {
                if node == this.config.name {
                    this.fetch(fetch).await
                } else {
                    this.call(&node, &fetch).await
                }
            }
        });
        let wanted = if self.config.bugs.has(Bug::ReadsOne) { 1 } else { self.config.reads };
        let (mut joined, mut found) = (Object::default(), Vec::new());
        while found.len() < wanted {
            let Some((node, object)) = replies.recv().await else { return Some(None) };
            joined.join(&object, self.config.bugs);
            found.push((node, object.context));
        }
        self.config.probe.observe(|| Observation::Read {
            key: key.clone(),
            accepted,
            nodes: found.iter().map(|(node, _)| node.clone()).collect(),
            replicas: self.config.replicas,
            object: joined.clone(),
        });
        drop(spawn(self.repair(key, joined.clone(), found, replies)));
        Some(Some(joined))
    }

    /// Waits for the other replies to a read, and brings owners up to date that have missed a put (*read repair*, section 5).
    async fn repair(
        self: Rc<Self>,
        key: String,
        mut joined: Object,
        mut found: Vec<(String, Version)>,
        mut replies: UnboundedReceiver<(String, Object)>,
    ) {
        while let Some((node, object)) = replies.recv().await {
            joined.join(&object, self.config.bugs);
            found.push((node, object.context));
        }
        let (owners, _) = self.replicas(&key);
        let is_old =
            |(node, context): &(String, Version)| owners.contains(node) && !context.includes(&joined.context);
        if self.config.bugs.has(Bug::NoReadRepair) || self.journal.has_ended() {
            return;
        }
        let request = Replicate { key: key.clone(), object: joined.clone() };
        join_all(found.iter().filter(|found| is_old(found)).map(async |(node, _)| {
            if *node == self.config.name {
                self.take_in([(key.clone(), joined.clone())].into()).await
            } else {
                self.call(node, &request).await
            }
        }))
        .await;
    }

    /// Executes a put, or passes it to a node that can be its coordinator: one of the first N that can be reached.
    pub(super) async fn put(self: Rc<Self>, put: Put) -> Option<bool> {
        let mut coordinators = self.coordinators(&put.key);
        if self.config.bugs.has(Bug::FirstCoordinates) {
            coordinators.truncate(1);
        }
        if put.is_forwarded || coordinators.contains(&self.config.name) {
            return self.coordinate(put).await;
        }
        let put = Put { is_forwarded: true, ..put };
        for node in coordinators {
            if let Some(is_accepted) = self.call_within(self.config.timeout * 2, &node, &put).await {
                return Some(is_accepted);
            }
        }
        Some(false)
    }

    async fn coordinate(self: Rc<Self>, put: Put) -> Option<bool> {
        let (dot, object) = self.storage.borrow_mut().put(&put);
        let Put { key, context, .. } = put;
        let node = self.config.name.clone();
        self.config.probe.observe(|| Observation::Coordinated { node, key: key.clone(), dot, context });
        self.observe_object(&key);
        let record = Record::Object(key.clone(), object.clone());
        let durable = self.keep(vec![record], vec![(key.clone(), object.context.clone())]);
        // After a crash the node would otherwise give another put the same number.
        if self.config.bugs.has(Bug::SendsBeforeFsync) {
            drop(spawn(durable));
        } else {
            durable.await?;
        }
        let nodes = self.replicate(Replicate { key: key.clone(), object }).await;
        let is_accepted = nodes.len() >= self.config.writes;
        if is_accepted {
            let wanted = self.config.writes;
            self.config.probe.observe(|| Observation::Accepted { key, dot, nodes, wanted });
        }
        Some(is_accepted)
    }

    /// Sends an object to the other N − 1 nodes that are to have it. Returns the first W that have it, this one included, or all
    /// if there are fewer.
    async fn replicate(self: &Rc<Self>, request: Replicate) -> Vec<String> {
        let own = &self.config.name;
        let (mut owners, mut substitutes) = self.replicas(&request.key);
        if !self.config.bugs.has(Bug::CountsTwice) {
            substitutes.retain(|node| node != own);
        }
        // If this node is no owner, it takes the place of one that cannot be reached.
        let own_place = owners.iter().position(|owner| owner == own);
        if let Some(place) = own_place.or_else(|| owners.iter().position(|owner| !self.is_reachable(owner))) {
            owners.remove(place);
        }
        let this = self.clone();
        let mut replies = self.ask_each(owners, substitutes, move |node| {
            let (this, request) = (this.clone(), request.clone());
            async move { this.call(&node, &request).await }
        });
        let mut nodes = vec![own.clone()];
        while nodes.len() < self.config.writes
            && let Some((node, ())) = replies.recv().await
        {
            nodes.push(node);
        }
        nodes
    }

    /// Returns the first N nodes of the preference list that can be reached.
    fn coordinators(&self, key: &str) -> Vec<String> {
        let storage = self.storage.borrow();
        let (owners, others) = storage.preference_list(key);
        let reachable = owners.iter().chain(others).filter(|node| self.is_reachable(node));
        reachable.take(self.config.replicas).cloned().collect()
    }

    /// Returns the owners of a key, and the reachable nodes that can take their places.
    fn replicas(&self, key: &str) -> (Vec<String>, VecDeque<String>) {
        let storage = self.storage.borrow();
        let (owners, others) = storage.preference_list(key);
        let is_used = |node: &&String| self.is_reachable(node) && !self.config.bugs.has(Bug::AsksOwnersOnly);
        (owners.to_vec(), others.iter().filter(is_used).cloned().collect())
    }

    /// Lets `ask` send a request to each owner, or to the node that takes its place. Returns the replies as they arrive. All
    /// requests are sent, also if the caller does not wait for their replies.
    fn ask_each<T: 'static, F: Future<Output = Option<T>> + 'static>(
        self: &Rc<Self>,
        owners: Vec<String>,
        substitutes: VecDeque<String>,
        ask: impl Fn(String) -> F + 'static,
    ) -> UnboundedReceiver<(String, T)> {
        let (sender, replies) = unbounded_channel();
        let (substitutes, ask) = (Rc::new(RefCell::new(substitutes)), Rc::new(ask));
        for owner in owners {
            let (this, sender) = (self.clone(), sender.clone());
            let (substitutes, ask) = (substitutes.clone(), ask.clone());
            drop(spawn(async move {
                if let Some(reply) = this.ask_until_answered(owner, substitutes, &*ask).await {
                    // Fails if the caller has enough replies.
                    _ = sender.send(reply);
                }
            }));
        }
        replies
    }

    /// Asks an owner, or if it does not answer, other nodes in turn. An owner that is known not to answer is asked last.
    async fn ask_until_answered<T, F: Future<Output = Option<T>>>(
        &self,
        owner: String,
        substitutes: Substitutes,
        ask: &impl Fn(String) -> F,
    ) -> Option<(String, T)> {
        let mut owner = Some(owner);
        loop {
            let first = owner.take_if(|owner| self.is_reachable(owner));
            let next = first.or_else(|| substitutes.borrow_mut().pop_front());
            let node = next.or_else(|| owner.take())?;
            if let Some(reply) = ask(node.clone()).await {
                return Some((node, reply));
            }
        }
    }
}
