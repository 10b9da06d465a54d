//! Records panics that would otherwise go unnoticed, because tokio, a thread boundary or the
//! program itself catches them before they unwind into the simulator.

use super::panics::Note;
use super::property::found;
use super::{CONTEXT, ThreadContext, WorldState};
use crate::NodeId;
use crate::outcome::{Finding, FindingKind};

/// A run records at most this many panics.
const MAX_PANICS: usize = 64;

/// Parts of the messages with which the runtimes of Rust and Go report a mistake in the code.
const PROGRAMMING_PANICS: [&str; 18] = [
    "entered unreachable code",
    "not yet implemented",
    "index out of bounds: ",
    " out of range for slice of length ",
    "slice index starts at ",
    " is not a char boundary",
    "called `Option::unwrap()`",
    " with overflow",
    "attempt to divide by zero",
    "with a divisor of zero",
    "already borrowed",
    "already mutably borrowed",
    "runtime error: ",
    "assignment to entry in nil map",
    "concurrent map ",
    "send on closed channel",
    "close of closed channel",
    "unlock of unlocked ",
];

/// Returns whether a panic shows a mistake in the code, whatever the environment did. An `expect` or an assertion may
/// instead be how a program gives up after an error.
#[must_use]
pub fn is_programming_panic(message: &str) -> bool {
    PROGRAMMING_PANICS.iter().any(|text| message.contains(text))
}

/// A panic in simulated code, recorded even if that code catches it.
#[derive(Clone, Debug)]
pub struct CaughtPanic {
    /// The node whose code panicked.
    pub node: NodeId,
    /// The panic message, followed by the source location in parentheses.
    pub message: String,
    /// The panic's file, line and column.
    pub place: String,
    backtrace: Option<String>,
}

/// The panics recorded in a run, and the settings that decide which panics are findings.
pub(crate) struct Caught {
    /// Panics whose message contains one of these strings are expected, and are ignored.
    pub(crate) supervised: Vec<&'static str>,
    pub(crate) panics: Vec<CaughtPanic>,
    /// Whether a node may panic after a disk error, as it may exit.
    pub(crate) allows_disk_errors: bool,
    /// The panics that are tolerated because of a disk error.
    pub(crate) excused: Vec<CaughtPanic>,
}

impl Caught {
    pub(crate) const NONE: Caught =
        Caught { supervised: Vec::new(), panics: Vec::new(), allows_disk_errors: false, excused: Vec::new() };

    fn is_supervised(&self, message: &str) -> bool {
        self.supervised.iter().any(|text| message.contains(text))
    }
}

/// Records a panic when it begins. If it will be a finding, the run stops after the current step.
pub(crate) fn record(note: &Note) {
    CONTEXT.with(|context| {
        // If the world is already borrowed, the panic is in the simulator itself. Skip it here,
        // because such a panic is always reported anyway.
        let Ok(mut world) = context.world.try_borrow_mut() else { return };
        let (node, is_excused) = (context.node.get(), world.excuses_panic(context.node.get(), &note.message));
        let caught = &mut world.caught;
        let message = format!("{} ({})", note.message, note.location);
        // Ignore panics in a crashed node's destructors, which would not run on a real machine.
        if context.fenced.get() || caught.is_supervised(&message) || caught.panics.len() >= MAX_PANICS {
            return;
        }
        let place = note.location.clone();
        let panic = CaughtPanic { node, message, place, backtrace: Some(note.backtrace.clone()) };
        if is_excused {
            caught.excused.push(panic);
            return caught.excused.truncate(MAX_PANICS);
        }
        caught.panics.push(panic);
        context.stop.set(true);
    });
}

impl WorldState {
    /// Returns whether a panic of this node is no finding, because an operation of its disk has failed since its start.
    pub(crate) fn excuses_panic(&self, node: NodeId, message: &str) -> bool {
        self.caught.allows_disk_errors
            && !is_programming_panic(message)
            && self.nodes.get(node.index()).is_some_and(|state| state.observed.had_disk_fault)
    }
}

/// Turns the first recorded panic into a finding at the end of a run, ahead of the later panics that it may have caused.
/// Duplicates of findings are removed.
pub(crate) fn settle(context: &ThreadContext) {
    let is_panic = |finding: &Finding| finding.kind == FindingKind::Panic;
    let first = {
        let WorldState { caught, findings, event_limit, .. } = &mut *context.world.borrow_mut();
        if findings.iter().any(is_panic) {
            let is_new = |panic: &CaughtPanic| !findings.iter().any(|it| it.message.contains(&panic.place));
            let is_first_new = caught.panics.first().is_some_and(is_new);
            caught.panics.retain(is_new);
            if !is_first_new {
                return;
            }
        }
        if caught.panics.is_empty() {
            return;
        }
        // Lift the event limit: it exists to abort a running step, and no step is running now.
        *event_limit = u64::MAX;
        std::mem::take(&mut caught.panics).swap_remove(0)
    };
    context.node.set(first.node);
    found(FindingKind::Panic, first.message, first.backtrace);
    let findings = &mut context.world.borrow_mut().findings;
    if let Some(start) = findings.iter().position(is_panic) {
        findings[start..].rotate_right(1);
    }
}
