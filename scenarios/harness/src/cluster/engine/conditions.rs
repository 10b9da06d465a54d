//! The steps of a cluster test that belong to edition 3: the writes after the last action, and what the rehearsal says
//! about the faults and conditions of the seeds.

use std::time::Duration;

use stormglass_sim::time::sleep;

use super::{ClusterFrontEnd, Participants, Phases};
use crate::story::context::added_events;
use crate::support::counted;
use crate::weather::Kind;
use crate::weather::conditions::Condition;

/// The time for which clients keep working after the last action.
const AFTER_ACTIONS: Duration = Duration::from_secs(1);

impl Phases {
    /// Lets the clients write after the last action. What an action has broken may only affect later writes.
    pub(super) async fn outlast_actions(&self, participants: &Participants) {
        if self.stage.context().conditions.are_drawn() && !self.faults.actions().all.is_empty() {
            self.finish_actions(participants).await;
            sleep(AFTER_ACTIONS).await;
        }
    }

    /// Transcribes which of the default faults the test leaves out, and what idle time costs.
    pub(super) async fn rehearse_conditions(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) {
        let Some(weather) = front_end.weather().filter(|_| self.stage.context().edition().draws_conditions)
        else {
            return;
        };
        let mut left_out = weather.left_out();
        // The check `progress` does not allow the loss of messages.
        left_out.retain(|kind| *kind != Kind::Links || self.plan.progress.is_none());
        let left_out: Vec<_> = left_out.into_iter().map(Kind::written).collect();
        if !left_out.is_empty() {
            self.evidence.warn(format!("the test leaves out these default faults: {}", left_out.join(", ")));
        }
        if participants.driver.is_some() && self.plan.progress.is_none() && weather.may_stretch {
            let price = self.faults.measure_idle_price().await;
            let added = added_events(price, weather.lasts.1, Condition::TenfoldTime);
            let answer = format!("{}, so time scale 10 adds {added} to a seed", counted(price, "event"));
            self.evidence.transcribe("an idle second", &answer, true);
        }
    }
}
