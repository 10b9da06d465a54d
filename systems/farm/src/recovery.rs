//! Recovery after a change of the configuration: of interrupted transactions (section 5.3), and of lost replicas (section 5.4).

use std::collections::BTreeSet;
use std::rc::Rc;

use futures::future::join_all;

use crate::machine::Machine;
use crate::message::{
    Decide, NeedRecovery, Object, ReadRegion, Recover, Region, RegionLog, ReplicateTxState, RequestVote, Tid,
    TruncateRecovery, Vote,
};
use crate::protocol::{self, Change};
use crate::spec::Observation;

/// What is done in the current configuration.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The regions, with this machine as the primary, whose backups know all interrupted transactions.
    replicated: BTreeSet<Region>,
    /// The regions, with this machine as a backup, of which it knows all interrupted transactions.
    known: BTreeSet<Region>,
    /// The interrupted transactions that this machine decides.
    transactions: BTreeSet<Tid>,
}

impl Machine {
    /// Begins to work in a committed configuration: drains the logs, and recovers what the change has interrupted.
    pub(super) fn begin(self: &Rc<Self>, config: u64) {
        let is_known = self.memory.borrow().configuration().id == config;
        if !is_known || self.leases.borrow().committed == config {
            return;
        }
        self.leases.borrow_mut().committed = config;
        self.config.probe.observe(|| Observation::Begun { machine: self.config.index, config });
        *self.recovery.borrow_mut() = Progress::default();
        self.change(Change::Drain);
        let interrupted = self.coordinator.borrow().interrupted();
        for (tid, regions) in interrupted {
            self.start_decision(config, tid, regions);
        }
        let configuration = self.configuration();
        let regions: Vec<Region> = self.memory.borrow().regions().keys().copied().collect();
        for region in regions {
            if configuration.primary(region) == Some(self.config.index) {
                self.spawn(|machine| async move { _ = machine.recover_region(config, region).await });
            } else {
                self.spawn(|machine| async move { _ = machine.copy_region(config, region).await });
            }
        }
    }

    /// Collects what the replicas of a region know of interrupted transactions, gives access to the region, and asks the
    /// coordinators for decisions.
    async fn recover_region(self: Rc<Self>, config: u64, region: Region) -> Option<()> {
        let configuration = self.configuration();
        let backups = || configuration.replicas(region).skip(1);
        let logs = self.deliver_all(config, backups(), &NeedRecovery { config, region }).await?;
        for log in logs {
            self.change(Change::Merge(region, log));
        }
        // From now on others read what the logs have led to.
        self.stored().await?;
        if !self.is_in(config) {
            return None;
        }
        self.change(Change::Activate(region));
        let machine = self.config.index;
        self.config.probe.observe(|| Observation::Activated { machine, region });
        let log = self.interrupted(config, region)?;
        let interrupted: Vec<_> =
            log.transactions.iter().map(|(tid, logged)| (*tid, logged.regions.clone())).collect();
        self.deliver_all(config, backups(), &ReplicateTxState { config, region, log }).await?;
        self.config.probe.observe(|| Observation::Replicated { machine, region });
        self.recovery.borrow_mut().replicated.insert(region);
        self.notify();
        let asked = interrupted.into_iter().map(|(tid, regions)| {
            let message = Recover { config, tid, regions };
            let coordinator = configuration.coordinator(tid);
            let machine = &self;
            async move { machine.deliver(config, coordinator, &message).await }
        });
        join_all(asked.collect::<Vec<_>>()).await;
        Some(())
    }

    fn interrupted(&self, config: u64, region: Region) -> Option<RegionLog> {
        self.memory.borrow().regions().get(&region).map(|region| region.interrupted(config))
    }

    /// Waits until this machine works in a configuration. Returns `None` if it is over, or the machine has ended.
    pub(super) async fn begun(&self, config: u64) -> Option<()> {
        self.until(|| {
            let (known, committed) =
                (self.memory.borrow().configuration().id, self.leases.borrow().committed);
            if known > config { Some(None) } else { (committed == config).then_some(Some(())) }
        })
        .await
    }

