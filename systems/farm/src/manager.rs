//! Leases, and the change of the configuration when one ends (sections 5.1 and 5.2).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

use futures::future::join_all;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_base::rsm::{Client, Reply};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::reachable;
use stormglass_sim::time::{sleep, timeout};

use crate::config_service::{GetConfiguration, SetConfiguration};
use crate::machine::Machine;
use crate::message::{Configuration, Lease, NewConfig, NewConfigCommit, Probe, Probed, RenewLease};
use crate::protocol::{Change, next_configuration};
use crate::spec::Observation;

impl Machine {
    /// Renews the lease of this machine, or replaces silent members if it is the manager.
    pub(super) async fn keep_lease(self: &Rc<Self>) -> Infallible {
        let mut service = Client::new(self.config.config_service.clone());
        // The configuration that the service had last. This machine may not belong to it.
        let mut stored = Configuration::default();
        loop {
            let known = self.configuration();
            let current = if known.id < stored.id { &stored } else { &known };
            let (latest, committed) = (current.id, self.leases.borrow().committed);
            let must_change =
                if current.has(self.config.index, self.boot) && current.manager == self.config.index {
                    self.leases.borrow().needs_change(current, self.config.index, self.now())
                } else {
                    self.renew(current).await;
                    self.leases.borrow().suspects_manager(current, self.config.index, self.now())
                };
            if must_change {
                // A machine whose disk does not answer must not manage others.
                let is_alive = timeout(self.config.lease, self.stored()).await.is_ok();
                if is_alive && let Some(found) = self.reconfigure(&mut service, &known, latest).await {
                    self.leases.borrow_mut().replaced(found.id, self.now());
                    stored = found;
                }
            }
            let has_changed = || {
                self.memory.borrow().configuration().id > known.id
                    || self.leases.borrow().committed > committed
            };
            // The first lease in a new configuration is not delayed.
            _ = timeout(self.config.lease / 5, self.until(|| has_changed().then_some(()))).await;
        }
    }

    /// Asks the manager for a lease.
    async fn renew(self: &Rc<Self>, current: &Configuration) {
        if current.id == 0 || timeout(self.config.lease, self.stored()).await.is_err() {
            return;
        }
        let (config, sent) = (self.memory.borrow().configuration().id, self.now());
        let request = self.leases.borrow().request(self.config.index, self.boot, config);
        let reply = timeout(self.config.lease / 2, self.call(current.manager, &request)).await;
        // A reply of an earlier manager says nothing about the present one.
        if let Ok(Some(lease)) = reply
            && config == self.memory.borrow().configuration().id
            && config <= lease.config
        {
            if lease.is_manager {
                let (machine, at) = (self.config.index, self.now());
                self.config.probe.observe(|| Observation::Heard { machine, at });
            }
            self.leases.borrow_mut().renewed(lease, config, sent, self.now());
            if lease.is_committed && lease.is_manager {
                self.begin(lease.config);
            }
            self.notify();
        }
    }

    /// Answers if the disk works. Otherwise the members replace this manager.
    pub(super) async fn renew_lease(self: Rc<Self>, request: RenewLease) -> Option<Lease> {
        self.stored().await?;
        let (configuration, me) = (self.configuration(), (self.config.index, self.boot));
        let lease = self.leases.borrow_mut().answer(request, &configuration, me, self.now());
        if lease.is_manager {
            let manager = self.config.index;
            self.config.probe.observe(|| Observation::Renewed { manager, request, lease });
        }
        self.notify();
        Some(lease)
    }

    /// Asks what this machine has, on behalf of one that wants to change the configuration.
    pub(super) async fn probe(self: Rc<Self>, Probe { from }: Probe) -> Option<Option<Probed>> {
        self.stored().await?;
        let memory = self.memory.borrow();
        if memory.configuration().manager != from && self.is_member() {
            return Some(None);
        }
        let regions = memory.regions().iter().map(|(at, region)| (*at, (region.since, region.is_complete)));
        Some(Some(Probed { boot: self.boot, regions: regions.collect() }))
    }

    async fn ask<T, R: Request<Reply = Reply<T>>>(&self, service: &mut Client, request: &R) -> Option<T> {
        let lease = self.config.lease;
        let backoff = Backoff { first: lease / 10, most: lease };
        service.read(request, Retry { reply: lease, backoff, patience: Some(lease * 4) }).await
    }

