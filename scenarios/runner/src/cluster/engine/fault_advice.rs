//! Advice about a test's faults, which its rehearsal gives: which of the default kinds the test
//! leaves out, and what it costs to stretch its storm with idle periods.

use super::{ClusterFrontEnd, Participants, Phases};
use crate::outcome::Remark;
use crate::story::context::added_events;
use crate::support::counted;
use crate::weather::conditions::Condition;
use crate::weather::{Kind, Weather};

impl Phases {
    pub(super) async fn advise_on_faults(
        &self,
        participants: &Participants,
        front_end: &dyn ClusterFrontEnd,
    ) {
        let Some(weather) = front_end.weather() else { return };
        // A test without any faults has left them out on purpose, and the user cannot edit a built-in story.
        if weather.has_faults() && !self.stage.context().setup.story.is_built_in {
            self.warn_of_left_out_kinds(&weather);
        }
        // Only generated operations can rest, and the check `progress` needs clients that never do.
        let has_generated_operations = participants.driver.is_some();
        if has_generated_operations && self.plan.progress.is_none() && weather.may_stretch {
            self.show_cost_of_idle_time(&weather).await;
        }
    }

    fn warn_of_left_out_kinds(&self, weather: &Weather) {
        let names: Vec<_> = weather.left_out().into_iter().map(Kind::written).collect();
        if !names.is_empty() {
            self.evidence.warn(Remark::LeftOutFaults { kinds: &names.join(", ") });
        }
    }

    /// Adds a line to the list of steps that `stormglass rehearse` prints.
    async fn show_cost_of_idle_time(&self, weather: &Weather) {
        let idle_events = self.faults.count_idle_events().await;
        let (_, longest_storm) = weather.lasts;
        let added = added_events(idle_events, longest_storm, Condition::TenfoldTime);
        let cost =
            format!("{}, so a storm that is 10 times as long adds {added}", counted(idle_events, "event"));
        let has_worked = true;
        self.evidence.transcribe("an idle second", &cost, has_worked);
    }
}
