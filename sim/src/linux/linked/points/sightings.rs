//! Writes into a trace where threads were preempted, and where others have continued.

use std::backtrace::Backtrace;

use crate::engine::with_world;
use crate::guard;
use crate::linux::kernel::Switch;
use crate::linux::linked::thread::Thread;
use crate::linux::linked::{LINKED, place};

/// The most switches of a run whose places are written.
const MAX_SIGHTED: usize = 64;

pub(super) struct Sighting {
    /// `None` if the thread continues after the switch of another one.
    switch: Option<Switch>,
    backtrace: Backtrace,
}

impl Thread {
    /// Notes where this thread switches, if the run has a trace and was shrunk. Any other run has thousands of switches, and
    /// reading the debug information for them would take longer than the run.
    pub(super) fn note_switch(&self, switch: Switch) {
        let sighted = &LINKED.preemption.sighted;
        let is_wanted = || with_world(|world| world.trace.is_some() && world.chance.has_chosen_switches());
        if !matches!(switch, Switch::Busy(_)) && sighted.get() < MAX_SIGHTED && is_wanted() {
            sighted.update(|count| count + 1);
            self.sight(Some(switch));
            self.running.last_switch.set(Some(self.in_kernel.tid));
        }
    }

    /// Notes where this thread continues, if it is the first other one of its process after such a switch.
    pub(in crate::linux::linked) fn note_continuation(&self) {
        if self.running.last_switch.get().is_some_and(|tid| tid != self.in_kernel.tid) {
            self.running.last_switch.set(None);
            self.sight(None);
        }
    }

    fn sight(&self, switch: Option<Switch>) {
        let backtrace = guard::without_forks(Backtrace::force_capture);
        self.points.sightings.borrow_mut().push(Sighting { switch, backtrace });
    }

    pub(in crate::linux::linked) fn has_sightings(&self) -> bool {
        !self.points.sightings.borrow().is_empty()
    }

    /// Writes what was noted in a turn into the trace. The world does this, so that the symbols are read only once.
    pub(in crate::linux::linked) fn trace_sightings(&self) {
        for Sighting { switch, backtrace } in self.points.sightings.take() {
            let place = place::of(&backtrace);
            let what = match (switch, &place) {
                (Some(Switch::Stall(duration)), _) => format!("is preempted for {duration:.0?}"),
                (Some(_), _) => "is preempted".to_owned(),
                (None, Some(_)) => "continues".to_owned(),
                (None, None) => "runs".to_owned(),
            };
            let at = place.map(|place| format!(" at {place}")).unwrap_or_default();
            with_world(|world| {
                world.annotate("thread", self.running.process.node, |line| {
                    line.text("what", if switch.is_some() { "preempted" } else { "continues" });
                    line.text("message", &format!("{} {what}{at}", self.name()));
                });
            });
        }
    }
}
