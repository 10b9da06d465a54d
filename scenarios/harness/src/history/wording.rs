//! The texts of the failures of a history's check. Failure ids and stored findings depend on them, so each front end
//! (the `Producer` of the rules) keeps its own wording.

use stormglass_checker::workloads::Kind;

use super::{BuiltIn, CheckRules, Level, Producer};
use crate::outcome::{Failure, Verdict, Violation, ViolationKind};

const READ_BACK_CLAIM: &str = "the final reads have every acknowledged write";

impl CheckRules {
    /// Returns the check's display name, such as "the history (register, linearizable)".
    pub fn title(&self) -> String {
        let checker = self.checker.map_or_else(|| "model program".to_owned(), BuiltIn::name);
        match &self.own_claim {
            Some(claim) => format!("the history ({claim})"),
            // The name is a key in released JSON results.
            None if self.has_typed_format => "the history (linearizable)".to_owned(),
            None if self.own_workload().is_some() => format!("the history ({checker})"),
            None => format!("the history ({checker}, {})", self.level.name()),
        }
    }

    /// Returns the name of the workload, if claims name it instead of a level.
    fn claimed_workload(&self) -> Option<String> {
        let is_named = self.own_workload().is_some()
            || self.producer == Producer::Maelstrom && self.level.isolation().is_none();
        if is_named { self.checker.map(BuiltIn::name) } else { None }
    }

    fn claim(&self) -> String {
        let level = self.level.name();
        match (self.claimed_workload(), self.producer) {
            (Some(workload), _) => format!("the history satisfies {workload}"),
            (_, Producer::Maelstrom) => format!("the transactions are {level}"),
            (_, Producer::RustTest) if self.level.isolation().is_some() => {
                format!("the transactions have the isolation level {level}")
            }
            (_, Producer::RustTest) if !self.claims_linearizability() => {
                format!("the history has the consistency level {level}")
            }
            _ => format!("the history is {}", self.level.adjective()),
        }
    }

    pub(crate) fn claims_linearizability(&self) -> bool {
        self.level == Level::Linearizable && self.claimed_workload().is_none()
    }

    fn violation(&self, claim: impl Into<String>, witness: impl Into<String>) -> Violation {
        let kind =
            if self.producer == Producer::Maelstrom { ViolationKind::Claim } else { ViolationKind::History };
        Violation::new(kind.name(), claim, witness)
    }

    pub(crate) fn violated(&self, explanation: &str) -> Failure {
        if self.claims_linearizability() {
            let violation = Violation::new(ViolationKind::Linearizable.name(), self.claim(), explanation);
            return Failure::new(Verdict::Safety, violation);
        }
        let headline = match (self.producer, self.claimed_workload()) {
            (Producer::RustTest | Producer::File, _) => String::new(),
            (_, Some(workload)) => format!("the history violates {workload}\n"),
            (Producer::Maelstrom, None) => format!("the history violates {}\n", self.level.name()),
            (Producer::StoryFile, None) => format!("the history is not {}\n", self.level.adjective()),
        };
        Failure::new(Verdict::Safety, self.violation(self.claim(), headline + explanation))
    }

    pub(crate) fn undecided(&self, why: &str) -> Failure {
        let violation = match self.producer {
            Producer::Maelstrom => Violation::new("workload", self.claim(), why),
            Producer::RustTest if self.claims_linearizability() => {
                Violation::new(ViolationKind::Linearizable.name(), "the checker reaches a verdict", why)
            }
            Producer::RustTest | Producer::File => self.violation(self.claim(), why),
            Producer::StoryFile => {
                self.violation(self.claim(), format!("the check of the history has no verdict\n{why}"))
            }
        };
        Failure::new(Verdict::Undecided, violation)
    }

    /// Returns the failure for an operation that the checker cannot read.
    pub(crate) fn malformed(&self, why: String) -> Failure {
        if self.producer == Producer::Maelstrom {
            let claim = "a reply has the form that its request asks for";
            return Failure::new(Verdict::Safety, self.violation(claim, why));
        }
        Failure::new(Verdict::Broken, self.violation(self.claim(), why))
    }

    /// Returns the failure of final reads that lack acknowledged writes.
    pub(crate) fn not_read_back(&self, kind: Kind, sentence: &str) -> Failure {
        let (headline, condition) = match kind {
            Kind::Lost => ("acknowledged writes are lost", "the system may lose writes"),
            _ => ("a replica still lacks acknowledged writes after the recovery", "replicas may stay behind"),
        };
        let witness = match self.producer {
            Producer::File => format!("{kind}: {sentence}"),
            Producer::Maelstrom => {
                let advice = if kind == Kind::Diverged {
                    "\nMaelstrom accepts this, and so does `--allow diverged`"
                } else {
                    ""
                };
                format!("final reads lack acknowledged writes\n{kind}: {sentence}{advice}")
            }
            Producer::RustTest => format!(
                "{kind}: {sentence}\nif {condition}, add `.allow([Anomaly::{kind:?}])` to the workload"
            ),
            Producer::StoryFile => format!(
                "{headline}\n{kind}: {sentence}\nif {condition}, add allow = [\"{kind}\"] to [check]; if it needs more time, raise `recovery`"
            ),
        };
        Failure::new(Verdict::Safety, self.violation(READ_BACK_CLAIM, witness))
    }
}
