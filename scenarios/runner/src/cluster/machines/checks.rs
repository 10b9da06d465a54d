//! The invariants of a cluster of state machines: the user's, one leader in a term, and agreement on a log.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::NodeId;

use crate::Stage;
use crate::outcome::Failure;
use crate::support::{printable, span};

const ONE_LEADER: &str = "a term has at most one leader";
const ONE_LOG: &str = "all machines commit the same entries";

/// The event that a campaign must reach, or the check of the leaders has tested nothing.
const LEADS: &str = "a machine leads";

type TermOfLeader<M> = Box<dyn Fn(&M) -> Option<u64>>;
type Check<M> = Box<dyn Fn(&BTreeMap<u64, &M>) -> Result<(), String>>;

/// An entry of a replicated log, of the user's type.
pub(super) trait Entry: Any + Debug {
    fn equals(&self, other: &dyn Any) -> bool;
}

impl<T: Any + PartialEq + Debug> Entry for T {
    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }
}

/// Which node has first reported something, and when.
#[derive(Clone, Copy)]
struct Witness {
    node: NodeId,
    at: Duration,
}

struct Committed {
    entry: Box<dyn Entry>,
    first: Witness,
}

pub(super) struct Checks<M> {
    stage: Stage,
    term_of_leader: RefCell<Option<TermOfLeader<M>>>,
    /// The leader of each term.
    leaders: Rc<RefCell<BTreeMap<u64, Witness>>>,
    log: RefCell<BTreeMap<u64, Committed>>,
    invariants: RefCell<Vec<(String, Check<M>)>>,
    have_invariants_run: Cell<bool>,
}

impl<M> Checks<M> {
    pub(super) fn new(stage: &Stage) -> Self {
        Checks {
            stage: stage.clone(),
            term_of_leader: RefCell::default(),
            leaders: Rc::default(),
            log: RefCell::default(),
            invariants: RefCell::default(),
            have_invariants_run: Cell::new(false),
        }
    }

    pub(super) fn set_leader(&self, term: TermOfLeader<M>) {
        self.term_of_leader.replace(Some(term));
        self.stage.context().evidence.count_event(LEADS, 0);
        let (world, leaders) = (self.stage.world(), self.leaders.clone());
        self.stage.find_leader_by(move || {
            let latest = leaders.borrow().values().next_back().copied();
            let has_stayed = |leader: &Witness| world.started_at(leader.node) <= leader.at;
            std::future::ready(latest.filter(has_stayed).map(|leader| leader.node))
        });
    }

    pub(super) fn add_invariant(&self, claim: &str, check: Check<M>) {
        self.invariants.borrow_mut().push((printable(claim), check));
    }

    pub(super) fn check_leader(&self, node: NodeId, machine: &M) {
        let Some(term) = self.term_of_leader.borrow().as_ref().and_then(|term| term(machine)) else { return };
        let (evidence, now) = (&self.stage.context().evidence, self.now(node));
        let first = *self.leaders.borrow_mut().entry(term).or_insert_with(|| {
            evidence.count_event(LEADS, 1);
            evidence.check_ran(ONE_LEADER);
            evidence.show_leader(node);
            now
        });
        if first.node != node {
            self.report(
                ONE_LEADER,
                format!("{} leads term {term}, like {}", self.name(now), self.name(first)),
            );
        }
    }

    pub(super) fn check_commit(&self, node: NodeId, index: u64, entry: Box<dyn Entry>) {
        let (mut log, now) = (self.log.borrow_mut(), self.now(node));
        if log.is_empty() {
            self.stage.context().evidence.check_ran(ONE_LOG);
        }
        match log.get(&index) {
            None => _ = log.insert(index, Committed { entry, first: now }),
            Some(earlier) if (*earlier.entry).equals(&*entry) => {}
            Some(Committed { entry: earlier, first }) => {
                let (one, other) = (self.name(now), self.name(*first));
                let (entry, earlier) = (format!("{entry:?}"), format!("{earlier:?}"));
                let text =
                    format!("{one} commits {entry:.300} at index {index}, where {other} has {earlier:.300}");
                self.report(ONE_LOG, text);
            }
        }
    }

    pub(super) fn has_invariants(&self) -> bool {
        !self.invariants.borrow().is_empty()
    }

    pub(super) fn check_invariants(&self, machines: &BTreeMap<u64, &M>) {
        let is_first = !self.have_invariants_run.replace(true);
        for (claim, check) in self.invariants.borrow().iter() {
            if is_first {
                self.stage.context().evidence.check_ran(claim);
            }
            if let Err(witness) = check(machines) {
                self.report(claim, witness);
            }
        }
    }

    fn now(&self, node: NodeId) -> Witness {
        Witness { node, at: self.stage.world().now() }
    }

    fn name(&self, Witness { node, at }: Witness) -> String {
        format!("{} (at {})", self.stage.world().name(node), span(at))
    }

    fn report(&self, claim: &str, witness: String) {
        self.stage.context().evidence.report(vec![Failure::of_invariant(claim, &witness)]);
    }
}
