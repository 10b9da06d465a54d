//! Two-phase commit, coordinated by the client.

use std::time::Duration;

use futures::future::{join, join_all};
use stormglass_base::probe::Ticket;
use stormglass_base::retry::{Retry, Unanswered};
use stormglass_base::rsm;
use stormglass_sim::task::spawn;
use stormglass_sim::time::{Instant, sleep};

use super::{Client, Transaction, within};
use crate::bugs::Bug;
use crate::message::{Decide, Decision, Epoch, Finish, Prepare, Tid};
use crate::protocol::{decide, parts};
use crate::spec::Observation;

/// The ends of transactions that the ranges have yet to acknowledge, or the state store to forget.
#[derive(Debug, Default)]
pub(super) struct Ended {
    /// The number of transactions of which a range may not know the end.
    unfinished: usize,
    /// Those of which all ranges know it.
    finished: Vec<Tid>,
}

impl Transaction<'_> {
    /// Ends the transaction without an effect.
    pub(super) fn abort(self) {
        self.client.finish(self.tid, Decision::Abort, self.terms.into_keys());
    }

    /// Commits the transaction, or ends it without an effect if it has lost a lock. Returns what it has read if it is committed.
    pub(super) async fn commit(
        self,
        ticket: &Ticket,
        known_epoch: Option<Epoch>,
    ) -> Result<Option<Vec<Vec<i64>>>, Unanswered> {
        let Transaction { client, tid, started, keys, terms, appends, steps, .. } = self;
        let (probe, retry) = (client.config.probe.clone(), client.retry(started));
        probe.amend(ticket, || steps.ops);
        let parts = parts(&client.starts, &keys, &appends);
        probe.observe(|| {
            let parts = parts.values().cloned().collect();
            Observation::Asked { tid, parts, terms: terms.clone() }
        });
        let prepare = client.ranges.iter_mut().enumerate().filter_map(|(range, client)| {
            let (term, part) = (*terms.get(&range)?, parts.get(&range)?.clone());
            let prepare = Prepare { tid, term, part };
            Some(async move { client.read(&prepare, retry).await.flatten() })
        });
        // All locks are held. Who gets them later, or reads a snapshot later, finds no earlier epoch.
        let epoch = async {
            match known_epoch {
                Some(known) if client.config.bugs.has(Bug::ReadsTheEpochFirst) => Some(known),
                _ => within(retry.patience, client.epochs.read(0)).await,
            }
        };
        let (votes, epoch) = join(join_all(prepare), epoch).await;
        let mut decision = epoch.map_or(Decision::Abort, |epoch| decide(&votes, epoch, client.config.bugs));
        if decision != Decision::Abort {
            decision = client.record(tid, decision, started).await?;
        }
        client.finish(tid, decision, terms.into_keys());
        Ok((decision != Decision::Abort).then_some(steps.reads))
    }
}

impl Client {
    /// Records that a transaction commits. Returns the decision that stands: a range that has waited for too long aborts it.
    async fn record(
        &mut self,
        tid: Tid,
        decision: Decision,
        started: Instant,
    ) -> Result<Decision, Unanswered> {
        let ended = self.ended.borrow().finished.clone();
        let (count, retry) = (ended.len(), self.retry(started));
        let stands = self.store.read(&Decide { tid, decision, ended }, retry).await.ok_or(Unanswered)?;
        self.ended.borrow_mut().finished.drain(..count);
        Ok(stands)
    }

    /// Reports the end of a transaction to its ranges, until they know it.
    fn finish(&self, tid: Tid, decision: Decision, ranges: impl Iterator<Item = usize>) {
        let finish = Finish { tid, decision };
        let ranges: Vec<rsm::Client> = ranges
            .map(|range| {
                let leader = self.ranges[range].target().to_owned();
                rsm::Client::new(self.config.ranges[range].1.clone()).starting_at(Some(leader))
            })
            .collect();
        let (ended, retry) = (self.ended.clone(), Retry { patience: None, ..self.config.retry });
        if self.has(Bug::ForgetsAtOnce) {
            ended.borrow_mut().finished.push(tid);
        }
        ended.borrow_mut().unfinished += 1;
        drop(spawn(async move {
            join_all(ranges.into_iter().map(async |mut range| range.read(&finish, retry).await)).await;
            let mut ended = ended.borrow_mut();
            ended.unfinished -= 1;
            ended.finished.push(tid);
        }));
    }

    /// Waits until all ranges know the ends of this client's transactions, or for `limit`. Without this, a program that exits after
    /// a transaction leaves its locks behind until the ranges notice.
    pub async fn settle(&self, limit: Duration) {
        let end = Instant::now() + limit;
        while self.ended.borrow().unfinished > 0 && Instant::now() < end {
            sleep(Duration::from_millis(1)).await;
        }
    }
}
