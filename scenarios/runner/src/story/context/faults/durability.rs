//! Draws the conditions that test whether data is durable: an outage of all servers, and the rules of the file system.

use stormglass_sim::NodeId;
use stormglass_sim::fs::FileSystem;

use super::FaultControl;
use crate::story::context::ConditionInputs;
use crate::weather::conditions::{Condition, Dimension};
use crate::weather::{Kind, Weather};

impl FaultControl {
    /// Returns the weather of this seed, in which all `servers` may be down at once if it draws that.
    pub(super) fn draw_max_down(&self, weather: Weather, servers: &[NodeId]) -> Weather {
        let has_crashes = weather.allows_any(&[Kind::PowerLosses, Kind::Crashes]);
        let is_cluster_test = self.with(|storm| !storm.topology.groups.is_empty());
        if weather.has_own_max_down || servers.len() < 2 || !has_crashes || !is_cluster_test {
            return weather;
        }
        let obstacle = match self.conditions.set_by_user(Dimension::MaxDown) {
            Some(_) => None,
            None => self.obstacle_to_outage_of_all(&weather, servers),
        };
        self.conditions.draw_unless(obstacle, Dimension::MaxDown, ConditionInputs::default());
        let max_down = if self.conditions.has(Condition::AllDown) { servers.len() } else { weather.max_down };
        weather.max_down(max_down)
    }

    fn obstacle_to_outage_of_all(&self, weather: &Weather, servers: &[NodeId]) -> Option<&'static str> {
        let controls = &self.setup.controls;
        // The seeds of a Rust story share a rehearsal, although another setting may keep the data in memory.
        let may_differ = !self.setup.has_front_end && !controls.settings.is_empty();
        let has_used_disk =
            |node: &NodeId| self.world.syncs(*node) > 0 || !self.world.write_log(*node).is_empty();
        if Kind::all().any(|kind| kind.destroys_data() && weather.has(kind)) {
            Some("some faults destroy data")
        } else if !controls.is_durable() || may_differ && !servers.iter().any(has_used_disk) {
            Some("the rehearsal did not show that the servers keep their data on their disks")
        } else {
            None
        }
    }

    /// Draws whether renames follow the rules of XFS, for a storm with power losses.
    pub(super) fn draw_file_system(&self) {
        if self.world.has_default_file_system()
            && self.conditions.draw(Dimension::FileSystem, ConditionInputs::default()) == Condition::Xfs
        {
            self.world.set_file_system(FileSystem::Xfs);
        }
    }
}
