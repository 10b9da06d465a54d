//! Two-phase commit between the leaders of groups (section 4.2.1).

use std::convert::Infallible;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_base::rsm::{Log, decode, encode};
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;
use stormglass_sim::{reachable, select};

use super::Server;
use crate::bugs::Bug;
use crate::message::{Abort, Commit, Decision, OldestInDoubt, Prepare, Prepared, Tid, Timestamp};
use crate::protocol::{Command, Step, nanos};

/// For how many times the greatest age of a transaction its decision is remembered, at least.
const REMEMBERED: u32 = 6;

impl Server {
    /// Replicates a step of a transaction. Returns `None` if it has no effect, because the term is over. Without an answer the
    /// leader does not know that, so it gives up its lease; the next one will see what the step did.
    async fn replicate(&self, term: u64, tid: Tid, step: Step) -> Option<()> {
        let command = Command::Transaction { term, tid, step };
        let result = self.log.submit(encode(&command)).await;
        if result.is_err() && self.term() == Some(term) {
            self.replica.resign();
        }
        decode::<bool>(&result.ok()?).ok()?.then_some(())
    }

    /// Participant: prepares a transaction, and reports that to its coordinator.
    pub(super) async fn prepare(self: &Rc<Self>, request: Prepare) -> Option<()> {
        let (term, tid, coordinator) = (self.term()?, request.tid, request.coordinator);
        let prepared = self.during(term, |now, leader, group| {
            let is_known = group.decision(tid).is_some() || group.prepared().contains_key(&tid);
            if is_known && !self.replica.config.bugs.has(Bug::PreparesAgain) {
                return Some(None);
            }
            leader.prepare(now, group.lease().until, &request).map(Some)
        });
        match prepared.await? {
            None => {}
            Some(None) => self.refuse(coordinator, tid),
            Some(Some(timestamp)) => {
                let step = Step::Prepare { timestamp, coordinator, part: request.part };
                self.replicate(term, tid, step).await?;
                drop(spawn(self.clone().resolve(term, tid, coordinator, timestamp)));
            }
        }
        Some(())
    }

    /// Participant: reports that it has aborted a transaction. A coordinator that does not hear of it does the same when the
    /// transaction is too old.
    fn refuse(self: &Rc<Self>, coordinator: u32, tid: Tid) {
        let (running, patience) = (self.clone(), self.replica.config.max_age);
        let vote = Prepared { tid, participant: self.replica.config.group, timestamp: None };
        drop(spawn(async move { running.ask(coordinator, &vote, Some(patience)).await }));
    }

    /// Asks the coordinators of all transactions in doubt, which an earlier leader has prepared.
    pub(super) fn recover(self: &Rc<Self>) {
        let (Some(term), state) = (self.term(), self.replica.state.borrow()) else { return };
        for (tid, in_doubt) in state.group.prepared() {
            let resolve = self.clone().resolve(term, *tid, in_doubt.coordinator, in_doubt.timestamp);
            drop(spawn(resolve));
        }
    }

    /// Participant: sends its vote to the coordinator until that has decided, and ends the transaction.
    async fn resolve(
        self: Rc<Self>,
        term: u64,
        tid: Tid,
        coordinator: u32,
        timestamp: Timestamp,
    ) -> Option<()> {
        let config = &self.replica.config;
        let vote = Prepared { tid, participant: config.group, timestamp: Some(timestamp) };
        let mut decision = select! {
            decision = self.ask(coordinator, &vote, None) => decision?,
            _ = self.during(term, |_, _, _| None::<Infallible>) => return None,
        };
        if config.bugs.has(Bug::ResolvesAtPrepareTimestamp) && decision != Decision::Abort {
            decision = Decision::Commit(timestamp);
        }
        self.during(term, |_, leader, _| {
            leader.resolve(decision);
            Some(())
        })
        .await?;
        // If it fails, the term is over, and so is the next step.
        _ = self.replicate(term, tid, Step::Resolve(decision)).await;
        self.during(term, |_, leader, _| {
            leader.end(tid);
            Some(())
        })
        .await
    }

