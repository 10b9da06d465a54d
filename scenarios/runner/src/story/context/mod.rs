//! The state of one run, which lies behind the user's `Stage`. Front ends reach it through `Stage::context`.
//!
//! The state is divided among three owners with private fields. Each calls only those to its right, and reads the
//! inputs in `setup.rs` and the seed's conditions.
//!
//! ```text
//! FaultControl ──► ClientTracker ──► RunEvidence
//! ```

mod clients;
mod conditions;
pub mod evidence;
mod faults;
mod final_state;
mod settings;
mod setup;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_sim::World;

use self::clients::ClientTracker;
use self::conditions::SeedConditions;
pub(crate) use self::conditions::{ConditionInputs, ExcludedCondition, planned_condition};
pub(crate) use self::evidence::RunEvidence;
pub(crate) use self::faults::{FaultControl, added_events};
pub use self::settings::start_of_rounds;
pub(crate) use self::setup::{RunSetup, SeedAndSchedule};
use crate::outcome::Doubt;

/// The inputs of a run, the settings that it has drawn, and the owners of its other state.
pub struct RunContext {
    world: World,
    pub(crate) setup: Rc<RunSetup>,
    settings: RefCell<BTreeMap<String, settings::DrawnSetting>>,
    pub conditions: Rc<SeedConditions>,
    pub faults: Rc<FaultControl>,
    pub clients: Rc<ClientTracker>,
    pub evidence: Rc<RunEvidence>,
}

impl RunContext {
    pub(crate) fn new(setup: RunSetup) -> Rc<Self> {
        let world = World::of_this_thread();
        let setup = Rc::new(setup);
        let evidence = Rc::new(RunEvidence::new(world, setup.clone()));
        let clients = Rc::new(ClientTracker::new(world, setup.clone(), evidence.clone()));
        let conditions = Rc::new(SeedConditions::new(world, setup.clone(), evidence.clone()));
        let faults = Rc::new(FaultControl::new(
            world,
            setup.clone(),
            evidence.clone(),
            clients.clone(),
            conditions.clone(),
        ));
        Rc::new(Self { world, setup, settings: RefCell::default(), conditions, faults, clients, evidence })
    }

    /// Returns whether this run is a rehearsal, which has no storm.
    pub fn is_rehearsal(&self) -> bool {
        self.setup.rehearsal.is_some()
    }

    /// Declares a test that has rehearsals, and ends its run if that has no controls yet. With `is_strict`, a safety violation in the
    /// rehearsal keeps the campaign from passing.
    pub fn begin_rehearsal(&self, is_strict: bool) {
        if self.is_rehearsal() {
            let mut report = self.evidence.rehearsal();
            report.has_begun = true;
            report.is_strict = is_strict;
        } else if self.setup.lacks_controls {
            self.evidence.raise([Doubt::NoControls]);
            self.evidence.end_broken("a cluster test has controls", "its rehearsal has not run");
        }
    }

    /// Drops the story's callbacks when the run is over. They hold clones of its stage, which would keep this alive.
    pub(crate) fn clear(&self) {
        self.evidence.clear();
        self.clients.clear();
    }
}
