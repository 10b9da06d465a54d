//! Session guarantees, for clients that talk to different replicas.
//!
//! A *session* is the operations of a client in their order. In the model of Terry et al. (Session guarantees
//! for weakly consistent replicated data, 1994) there is one order of all writes, and each read is answered
//! by a replica that holds some of them, with the last one of these. Then
//!
//! - **read your writes**: the replica of a read holds what its session wrote before;
//! - **monotonic reads**: the replica of a read holds what its session read before;
//! - **monotonic writes**: a replica that holds a write also holds what its session wrote before it;
//! - **writes follow reads**: a replica that holds a write also holds what its session read before it.
//!
//! The last two restrict what replicas hold, which no single read shows. A client that sees an answer without
//! the question has read twice, so check them together with monotonic reads. All four together are causal
//! consistency with one order of all writes.
//!
//! **Algorithm.** Each value is written once, so it is known which write a read saw. The guarantees imply
//! which writes the replica of a read holds at least. Those to the same register come before the write that
//! it saw, and there are none if it saw no write. The guarantees hold if and only if this order of writes has
//! no cycle. That takes time quadratic in the number of writes, with one bit for each pair.
//!
//! An operation of unknown outcome takes effect at any time after those that its client called before, or
//! never.
//!
//! If values are written repeatedly, or if there are other operations, a linearization shows that all
//! guarantees hold. Without one, nothing is decided.

mod graph;
mod replicas;

use super::programs::programs;
use super::sequential::in_real_time;
use crate::history::Operation;
use crate::model::Model;
use crate::object::{Modelled, Object};
use crate::sort::CollectByInsert;
use crate::verdict::Budget;
use std::collections::BTreeSet;
use std::fmt::{Display, Formatter};

/// A session guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    /// A read sees the last write of its session, or a later one.
    ReadYourWrites,
    /// A read sees the last write that its session read, or a later one.
    MonotonicReads,
    /// All replicas apply the writes of a session in their order.
    MonotonicWrites,
    /// All replicas apply the writes that a session read before those that it wrote afterwards.
    WritesFollowReads,
}

impl Guarantee {
    /// All guarantees.
    pub const ALL: [Self; 4] =
        [Self::ReadYourWrites, Self::MonotonicReads, Self::MonotonicWrites, Self::WritesFollowReads];
}

impl Display for Guarantee {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::ReadYourWrites => "read your writes",
            Self::MonotonicReads => "monotonic reads",
            Self::MonotonicWrites => "monotonic writes",
            Self::WritesFollowReads => "writes follow reads",
        })
    }
}

/// The result of a check of session guarantees. Operations are indices into the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sessions {
    /// The guarantees hold.
    Hold,
    /// The guarantees are violated: there is no possible order of the writes.
    Violated(SessionViolation),
    /// The check is not possible. This is not a pass.
    Undecided(SessionsOpen),
}

/// The reason why no order of the writes is possible.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionViolation {
    /// The guarantees that are involved; empty if a read saw a value that was not written.
    pub guarantees: BTreeSet<Guarantee>,
    /// The contradiction: the later write of each step is the earlier one of the next, and the last step
    /// leads back to the first, or to a read that saw no write.
    pub steps: Vec<SessionStep>,
    /// The operations of all steps, in the order of the history.
    pub operations: Vec<usize>,
    /// A description.
    pub sentence: String,
}

impl SessionViolation {
    /// Describes the violation, and uses `operation` to name each operation, for example with
    /// [`Explainer::name`](crate::Explainer::name).
    pub fn describe(&self, operation: impl Fn(usize) -> String) -> String {
        sentence(&operation, &self.guarantees, &self.steps)
    }
}

/// The order of two writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionStep {
    /// The write that comes first; `None` if a read saw a value that was not written.
    pub earlier: Option<usize>,
    /// The write that comes after it; `None` if a read, the first of `shown_by`, saw the register without any
    /// write.
    pub later: Option<usize>,
    /// The operations that show this order.
    pub shown_by: Vec<usize>,
}

/// The reason why session guarantees cannot be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionsOpen {
    /// An operation returned before it was called.
    Malformed {
        /// The index of the operation.
        operation: usize,
    },
    /// Two operations of a client overlap, or both have no duration and the same time, so that they have no
    /// order.
    Overlapping {
        /// The indices of the operations.
        operations: [usize; 2],
    },
    /// An operation is neither a read nor a write of a whole value.
    NotAReadOrWrite {
        /// The index of the operation.
        operation: usize,
    },
    /// Two operations write the same value to a register.
    Repeated {
        /// The indices of the operations.
        operations: [usize; 2],
    },
    /// There are more writes than [`MOST_WRITES`].
    TooMany {
        /// The number of writes.
        writes: usize,
    },
}

/// The maximum number of writes: with more, one bit per pair would exceed half a gigabyte.
pub const MOST_WRITES: usize = 1 << 16;

impl Display for SessionsOpen {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Malformed { operation } => write!(
                f,
                "operation {operation} returned before it was called; all times must come from one clock"
            ),
            Self::Overlapping { operations: [one, other] } => {
                write!(
                    f,
                    "operations {one} and {other} of one client overlap, so that their order is unknown"
                )
            }
            Self::NotAReadOrWrite { operation } => {
                write!(
                    f,
                    "operation {operation} is neither a read nor a write; session guarantees are only defined for these"
                )
            }
            Self::Repeated { operations: [one, other] } => {
                write!(
                    f,
                    "operations {one} and {other} write the same value; each value must be written once"
                )
            }
            Self::TooMany { writes } => write!(f, "{writes} writes; at most {MOST_WRITES} can be checked"),
        }
    }
}

