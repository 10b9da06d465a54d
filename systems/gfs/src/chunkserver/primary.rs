//! The primary: orders the mutations of a chunk, and executes them at all replicas (sections 3.1 and 3.3).

use std::rc::Rc;

use futures::future::{join, join_all};
use stormglass_sim::net::rpc;

use super::{Running, apply_limit};
use crate::bugs::Bug;
use crate::message::{Apply, ChunkHandle, Failure, Mutate};
use crate::spec::Observation;

impl Running {
    /// Orders a mutation, and executes it at all replicas. The next one of the chunk waits until then.
    pub(super) async fn mutate(self: Rc<Self>, mutate: Mutate) -> Option<Result<u64, Failure>> {
        let Mutate { chunk, version, data, .. } = mutate;
        let _turn = self.turns.lock(chunk).await;
        if self.journal.has_ended() {
            return None;
        }
        let replica = self.state.borrow().get(chunk).filter(|own| own.version == version).cloned();
        let (Some(secondaries), Some(replica)) = (self.secondaries(chunk, version), replica) else {
            return Some(Err(Failure::NoLease));
        };
        if !self.leases.borrow_mut().is_new(chunk, data) {
            // The client waits for the reply to another message.
            return None;
        }
        let Some(bytes) = self.buffer.borrow().get(data) else { return Some(Err(Failure::Replica)) };
        let Some(mutation) = replica.order(&mutate, bytes.len() as u64, self.config.bugs) else {
            return Some(Err(Failure::Full));
        };
        let limit = apply_limit(bytes.len());
        self.config.probe.observe(|| {
            let server = self.config.name.clone();
            let bytes = mutation.data.map_or_else(Default::default, |_| bytes);
            Observation::Ordered { server, chunk, version, mutation, bytes }
        });
        let apply = Apply { chunk, version, mutation };
        let remote = secondaries.iter().map(|server| rpc::call(server, &apply, limit));
        let (local, remote) = join(self.clone().apply(apply), join_all(remote)).await;
        let is_everywhere = local? && remote.into_iter().all(|result| result == Ok(true));
        let is_done = is_everywhere || self.config.bugs.has(Bug::IgnoresFailures);
        // Without the lease, others may have been granted, or the chunk copied, while the mutation was on its way.
        let is_valid =
            self.secondaries(chunk, version).is_some() || self.config.bugs.has(Bug::AnswersAfterLease);
        Some(match mutation.data {
            _ if !is_done || !is_valid => Err(Failure::Replica),
            None => Err(Failure::Full),
            Some(_) => Ok(mutation.offset),
        })
    }

    /// Returns the secondaries if this chunkserver is the primary now.
    pub(super) fn secondaries(&self, chunk: ChunkHandle, version: u64) -> Option<Vec<String>> {
        self.leases.borrow_mut().secondaries(chunk, version, self.start.elapsed())
    }
}
