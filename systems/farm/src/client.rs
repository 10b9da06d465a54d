//! The client: sends a transaction to a machine, which executes it.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::{self, Retry, Tries, Unanswered};
use stormglass_base::transactions;
use stormglass_sim::net::rpc;
use stormglass_sim::rand::{below, random_u64};

use crate::message::{Ending, Execute, Op};
use crate::spec::Probe;

/// The time limit of a transaction without another one. A machine that was removed does not answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// A client, which runs one transaction at a time at any machine.
#[derive(Debug)]
pub struct Client {
    machines: Vec<String>,
    /// The machine that gets the next transaction.
    at: usize,
    /// The numbers of the machines' processes, as far as they are known.
    boots: BTreeMap<usize, u64>,
    id: u64,
    number: u64,
    retry: Retry,
    probe: Probe,
}

impl Client {
    /// Creates a client of the machines at these addresses, "name:port".
    ///
    /// # Panics
    /// Panics if there are no machines.
    pub fn new(machines: Vec<String>, retry: Retry, probe: Probe) -> Client {
        let at = below(machines.len() as u64) as usize;
        let retry = Retry { patience: retry.patience.or(Some(PATIENCE)), ..retry };
        Client { machines, at, boots: BTreeMap::new(), id: random_u64(), number: 0, retry, probe }
    }

    /// Executes all steps, or none.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]), or the machine has lost the transaction. It may then be committed or not,
    /// also later.
    pub async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        let ticket = self.probe.call(self.id, || ops.to_vec());
        let result = self.execute(ops).await;
        if let Ok(ending) = &result {
            self.probe.ret(ticket, || ending.clone());
        }
        result
    }

    async fn execute(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        let mut tries = Tries::start(self.retry);
        loop {
            self.number += 1;
            let boot = self.boots.get(&self.at).copied().unwrap_or_default();
            let request = Execute { client: self.id, number: self.number, boot, ops: ops.to_vec() };
            let machine = &self.machines[self.at];
            if boot != 0 {
                let reply = retry::call(machine, request, self.retry, |_| ()).await;
                if let Ok(executed) = &reply {
                    self.boots.insert(self.at, executed.boot);
                }
                if !reply.as_ref().is_ok_and(|executed| executed.is_member) {
                    self.leave();
                }
                return reply?.ending.ok_or(Unanswered);
            }
            // This request only asks for the number of the process, so another machine can be asked instead.
            if let Ok(executed) = rpc::call(machine.as_str(), &request, tries.reply()).await {
                self.boots.insert(self.at, executed.boot);
                continue;
            }
            self.leave();
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    /// Chooses another machine for the next transaction.
    fn leave(&mut self) {
        self.at = (self.at + 1) % self.machines.len();
    }
}

impl transactions::Transact for Client {
    async fn transact(&mut self, ops: &[Op]) -> Result<Ending, Unanswered> {
        Client::transact(self, ops).await
    }
}
