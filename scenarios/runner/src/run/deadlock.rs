//! Identifies a deadlock by the lines at which its tasks wait, and finds the deadlock of a process that the story does not wait for.
//!
//! Both need the lines of tokio's tasks, which are too costly to record in every run. So the first attempt only says that it
//! lacks them, and `runner/attempts.rs` repeats it.

use std::collections::BTreeSet;

use stormglass_sim::activity::{Rest, WaitKind};
use stormglass_sim::{FindingKind, Outcome, Sim, Waiting};

use super::{RunRequest, waits};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};
use crate::story::context::RunContext;

/// What the end of a run shows about deadlocks.
#[derive(Default)]
pub(super) struct Deadlocks {
    /// Whether the run must be repeated: it may have a deadlock, but has not recorded the lines at which its futures wait.
    pub(super) lacks_places: bool,
    /// The places of the deadlock that has ended the run.
    of_world: Option<String>,
    /// The failures of the processes that were deadlocked when the story ended.
    of_processes: Vec<Failure>,
}

impl Deadlocks {
    pub(super) fn of(sim: &Sim, world: &Outcome<()>, context: &RunContext, request: &RunRequest) -> Self {
        let has_stopped =
            world.findings.iter().any(|it| it.kind == FindingKind::Deadlock) && sim.has_threads();
        let is_complete = world.value.is_some() && world.findings.is_empty();
        let unfinished = if is_complete { context.unfinished_programs() } else { Vec::new() };
        let resting: Vec<_> =
            unfinished.into_iter().filter_map(|(node, name)| Some((name, sim.rest_of(node)?))).collect();
        let has_any = has_stopped || !resting.is_empty();
        if !has_any || !request.attempt.locates_futures {
            return Self { lacks_places: has_any, ..Self::default() };
        }
        let all = sim.waits(true);
        let of_processes =
            resting.iter().filter_map(|(name, rest)| failure_of_process(name, *rest, &all)).collect();
        Self { lacks_places: false, of_world: places(&all).filter(|_| has_stopped), of_processes }
    }

    pub(super) fn has_stuck_process(&self) -> bool {
        !self.of_processes.is_empty()
    }

    /// Adds the places to the failure that the simulator has reported, and adds those of the processes.
    pub(super) fn add_to(&self, failures: &mut Vec<Failure>) {
        if let Some(failure) = failures.iter_mut().find(|it| it.violation.kind() == ViolationKind::Deadlock)
            && self.of_world.is_some()
        {
            *failure = Failure::new(
                failure.verdict,
                Violation { place: self.of_world.clone(), ..failure.violation.clone() },
            )
            .with_code();
        }
        failures.extend_from_slice(&self.of_processes);
    }
}

/// Returns the deadlock of a process whose threads all wait without a timeout. Returns `None` if the process may only be
/// idle, for example because it waits for a message from the test.
fn failure_of_process(name: &str, rest: Rest, all: &[Waiting]) -> Option<Failure> {
    use WaitKind::{Join, Lock, Message, Other};
    let own: Vec<_> = all.iter().filter(|wait| wait.node == name && !wait.is_obstacle).cloned().collect();
    let has = |kinds: &[WaitKind]| own.iter().any(|wait| kinds.contains(&wait.kind));
    // The holder of a lock may wait for a message from the test, so a process that can get one must not wait for any.
    let waits_for_itself = has(&[Lock]) && !has(&[Message]);
    let main_waits = own.iter().any(|wait| wait.is_main && matches!(wait.kind, Lock | Message | Join));
    let waits_in_vain = rest.is_isolated && main_waits && has(&[Lock, Message]);
    // An unknown wait may be one for a signal.
    if has(&[Other]) || !waits_for_itself && !waits_in_vain {
        return None;
    }
    let head = format!("{name} has not finished, and nothing can wake it");
    let advice = "if it is not meant to finish, call `stage.runs_indefinitely` for it";
    let witness = format!("{}\n{advice}", waits::witness(&head, &own));
    let violation = Violation::new(ViolationKind::Deadlock.name(), "something can still happen", witness);
    let violation = Violation { node: Some(name.to_owned()), place: places(&own), ..violation };
    Some(Failure::new(Verdict::Liveness, violation).with_code())
}

/// Returns the places that identify a deadlock. Which other tasks are idle, and which task a caller joins, depends on the
/// seed. So only the waits for locks count if there are any, and otherwise those for messages.
fn places(all: &[Waiting]) -> Option<String> {
    let located = || all.iter().filter_map(|wait| Some((wait.kind, wait.place.as_deref()?)));
    let decisive =
        [WaitKind::Lock, WaitKind::Message].into_iter().find(|kind| located().any(|(own, _)| own == *kind));
    let counted = located().filter(|(kind, _)| decisive.is_none_or(|decisive| decisive == *kind));
    let places: BTreeSet<&str> = counted.map(|(_, place)| place).collect();
    (!places.is_empty()).then(|| Vec::from_iter(places).join("; "))
}
