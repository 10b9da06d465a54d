//! The end of a test with generated operations: the recovery, the final reads, and in some seeds a restart of all
//! servers with more reads.
//!
//! A *short ending* saves CPU time: the recovery is shorter, and the adapters divide the reads among them. It can
//! only show that the history is valid. Otherwise the full ending follows, and determines the failure.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::time::sleep;

use super::driver::{Damage, Round};
use super::recovery::READY_AGAIN;
use super::{Cast, Client, Driver, FrontEnd, Phases, Server};
use crate::outcome::Gap;
use crate::weather::FinalRestart;

/// A short recovery takes the test's recovery time divided by this, but at least [`MIN_SHORT_RECOVERY`].
const SHORT_RECOVERY_DIVISOR: u32 = 5;
const MIN_SHORT_RECOVERY: Duration = Duration::from_secs(1);

/// How a run reads its data back once.
#[derive(Clone, Copy)]
struct Reading {
    has_short_recovery: bool,
    /// Whether the adapters divide the reads that follow a short recovery.
    is_divided: bool,
    is_last: bool,
}

impl Phases {
    /// Lets the servers recover, and makes the final reads. Returns whether everything was read, or `None` if a
    /// node has failed.
    pub(super) async fn read_back(&self, cast: &Cast, front_end: &dyn FrontEnd) -> Option<bool> {
        let Some(driver) = &cast.driver else {
            return self.recover(cast, self.plan.recovery).await.then_some(true);
        };
        let is_intact = cast.servers.iter().all(|it| !self.stage.is_damaged(it.id()));
        let epilogue = self.stage.take_epilogue();
        let restart = epilogue.restart.filter(|_| is_intact);
        let has_short_recovery = epilogue.is_short && is_intact && front_end.allows_early_reads();
        let first = Reading { has_short_recovery, is_divided: true, is_last: restart.is_none() };
        let mut has_read = self.recover_and_read(cast, driver, front_end, first).await?;
        // A restart could repair what the reads have just shown, and the checks look at each client's last reads.
        if let Some(restart) = restart.filter(|_| has_read && front_end.is_history_valid())
            && self.stage.has_final_restart()
        {
            self.restart(cast, &restart).await;
            let second = Reading { is_divided: false, is_last: true, ..first };
            has_read = self.recover_and_read(cast, driver, front_end, second).await?;
        }
        driver.dismiss();
        if !cast.clients.iter().all(Client::has_ended) {
            self.clients_finish(&cast.clients).await;
        }
        Some(has_read)
    }

    /// Waits until the servers are ready, and then for `time`. Returns false if a node has failed.
    async fn recover(&self, cast: &Cast, time: Duration) -> bool {
        self.wait_until_ready(&cast.servers, READY_AGAIN).await;
        sleep(time).await;
        self.settle(cast).await;
        !self.stage.has_failed_node()
    }

    fn short_recovery(&self, cast: &Cast) -> Duration {
        // A single server sends no heartbeats, so its idle time costs next to nothing.
        if cast.servers.len() == 1 {
            return self.plan.recovery;
        }
        (self.plan.recovery / SHORT_RECOVERY_DIVISOR).max(MIN_SHORT_RECOVERY).min(self.plan.recovery)
    }

    async fn restart(&self, cast: &Cast, restart: &FinalRestart) {
        self.world.note("the servers restart, and the final reads are repeated");
        for (index, batch) in restart.batches.iter().enumerate() {
            if index > 0 && !self.recover(cast, self.short_recovery(cast)).await {
                return;
            }
            self.stage.restart_finally(restart, batch).await;
        }
    }

    async fn recover_and_read(
        &self,
        cast: &Cast,
        driver: &Driver,
        front_end: &dyn FrontEnd,
        reading: Reading,
    ) -> Option<bool> {
        let mut time = self.plan.recovery;
        if reading.has_short_recovery {
            self.recover(cast, self.short_recovery(cast)).await.then_some(())?;
            let recovered_at = self.world.now() + time - self.short_recovery(cast);
            let round =
                Round { is_divided: reading.is_divided, ends_at: Some(recovered_at), ..Round::default() };
            self.read(cast, driver, round).await;
            if driver.have_all_read() && front_end.is_history_valid() {
                return Some(true);
            }
            time = recovered_at.saturating_sub(self.world.now());
        }
        self.recover(cast, time).await.then_some(())?;
        let damaged =
            |servers: &[Rc<dyn Server>]| servers.iter().filter(|it| self.stage.is_damaged(it.id())).count();
        let lost = Cast::groups(&cast.servers).find(|group| 2 * damaged(group) >= group.len());
        let damage = match lost {
            Some(_) => Damage::HalfOrMore,
            None if damaged(&cast.servers) > 0 => Damage::Minority,
            None => Damage::None,
        };
        self.read(cast, driver, Round { damage, is_last: reading.is_last, ..Round::default() }).await;
        if let Some(group) = lost.filter(|_| !driver.has_any_read()) {
            let role = group[0].group().to_owned();
            self.stage.evidence(|evidence| evidence.add_gap(Gap::LostToDamage { role }));
        }
        Some(driver.has_any_read())
    }

    /// Has the adapters perform one round of final reads.
    async fn read(&self, cast: &Cast, driver: &Driver, round: Round) {
        driver.begin(round);
        let is_done = |client: &Client| client.has_ended() || driver.is_idle(&client.name);
        let is_over = || cast.clients.iter().all(is_done);
        // The deadline applies to each read separately, because there may be many keys.
        while !is_over() {
            let before = driver.final_reads.get();
            let busy = || Vec::from_iter(cast.clients.iter().filter(|it| !is_done(it)).cloned());
            self.wait_for_clients(&busy, &|| driver.final_reads.get() > before || is_over()).await;
        }
    }
}