    pub(super) async fn need_recovery(self: Rc<Self>, request: NeedRecovery) -> Option<RegionLog> {
        self.interrupted(request.config, request.region)
    }

    pub(super) async fn replicate_tx_state(self: Rc<Self>, message: ReplicateTxState) -> Option<()> {
        // A late copy would bring back what is truncated.
        if self.recovery.borrow_mut().known.insert(message.region) {
            self.change(Change::Merge(message.region, message.log));
        }
        Some(())
    }

    pub(super) async fn recover(self: Rc<Self>, Recover { config, tid, regions }: Recover) -> Option<()> {
        self.start_decision(config, tid, regions);
        Some(())
    }

    /// Begins to decide a transaction, once in each configuration.
    fn start_decision(self: &Rc<Self>, config: u64, tid: Tid, regions: BTreeSet<Region>) {
        if self.recovery.borrow_mut().transactions.insert(tid) {
            self.spawn(|machine| async move { _ = machine.decide_transaction(config, tid, regions).await });
        }
    }

    /// Decides an interrupted transaction by the votes of its regions, and ends it at all their replicas.
    async fn decide_transaction(&self, config: u64, tid: Tid, regions: BTreeSet<Region>) -> Option<()> {
        let configuration = self.configuration();
        let votes = regions.iter().map(|region| async {
            let message = RequestVote { config, region: *region, tid };
            self.deliver(config, configuration.primary(*region)?, &message).await
        });
        let votes: Vec<Vote> = join_all(votes).await.into_iter().collect::<Option<_>>()?;
        let commits = protocol::decide(&votes, self.config.bugs);
        self.config.probe.observe(|| Observation::Decided { tid, commits, votes });
        let replicas: BTreeSet<u32> =
            regions.iter().flat_map(|region| configuration.replicas(*region)).collect();
        let message = Decide { config, tid, commits };
        self.deliver_all(config, replicas.iter().copied(), &message).await?;
        self.coordinator.borrow_mut().decide(tid, commits);
        self.notify();
        self.deliver_all(config, replicas, &TruncateRecovery { config, tid }).await.map(drop)
    }

    /// Answers when the vote cannot change any more: all replicas of the region have the same records.
    pub(super) async fn request_vote(self: Rc<Self>, request: RequestVote) -> Option<Vote> {
        self.replicated(request.config, request.region).await?;
        self.memory.borrow().regions().get(&request.region).map(|region| region.vote(request.tid))
    }

    /// Waits until the backups of a region know all interrupted transactions.
    async fn replicated(&self, config: u64, region: Region) -> Option<()> {
        self.until(|| {
            let is_done = self.recovery.borrow().replicated.contains(&region);
            if self.is_in(config) { is_done.then_some(Some(())) } else { Some(None) }
        })
        .await
    }

    pub(super) async fn decide(self: Rc<Self>, Decide { tid, commits, .. }: Decide) -> Option<()> {
        self.change(Change::Decide(tid, commits));
        Some(())
    }

    pub(super) async fn truncate_recovery(self: Rc<Self>, message: TruncateRecovery) -> Option<()> {
        self.change(Change::Truncate(message.tid));
        Some(())
    }

    /// Copies the objects of a region, if this machine has become a backup.
    async fn copy_region(self: Rc<Self>, config: u64, region: Region) -> Option<()> {
        let primary = self.configuration().primary(region)?;
        let mut after = None;
        while self.memory.borrow().regions().get(&region).is_some_and(|region| !region.is_complete) {
            let request = ReadRegion { config, region, after };
            let objects = self.deliver(config, primary, &request).await?;
            after = objects.last().map(|(key, _)| key.clone());
            let is_last = objects.is_empty();
            self.change(Change::Copy(region, objects));
            if is_last {
                self.config.probe.observe(|| Observation::Copied { machine: self.config.index, region });
            }
        }
        Some(())
    }

    pub(super) async fn read_region(self: Rc<Self>, request: ReadRegion) -> Option<Vec<(String, Object)>> {
        self.replicated(request.config, request.region).await?;
        let memory = self.memory.borrow();
        Some(
            memory.regions().get(&request.region)?.objects_after(request.after.as_deref(), self.config.block),
        )
    }
}
