//! The client: sends a transaction until it knows the outcome.

use stormglass_base::retry::{self, Retry, Unanswered};
use stormglass_base::transactions;
use stormglass_sim::rand::random_u64;

use crate::message::{Ending, Op, Transact};
use crate::spec::Probe;

/// A client of one coordinator, which runs one transaction at a time.
#[derive(Debug)]
pub struct Client {
    coordinator: String,
    id: u64,
    number: u64,
    epoch: u64,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the coordinator at this address, "name:port".
    pub fn new(coordinator: impl Into<String>, retry: Retry, probe: Probe) -> Client {
        Client { coordinator: coordinator.into(), id: random_u64(), number: 0, epoch: 0, retry, probe }
    }

    /// Executes all steps, or none.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The transaction may then be committed or not, also later.
    pub async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        let ticket = self.probe.call(self.id, || ops.to_vec());
        loop {
            self.number += 1;
            let Client { id: client, number, epoch, .. } = *self;
            let request = Transact { client, number, epoch, ops: ops.to_vec() };
            let outcome = retry::call(&self.coordinator, request, self.retry, |_| ()).await?;
            self.epoch = outcome.epoch;
            // The first request only asks for the epoch.
            if epoch != 0 {
                self.probe.ret(ticket, || outcome.ending.clone());
                return Ok(outcome.ending);
            }
        }
    }
}

impl transactions::Transact for Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        Client::transact(self, ops).await
    }
}