    /// Replaces the configuration by one with the machines that answer. Returns the stored one if another machine has replaced
    /// it since the configuration `latest`.
    async fn reconfigure(
        self: &Rc<Self>,
        service: &mut Client,
        known: &Configuration,
        latest: u64,
    ) -> Option<Configuration> {
        let committed = self.config.probe.ghost(|ghost| ghost.configuration().id).unwrap_or_default();
        let current = self.ask(service, &GetConfiguration).await?;
        self.config.probe.observe(|| Observation::Found { stored: current.id, committed });
        let index = self.config.index;
        if current.id > latest && current.manager != index {
            return Some(current);
        }
        if current.is_formed && !current.machines.contains_key(&index) {
            return None;
        }
        let machines = 0..self.config.machines.len() as u32;
        let answers = machines.map(|machine| async move {
            let answer = timeout(self.config.lease / 2, self.call(machine, &Probe { from: index })).await;
            Some((machine, answer.ok()???))
        });
        let answers: BTreeMap<u32, Probed> = join_all(answers).await.into_iter().flatten().collect();
        let wanted = (self.config.regions, self.config.replicas);
        let count = self.config.machines.len();
        let next = next_configuration(&current, index, &answers, count, wanted, self.config.bugs)?;
        let is_same = (&next.machines, &next.regions) == (&current.machines, &current.regions);
        if is_same && current.manager == index && self.leases.borrow().committed == current.id {
            return None;
        }
        if !next.has(index, self.boot) {
            return None;
        }
        self.config.probe.observe(|| Observation::Proposed(next.clone()));
        if self.ask(service, &SetConfiguration(next.clone())).await? {
            reachable!("farm: a machine replaced the configuration");
            self.install(known, next).await;
        }
        None
    }

    /// Makes a stored configuration known to its members, and commits it when no other machine has a lease.
    async fn install(self: &Rc<Self>, known: &Configuration, next: Configuration) -> Option<()> {
        let (index, config) = (self.config.index, next.id);
        let was_manager = known.id + 1 == config && known.manager == index && known.has(index, self.boot);
        self.leases.borrow_mut().install(was_manager, &next, index, self.now());
        self.take_over(next.clone());
        let others = || next.machines.keys().copied().filter(|other| *other != index);
        let message = NewConfig(next.clone());
        let known = others().map(|other| {
            let (sent, message) = (self.now(), &message);
            async move {
                if self.deliver(config, other, message).await.is_some() {
                    self.leases.borrow_mut().holds(other, sent);
                }
            }
        });
        timeout(self.config.lease * 2, join_all(known)).await.ok()?;
        if !next.is_formed {
            return None;
        }
        let left = self.leases.borrow().left(self.now());
        sleep(left).await;
        let are_members =
            self.until(|| self.leases.borrow().holds_all(&next, index, self.now()).then_some(()));
        timeout(self.config.lease, are_members).await.ok()?;
        // In the meantime another machine may have replaced this manager.
        if !self.is_in(config) {
            return None;
        }
        let (at, lease) = (self.now(), self.config.lease);
        self.config.probe.observe(|| Observation::Outwaited { next: next.clone(), at, lease });
        self.config.probe.observe(|| Observation::Configured(next.clone()));
        self.begin(config);
        // A member that does not receive this learns it with its next lease.
        let message = NewConfigCommit(config);
        join_all(others().map(|other| self.call(other, &message))).await;
        Some(())
    }

    /// Interrupts all transactions, and takes over the next configuration.
    fn take_over(&self, next: Configuration) {
        self.coordinator.borrow_mut().install(&next);
        self.change(Change::Install(next));
    }

    pub(super) async fn new_config(self: Rc<Self>, NewConfig(next): NewConfig) -> Option<()> {
        if next.id > self.memory.borrow().configuration().id && next.has(self.config.index, self.boot) {
            self.leases.borrow_mut().install(false, &next, self.config.index, self.now());
            self.take_over(next.clone());
        }
        // Every record that this machine acknowledges in the configuration is stored after it.
        let is_known = *self.memory.borrow().configuration() == next;
        is_known.then_some(())
    }

    pub(super) async fn new_config_commit(
        self: Rc<Self>,
        NewConfigCommit(id): NewConfigCommit,
    ) -> Option<()> {
        if id != self.memory.borrow().configuration().id {
            return None;
        }
        self.leases.borrow_mut().heard = self.now();
        self.begin(id);
        Some(())
    }
}