    /// Coordinator: commits a transaction, if all participants can.
    pub(super) async fn commit(self: &Rc<Self>, request: Commit) -> Option<Option<Decision>> {
        let (term, tid) = (self.term()?, request.tid);
        let is_new = self.during(term, |now, leader, group| {
            let is_new = || group.decision(tid).is_none() && leader.request(now, request.clone());
            Some((!group.has_forgotten(tid)).then(is_new))
        });
        match is_new.await? {
            None => return Some(None),
            Some(true) => drop(spawn(self.clone().decide(term, tid))),
            Some(false) => {}
        }
        self.decision(term, tid).await.map(Some)
    }

    /// Coordinator: receives the vote of a participant.
    pub(super) async fn vote(self: &Rc<Self>, vote: Prepared) -> Option<Decision> {
        let (term, tid) = (self.term()?, vote.tid);
        let is_new =
            self.during(term, |_, leader, group| Some(group.decision(tid).is_none() && leader.vote(vote)));
        if is_new.await? {
            drop(spawn(self.clone().decide(term, tid)));
        }
        self.decision(term, tid).await
    }

    /// Coordinator: decides, and keeps the locks until the commit wait is over.
    async fn decide(self: Rc<Self>, term: u64, tid: Tid) -> Option<()> {
        let decided = self.during(term, |now, leader, group| leader.decide(now, group.lease().until, tid));
        let (decision, appends) = decided.await?;
        self.replicate(term, tid, Step::Decide { decision, appends }).await?;
        if let Decision::Commit(timestamp) = decision
            && !self.replica.config.bugs.has(Bug::ReleasesDuringWait)
        {
            self.replica.truetime.passes(timestamp).await;
        }
        self.during(term, |_, leader, _| {
            leader.end(tid);
            Some(())
        })
        .await
    }

    /// Coordinator: returns the decision once it is replicated, and the commit wait is over.
    async fn decision(self: &Rc<Self>, term: u64, tid: Tid) -> Option<Decision> {
        let decision = self.during(term, |_, _, group| group.decision(tid)).await?;
        if let Decision::Commit(timestamp) = decision
            && !self.replica.config.bugs.has(Bug::SkipsCommitWait)
        {
            self.replica.truetime.passes(timestamp).await;
        }
        Some(decision)
    }

    /// Aborts a transaction, if it is not decided.
    pub(super) async fn abort(self: &Rc<Self>, Abort { tid }: Abort) -> Option<()> {
        let term = self.term()?;
        self.during(term, |_, leader, group| {
            if group.decision(tid).is_none() {
                leader.abort(tid);
            }
            Some(())
        })
        .await
    }

    /// Returns when the oldest transaction began that is in doubt in this group.
    pub(super) async fn oldest_in_doubt(self: &Rc<Self>, _: OldestInDoubt) -> Option<Timestamp> {
        self.during(self.term()?, |_, _, group| Some(group.oldest_in_doubt())).await
    }

    /// Forgets old decisions once no other group is in doubt about them.
    pub(super) async fn forget(self: &Rc<Self>) -> Infallible {
        let config = &self.replica.config;
        loop {
            sleep(config.max_age).await;
            let remembered = nanos(config.max_age * REMEMBERED);
            let limit = self.replica.truetime.now().earliest.saturating_sub(remembered);
            if self.term().is_none() || self.replica.state.borrow().group.oldest_decision() >= limit {
                continue;
            }
            let others = (0..config.groups.len() as u32).filter(|group| *group != config.group);
            let asked = others.map(|group| self.ask(group, &OldestInDoubt, Some(config.max_age)));
            let oldest: Option<Vec<Timestamp>> = join_all(asked).await.into_iter().collect();
            let ignores = config.bugs.has(Bug::ForgetsTooEarly).then(Vec::new);
            if let Some(oldest) = ignores.or(oldest) {
                let before = oldest.into_iter().fold(limit, Timestamp::min);
                // If it fails, the next attempt follows.
                _ = self.log.submit(encode(&Command::Forget(before))).await;
            }
        }
    }

    /// Asks the coordinator of a prepared transaction to abort it, because an older one waits for its locks.
    pub(super) fn wound(self: &Rc<Self>, coordinator: u32, tid: Tid) {
        reachable!("spanner: an older transaction waits for a prepared one");
        let (running, patience) = (self.clone(), self.replica.config.max_age);
        drop(spawn(async move { running.ask(coordinator, &Abort { tid }, Some(patience)).await }));
    }
}
