//! The epoch counter: one replica of it, and how its readers combine the answers of several.

use stormglass_base::storage::journal::Logged;

use crate::bugs::{Bug, Bugs};
use crate::message::Epoch;

/// One replica of the counter.
#[derive(Debug, Default)]
pub struct Counter {
    /// The latest epoch that it has received.
    latest: Epoch,
    /// The latest epoch that is on its disk. Readers see only this one: it never decreases.
    stored: Epoch,
}

impl Counter {
    /// Returns the latest epoch that was received, which may not be stored yet.
    pub fn latest(&self) -> Epoch {
        self.latest
    }

    /// Returns the latest epoch that is stored.
    pub fn stored(&self) -> Epoch {
        self.stored
    }

    /// Receives an epoch, which must be on disk before [`store`](Counter::store) is called.
    pub fn receive(&mut self, epoch: Epoch) {
        self.latest = self.latest.max(epoch);
    }

    /// Notes that an epoch is on disk.
    pub fn store(&mut self, epoch: Epoch) {
        self.stored = self.stored.max(epoch);
    }
}

impl Logged for Counter {
    type Record = Epoch;

    fn replay(&mut self, record: Epoch) {
        self.receive(record);
        self.store(record);
    }

    fn snapshot(&self) -> Vec<Epoch> {
        vec![self.latest]
    }
}

/// Returns the epoch that a majority of the replicas has answered, if they agree on one. Of two reads one after the other, the
/// second finds no earlier epoch: some replica has answered both, and its epoch does not decrease.
pub fn majority(answers: &[Epoch], replicas: usize, bugs: Bugs) -> Option<Epoch> {
    if bugs.has(Bug::TrustsOneReplica) {
        return answers.first().copied();
    }
    let count = |epoch: &Epoch| answers.iter().filter(|answer| *answer == epoch).count();
    answers.iter().copied().find(|epoch| count(epoch) > replicas / 2)
}