/// Faults that the checker's own tests plant.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SessionFault {
    /// No fault.
    #[default]
    None,
    /// Ignores the writes that a replica holds because it holds others.
    HoldingsNotClosed,
    /// Treats writes of unknown outcome as completed.
    UnknownTakenAsDone,
    /// Accepts all reads that saw no write.
    MissingNeverWrong,
    /// Ignores cycles of more than one step.
    CyclesIgnored,
    /// Accepts an order in which the operations of a client are swapped.
    ClientsReordered,
}

/// Checks whether a history of reads and writes has these session guarantees.
///
/// ```
/// use stormglass_checker::Operation;
/// use stormglass_checker::consistency::{Guarantee, Sessions, sessions};
/// use stormglass_checker::models::register::{Input, Output, Register};
///
/// let history = [
///     Operation::completed(0, Input::write("x", "1"), 0, Output::Done, 10),
///     Operation::completed(0, Input::read("x"), 20, Output::Value(None), 30),
/// ];
/// let Sessions::Violated(found) = sessions(&Register, &history, &Guarantee::ALL) else { panic!() };
/// assert!(found.guarantees.contains(&Guarantee::ReadYourWrites));
/// assert_eq!(found.operations, [0, 1]);
/// assert_eq!(sessions(&Register, &history, &[Guarantee::MonotonicReads]), Sessions::Hold);
/// ```
pub fn sessions<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    guarantees: &[Guarantee],
) -> Sessions {
    sessions_with(model, history, guarantees, SessionFault::None)
}

/// Checks with a planted fault.
#[doc(hidden)]
pub fn sessions_with<M: Model>(
    model: &M,
    history: &[Operation<M::Input, M::Output>],
    guarantees: &[Guarantee],
    fault: SessionFault,
) -> Sessions {
    check(&Modelled::new(model, history), guarantees, fault)
}

pub(super) fn check(object: &dyn Object, guarantees: &[Guarantee], fault: SessionFault) -> Sessions {
    let program = match graph::Program::of(object, fault) {
        Ok(program) => program,
        Err(open) if is_sequential(object, &open, fault) => return Sessions::Hold,
        Err(open) => return Sessions::Undecided(open),
    };
    let asked = guarantees.iter().copied().collect_by_insert();
    let steps = match program.unwritten {
        Some(read) => Some(vec![(SessionStep { earlier: None, later: None, shown_by: vec![read] }, asked)]),
        None => replicas::contradiction(&program, asked, fault),
    };
    let Some(steps) = steps else { return Sessions::Hold };
    let mut operations: Vec<usize> = steps
        .iter()
        .flat_map(|(step, _)| step.shown_by.iter().copied().chain(step.earlier).chain(step.later))
        .collect();
    operations.sort_unstable();
    operations.dedup();
    let guarantees = match program.unwritten {
        Some(_) => BTreeSet::new(),
        None => steps.iter().flat_map(|(_, guarantees)| guarantees.iter().copied()).collect_by_insert(),
    };
    let steps: Vec<SessionStep> = steps.into_iter().map(|(step, _)| step).collect();
    let sentence = sentence(&|at| object.describe(at), &guarantees, &steps);
    Sessions::Violated(SessionViolation { guarantees, steps, operations, sentence })
}

/// Returns whether one order explains all operations, so that each replica may hold all writes before a read.
/// This decides most histories whose reads do not show which write they saw.
fn is_sequential(object: &dyn Object, open: &SessionsOpen, fault: SessionFault) -> bool {
    if let SessionsOpen::Malformed { .. } | SessionsOpen::Overlapping { .. } = open {
        return false;
    }
    let reordered = fault == SessionFault::ClientsReordered;
    let budget = Budget { states: 1_000_000, ..Budget::default() };
    programs(object).is_ok_and(|programs| in_real_time(object, &programs, budget, reordered).is_some())
}

fn sentence(
    words: &dyn Fn(usize) -> String,
    guarantees: &BTreeSet<Guarantee>,
    steps: &[SessionStep],
) -> String {
    let all = |shown: &[usize]| shown.iter().map(|at| words(*at)).collect::<Vec<_>>().join(", ");
    let step = |step: &SessionStep| match (step.earlier, step.later) {
        (None, _) => format!("the value of {} was not written", all(&step.shown_by)),
        (Some(earlier), None) => {
            let read = step.shown_by.first().map_or_else(String::new, |read| words(*read));
            format!("{read} cannot have missed {}: {}", words(earlier), all(&step.shown_by))
        }
        (Some(earlier), Some(later)) if step.shown_by.is_empty() => {
            format!("{} comes before {} in their session", words(earlier), words(later))
        }
        (Some(earlier), Some(later)) => {
            format!("{} comes before {}: {}", words(earlier), words(later), all(&step.shown_by))
        }
    };
    let steps: Vec<String> = steps.iter().map(step).collect();
    let names: Vec<String> = guarantees.iter().map(Guarantee::to_string).collect();
    match names.is_empty() {
        true => steps.join("; "),
        false => format!("{} cannot hold: {}", names.join(" and "), steps.join("; ")),
    }
}
